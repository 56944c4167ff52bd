//! What was deleted or has expired stops costing, in counts of rows and reads.

use super::sharded::{make_ordered, one};
use super::*;
use base::KeyRange;
use base::time::SECOND;
use state::kv::scan::{Walk, WalkRequest};
use storage::tables::RangeLimit;

const HOUR_MS: i64 = 3_600_000;
const NODE: NodeId = NodeId(1);

/// One node whose rows soon reach the tables, and leave its memory. Nothing compacts them.
fn small_node() -> Cluster {
    let mut options = Options::default();
    (options.engine.memtable_bytes, options.engine.cache_bytes) = (256 << 10, 0);
    let mut cluster = Cluster::new(1, &options);
    cluster.run_until(3 * SECOND);
    cluster
}

fn set_all(cluster: &mut Cluster, keys: std::ops::Range<u64>, ttl_ms: i64) {
    let set = |key: u64| {
        let (key, value, expiry) = (text(&format!("k{key}")), text("v"), Expiry::InMs(ttl_ms));
        (Bucket(0), Op::Set { key, value, expiry, when: When::Always, old: false })
    };
    let batch = Batch { conditions: Vec::new(), ops: keys.map(set).collect() };
    cluster.call(1, Call::Kv(batch)).unwrap();
}

fn flush(cluster: &mut Cluster) {
    cluster.send(cluster.now, NODE, Input::Flush);
    cluster.run_until(cluster.now + 10 * MILLISECOND);
}

fn rows(cluster: &mut Cluster) -> usize {
    flush(cluster);
    let (tables, all) =
        (&cluster.hosts[&NODE].tables, RangeLimit { rows: usize::MAX, bytes: usize::MAX });
    tables.range(&KeyRange::all(), tables.generation(), all).unwrap().rows.len()
}

#[test]
fn renewals_leave_no_more_rows_than_their_keys_have_and_the_keys_still_expire() {
    let cluster = &mut small_node();
    let empty = rows(cluster);
    for round in 0..40 {
        set_all(cluster, 0..500, if round < 39 { HOUR_MS } else { 20_000 });
        cluster.run_until(cluster.now + 100 * MILLISECOND);
    }
    cluster.run_until(cluster.now + 2 * SECOND);
    let kept = rows(cluster) - empty;
    assert!((1_000..=2_500).contains(&kept), "{kept} rows for 500 keys");
    cluster.run_until(cluster.now + 20 * SECOND);
    assert_eq!(kept - (rows(cluster) - empty), 1_000, "each key and its row in the index");
}

#[test]
fn expiry_does_not_wait_for_the_next_round_and_then_rests() {
    let cluster = &mut small_node();
    let empty = rows(cluster);
    (0..20).for_each(|at| set_all(cluster, at * 1_000..(at + 1) * 1_000, 5_000));
    cluster.run_until(cluster.now + 5_600 * MILLISECOND);
    assert!(rows(cluster) <= empty + 2, "20,000 keys go within two rounds");
    cluster.run_until(cluster.now + SECOND);
    let (ranges, passed) = (cluster.ranges, cluster.status(NODE).rows_visited);
    cluster.run_until(cluster.now + 20 * SECOND);
    let status = cluster.status(NODE);
    assert!(cluster.ranges - ranges < 80, "{} reads in 80 rounds", cluster.ranges - ranges);
    assert!(status.rows_visited - passed < 100 && status.expiry_lag_ms == 0, "{status:?}");

    set_all(cluster, 0..1, 100);
    cluster.run_until(cluster.now + 600 * MILLISECOND);
    assert!(rows(cluster) <= empty + 2, "a write ends the rest");
}

#[test]
fn the_head_of_a_queue_is_found_without_passing_what_was_deleted() {
    let cluster = &mut small_node();
    let bucket = make_ordered(cluster, "jobs", 1 << 30);
    let keys = |round: u64| (round * 20..(round + 1) * 20).map(|job| text(&format!("{job:08}")));
    let mut passed = Vec::new();
    for round in 0..500 {
        let pairs = keys(round + 5).map(|key| (key, text("job"))).collect();
        one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
        one(cluster, 1, bucket, Op::Delete(keys(round).collect()));
        let (range, matching) = (KeyRange::all(), None);
        let walk =
            Walk::Range { range, count: 1, values: false, matching, goes_on: false, kind: None };
        let first = format!("{:?}", cluster.call(1, Call::Walk(WalkRequest { bucket, walk })));
        assert!(first.contains(&format!("{:08}", (round + 1).max(5) * 20)), "{first}");
        passed.push(cluster.status(NODE).rows_visited);
    }
    let (second, last) = (passed[99] - passed[49], passed[499] - passed[449]);
    assert!(last <= 2 * second, "{second} rows in the second tenth, {last} in the last");
}

#[test]
fn a_pipeline_of_pops_fetches_its_pages_together() {
    let cluster = &mut small_node();
    for _ in 0..20 {
        let jobs = (0..100).map(|_| text(&"x".repeat(1_000)));
        cluster.kv(1, Op::Command([text("RPUSH"), text("q")].into_iter().chain(jobs).collect()));
    }
    flush(cluster);
    cluster.silent.insert(NODE, Vec::new());
    for seq in 1..=400 {
        let call = Call::Kv(Batch::one(Bucket(0), Op::Command(vec![text("LPOP"), text("q")])));
        let (deadline, consistency) = (Mono(cluster.now + 10 * SECOND), Consistency::Strong);
        let request = Request { conn: ConnId(9), seq, deadline, consistency, call };
        cluster.send(cluster.now, NODE, Input::Client(FromConn::Request(request)));
    }
    let mut reads = 0;
    while cluster.answers.len() < 400 {
        cluster.run_until(cluster.now + MILLISECOND);
        for (id, asked) in std::mem::take(cluster.silent.get_mut(&NODE).unwrap()) {
            reads += usize::from(matches!(asked, Fetch::Keys { .. }));
            cluster.send(cluster.now, NODE, Input::Fetched(id, cluster.fetch(NODE, asked)));
        }
    }
    assert!(cluster.answers.iter().all(|(_, answer)| answer.result.is_ok()));
    assert!(reads <= 20, "{reads} reads of the tables");
}
