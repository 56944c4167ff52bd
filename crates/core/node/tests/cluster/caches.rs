//! Databases and buckets with a size limit.

use super::sharded::{command, make, one};
use super::*;
use base::time::SECOND;
use state::keyspace::cache::{CacheLimit, FULL, Policy};
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::meta;
use std::ops::Range;

const CACHE: Bucket = Bucket(1);
/// Room for about 1,000 of the keys that [`write`] stores.
const LIMIT: u64 = 1_030_000;

/// Nodes whose rows soon reach the tables and leave memory, so that a write does not know what it replaces.
fn start(nodes: u64) -> Cluster {
    let mut options = Options::default();
    (options.engine.memtable_bytes, options.engine.cache_bytes) = (256 << 10, 64 << 10);
    let mut cluster = Cluster::new(nodes, &options);
    cluster.run_until(3 * SECOND);
    cluster
}

fn limit_call(bucket: Bucket, limit: Option<(u64, Policy)>) -> Call {
    let limit = limit.map(|(bytes, policy)| CacheLimit { bytes, policy });
    Call::Members(Box::new(meta::Command::SetCache { name: bucket.0.to_string(), limit }))
}

fn limit(cluster: &mut Cluster, bucket: Bucket, limit: Option<(u64, Policy)>) {
    assert_eq!(cluster.call(1, limit_call(bucket, limit)), Ok(Reply::Done));
}

fn key(number: u64) -> Bytes {
    text(&format!("k{number:05}"))
}

fn set(number: u64, expiry: Expiry) -> Op {
    Op::Set {
        key: key(number),
        value: vec![b'v'; 1_000].into(),
        expiry,
        when: When::Always,
        old: false,
    }
}

/// Writes keys in batches of 20. Returns how many were refused.
fn write(cluster: &mut Cluster, bucket: Bucket, keys: Range<u64>, expiry: Expiry) -> usize {
    let mut refused = 0;
    for numbers in Vec::from_iter(keys).chunks(20) {
        let ops = numbers.iter().map(|number| (bucket, set(*number, expiry))).collect();
        match cluster.call(1, Call::Kv(Batch { conditions: Vec::new(), ops })) {
            Err(Failure::Refused(FULL)) => refused += numbers.len(),
            result => assert!(result.is_ok(), "{result:?}"),
        }
    }
    refused
}

fn existing(cluster: &mut Cluster, bucket: Bucket, keys: Range<u64>) -> i64 {
    match one(cluster, 1, bucket, Op::Exists(keys.map(key).collect())) {
        kv::Answer::Integer(count) => count,
        other => panic!("{other:?}"),
    }
}

/// How many keys there are once the hand has come to rest.
fn settled(cluster: &mut Cluster, bucket: Bucket) -> u64 {
    cluster.run_until(cluster.now + 3 * SECOND);
    match cluster.call(1, Call::Walk(WalkRequest { bucket, walk: Walk::Count })) {
        Ok(Reply::Walk(WalkReply::Count(count))) => count,
        other => panic!("{other:?}"),
    }
}

#[test]
fn keys_that_are_read_stay_and_so_do_those_of_other_databases() {
    let cluster = &mut start(3);
    write(cluster, Bucket(0), 0..1_500, Expiry::Never);
    limit(cluster, CACHE, Some((LIMIT, Policy::AllKeysLru)));
    for round in 0..25 {
        assert_eq!(write(cluster, CACHE, round * 200..(round + 1) * 200, Expiry::Never), 0);
        one(cluster, 2, CACHE, Op::GetMany((0..100).map(key).collect()));
        assert!(existing(cluster, CACHE, 0..5_000) < 1_300, "in round {round}");
    }
    let kept = settled(cluster, CACHE);
    assert!((950..=1_010).contains(&kept), "{kept}");
    assert_eq!(existing(cluster, CACHE, 0..100), 100);
    assert_eq!(existing(cluster, CACHE, 4_500..5_000), 500);
    assert_eq!(settled(cluster, Bucket(0)), 1_500);
    let leader = cluster.leader();
    let status = cluster.status(leader);
    assert_eq!(status.evicted_keys, 5_000 - kept);

    let last = |status: api::Status| status.shards.iter().find(|it| it.kind == "kv").unwrap().last;
    one(cluster, 1, CACHE, Op::GetMany((0..100).map(key).collect()));
    let ranges = cluster.ranges;
    cluster.run_until(cluster.now + 5 * SECOND);
    assert_eq!(last(cluster.status(leader)), last(status), "a read causes no write");
    assert!(cluster.ranges - ranges < 20, "an idle cache is not read again and again");
}

