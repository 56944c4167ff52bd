//! Requests whose steps are noted, on every node that has a part in them.

use super::sharded::make;
use super::*;
use api::channel::{self, Ask, Heard};
use api::trace::{Begin, Context, Protocol, Span, Step};

const TRACE: u128 = 0x77;

/// Has a node's next request traced, and asks another one for the steps.
fn traced(cluster: &mut Cluster, node: u64, call: Call) -> Vec<Span> {
    let (context, command) = (Context { trace: TRACE, parent: 5 }, text("SET"));
    let (seq, came) = (cluster.seq + 1, Mono(cluster.now));
    let begin = Begin { conn: CONN, seq, context, protocol: Protocol::Resp, command, came };
    let input = Input::Client(FromConn::Trace(Box::new(begin)));
    cluster.send(cluster.now, NodeId(node), input);
    cluster.call(node, call).unwrap();
    cluster.run_until(cluster.now + 3_000 * MILLISECOND); // All nodes know each other's versions by then.
    let ask = channel::Call::Ask(Ask::Trace(TRACE));
    let Ok(Reply::Channel(reply)) = cluster.call(1 + node % 3, Call::Channel(Box::new(ask))) else {
        panic!("every node answers")
    };
    let channel::Reply::Heard(Heard::Spans(mut spans)) = *reply else { panic!("{reply:?}") };
    spans.sort_by_key(|span| (span.start, span.step.name().to_owned(), span.step.with()));
    spans
}

fn set(bucket: Bucket, keys: &[&str]) -> Call {
    let pairs = keys.iter().map(|key| (text(key), text("v"))).collect();
    Call::Kv(Batch::one(bucket, Op::SetMany { pairs, absent: false }))
}

#[test]
fn a_write_through_another_node_shows_its_way_to_every_disk() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "warm", "up");
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    let leader = cluster.leader();
    let through = NodeId(1 + leader.0 % 3);
    let spans = traced(&mut cluster, through.0, set(Bucket(0), &["k"]));
    let others = (1..=3).map(NodeId).filter(|node| *node != leader);
    let copies = others.map(|node| (leader, Step::Copy(node), Some(3 * DELAY)));
    let mut expected = vec![
        (through, Step::Request(Protocol::Resp, text("SET")), Some(5 * DELAY)),
        (through, Step::Forward(leader), Some(5 * DELAY)),
    ];
    expected.extend(copies);
    expected.push((leader, Step::Log, Some(DELAY)));
    expected.push((leader, Step::Queue, Some(0)));
    expected.push((leader, Step::Apply, Some(0)));
    let seen = spans.iter().map(|span| (span.node, span.step.clone(), span.took_ns));
    assert_eq!(seen.collect::<Vec<_>>(), expected);
    assert_eq!((spans[0].context.parent, spans[1].context.parent), (5, spans[0].id));
    assert!(spans[2..].iter().all(|span| span.context.parent == spans[1].id));
}

#[test]
fn a_transaction_over_several_shards_shows_what_each_did() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make(&mut cluster, "orders", 5, 3);
    let keys: Vec<String> = (0..20).map(|n| format!("key{n}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    let spans = traced(&mut cluster, 1, set(bucket, &keys));
    let count = |step: Step| spans.iter().filter(|span| span.step == step).count();
    assert_eq!([Step::Lock, Step::Prepare, Step::Commit].map(count), [5, 4, 1]);
    assert!(spans.iter().all(|span| span.took_ns.is_some() && !span.failed), "{spans:?}");
    let known = |id| id == 5 || spans.iter().any(|span| span.id == id);
    assert!(spans.iter().all(|span| known(span.context.parent)));
}

#[test]
fn a_wait_for_a_leader_is_a_step_and_nobody_else_is_traced() {
    let mut cluster = Cluster::new(3, &Options::default());
    let spans = traced(&mut cluster, 1, set(Bucket(0), &["k"]));
    assert_eq!(spans[1].step, Step::Leader);
    assert!(spans[1].took_ns > Some(100 * MILLISECOND), "an election takes longer: {spans:?}");
    let before = spans.len();
    cluster.set(1, "k", "v");
    let spans = traced(&mut cluster, 1, Call::Status);
    assert_eq!(spans.len(), before + 1);
}
