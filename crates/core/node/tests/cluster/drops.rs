//! A shard that lies inside a dropped range is emptied in one step.

use super::sharded::{keys, make_ordered, one, range, spans, split};
use super::*;
use base::{KeyRange, ShardId};
use state::meta::Command;
use state::two_phase::{Step, TransactionId, Vote};

const SECOND: u64 = 1_000 * MILLISECOND;

/// Three shards, which meet at `key3` and `key6`. Returns the one in the middle.
fn three_shards(cluster: &mut Cluster) -> (Bucket, ShardId) {
    let bucket = make_ordered(cluster, "events", 1 << 30);
    let pairs = keys(900).into_iter().map(|key| (key.clone(), key)).collect();
    one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    ["key3", "key6"].into_iter().for_each(|at| split(cluster, at));
    (bucket, spans(cluster, 1)[1].shard)
}

fn empty(cluster: &mut Cluster, (bucket, shard): (Bucket, ShardId), from: &str, to: &str) -> bool {
    let range = KeyRange { start: text(from), end: Some(text(to)) };
    let step = Step::Empty { name: TransactionId::default(), bucket, range };
    let reply = cluster.call(2, Call::step(shard, step));
    let Ok(Reply::Kv(outcome)) = reply else { panic!("{reply:?}") };
    Vote::of(&outcome) == Some(Vote::Yes)
}

fn all_but(from: &str, to: &str) -> Vec<Bytes> {
    let mut left = keys(900);
    left.retain(|key| !(text(from)..text(to)).contains(key));
    left.sort();
    left
}

#[test]
fn only_a_shard_that_lies_wholly_inside_the_range_is_emptied() {
    let cluster = &mut Cluster::new(3, &Options::default());
    let middle @ (bucket, _) = three_shards(cluster);
    assert!(!empty(cluster, middle, "key30", "key7") && !empty(cluster, middle, "key2", "key59"));
    assert_eq!(range(cluster, 3, bucket, "", "").len(), 900);
    assert!(empty(cluster, middle, "key3", "key6"));
    assert!(range(cluster, 3, bucket, "", "") == all_but("key3", "key6"));
}

/// A merge brings the shard keys from outside the range. A split has read keys that are to go.
#[test]
fn keys_that_are_on_their_way_are_not_lost_and_do_not_return() {
    for (is_merge, delays) in [(true, 0), (true, 2), (true, 4), (false, 0), (false, 2)] {
        let cluster = &mut Cluster::new(3, &Options::default());
        let middle @ (bucket, shard) = three_shards(cluster);
        let command = match is_merge {
            true => Command::Merge { shard: spans(cluster, 1)[2].shard },
            false => Command::SplitSpan { shard, at: text("key4"), nodes: Vec::new() },
        };
        let copied = |cluster: &Cluster| {
            (1..=3).map(|node| cluster.status(NodeId(node)).disk.split_bytes).sum::<u64>()
        };
        let before = copied(cluster);
        cluster.call(1, Call::Members(Box::new(command))).unwrap();
        while copied(cluster) == before {
            assert!(cluster.now < 60 * SECOND, "no key moves");
            cluster.run_until(cluster.now + DELAY);
        }
        cluster.run_until(cluster.now + delays * DELAY);
        assert!(empty(cluster, middle, "key3", "key6") || is_merge);
        let left = range(cluster, 3, bucket, "key3", "key6");
        cluster.run_until(cluster.now + 3 * SECOND);
        assert!(range(cluster, 3, bucket, "key3", "key6") == left);
        assert!(range(cluster, 3, bucket, "key6", "") == all_but("", "key6"));
    }
}
