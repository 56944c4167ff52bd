//! Root, a model of Meta, and a node's cache. The ranges have no replicas, so there can be a million.

use super::*;
use base::codec::{Reader, Writer};
use base::{ClusterId, Incarnation, Random};
use state::Change;
use state::meta::{Answer, Command, Flush, GAP, INDEX_LEVEL, NodeRecord, SHARDS_MAX, meta_rows};

/// A node without replicas.
const ME: NodeId = NodeId(9);
const NOW: Mono = Mono(0);

#[derive(Default)]
struct Index {
    root: ClusterMap,
    root_rows: BTreeMap<Bytes, Bytes>,
    meta: BTreeMap<Bytes, Bytes>,
}

impl Index {
    /// A cluster of one node, with or without Meta.
    fn new(has_meta: bool) -> Index {
        let (node, incarnation) = (NodeId(1), Incarnation(1));
        let record =
            NodeRecord { node, incarnation, apply_level: INDEX_LEVEL, ..NodeRecord::default() };
        let mut index = Index::default();
        index.apply(&Command::Init {
            cluster: ClusterId(1),
            nodes: vec![record],
            shards: Vec::new(),
        });
        match has_meta {
            true => index.apply(&Command::CreateMeta { split_bytes: 0, nodes: vec![node] }),
            // The same numbers are given out.
            false => index.apply(&Command::CreateLogs { set: 1, nodes: vec![vec![node]] }),
        };
        index
    }

    fn apply(&mut self, command: &Command) -> Answer {
        let (mut out, mut changes) = (Writer::new(), Vec::new());
        command.encode(&mut out);
        let command = Command::decode(&mut Reader::new(out.finish())).unwrap();
        let answer = self.root.apply(&command, &mut changes);
        for change in changes {
            match change {
                Change::Put(at, row) => _ = self.root_rows.insert(at.key, row),
                Change::Delete(at) => _ = self.root_rows.remove(&at.key),
                Change::Reset(_) => unreachable!("nobody empties Root"),
            }
        }
        answer
    }

    fn create(&mut self, name: &str, ordered: bool, shards: usize) -> Bucket {
        let (name, nodes) = (name.to_owned(), vec![vec![NodeId(1)]; shards]);
        match self.apply(&Command::CreateSharded {
            name,
            ordered,
            copies: 1,
            split_bytes: 0,
            nodes,
        }) {
            Answer::Bucket(number) => Bucket(number),
            refused => panic!("{refused:?}"),
        }
    }

    /// Flushes the entries that are chosen and are not being split or merged.
    fn flush(&mut self, mut is_chosen: impl FnMut() -> bool) {
        let (root, version) = (&self.root, self.root.index.version);
        let retired: Vec<_> = root.index.retired.keys().cloned().collect();
        for (bucket, end) in retired.iter().filter(|it| !root.starts.contains_key(it)) {
            self.meta.remove(&meta_rows::key(*bucket, Some(end)));
        }
        let shards = root.spans.keys().filter(|shard| !root.is_resizing(**shard) && is_chosen());
        let entries: Vec<Entry> = shards.filter_map(|shard| root.entry(*shard)).collect();
        for entry in &entries {
            let key = meta_rows::key(entry.span.bucket, entry.end.as_deref());
            self.meta.insert(key, meta_rows::value(version, entry));
        }
        let shards = entries.iter().map(|entry| entry.span.shard).collect();
        self.apply(&Command::EndFlush(Flush { version, shards, retired, purged: None }));
    }

    /// The shard of a key according to a node, and whether the node had to read Meta for it.
    fn route(&self, node: &mut Cluster, bucket: Bucket, key: &[u8]) -> (ShardId, bool) {
        let is_missing = node.map.shard_of(bucket, key) == Some(GAP);
        if is_missing {
            let keys = state::keyspace::sharded::at_position(bucket, key, |it| {
                meta_rows::keys_from(bucket.0, it)
            });
            for (_, value) in self.meta.range(keys.start..keys.end.unwrap()).take(4) {
                node.cache_entry(&meta_rows::read_value(value.clone()).unwrap().1, ME);
            }
        }
        (node.map.shard_of(bucket, key).unwrap(), is_missing)
    }
}

fn encoded(map: &ClusterMap) -> Bytes {
    let mut out = Writer::new();
    map.encode(&mut out);
    out.finish()
}

