//! A follower gets a snapshot while a writer goes on.

use super::*;
use base::time::SECOND;

/// Fills the retained log many times.
fn write(cluster: &mut Cluster, leader: NodeId) {
    (0..200).for_each(|n| cluster.set(leader.0, &format!("key{n}"), &"x".repeat(200)));
}

/// Returns a cluster, a follower that has just come back and needs a snapshot, and its leader.
fn after_an_absence(catch_up_bytes_max: usize) -> (Cluster, NodeId, NodeId) {
    let mut options = Options { catch_up_bytes_max, ..Options::default() };
    options.engine.memtable_bytes = 8 << 10;
    options.raft.retain_bytes_max = 1 << 10;
    let mut cluster = Cluster::new(3, &options);
    cluster.set(1, "before", "v");
    let leader = cluster.leader();
    let follower = NodeId(leader.0 % 3 + 1);
    cluster.cut.insert(follower);
    write(&mut cluster, leader);
    cluster.run_until(cluster.now + SECOND);
    cluster.mend(follower);
    (cluster, follower, leader)
}

/// Brings a follower back whose disk is slow, under a writer that fills the retained log many times
/// during each of its flushes. Returns its status and the leader's, while the writer is still at work.
fn returns_under_writes(catch_up_bytes_max: usize) -> [api::ShardStatus; 2] {
    let (mut cluster, follower, leader) = after_an_absence(catch_up_bytes_max);
    for _ in 0..8 {
        cluster.fast_again(follower);
        cluster.slow.insert(follower, Vec::new());
        write(&mut cluster, leader);
    }
    [follower, leader].map(|node| cluster.status(node).shards[1].clone())
}

#[test]
fn one_snapshot_is_enough_however_little_log_is_retained() {
    let [follower, leader] = returns_under_writes(Options::default().catch_up_bytes_max);
    assert_eq!(follower.snapshots_installed, 1);
    assert!(follower.applied.0 + 5 >= leader.applied.0, "{follower:?} is behind {leader:?}");
    assert!(leader.last.0 - leader.first.0 < 100, "the log is short again: {leader:?}");
}

#[test]
fn the_log_that_is_kept_for_a_snapshot_is_bounded() {
    let [follower, leader] = returns_under_writes(4 << 10);
    assert!(follower.snapshots_installed > 2, "{follower:?}");
    assert!(leader.last.0 - leader.first.0 < 100, "{leader:?}");
}

#[test]
fn the_kept_log_is_dropped_without_further_writes_when_the_follower_catches_up_or_dies() {
    for dies in [false, true] {
        let (mut cluster, follower, leader) =
            after_an_absence(Options::default().catch_up_bytes_max);
        let entries = |cluster: &Cluster| {
            let shard = &cluster.status(leader).shards[1];
            shard.last.0 - shard.first.0
        };
        cluster.slow.insert(follower, Vec::new());
        cluster.run_until(cluster.now + SECOND);
        write(&mut cluster, leader);
        cluster.run_until(cluster.now + 2 * SECOND);
        assert!(entries(&cluster) >= 199, "the follower still needs them: {}", entries(&cluster));
        if dies {
            cluster.cut.insert(follower);
        } else {
            cluster.fast_again(follower);
        }
        cluster.run_until(cluster.now + 10 * SECOND);
        assert!(entries(&cluster) < 100, "{} entries, dies: {dies}", entries(&cluster));
    }
}
