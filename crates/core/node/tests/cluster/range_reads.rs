//! Range reads in both directions, and the shards of a range.

use super::sharded::{command, create, keys, make, make_ordered, one, range, spans};
use super::*;
use api::leaderless::Ask;
use base::KeyRange;
use state::kv::Answer;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::meta::{Command, GAP};

const SECOND: u64 = 1_000 * MILLISECOND;

fn reverse(bucket: Bucket, range: KeyRange, count: u64) -> Call {
    Call::Walk(WalkRequest { bucket, walk: Walk::Reverse { range, count, goes_on: false } })
}

/// The keys of a range, read backwards in pages of `count`, in ascending order.
fn backwards(
    cluster: &mut Cluster,
    node: u64,
    bucket: Bucket,
    mut range: KeyRange,
    count: u64,
) -> Vec<Bytes> {
    let mut keys = Vec::new();
    loop {
        let page = cluster.call(node, reverse(bucket, range.clone(), count));
        let Ok(Reply::Walk(WalkReply::Range { next, found })) = page else { panic!("{page:?}") };
        assert!(found.len() as u64 <= count);
        keys.extend(found.into_iter().map(|found| found.key));
        if next.is_none() {
            return keys.into_iter().rev().collect();
        }
        range.end = next;
    }
}

/// Sets `count` keys, and returns them in order.
fn fill(cluster: &mut Cluster, bucket: Bucket, count: usize, value: &str) -> Vec<Bytes> {
    let mut all = keys(count);
    for keys in all.chunks(500) {
        let pairs = keys.iter().map(|key| (key.clone(), text(value))).collect();
        assert_eq!(one(cluster, 1, bucket, Op::SetMany { pairs, absent: false }), Answer::Done);
    }
    all.sort();
    all
}

fn order(cluster: &mut Cluster, command: Command) {
    cluster.call(1, Call::Members(Box::new(command))).unwrap();
}

#[test]
fn reads_in_both_directions_miss_nothing_during_a_split_and_a_merge() {
    let cluster = &mut Cluster::new(3, &Options::default());
    let bucket = make_ordered(cluster, "events", 1 << 30);
    let all = fill(cluster, bucket, 600, &"x".repeat(4_000));
    let read_until_shards = |cluster: &mut Cluster, count: usize| {
        let (end, mut reads) = (cluster.now + 60 * SECOND, 0);
        let map = |cluster: &Cluster| cluster.hosts[&NodeId(1)].node.map().clone();
        while map(cluster).spans_of(bucket.0).count() != count {
            assert!(cluster.now < end, "the shards do not change");
            assert!(backwards(cluster, 2, bucket, KeyRange::all(), 250) == all);
            let part = KeyRange { start: all[100].clone(), end: Some(all[400].clone()) };
            assert!(backwards(cluster, 3, bucket, part, 1_000) == all[100..400]);
            assert!(range(cluster, 1, bucket, "", "") == all);
            cluster.run_until(cluster.now + MILLISECOND);
            reads += 1;
        }
        assert!(reads > 1, "nothing was read while keys moved");
    };
    let shard = spans(cluster, 1)[0].shard;
    order(cluster, Command::SplitSpan { shard, at: text("key3"), nodes: Vec::new() });
    read_until_shards(cluster, 2);
    cluster.run_until(cluster.now + 3 * SECOND);
    let shard = spans(cluster, 1)[1].shard;
    order(cluster, Command::Merge { shard });
    read_until_shards(cluster, 1);
}

#[test]
fn a_large_read_merges_tables_and_memtables_and_leaves_out_deleted_and_expired_keys() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 400_000;
    let cluster = &mut Cluster::new(1, &options);
    cluster.run_until(cluster.now + 3 * SECOND);
    let bucket = create(cluster, "events", true, 1, 1 << 30, 1);
    let mut all = fill(cluster, bucket, 5_000, "value");
    for key in all.drain(4_800..4_990) {
        one(cluster, 1, bucket, command(&["DEL", str::from_utf8(&key).unwrap()]));
    }
    one(cluster, 1, bucket, command(&["SET", "key5!", "expires", "PX", "50"]));
    cluster.run_until(cluster.now + 60 * MILLISECOND);
    assert!(cluster.hosts[&NodeId(1)].tables.generation() > 0);
    assert!(range(cluster, 1, bucket, "", "") == all);
    for count in [7, 4_096, 10_000] {
        assert!(backwards(cluster, 1, bucket, KeyRange::all(), count) == all, "pages of {count}");
    }
}

#[test]
fn a_node_looks_up_the_shards_that_its_map_lacks() {
    let options = Options { root_ranges_max: 4, cached_ranges_max: 1, ..Options::default() };
    let cluster = &mut Cluster::new(5, &options);
    make(cluster, "others", 8, 3);
    let bucket = create(cluster, "events", true, 1, 1 << 30, 1);
    let all = fill(cluster, bucket, 60, "value");
    let shards_of = |cluster: &mut Cluster, node| {
        let range = KeyRange { start: text("key1"), end: Some(text("key5")) };
        let reply = cluster.call(node, Call::Leaderless(Box::new(Ask::ShardsOf(bucket, range))));
        let Ok(Reply::Kv(Outcome::Answers(shards))) = reply else { panic!("{reply:?}") };
        shards
    };
    for at in ["key2", "key3", "key5"] {
        let maps = cluster.hosts.values().map(|host| host.node.map());
        let shard = maps.filter_map(|map| map.shard_of(bucket, at.as_bytes())).max().unwrap();
        order(cluster, Command::SplitSpan { shard, at: text(at), nodes: Vec::new() });
        cluster.run_until(cluster.now + 10 * SECOND);
    }
    let lacks_entries = |cluster: &Cluster, node| {
        let map = cluster.hosts[&NodeId(node)].node.map();
        [b"key2", b"key3"].iter().any(|key| map.shard_of(bucket, *key) == Some(GAP))
    };
    let nodes: Vec<u64> = (1..=5).filter(|node| lacks_entries(cluster, *node)).collect();
    assert!(nodes.len() > 1, "only {nodes:?} lack entries");
    assert_eq!(backwards(cluster, nodes[0], bucket, KeyRange::all(), 25), all);

    assert!(shards_of(cluster, nodes[1]).iter().any(|shard| shard.items()[1] == Answer::Nil));
    cluster.run_until(cluster.now + SECOND);
    let shards = shards_of(cluster, nodes[1]);
    let starts: Vec<Answer> = shards.iter().map(|shard| shard.items()[0].clone()).collect();
    assert_eq!(starts, ["key1", "key2", "key3"].map(|key| Answer::Bytes(text(key))));
    assert!(shards.iter().all(|shard| matches!(shard.items()[1], Answer::Integer(1..=5))));
}