#[test]
fn many_ranges_take_a_node_bounded_memory_and_a_warm_key_needs_no_lookup() {
    route_among(30_000, 1_000);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_million_ranges_take_a_node_bounded_memory() {
    route_among(1_000_000, crate::Options::default().cached_ranges_max);
}

/// Routes random keys until the node has used five times as many shards as it may cache.
fn route_among(ranges: usize, capacity: usize) {
    let (mut index, mut node, mut random) = (Index::new(true), Cluster::default(), Random::new(1));
    let mut buckets = Vec::new();
    for number in 0..ranges.div_ceil(SHARDS_MAX) {
        buckets.push(index.create(&format!("b{number}"), false, SHARDS_MAX));
        index.flush(|| true);
    }
    assert!(index.meta.len() >= ranges);
    assert_eq!(index.root.spans.len(), 1, "Root lists only the Meta shard");
    assert_eq!(index.root.shard_count(buckets[7].0), SHARDS_MAX as u64);
    node.follow_root(index.root.clone(), ME);
    let mut used = BTreeSet::new();
    while used.len() < 5 * capacity {
        let draw = |_| (*random.pick(&buckets).unwrap(), random.u64().to_be_bytes());
        let keys: Vec<_> = (0..1_000).map(draw).collect();
        let cold: Vec<_> =
            keys.iter().map(|(bucket, key)| index.route(&mut node, *bucket, key).0).collect();
        for ((bucket, key), shard) in keys.iter().zip(cold) {
            assert_eq!(index.route(&mut node, *bucket, key), (shard, false));
            used.insert(shard);
        }
        node.trim_cache(capacity, NOW, BTreeSet::new);
        assert!(node.map.spans.len() <= capacity + 1 && node.map.index.gaps.len() <= 2 * capacity);
    }
    assert!(!used.contains(&GAP));
}

/// The expectations come from an index with one level, which gets the same commands.
#[test]
fn splits_merges_flushes_and_missed_changes_never_send_a_key_to_the_wrong_shard() {
    for seed in 0..40 {
        let (mut index, mut flat, mut random) =
            (Index::new(true), Index::new(false), Random::new(seed));
        let bucket = index.create("b", true, 1);
        flat.create("b", true, 1);
        let (mut node, mut controller) = (Cluster::default(), Cluster::default());
        let keys: Vec<Bytes> =
            (0..24).map(|byte| Bytes::from(vec![b'a' + byte / 2; 1 + byte as usize % 2])).collect();
        for _ in 0..400 {
            controller.follow_root(index.root.clone(), ME);
            keys.iter()
                .chain([&Bytes::new()])
                .for_each(|key| _ = index.route(&mut controller, bucket, key));
            assert!(!controller.map.has_gaps(), "seed {seed}");
            let shards: Vec<ShardId> =
                flat.root.all_spans_of(bucket.0).map(|it| it.shard).collect();
            let (shard, nodes) = (*random.pick(&shards).unwrap(), vec![NodeId(1)]);
            let command = match random.below(6) {
                0 | 1 => {
                    Command::SplitSpan { shard, at: random.pick(&keys).unwrap().clone(), nodes }
                }
                2 => Command::EndSplit { shard },
                3 => Command::Merge { shard },
                4 => Command::EndMerge { shard },
                _ => Command::PlaceSpan { shard, nodes },
            };
            let complete = controller.map.with_entries(command.clone()).unwrap();
            if random.chance(1, 4) {
                index.flush(|| true);
            }
            assert_eq!(index.apply(&complete), flat.apply(&command), "seed {seed}: {command:?}");
            if random.chance(1, 3) {
                index.flush(|| random.chance(2, 3));
            }
            assert_eq!(
                ClusterMap::load(index.root_rows.clone().into_iter()).as_ref(),
                Ok(&index.root)
            );
            assert_eq!(
                ClusterMap::decode(&mut Reader::new(encoded(&index.root))).as_ref(),
                Ok(&index.root)
            );
            assert_eq!(index.root.shard_count(bucket.0), flat.root.shard_count(bucket.0));
            if random.chance(1, 2) {
                node.follow_root(index.root.clone(), ME);
                node.trim_cache(random.below(12) as usize, NOW, BTreeSet::new);
                let key = random.pick(&keys).unwrap();
                assert_eq!(
                    Some(index.route(&mut node, bucket, key).0),
                    flat.root.shard_of(bucket, key)
                );
                for span in node.map.spans_of(bucket.0) {
                    assert_eq!(
                        node.map.entry(span.shard),
                        flat.root.entry(span.shard),
                        "seed {seed}"
                    );
                }
            }
        }
    }
}

#[test]
fn a_command_whose_entries_may_have_changed_is_refused_as_stale() {
    let (mut index, mut controller) = (Index::new(true), Cluster::default());
    let bucket = index.create("b", true, 1);
    index.flush(|| true);
    controller.follow_root(index.root.clone(), ME);
    let (shard, _) = index.route(&mut controller, bucket, b"k");
    let place = Command::PlaceSpan { shard, nodes: vec![NodeId(1)] };
    assert_eq!(index.apply(&place), Answer::Stale);
    let complete = controller.map.with_entries(place).unwrap();
    assert_eq!(index.apply(&complete), Answer::Done);
    index.flush(|| true);
    assert_eq!(index.apply(&complete), Answer::Stale);
}
