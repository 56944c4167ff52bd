//! The sizes of buckets and of their ranges.

use super::sharded::{make_ordered, one, split};
use super::*;
use api::leaderless::Ask;
use base::KeyRange;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use storage::disk::SimDisk;
use storage::tables::{ModelTables, TablesOptions};

/// A key of [`fill`], its value, and what each row takes besides.
const ROW_BYTES: u64 = 7 + 100 + 35;

fn fill(cluster: &mut Cluster, bucket: Bucket, prefix: &str, keys: usize) {
    let pair = |number| (text(&format!("{prefix}{number:06}")), Bytes::from(vec![1; 100]));
    for pairs in Vec::from_iter((0..keys).map(pair)).chunks(500) {
        one(cluster, 1, bucket, Op::SetMany { pairs: pairs.to_vec(), absent: false });
    }
}

fn sizes(cluster: &mut Cluster, call: Call) -> Vec<u64> {
    match cluster.call(2, call) {
        Ok(Reply::Walk(WalkReply::Sizes(sizes))) => sizes,
        other => panic!("{other:?}"),
    }
}

fn flush(cluster: &mut Cluster) {
    (1..=3).for_each(|node| cluster.send(cluster.now, NodeId(node), Input::Flush));
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
}

#[test]
fn small_ranges_have_exact_sizes_and_large_ones_close_estimates_across_shards() {
    let cluster = &mut Cluster::new(3, &Options::default());
    // The model's usual files are too small to hold a sample of their garbage.
    for host in cluster.hosts.values_mut() {
        let options = TablesOptions { reserve_bytes: 0, ..TablesOptions::default() };
        host.tables = ModelTables::on(SimDisk::new(), options);
    }
    let bucket = make_ordered(cluster, "tables", 1 << 30);
    fill(cluster, bucket, "a", 10);
    fill(cluster, bucket, "b", 12_000);
    split(cluster, "b003000");
    let ranges = ["a", "b", "c"].map(|prefix| KeyRange::of_prefix(prefix.as_bytes())).to_vec();
    let call = Call::Walk(WalkRequest { bucket, walk: Walk::Sizes(ranges) });
    for step in ["in memory", "in files", "overwritten", "overwritten in files"] {
        let [a, b, c] = sizes(cluster, call.clone())[..] else { panic!("three were asked for") };
        assert_eq!((a, c), (10 * ROW_BYTES, 0), "{step}");
        assert!(b.abs_diff(12_000 * ROW_BYTES) < 1_200 * ROW_BYTES, "{step}: {b}");
        match step {
            "in files" => fill(cluster, bucket, "b", 6_000),
            _ => flush(cluster),
        }
    }
}

#[test]
fn a_leader_reads_a_shard_that_seems_full_only_once_it_has_grown_or_is_far_too_large() {
    const LIMIT: u64 = 64 << 20;
    for (percents, is_read) in [([105, 110], false), ([105, 120], true), ([130, 130], true)] {
        let cluster = &mut Cluster::new(3, &Options::default());
        let bucket = make_ordered(cluster, "tables", LIMIT);
        fill(cluster, bucket, "a", 2_000);
        cluster.run_until(cluster.now + 1_000 * MILLISECOND);
        let span = sharded::spans(cluster, 1).remove(0);
        let next = NodeId(span.leader.unwrap().0 % 3 + 1);
        let visited = cluster.status(next).rows_visited;
        for percent in percents {
            let live_bytes = (1..100).map(|id| (id, LIMIT * percent / 100)).collect();
            let report = storage::tables::upkeep::Report { live_bytes, ..Default::default() };
            cluster.send(cluster.now, next, Input::Tables(report.into()));
            cluster.call(1, Call::Transfer { shard: span.shard, to: Some(next) }).unwrap();
            cluster.run_until(cluster.now + 1_000 * MILLISECOND);
        }
        assert_eq!(cluster.status(next).rows_visited - visited >= 2_000, is_read, "{percents:?}");
    }
}

#[test]
fn each_database_has_its_own_size() {
    let cluster = &mut Cluster::new(3, &Options::default());
    fill(cluster, Bucket(3), "a", 20);
    let of = |bucket| Call::Walk(WalkRequest { bucket, walk: Walk::Sizes(vec![KeyRange::all()]) });
    assert_eq!(sizes(cluster, of(Bucket(3))), [20 * ROW_BYTES]);
    assert_eq!(sizes(cluster, of(Bucket(4))), [0]);
}

#[test]
fn the_replicas_of_a_leaderless_bucket_count_once() {
    let (mut cluster, bucket) = super::leaderless::cluster(5);
    for number in 0..10 {
        let (key, value) = (text(&format!("cart{number}")), Bytes::from(vec![1; 1_000]));
        let op = Op::Set { key, value, when: When::Always, expiry: Expiry::Never, old: false };
        let ask = Ask::Do { bucket, op, quorum: Default::default() };
        cluster.call(1, Call::Leaderless(Box::new(ask))).unwrap();
    }
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    let ask = Ask::Walk(WalkRequest { bucket, walk: Walk::Sizes(vec![KeyRange::all()]) });
    let bytes = sizes(&mut cluster, Call::Leaderless(Box::new(ask)))[0];
    assert!((10_000..12_000).contains(&bytes), "{bytes}");
}
