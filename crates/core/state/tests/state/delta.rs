//! A copy of the cluster's map that follows deltas stays equal to the map.

use base::{Bytes, ClusterId, Incarnation, NodeId, Random, ShardId};
use underpin_state::meta::{ClusterMap, Command, Delta, NodeRecord, Replicated};

fn draw(random: &mut Random, map: &ClusterMap) -> Command {
    let shards: Vec<ShardId> = map.spans.keys().copied().collect();
    let shard = random.pick(&shards).copied().unwrap_or_default();
    let (set, nodes) = (random.below(4).into(), vec![NodeId(1 + random.below(3))]);
    let (name, at) = (format!("b{set}"), Bytes::from(vec![b'a' + random.below(20) as u8]));
    match random.below(14) {
        0 | 1 => Command::CreateLogs { set, nodes: vec![nodes; 1 + random.below(3) as usize] },
        2 if set < 2 => Command::DropLogs { set },
        2 => Command::DropLogsUpTo { set, newest: shard },
        3 => Command::SetReplicas { of: Replicated::Logs(set), count: random.below(2) as u8 },
        4 | 5 => {
            let nodes = vec![nodes];
            Command::CreateSharded { name, ordered: true, copies: 1, split_bytes: 0, nodes }
        }
        6 => Command::DropBucket { name },
        7 | 8 => Command::SplitSpan { shard, at, nodes },
        9 => Command::EndSplit { shard: map.moving.first().copied().unwrap_or(shard) },
        10 => Command::Merge { shard },
        11 => Command::EndMerge { shard: map.merges.keys().next().copied().unwrap_or(shard) },
        12 => Command::PlaceSpan { shard, nodes },
        _ => Command::EndMove { shard, epoch: map.spans.get(&shard).map_or(0, |it| it.epoch) },
    }
}

#[test]
fn a_copy_that_follows_deltas_equals_the_map() {
    let node = |node| NodeRecord {
        node: NodeId(node),
        incarnation: Incarnation(node),
        apply_level: u32::MAX,
        ..NodeRecord::default()
    };
    let nodes = (1..=3).map(node).collect();
    let mut map = ClusterMap::default();
    map.apply(&Command::Init { cluster: ClusterId(1), nodes, shards: Vec::new() }, &mut Vec::new());
    let (mut copy, mut random, mut followed) = (map.clone(), Random::new(1), 0);
    for _ in 0..2_000 {
        let mut changes = Vec::new();
        for _ in 0..=random.below(6) {
            map.apply(&draw(&mut random, &map), &mut changes);
        }
        let Some(delta) = Delta::default().with(&changes) else {
            copy = map.clone();
            continue;
        };
        let changed = map.spans_changed_since(copy.spans.clone());
        let former = copy.follow(&map, &delta);
        assert_eq!(copy, map);
        assert!(changed.iter().all(|(id, span)| former.get(id) == Some(span)));
        followed += usize::from(!changed.is_empty());
    }
    assert!(followed > 500, "{followed}");
}
