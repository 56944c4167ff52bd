//! Writers are slowed down while a disk is behind.

use super::*;
use base::time::SECOND;

fn debt(cluster: &mut Cluster, node: NodeId, debt: u8) {
    cluster.send(cluster.now, node, Input::Debt(debt));
    cluster.run_until(cluster.now + 10 * MILLISECOND);
}

/// A cluster in which a write of [`put`] takes about 10 ms at half pressure, its leader and followers.
fn slow_cluster() -> (Cluster, NodeId, [NodeId; 2]) {
    let options = Options { paced_bytes_per_second: 40_000, ..Options::default() };
    let mut cluster = Cluster::new(3, &options);
    cluster.set(1, "k", "v");
    cluster.run_until(cluster.now + SECOND);
    let leader = cluster.leader();
    (cluster, leader, [1, 2].map(|it| NodeId((leader.0 + it - 1) % 3 + 1)))
}

fn ms_for_100_writes(cluster: &mut Cluster, node: NodeId) -> u64 {
    let before = cluster.now;
    (0..100).for_each(|n| drop(cluster.call(node.0, put(n)).unwrap()));
    (cluster.now - before) / MILLISECOND
}

fn send(cluster: &mut Cluster, node: NodeId, (conn, seq): (u64, u64), op: Op) {
    let (deadline, call) = (Mono(cluster.now + 10 * SECOND), Call::Kv(Batch::one(Bucket(0), op)));
    let request =
        Request { conn: ConnId(conn), seq, deadline, consistency: Consistency::Strong, call };
    cluster.send(cluster.now, node, Input::Client(FromConn::Request(request)));
}

#[test]
fn the_delay_grows_with_the_debt_and_ends_with_it() {
    let (mut cluster, leader, _) = slow_cluster();
    let [usual, half, most, after] = [0, 50, 90, 0].map(|percent| {
        debt(&mut cluster, leader, percent);
        ms_for_100_writes(&mut cluster, leader)
    });
    assert!((900..1_400).contains(&half) && (8_000..12_000).contains(&most), "{half}, {most}");
    assert!(usual < 500 && after == usual, "{usual}, {after}");
}

#[test]
fn a_slow_follower_slows_the_writers_only_if_the_quorum_needs_it() {
    let (mut cluster, leader, [slow, other]) = slow_cluster();
    let usual = ms_for_100_writes(&mut cluster, leader);
    debt(&mut cluster, slow, 90);
    assert_eq!(ms_for_100_writes(&mut cluster, leader), usual);
    debt(&mut cluster, other, 50);
    assert!((900..1_400).contains(&ms_for_100_writes(&mut cluster, leader)));
    cluster.lose(other);
    cluster.run_until(cluster.now + SECOND);
    assert!(ms_for_100_writes(&mut cluster, leader) > 8_000);
}

#[test]
fn a_write_waits_for_the_merges_while_deletes_and_leases_pass() {
    let (mut cluster, leader, [follower, _]) = slow_cluster();
    let lock = |words: &[&str]| sharded::command(words);
    let granted = cluster.kv(leader.0, lock(&["LOCK.ACQUIRE", "l", "me", "60000"]));
    assert!(!matches!(granted, kv::Answer::Error(_)), "{granted:?}");
    debt(&mut cluster, leader, 100);
    // The delete and the read of the same connection stay behind the write.
    send(&mut cluster, follower, (900, 1), Op::Add(text("n"), 1));
    send(&mut cluster, follower, (900, 2), Op::Delete(vec![text("n")]));
    send(&mut cluster, follower, (900, 3), Op::Get(text("n")));
    cluster.run_until(cluster.now + 5 * SECOND);
    let before = cluster.now;
    assert_eq!(cluster.kv(follower.0, Op::Delete(vec![text("k")])), kv::Answer::Integer(1));
    cluster.kv(follower.0, lock(&["LOCK.RENEW", "l", "me", "60000"]));
    assert!(cluster.now - before < 20 * MILLISECOND && cluster.answers.is_empty());

    debt(&mut cluster, leader, 0);
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    let answers = Vec::from_iter(cluster.answers.drain(..).map(|(_, answer)| answer.result));
    let expected = [kv::Answer::Integer(1), kv::Answer::Integer(1), kv::Answer::Nil];
    assert_eq!(answers, expected.map(|it| Ok(Reply::Kv(kv::Outcome::Answers(vec![it])))));
}

#[test]
fn a_write_is_refused_just_before_its_deadline_and_is_not_done() {
    let (mut cluster, leader, [follower, _]) = slow_cluster();
    debt(&mut cluster, leader, 100);
    let before = cluster.now;
    let busy = Failure::NotDone(NotDone::Busy { retry_after_ms: 100 });
    assert_eq!(cluster.call(follower.0, put(1)), Err(busy));
    assert!(cluster.now - before > 9 * SECOND);
    debt(&mut cluster, leader, 0);
    assert_eq!(cluster.get(1, "key1"), kv::Answer::Nil);
}

#[test]
fn a_held_write_goes_to_the_next_leader() {
    let (mut cluster, leader, [follower, next]) = slow_cluster();
    debt(&mut cluster, leader, 100);
    send(&mut cluster, follower, (900, 1), Op::Add(text("n"), 1));
    cluster.run_until(cluster.now + SECOND);
    cluster.call(leader.0, Call::Transfer { shard: underpin_node::KV, to: Some(next) }).unwrap();
    cluster.run_until(cluster.now + SECOND);
    assert!(cluster.answers.pop_front().is_some_and(|(_, answer)| answer.result.is_ok()));
    assert_eq!(cluster.get(1, "n"), kv::Answer::Bytes(text("1")));
}