#[test]
fn overwriting_and_deleting_evict_nothing() {
    let cluster = &mut start(1);
    limit(cluster, CACHE, Some((LIMIT, Policy::AllKeysLru)));
    (0..5).for_each(|_| _ = write(cluster, CACHE, 0..950, Expiry::Never));
    one(cluster, 1, CACHE, Op::Delete((0..500).map(key).collect()));
    write(cluster, CACHE, 1_000..1_500, Expiry::Never);
    assert_eq!(settled(cluster, CACHE), 950);
    one(cluster, 1, CACHE, Op::Flush);
    write(cluster, CACHE, 2_000..2_950, Expiry::Never);
    assert_eq!(settled(cluster, CACHE), 950);
}

#[test]
fn volatile_policies_evict_only_keys_with_a_ttl_and_then_refuse() {
    for (policy, spared) in [(Policy::VolatileLru, 1_000..1_300), (Policy::VolatileTtl, 500..800)] {
        let cluster = &mut start(3);
        limit(cluster, CACHE, Some((LIMIT, policy)));
        write(cluster, CACHE, 0..500, Expiry::Never);
        write(cluster, CACHE, 500..800, Expiry::InMs(9_000_000));
        write(cluster, CACHE, 800..1_300, Expiry::InMs(1_000_000));
        assert!(settled(cluster, CACHE) <= 1_010);
        assert_eq!([0..500, spared].map(|keys| existing(cluster, CACHE, keys)), [500, 300]);
        let refused = write(cluster, CACHE, 2_000..4_000, Expiry::Never);
        assert!(refused > 1_000, "{refused}");
        assert_eq!(settled(cluster, CACHE), 2_500 - refused as u64);
    }
}

#[test]
fn large_collections_count_with_their_pages() {
    let cluster = &mut start(1);
    limit(cluster, CACHE, Some((LIMIT, Policy::AllKeysLru)));
    let element = "x".repeat(5_000);
    for list in 0..100 {
        let name = format!("k{list:05}");
        one(cluster, 1, CACHE, command(&[&["RPUSH", &name][..], &[&element[..]; 10]].concat()));
        cluster.run_until(cluster.now + 20 * MILLISECOND);
    }
    cluster.run_until(cluster.now + 10 * SECOND);
    let kept = settled(cluster, CACHE);
    assert!((16..=21).contains(&kept), "{kept} lists of 50 kB");
    assert_eq!(existing(cluster, CACHE, 90..100), 10);
}

#[test]
fn a_lifted_limit_ends_on_all_shards_at_once() {
    let cluster = &mut start(3);
    let bucket = make(cluster, "pages", 8, 3);
    limit(cluster, bucket, Some((LIMIT, Policy::AllKeysLru)));
    write(cluster, bucket, 0..2_000, Expiry::Never);
    let kept = settled(cluster, bucket);
    assert!((900..=1_010).contains(&kept), "{kept}");
    write(cluster, bucket, 2_000..2_200, Expiry::Never);
    limit(cluster, bucket, None);
    write(cluster, bucket, 3_000..5_000, Expiry::Never);
    settled(cluster, bucket);
    assert_eq!(existing(cluster, bucket, 3_000..5_000), 2_000);
}

#[test]
fn nothing_is_evicted_while_the_map_may_be_changing() {
    let cluster = &mut start(1);
    write(cluster, CACHE, 0..3_000, Expiry::Never);
    // The tables are slow, so the first victims would be chosen while the next limit is not durable yet.
    cluster.range_delay = 100 * MILLISECOND;
    limit(cluster, CACHE, Some((LIMIT, Policy::AllKeysLru)));
    cluster.logs_from = cluster.now + 2 * SECOND;
    limit(cluster, CACHE, Some((4 * LIMIT, Policy::AllKeysLru)));
    assert_eq!(settled(cluster, CACHE), 3_000);
    limit(cluster, CACHE, Some((LIMIT, Policy::AllKeysLru)));
    cluster.range_delay = 0;
    assert!(settled(cluster, CACHE) <= 1_010);
}

