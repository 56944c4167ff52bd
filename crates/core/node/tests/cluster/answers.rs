//! What a node answers does not depend on whether it leads, and its status says whether it has
//! caught up with the leader.

use super::sharded::command;
use super::*;
use state::meta::Command;
use underpin_node::KV;

fn settled() -> Cluster {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.run_until(3_000 * MILLISECOND);
    cluster
}

#[test]
fn a_table_that_contains_itself_is_answered_alike_by_every_node() {
    let mut cluster = settled();
    for script in ["local t = {} t[1] = t return t", "local t = {} t.map = {k = t} return t"] {
        let answers = [1, 2, 3].map(|node| cluster.kv(node, command(&["EVAL", script, "0"])));
        assert!(format!("{:?}", answers[0]).contains("reached lua stack limit"));
        assert!(answers.iter().all(|answer| *answer == answers[0]));
    }
}

#[test]
fn a_refusal_keeps_its_reason_between_nodes() {
    let mut cluster = settled();
    for node in 1..=3 {
        let (name, nodes) = ("b".into(), vec![Vec::new()]);
        let create = Command::CreateSharded {
            name,
            ordered: false,
            copies: 99,
            split_bytes: 1 << 20,
            nodes,
        };
        let answer = cluster.call(node, Call::Members(Box::new(create)));
        assert!(format!("{answer:?}").contains("has 1 to 9 replicas"), "{answer:?}");
    }
}

#[test]
fn a_follower_that_is_behind_knows_the_leaders_commit_index() {
    let mut cluster = settled();
    let leader = cluster.leader();
    let behind = NodeId(1 + leader.0 % 3);
    let kv = |cluster: &Cluster, node| {
        cluster.status(node).shards.into_iter().find(|it| it.shard == KV).unwrap()
    };
    cluster.cut.insert(behind);
    (0..200).for_each(|n| cluster.set(leader.0, &format!("k{n}"), &"v".repeat(50_000)));
    let committed = kv(&cluster, leader).commit;
    cluster.mend(behind);
    while kv(&cluster, behind).leader_commit < committed {
        cluster.run_until(cluster.now + DELAY / 2);
    }
    assert!(kv(&cluster, behind).applied.0 + 100 < committed.0);
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    let status = kv(&cluster, behind);
    assert!(status.has_caught_up && status.applied == status.leader_commit, "{status:?}");
}

#[test]
fn the_replicas_of_a_new_bucket_never_look_behind_or_lost() {
    let mut cluster = settled();
    let (name, nodes) = ("b".into(), vec![Vec::new(); 4]);
    let create =
        Command::CreateSharded { name, ordered: false, copies: 3, split_bytes: 1 << 26, nodes };
    cluster.call(1, Call::Members(Box::new(create))).unwrap();
    for _ in 0..4_000 {
        cluster.run_until(cluster.now + DELAY);
        for shard in (1..=3).flat_map(|node| cluster.status(NodeId(node)).shards) {
            assert!(shard.is_forming || shard.leader.is_some() && shard.has_caught_up, "{shard:?}");
        }
    }
    let shards = cluster.status(NodeId(1)).shards;
    assert!(shards.len() == 7 && shards.iter().all(|shard| !shard.is_forming), "{shards:?}");
}

#[test]
fn a_write_to_a_bucket_that_the_node_does_not_know_yet_is_not_done() {
    let mut cluster = settled();
    let unknown = state::kv::Bucket(state::keyspace::bucket::SYSTEM);
    let batch = state::kv::Batch::one(unknown, state::kv::Op::Add("k".into(), 1));
    let answer = cluster.call(1, Call::Kv(batch));
    assert!(matches!(answer, Err(base::Failure::NotDone(_))), "{answer:?}");
}
