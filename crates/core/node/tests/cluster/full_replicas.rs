//! A replica that has no room to catch up is replaced by an empty one.

use super::sharded::{make, one, spans};
use super::*;
use base::Random;
use base::time::SECOND;
use std::sync::Arc;
use storage::tables::upkeep::Report;

fn options() -> Options {
    let mut options = Options::default();
    options.engine.memtable_bytes = 8 << 10;
    options.raft.retain_bytes_max = 4 << 10;
    options
}

fn fill(cluster: &mut Cluster, through: NodeId, bucket: Bucket, keys: std::ops::Range<u64>) {
    for n in keys {
        let Call::Kv(mut batch) = put(n) else { unreachable!() };
        one(cluster, through.0, bucket, batch.ops.remove(0).1);
    }
}

/// Tells a node what its disk has to spare, and that each data id has a MiB.
fn report(cluster: &mut Cluster, node: NodeId, spare_bytes: u64) {
    let live_bytes = (1..100).map(|id| (id, 1 << 20)).collect();
    let report = Arc::new(Report { live_bytes, spare_bytes, ..Report::default() });
    cluster.send(cluster.now, node, Input::Tables(report));
}

/// A cluster whose full follower has fallen behind in the databases; its leader, that one and the other.
fn one_is_behind() -> (Cluster, [NodeId; 3]) {
    let mut cluster = Cluster::new(3, &options());
    cluster.keep_logs();
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let [full, other] = [1, 2].map(|it| NodeId((leader.0 + it - 1) % 3 + 1));
    fill(&mut cluster, leader, Bucket(0), 0..300);
    cluster.run_until(cluster.now + SECOND);
    room(&mut cluster, full, Room::Reserve);
    fill(&mut cluster, leader, Bucket(0), 300..600);
    (cluster, [leader, full, other])
}

fn kv(cluster: &Cluster, node: NodeId) -> api::ShardStatus {
    cluster.status(node).shards.remove(1)
}

#[test]
fn a_replica_of_the_databases_gives_up_its_rows_and_returns_when_they_fit() {
    let (mut cluster, [leader, full, _]) = one_is_behind();
    let (before, rows) = (kv(&cluster, full).replica, cluster.hosts[&full].tables.stats().rows);
    report(&mut cluster, leader, u64::MAX);
    cluster.run_until(cluster.now + 20 * SECOND);
    let successor = kv(&cluster, full);
    assert!(successor.replica != before && successor.applied.0 == 0, "{successor:?}");
    assert!(!kv(&cluster, leader).voters.contains(&full));
    let left = cluster.hosts[&full].tables.stats().rows;
    assert!(left < rows / 4, "{left} of {rows} rows are left");

    // The disk has room, but not for all of the shard. An empty replica is not replaced again.
    report(&mut cluster, full, 1 << 19);
    room(&mut cluster, full, Room::Ample);
    cluster.run_until(cluster.now + 30 * SECOND);
    assert_eq!((kv(&cluster, full).replica, kv(&cluster, full).applied.0), (successor.replica, 0));
    assert!(cluster.status(leader).nodes.iter().any(|it| it.node == full && it.disk_full));
    let read = Call::Kv(Batch::one(Bucket(0), Op::Exists(vec![text("key599")])));
    let found = Reply::Kv(kv::Outcome::Answers(vec![kv::Answer::Integer(1)]));
    assert_eq!(cluster.call_at(full.0, read, Consistency::Eventual), Ok(found));

    report(&mut cluster, full, 1 << 30);
    cluster.run_until(cluster.now + 10 * SECOND);
    assert_eq!(kv(&cluster, full).applied, kv(&cluster, leader).applied);
    assert_eq!(kv(&cluster, leader).voters.len(), 3);
    assert!(cluster.status(leader).nodes.iter().all(|it| !it.disk_full));
}

#[test]
fn it_stays_while_no_quorum_of_the_others_is_caught_up() {
    let (mut cluster, [leader, full, other]) = one_is_behind();
    let before = kv(&cluster, full).replica;
    cluster.lose(other);
    cluster.run_until(cluster.now + 40 * SECOND);
    assert_eq!((kv(&cluster, full).replica, kv(&cluster, leader).voters.len()), (before, 3));
}

#[test]
fn a_loss_of_power_at_any_moment_of_the_replacement_loses_nothing() {
    for after_ms in (9_000..14_000).step_by(250) {
        let (mut cluster, nodes) = one_is_behind();
        cluster.run_until(cluster.now + after_ms * MILLISECOND);
        cluster.lose_power(&options(), &mut Random::new(after_ms));
        cluster.run_until(cluster.now + 10 * SECOND);
        let Ok(Reply::Index(_)) = cluster.call(1, Call::HashMark) else { panic!("no mark") };
        cluster.run_until(cluster.now + SECOND);
        let shards = nodes.map(|node| kv(&cluster, node));
        let is_alike = |it: &api::ShardStatus| it.hash == shards[0].hash && it.voters.len() == 3;
        assert!(shards.iter().all(is_alike), "after {after_ms} ms: {shards:?}");
        assert_eq!(cluster.get(1, "key599"), kv::Answer::Bytes(text(&"x".repeat(200))));
    }
}

#[test]
fn a_replica_of_a_bucket_leaves_and_is_placed_again_when_there_is_room() {
    let mut cluster = Cluster::new(3, &options());
    let bucket = make(&mut cluster, "one", 1, 3);
    fill(&mut cluster, NodeId(1), bucket, 0..100);
    let leader = spans(&cluster, 1)[0].leader.unwrap();
    let full = NodeId(leader.0 % 3 + 1);
    room(&mut cluster, full, Room::Reserve);
    fill(&mut cluster, leader, bucket, 100..400);
    cluster.run_until(cluster.now + 40 * SECOND);
    assert!(spans(&cluster, full.0).is_empty() && spans(&cluster, leader.0)[0].voters.len() == 2);

    room(&mut cluster, full, Room::Ample);
    cluster.run_until(cluster.now + 30 * SECOND);
    let shard = spans(&cluster, full.0).remove(0);
    assert_eq!((shard.voters.len(), shard.applied), (3, spans(&cluster, leader.0)[0].applied));
}