#[test]
fn a_new_leader_goes_on_evicting() {
    let cluster = &mut start(3);
    limit(cluster, CACHE, Some((LIMIT, Policy::AllKeysLru)));
    write(cluster, CACHE, 0..1_500, Expiry::Never);
    cluster.call(1, Call::Transfer { shard: underpin_node::KV, to: None }).unwrap();
    cluster.run_until(cluster.now + SECOND);
    write(cluster, CACHE, 1_500..2_000, Expiry::Never);
    assert!((950..=1_010).contains(&settled(cluster, CACHE)));
    assert_eq!(existing(cluster, CACHE, 1_400..2_000), 600);
}

#[test]
fn a_split_shares_the_limit_and_evicts_nothing() {
    let cluster = &mut start(3);
    let bucket = super::sharded::create(cluster, "pages", false, 3, 600_000, 1);
    limit(cluster, bucket, Some((LIMIT, Policy::AllKeysLru)));
    write(cluster, bucket, 0..850, Expiry::Never);
    cluster.run_until(cluster.now + 20 * SECOND);
    assert!(cluster.hosts[&NodeId(1)].node.map().spans_of(bucket.0).count() > 1);
    assert_eq!(settled(cluster, bucket), 850);
    write(cluster, bucket, 850..2_000, Expiry::Never);
    assert!((900..=1_010).contains(&settled(cluster, bucket)));
}

#[test]
fn an_evicted_capped_list_frees_only_what_it_has() {
    let cluster = &mut start(1);
    limit(cluster, CACHE, Some((LIMIT, Policy::AllKeysLru)));
    let element = "x".repeat(500);
    let push_and_trim = |cluster: &mut Cluster, list: &str| {
        one(cluster, 1, CACHE, command(&[&["LPUSH", list][..], &[&element[..]; 100]].concat()));
        one(cluster, 1, CACHE, command(&["LTRIM", list, "0", "99"]));
    };
    (0..200).for_each(|_| push_and_trim(cluster, "old"));
    for round in 0..40 {
        write(cluster, CACHE, round * 100..(round + 1) * 100, Expiry::Never);
        push_and_trim(cluster, "new");
        cluster.run_until(cluster.now + 100 * MILLISECOND);
        let kept = existing(cluster, CACHE, 0..4_000);
        assert!(kept < 1_200, "{kept} keys in round {round}");
    }
    assert_eq!(one(cluster, 1, CACHE, command(&["LLEN", "old"])), kv::Answer::Integer(0));
    assert!((850..=1_010).contains(&settled(cluster, CACHE)));
}

#[test]
fn a_lowered_limit_spares_the_keys_that_were_just_read() {
    let cluster = &mut start(1);
    limit(cluster, CACHE, Some((100 * LIMIT, Policy::AllKeysLru)));
    write(cluster, CACHE, 0..3_000, Expiry::Never);
    one(cluster, 1, CACHE, Op::GetMany((0..100).map(key).collect()));
    limit(cluster, CACHE, Some((LIMIT, Policy::AllKeysLru)));
    assert!(settled(cluster, CACHE) <= 1_010);
    assert_eq!(existing(cluster, CACHE, 0..100), 100);
}

#[test]
fn a_full_cache_refuses_what_adds_data_across_shards() {
    let cluster = &mut start(3);
    let bucket = make(cluster, "pages", 4, 3);
    limit(cluster, bucket, Some((LIMIT, Policy::NoEviction)));
    for first in (0..2_000).step_by(100) {
        write(cluster, bucket, first..first + 100, Expiry::Never);
        cluster.run_until(cluster.now + 100 * MILLISECOND);
    }
    let kept = settled(cluster, bucket);
    assert!((800..1_300).contains(&kept), "{kept}");
    assert_eq!(write(cluster, bucket, 5_000..5_020, Expiry::Never), 20);
    let mut for_keys = |call: &str| {
        let script = format!("for n = 0, 99 do redis.call({call}) end return 1");
        one(cluster, 2, bucket, command(&["EVAL", &script, "0"]))
    };
    let answer = for_keys("'SET', 'new' .. n, 1");
    assert!(matches!(&answer, kv::Answer::Error(it) if it.starts_with(b"OOM")), "{answer:?}");
    assert_eq!(for_keys("'DEL', string.format('k%05d', n)"), kv::Answer::Integer(1));
    assert_eq!(settled(cluster, bucket), kept - 100);
}
