//! What stopping a node would cost.

use super::sharded::{make, spans};
use super::*;
use base::time::SECOND;

/// The reasons why a node should not stop, according to another.
fn risks(cluster: &mut Cluster, asked: u64, node: u64) -> Vec<String> {
    let call = Call::Channel(Box::new(api::channel::Call::RisksOfStopping(NodeId(node))));
    let reply = cluster.call(asked, call);
    let Ok(Reply::Kv(Outcome::Answers(answers))) = reply else { panic!("{reply:?}") };
    let reason = |risk: &kv::Answer| match &risk.items()[3] {
        kv::Answer::Bytes(text) => String::from_utf8_lossy(text).into_owned(),
        other => panic!("{other:?}"),
    };
    answers[0].items().iter().map(reason).collect()
}

#[test]
fn a_second_node_may_stop_only_when_the_first_is_back_and_has_caught_up() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 8 << 10;
    options.raft.retain_bytes_max = 4 << 10;
    let mut cluster = Cluster::new(3, &options);
    cluster.run_until(3 * SECOND);
    (1..=3).for_each(|node| assert_eq!(risks(&mut cluster, 1, node), [""; 0]));

    cluster.cut.insert(NodeId(3));
    cluster.run_until(cluster.now + 2 * SECOND);
    assert_eq!(risks(&mut cluster, 1, 3), [""; 0], "it is down already");
    assert_eq!(risks(&mut cluster, 1, 2).len(), 3);
    (0..500).for_each(|n| cluster.set(1, &format!("key{n}"), &"x".repeat(100)));

    cluster.bulk_from = cluster.now + 3 * SECOND;
    cluster.mend(NodeId(3));
    cluster.run_until(cluster.now + 2 * SECOND);
    let behind = "there is no quorum without n2 in shard s2 (kv); down or behind: n3";
    assert_eq!(risks(&mut cluster, 3, 2), [behind], "n3 still waits for its snapshot");
    cluster.run_until(cluster.now + 5 * SECOND);
    assert_eq!(risks(&mut cluster, 3, 2), [""; 0]);
}

#[test]
fn the_only_replica_of_a_shard_is_named_also_when_its_node_is_down() {
    let mut cluster = Cluster::new(3, &Options::default());
    make(&mut cluster, "single", 1, 1);
    cluster.run_until(cluster.now + 2 * SECOND);
    let holder = (1..=3).find(|node| !spans(&cluster, *node).is_empty()).unwrap();
    let other = holder % 3 + 1;
    let last = [format!("n{holder} has the last copy of data in bucket single")];
    assert_eq!(risks(&mut cluster, holder, other), [""; 0]);
    assert_eq!(risks(&mut cluster, other, holder), last);
    cluster.cut.insert(NodeId(holder));
    cluster.run_until(cluster.now + 2 * SECOND);
    assert_eq!(risks(&mut cluster, other, holder), last);
}
