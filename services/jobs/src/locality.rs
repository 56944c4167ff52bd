//! Which map tasks are near a worker.
//!
//! A worker reads through one node, and that node prefers its own replicas. A task is therefore
//! near a worker if the node that takes the worker's requests stores the task's input.

use crate::plan::Piece;
use kit::Node;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;

/// The most nodes that are recorded for a task.
pub const NODES_MAX: usize = 8;
/// Only the largest pieces of a split are looked up, since each takes a request.
const PIECES_MAX: usize = 4;

/// For each map task, nodes with the percentage of its input that they store. It is only a hint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locations(pub Vec<Vec<(u64, u8)>>);

/// How much of a task's input is on a node, and then the most that one node in its zone has.
pub type Nearness = (u8, u8);

impl Locations {
    /// Asks where the splits are. The result is empty if that makes no difference between them.
    pub fn find(client: &files_client::Client, splits: &[Vec<Piece>]) -> io::Result<Locations> {
        if splits.len() < 2 {
            return Ok(Locations::default());
        }
        let all = splits.iter().map(|split| shares(client, split));
        let all = all.collect::<io::Result<Vec<_>>>()?;
        Ok(Locations(if all.iter().all(|it| *it == all[0]) { Vec::new() } else { all }))
    }

    /// The nearness of each task to `node`.
    pub fn nearness(&self, node: u64, nodes: &[Node]) -> Vec<Nearness> {
        let zone = |id| nodes.iter().find(|it| it.id == id && it.alive).map(|it| &it.zone);
        let own_zone = zone(node).filter(|name| !name.is_empty());
        let of_task = |shares: &Vec<(u64, u8)>| {
            let own = shares.iter().find(|(id, _)| *id == node);
            let in_zone =
                shares.iter().filter(|(id, _)| own_zone.is_some() && zone(*id) == own_zone);
            (own.map_or(0, |(_, it)| *it), in_zone.map(|(_, it)| *it).max().unwrap_or(0))
        };
        self.0.iter().map(of_task).collect()
    }
}

fn shares(client: &files_client::Client, split: &[Piece]) -> io::Result<Vec<(u64, u8)>> {
    let mut largest: Vec<&Piece> = split.iter().collect();
    largest.sort_by_key(|piece| Reverse(piece.bytes()));
    largest.truncate(PIECES_MAX);
    let mut stored = BTreeMap::<u64, u64>::new();
    for piece in &largest {
        for (node, bytes) in client.locate(&piece.url, piece.start..piece.end)? {
            *stored.entry(node).or_default() += bytes.min(piece.bytes());
        }
    }
    let total = largest.iter().map(|piece| piece.bytes()).sum::<u64>().max(1);
    let share = |(node, bytes): (u64, u64)| (node, (bytes * 100 / total) as u8);
    let mut shares: Vec<(u64, u8)> = stored.into_iter().map(share).collect();
    shares.sort_by_key(|(_, percent)| Reverse(*percent));
    shares.truncate(NODES_MAX);
    Ok(shares)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_node_comes_before_the_own_zone() {
        let node = |(id, zone): (u64, &str)| Node {
            id,
            zone: zone.into(),
            alive: true,
            ..Node::default()
        };
        let nodes = [(1, "a"), (2, "a"), (3, "b"), (4, ""), (5, "")].map(node);
        let locations = Locations(vec![vec![(3, 100)], vec![(2, 100), (5, 100)], vec![(1, 40)]]);
        assert_eq!(locations.nearness(1, &nodes), [(0, 0), (0, 100), (40, 40)]);
        assert_eq!(locations.nearness(4, &nodes), [(0, 0); 3]);
    }
}
