//! Walks over a shard that take longer than requests usually may.

use super::sharded::{create, keys, make_ordered, one, spans};
use super::*;
use base::{Failure, NotDone};
use state::kv::scan::{Walk, WalkReply, WalkRequest};

const SECOND: u64 = 1_000 * MILLISECOND;

/// Reading 1,000 keys takes 8 s from now on, and the bucket has 6,000.
fn fill_slow_tables(cluster: &mut Cluster, bucket: Bucket) {
    cluster.range_delay = 8 * SECOND;
    for some in keys(6_000).chunks(500) {
        let pairs = some.iter().map(|key| (key.clone(), key.clone())).collect();
        one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
        // The memtable is flushed meanwhile.
        cluster.run_until(cluster.now + 10 * MILLISECOND);
    }
}

fn shards(cluster: &Cluster) -> usize {
    BTreeSet::from_iter((1..=3).flat_map(|node| spans(cluster, node)).map(|it| it.shard)).len()
}

#[test]
fn a_shard_is_split_however_long_it_takes_to_measure() {
    let cluster = &mut Cluster::new(3, &small_memtables());
    let bucket = make_ordered(cluster, "events", 100_000);
    fill_slow_tables(cluster, bucket);
    cluster.run_until(cluster.now + 120 * SECOND);
    assert!(shards(cluster) > 1);
}

#[test]
fn a_split_waits_for_the_meta_shard_to_return() {
    let cluster = &mut Cluster::new(3, &small_memtables());
    cluster.run_until(3 * SECOND);
    let bucket = create(cluster, "events", true, 1, 100_000, 1);
    let holder = (1..=3).find(|node| !spans(cluster, *node).is_empty()).map(NodeId).unwrap();
    fill_slow_tables(cluster, bucket);
    // It goes on leading its single replica, and finishes measuring it.
    cluster.parted.insert(holder);
    cluster.range_delay = SECOND;
    cluster.run_until(cluster.now + 40 * SECOND);
    assert_eq!(shards(cluster), 1);
    cluster.parted.clear();
    cluster.mend(holder);
    cluster.run_until(cluster.now + 10 * SECOND);
    assert!(shards(cluster) > 1);
}

#[test]
fn a_count_that_ran_out_of_time_helps_the_next_and_later_ones_read_only_what_has_changed() {
    let cluster = &mut Cluster::new(1, &small_memtables());
    fill_slow_tables(cluster, Bucket(0));
    let count = |cluster: &mut Cluster| {
        let before = cluster.ranges;
        let request = WalkRequest { bucket: Bucket(0), walk: Walk::Count };
        (cluster.call(1, Call::Walk(request)).ok(), cluster.ranges - before)
    };
    let counted = |keys| Some(Reply::Walk(WalkReply::Count(keys)));
    cluster.range_delay = 3 * SECOND;
    let answers = Vec::from_iter((0..6).map(|_| count(cluster).0));
    assert_eq!((&answers[0], &answers[5]), (&None, &counted(6_000)));
    cluster.range_delay = 0;
    cluster.set(1, "key7", "again");
    cluster.set(1, "another", "new");
    let (answer, ranges) = count(cluster);
    assert!(answer == counted(6_001) && ranges <= 2, "{answer:?} after {ranges} reads");
}

#[test]
fn clients_do_not_wait_for_the_rows_of_keys_that_expire() {
    let mut options = small_memtables();
    options.engine.cache_bytes = 1 << 20;
    let cluster = &mut Cluster::new(1, &options);
    for key in keys(500) {
        let (value, expiry) = (text(&"x".repeat(200)), Expiry::InMs(20_000));
        cluster.kv(1, Op::Set { key, value, expiry, when: When::Always, old: false });
    }
    // These drive them out of memory.
    (0..200).for_each(|n| cluster.set(1, &format!("other{n}"), &"x".repeat(4_000)));
    cluster.key_delay = 20 * MILLISECOND;
    while cluster.status(NodeId(1)).expired_keys < 500 {
        assert!(cluster.now < 60 * SECOND, "the keys do not expire");
        let began = cluster.now;
        cluster.set(1, "busy", "value");
        assert!(cluster.now - began < 50 * MILLISECOND, "a write has waited");
        cluster.run_until(cluster.now + 20 * MILLISECOND);
    }
    assert!(cluster.now > 29 * SECOND, "the rows were in memory");
}

#[test]
fn a_walk_gives_up_its_place_at_its_deadline() {
    let cluster = &mut Cluster::new(1, &Options { walks_max: 1, ..small_memtables() });
    fill_slow_tables(cluster, Bucket(0));
    let count = |bucket| Call::Walk(WalkRequest { bucket: Bucket(bucket), walk: Walk::Count });
    assert_eq!(cluster.call(1, count(0)), Err(Failure::NotDone(NotDone::Deadline)));
    cluster.call(1, count(1)).expect("the empty database is counted");
}
