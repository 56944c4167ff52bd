//! A read of many keys ends with the values of one moment, whatever happens while it fetches rows.

use super::read_order::answer_fetches;
use super::*;

const NODE: NodeId = NodeId(1);
const READER: ConnId = ConnId(2);

fn flush(cluster: &mut Cluster) {
    for _ in 0..3 {
        cluster.set(1, "filler", &"x".repeat(128 << 10));
        cluster.run_until(cluster.now + 20 * MILLISECOND);
    }
}

/// Reads a cached key and one that only the tables can answer, and calls `meanwhile` during the fetch.
fn read_during(meanwhile: fn(&mut Cluster)) {
    let mut options = Options::default();
    options.engine.memtable_bytes = 64 << 10;
    let cluster = &mut Cluster::new(1, &options);
    cluster.set(1, "cached", "old");
    flush(cluster);
    let mut expected = vec![kv::Answer::Bytes(text("old")); 2_000];
    assert_eq!(cluster.get(1, "cached"), expected[0]); // This read fills the cache.
    let mut ops = vec![(Bucket(0), Op::Get(text("cached"))); expected.len()];
    (ops[0].1, expected[0]) = (Op::Get(text("absent")), kv::Answer::Nil);

    cluster.silent.insert(NODE, Vec::new());
    let call = Call::Kv(Batch { conditions: Vec::new(), ops });
    let (deadline, consistency) = (Mono(cluster.now + 5_000 * MILLISECOND), Consistency::Strong);
    let request = Request { conn: READER, seq: 1, deadline, consistency, call };
    cluster.send(cluster.now, NODE, Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + 20 * MILLISECOND);
    let held = cluster.silent.remove(&NODE).unwrap();
    let lacks_one = |fetch: &Fetch| matches!(fetch, Fetch::Keys { keys, .. } if keys.len() == 1);
    assert!(held.iter().any(|(_, fetch)| lacks_one(fetch)), "{held:?}");
    meanwhile(cluster);
    cluster.silent.insert(NODE, held);
    answer_fetches(cluster, NODE);

    let answer = cluster.answers.iter().find(|(_, answer)| answer.conn == READER);
    let (_, answer) = answer.expect("the read has ended");
    assert_eq!(answer.result, Ok(Reply::Kv(Outcome::Answers(expected))));
}

#[test]
fn a_large_read_ends_although_a_flush_outdates_its_cached_rows() {
    read_during(flush);
}

#[test]
fn a_large_read_ends_although_a_cached_row_is_overwritten() {
    read_during(|cluster| cluster.set(1, "cached", "new"));
}
