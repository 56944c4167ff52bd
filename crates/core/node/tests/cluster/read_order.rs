//! A pipelined read sees at least what the request before it has seen, as on a single Redis server.

use super::failover::break_links;
use super::sharded::command;
use super::*;
use kv::scan::{Walk, WalkReply, WalkRequest};
use underpin_node::KV;

const READER: ConnId = ConnId(2);
const WRITER: ConnId = ConnId(3);
const PATIENCE_MS: u64 = 5_000;

/// Three nodes, on which reading `cold` or `colder` needs the tables, and `n` is 1.
fn with_cold_keys() -> (Cluster, NodeId, NodeId) {
    let mut options = Options::default();
    (options.engine.memtable_bytes, options.engine.cache_bytes) = (64 << 10, 0);
    let mut cluster = Cluster::new(3, &options);
    wait(&mut cluster, 3_000);
    cluster.set(1, "cold", "v");
    cluster.set(1, "colder", "v");
    for _ in 0..3 {
        cluster.set(1, "filler", &"x".repeat(128 << 10));
        wait(&mut cluster, 20);
    }
    cluster.set(1, "n", "1");
    wait(&mut cluster, 200);
    let leader = cluster.leader();
    (cluster, leader, NodeId(leader.0 % 3 + 1))
}

fn wait(cluster: &mut Cluster, ms: u64) {
    cluster.run_until(cluster.now + ms * MILLISECOND);
}

fn send_as(
    cluster: &mut Cluster,
    node: NodeId,
    conn: ConnId,
    consistency: Consistency,
    call: Call,
) {
    cluster.seq += 1;
    let (seq, deadline) = (cluster.seq, Mono(cluster.now + PATIENCE_MS * MILLISECOND));
    let request = Request { conn, seq, deadline, consistency, call };
    cluster.send(cluster.now, node, Input::Client(FromConn::Request(request)));
}

fn send(cluster: &mut Cluster, node: NodeId, call: Call) {
    send_as(cluster, node, READER, Consistency::Strong, call);
}

/// Reads `n`, and these keys with it.
fn read_with(keys: &[&str]) -> Call {
    let mut batch = Batch::one(Bucket(0), Op::Get(text("n")));
    batch.ops.extend(keys.iter().map(|key| (Bucket(0), Op::Get(text(key)))));
    Call::Kv(batch)
}

fn increment() -> Call {
    Call::Kv(Batch::one(Bucket(0), Op::Add(text("n"), 1)))
}

fn count_keys() -> Call {
    Call::Walk(WalkRequest { bucket: Bucket(0), walk: Walk::Count })
}

pub fn answer_fetches(cluster: &mut Cluster, node: NodeId) {
    let fetches = cluster.silent.remove(&node).unwrap();
    assert!(!fetches.is_empty(), "no read has waited for rows");
    for (id, fetch) in fetches {
        let fetched = cluster.fetch(node, fetch);
        cluster.send(cluster.now, node, Input::Fetched(id, fetched));
    }
    wait(cluster, 300);
}

