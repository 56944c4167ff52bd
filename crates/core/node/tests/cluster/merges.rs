//! Shards that are merged into their neighbors, by command and automatically.

use super::sharded::{command, create, keys, make_ordered, one, range, scan, spans, split};
use super::*;
use base::ShardId;
use state::kv::Answer;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::meta::Command;
use std::time::Duration;

const SECOND: u64 = 1_000 * MILLISECOND;

fn merge(cluster: &mut Cluster, shard: ShardId) -> Result<Reply, Failure> {
    cluster.call(1, Call::Members(Box::new(Command::Merge { shard })))
}

fn shards(cluster: &Cluster) -> Vec<ShardId> {
    spans(cluster, 1).iter().map(|it| it.shard).collect()
}

/// Runs until node 1 has so many shards, and calls `check` every `step` on the way.
fn run_until_shards(
    cluster: &mut Cluster,
    count: usize,
    step: u64,
    mut check: impl FnMut(&mut Cluster),
) {
    let end = cluster.now + 120 * SECOND;
    while shards(cluster).len() != count {
        assert!(cluster.now < end, "there are {} shards, not {count}", shards(cluster).len());
        check(cluster);
        cluster.run_until(cluster.now + step);
    }
}

#[test]
fn reads_writes_and_scans_miss_nothing_while_shards_are_merged() {
    for (ordered, created) in [(true, 1), (false, 1), (false, 3)] {
        let cluster = &mut Cluster::new(3, &Options::default());
        cluster.run_until(cluster.now + 3 * SECOND);
        let bucket = create(cluster, "shrinks", ordered, 3, 1 << 30, created);
        let (mut all, value) = (keys(600), text(&"x".repeat(4_000)));
        all.sort();
        let pairs = all.iter().map(|key| (key.clone(), value.clone())).collect();
        one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
        // In a hashed bucket the first shard has a neighbor that it must not scan into.
        let (shard, at) = (shards(cluster)[0], text(if ordered { "key3" } else { "" }));
        let split = Command::SplitSpan { shard, at, nodes: Vec::new() };
        cluster.call(1, Call::Members(Box::new(split))).unwrap();
        cluster.run_until(cluster.now + 3 * SECOND);
        let upper = *shards(cluster).last().unwrap();
        merge(cluster, upper).unwrap();
        let mut appended = 0;
        run_until_shards(cluster, created, MILLISECOND, |cluster| {
            assert!(scan(cluster, bucket, None) == all, "at {}", cluster.now);
            assert_eq!(one(cluster, 3, bucket, Op::Exists(all.clone())), Answer::Integer(600));
            appended += 1;
            for key in all.iter().step_by(100) {
                let length = one(cluster, 2, bucket, Op::Append(key.clone(), text("y")));
                assert_eq!(length, Answer::Integer(4_000 + appended));
            }
        });
        assert!(appended > 1 && scan(cluster, bucket, None) == all);
        let count = Call::Walk(WalkRequest { bucket, walk: Walk::Count });
        assert_eq!(cluster.call(2, count), Ok(Reply::Walk(WalkReply::Count(600))));
        assert_eq!(one(cluster, 2, bucket, Op::Flush), Answer::Done);
        assert!(scan(cluster, bucket, None).is_empty());
    }
}

/// The shard that gave the value away is still deleting its pages when it comes back.
#[test]
fn a_large_value_survives_a_merge_right_after_its_split() {
    let options = Options { sweep_ns: SECOND, ..Options::default() };
    let cluster = &mut Cluster::new(3, &options);
    cluster.run_until(cluster.now + 5 * SECOND);
    let bucket = make_ordered(cluster, "lists", 1 << 30);
    let elements: Vec<String> = (0..500).map(|n| format!("{n:0500}")).collect();
    let push: Vec<&str> =
        ["RPUSH", "z"].into_iter().chain(elements.iter().map(String::as_str)).collect();
    (0..20).for_each(|_| drop(one(cluster, 1, bucket, command(&push))));
    let before = one(cluster, 1, bucket, command(&["LRANGE", "z", "0", "-1"]));
    assert_eq!(before.items().len(), 10_000);
    let split = Command::SplitSpan { shard: shards(cluster)[0], at: text("m"), nodes: Vec::new() };
    cluster.call(1, Call::Members(Box::new(split))).unwrap();
    run_until_shards(cluster, 2, MILLISECOND, |_| {});
    let upper = shards(cluster)[1];
    while merge(cluster, upper).is_err() {
        cluster.run_until(cluster.now + 5 * MILLISECOND);
    }
    run_until_shards(cluster, 1, 10 * MILLISECOND, |_| {});
    cluster.run_until(cluster.now + 60 * SECOND);
    assert!(one(cluster, 2, bucket, command(&["LRANGE", "z", "0", "-1"])) == before);
}

#[test]
fn an_emptied_bucket_loses_its_shards_and_a_full_one_keeps_them() {
    let options = Options { merge_after: Some(Duration::from_secs(10)), ..Options::default() };
    let cluster = &mut Cluster::new(3, &options);
    let bucket = make_ordered(cluster, "events", 100_000);
    let pairs = keys(600).into_iter().map(|key| (key, text(&"x".repeat(1_000)))).collect();
    one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    cluster.run_until(cluster.now + 15 * SECOND);
    let full = shards(cluster);
    assert!(full.len() >= 6, "{full:?}");
    cluster.run_until(cluster.now + 40 * SECOND);
    assert_eq!(shards(cluster), full);
    assert_eq!(one(cluster, 1, bucket, Op::Delete(keys(599))), Answer::Integer(599));
    run_until_shards(cluster, 1, SECOND, |_| {});
    assert_eq!(range(cluster, 3, bucket, "", ""), ["key599"]);
}

#[test]
fn only_a_shard_that_a_split_made_is_merged() {
    let cluster = &mut Cluster::new(3, &Options::default());
    cluster.run_until(cluster.now + 3 * SECOND);
    create(cluster, "fixed", false, 3, 1 << 30, 3);
    split(cluster, "");
    let all = shards(cluster);
    for shard in all[..3].iter().chain([&underpin_node::KV, &ShardId(99_999)]) {
        assert!(matches!(merge(cluster, *shard), Err(Failure::Refused(_))), "{shard}");
    }
    merge(cluster, all[3]).unwrap();
    run_until_shards(cluster, 3, 100 * MILLISECOND, |_| {});
    assert_eq!(shards(cluster), all[..3]);
}
