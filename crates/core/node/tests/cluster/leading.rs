//! Reads that the leader answers without a request.

use super::sharded::command;
use super::*;
use api::leader::Leader;
use state::kv::Answer as Value;

fn at_once(cluster: &mut Cluster, node: NodeId, op: &Op) -> Option<Value> {
    let now = time(cluster.now);
    cluster.hosts.get_mut(&node).unwrap().node.as_leader(now).read(ConnId(9), Bucket(0), op)
}

#[test]
fn only_a_leader_with_a_lease_answers() {
    let (cluster, get) = (&mut Cluster::new(3, &Options::default()), Op::Get(text("k")));
    cluster.set(1, "k", "v");
    cluster.does(1, "HSET h f x");
    let leader = cluster.leader();
    assert_eq!(at_once(cluster, leader, &get), Some(Value::Bytes(text("v"))));
    assert_eq!(at_once(cluster, leader, &Op::Get(text("none"))), Some(Value::Nil));
    let field = at_once(cluster, leader, &command(&["HGET", "h", "f"]));
    assert_eq!(field, Some(Value::Bytes(text("x"))));
    assert_eq!(at_once(cluster, NodeId(leader.0 % 3 + 1), &get), None);

    // A frozen leader has taken no step that could have told it.
    cluster.now += 10_000 * MILLISECOND;
    assert_eq!(at_once(cluster, leader, &get), None);
}

#[test]
fn a_key_that_is_due_large_or_on_disk_needs_a_request() {
    let mut options = Options::default();
    options.engine.cache_bytes = 0;
    let (cluster, node) = (&mut Cluster::new(1, &options), NodeId(1));
    cluster.set(1, "cold", "v");
    cluster.send(cluster.now, node, Input::Flush);
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    cluster.set(1, "large", &"x".repeat(100_000));
    let (expiry, when) = (Expiry::InMs(20), When::Always);
    cluster.kv(1, Op::Set { key: text("due"), value: text("v"), expiry, when, old: false });
    assert_eq!(at_once(cluster, node, &Op::Get(text("due"))), Some(Value::Bytes(text("v"))));
    cluster.now += 30 * MILLISECOND;
    for key in ["cold", "large", "due"] {
        assert_eq!(at_once(cluster, node, &Op::Get(text(key))), None, "{key}");
    }
}

#[test]
fn such_a_read_counts_for_the_token_of_its_connection() {
    let cluster = &mut Cluster::new(1, &Options::default());
    cluster.set(1, "k", "v");
    let written = cluster.call(1, Call::Token(None));
    at_once(cluster, NodeId(1), &Op::Get(text("k"))).unwrap();
    let (deadline, consistency) = (Mono(u64::MAX), Consistency::Strong);
    let request =
        Request { conn: ConnId(9), seq: 1, deadline, consistency, call: Call::Token(None) };
    cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + 10 * MILLISECOND);
    assert_eq!(cluster.answers.pop_front().unwrap().1.result, written);
}