/// Takes the reader's answers, in the order of its requests.
fn results(cluster: &mut Cluster) -> Vec<Result<u64, Failure>> {
    let answers = cluster.answers.drain(..).map(|(_, answer)| answer);
    let mut answers: Vec<_> = answers.filter(|answer| answer.conn == READER).collect();
    answers.sort_by_key(|answer| answer.seq);
    let number = |reply| match reply {
        Reply::Walk(WalkReply::Count(count)) => count,
        Reply::Kv(Outcome::Answers(values)) => match &values[0] {
            kv::Answer::Bytes(value) => String::from_utf8_lossy(value).parse().unwrap(),
            kv::Answer::Integer(value) => *value as u64,
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    };
    answers.into_iter().map(|answer| answer.result.map(number)).collect()
}

#[track_caller]
fn assert_in_order(cluster: &mut Cluster, count: usize) {
    let seen: Vec<u64> = results(cluster).into_iter().map(Result::unwrap).collect();
    assert!(seen.len() == count && seen.is_sorted(), "{seen:?}");
}

#[test]
fn reads_do_not_overtake_one_that_waits_for_rows() {
    for (level, at_leader) in
        [(Consistency::Strong, true), (Consistency::Strong, false), (Consistency::Session, false)]
    {
        let (mut cluster, leader, follower) = with_cold_keys();
        let node = if at_leader { leader } else { follower };
        let replica = if level == Consistency::Strong { leader } else { node };
        cluster.silent.insert(replica, Vec::new());
        for keys in [&["cold"][..], &[], &["colder"], &["n"; 2_000], &[]] {
            send_as(&mut cluster, node, READER, level, read_with(keys));
        }
        wait(&mut cluster, 20);
        assert!(cluster.silent[&replica].len() >= 2, "the cold rows are fetched side by side");
        cluster.call(leader.0, increment()).unwrap();
        assert_eq!(cluster.get(node.0, "n"), kv::Answer::Bytes(text("2")), "others go on");
        wait(&mut cluster, 200);
        answer_fetches(&mut cluster, replica);
        assert_in_order(&mut cluster, 5);
    }
}

#[test]
fn a_read_that_has_timed_out_holds_up_no_other() {
    for at_leader in [true, false] {
        let (mut cluster, leader, follower) = with_cold_keys();
        let node = if at_leader { leader } else { follower };
        cluster.silent.insert(leader, Vec::new());
        send(&mut cluster, node, read_with(&["cold"]));
        wait(&mut cluster, PATIENCE_MS / 2);
        send(&mut cluster, node, read_with(&[]));
        wait(&mut cluster, PATIENCE_MS / 2 + 200);
        assert_eq!(results(&mut cluster), [Err(Failure::NotDone(NotDone::Deadline)), Ok(1)]);
        answer_fetches(&mut cluster, leader);
        assert_eq!(results(&mut cluster), []);
    }
}

#[test]
fn a_read_does_not_overtake_one_that_waits_at_a_former_leader() {
    let (mut cluster, leader, follower) = with_cold_keys();
    cluster.silent.insert(leader, Vec::new());
    send(&mut cluster, leader, read_with(&["cold"]));
    cluster.call(leader.0, Call::Transfer { shard: KV, to: Some(follower) }).unwrap();
    wait(&mut cluster, 500);
    assert_eq!(cluster.leader(), follower);
    send(&mut cluster, leader, read_with(&[]));
    wait(&mut cluster, 20);
    cluster.call(follower.0, increment()).unwrap();
    wait(&mut cluster, 200);
    answer_fetches(&mut cluster, leader);
    assert_in_order(&mut cluster, 2);
}

#[test]
fn a_late_answer_to_the_first_attempt_of_a_read_is_ignored() {
    let (mut cluster, leader, follower) = with_cold_keys();
    send(&mut cluster, follower, read_with(&[]));
    send(&mut cluster, follower, read_with(&[]));
    cluster.run_until(cluster.now + DELAY * 3 / 2);
    let answers = cluster.events.values().filter_map(|(_, input)| match input {
        Input::Peer(_, body) => Some(body.clone()),
        _ => None,
    });
    let is_answer =
        |body: &Bytes| underpin_node::describe_message(body.clone()).starts_with("Answered");
    let second = answers.filter(is_answer).nth(1).unwrap();
    break_links(&mut cluster, follower);
    cluster.call(leader.0, increment()).unwrap();
    cluster.mend(follower);
    cluster.send(cluster.now, follower, Input::Peer(leader, second));
    wait(&mut cluster, 300);
    assert_in_order(&mut cluster, 2);
}

#[test]
fn a_weak_read_does_not_overtake_one_that_went_to_the_leader() {
    let (mut cluster, leader, follower) = with_cold_keys();
    cluster.silent.insert(leader, Vec::new());
    send(&mut cluster, follower, read_with(&["cold"]));
    send_as(&mut cluster, follower, READER, Consistency::Monotonic, read_with(&[]));
    wait(&mut cluster, 20);
    cluster.call(leader.0, increment()).unwrap();
    answer_fetches(&mut cluster, leader);
    assert_in_order(&mut cluster, 2);
}

#[test]
fn a_strong_read_does_not_overtake_a_weak_one_that_waits_at_a_follower() {
    let (mut cluster, leader, follower) = with_cold_keys();
    cluster.silent.insert(follower, Vec::new());
    send_as(&mut cluster, follower, READER, Consistency::Session, read_with(&["cold"]));
    send(&mut cluster, follower, read_with(&[]));
    wait(&mut cluster, 20);
    cluster.call(leader.0, increment()).unwrap();
    wait(&mut cluster, 200);
    answer_fetches(&mut cluster, follower);
    assert_in_order(&mut cluster, 2);
}

#[test]
fn queued_reads_keep_their_rows() {
    let (mut cluster, leader, _) = with_cold_keys();
    cluster.silent.insert(leader, Vec::new());
    (0..200).for_each(|n| send(&mut cluster, leader, read_with(&[&format!("cold{n}")])));
    wait(&mut cluster, 5);
    let fetches = cluster.silent.get_mut(&leader).unwrap();
    fetches.retain(|(_, fetch)| matches!(fetch, Fetch::Keys { .. }));
    assert_eq!(fetches.len(), 200);
    fetches.rotate_left(2);
    cluster.take_runs();
    answer_fetches(&mut cluster, leader);
    assert_in_order(&mut cluster, 200);
    assert!(cluster.take_runs() <= 400, "each runs when its rows come, and in its turn");
}

#[test]
fn a_read_does_not_overtake_a_scan_that_looks_for_expired_keys() {
    let (mut cluster, leader, _) = with_cold_keys();
    cluster.does(1, "EXPIRE cold 1000");
    wait(&mut cluster, 20);
    cluster.range_delay = 50 * MILLISECOND;
    send(&mut cluster, leader, count_keys());
    send(&mut cluster, leader, read_with(&[]));
    wait(&mut cluster, 5);
    cluster.does(1, "MSET n 2 fifth v");
    wait(&mut cluster, 500);
    assert_eq!(results(&mut cluster), [Ok(5), Ok(2)]);
}

#[test]
fn a_scan_sees_the_write_because_of_which_an_earlier_command_changed_nothing() {
    let mut cluster = Cluster::new(3, &Options::default());
    wait(&mut cluster, 3_000);
    cluster.set(1, "first", "v");
    let leader = cluster.leader();
    let add = Call::Kv(Batch::one(Bucket(0), command(&["SADD", "second", "member"])));
    cluster.logs_from = cluster.now + 50 * MILLISECOND;
    send_as(&mut cluster, leader, WRITER, Consistency::Strong, add.clone());
    wait(&mut cluster, 5);
    send(&mut cluster, leader, add);
    send(&mut cluster, leader, count_keys());
    wait(&mut cluster, 200);
    assert_eq!(results(&mut cluster), [Ok(0), Ok(2)]);
}

#[test]
fn a_pipeline_of_reads_stays_in_order_and_has_no_errors_while_the_leader_changes() {
    for node in (1..=3).map(NodeId) {
        let (mut cluster, leader, follower) = with_cold_keys();
        for step in 0..300 {
            if step == 20 {
                let transfer = Call::Transfer { shard: KV, to: Some(follower) };
                send_as(&mut cluster, leader, CONN, Consistency::Strong, transfer);
            }
            send(&mut cluster, node, read_with(if step % 7 == 0 { &["cold"] } else { &[] }));
            send_as(&mut cluster, follower, WRITER, Consistency::Strong, increment());
            cluster.run_until(cluster.now + DELAY / 5);
        }
        wait(&mut cluster, 2_000);
        assert_eq!(cluster.leader(), follower);
        assert_in_order(&mut cluster, 300);
    }
}
