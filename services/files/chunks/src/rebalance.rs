//! Moves slots from fuller nodes to emptier ones, until all are about equally full.
//!
//! The node that repairs does this too, one slot at a time, and only while repair has nothing to
//! do. A move has the steps of [repair](crate::repair), so it never lowers redundancy, and repair
//! finishes one that was interrupted.

use crate::Error;
use crate::blob::BlobId;
use crate::catalog::{self, BATCH, CHUNKS, Row};
use crate::locked;
use crate::placement::{Load, Node, situation};
use crate::repair::{Checked, Pass};
use crate::store::Store;
use handle::db::Range;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

/// A walk over all blobs, which continues where the last one was interrupted.
#[derive(Default)]
pub struct Rebalancer {
    after: Option<BlobId>,
    /// How many blobs it has seen since it last moved one, as the number of times that it has
    /// reached the end. At two, it has seen them all.
    fruitless_ends: u8,
}

/// Whether some node is so much fuller than another that slots should move.
pub fn is_unbalanced(nodes: &[Node]) -> bool {
    let loads = loads(nodes);
    loads.values().any(|fuller| loads.values().any(|other| fuller.exceeds(*other)))
}

impl Rebalancer {
    /// Works on one page of rows. Returns `false` once it has seen all blobs without moving any.
    pub async fn step(&mut self, store: &Store, nodes: Vec<Node>) -> Result<bool, Error> {
        let (db, began) = (&store.0.db, store.0.db.now());
        let range = Range::prefix(&[catalog::REFERENCED]).limit(BATCH);
        let after = self.after.map(|blob| catalog::key(catalog::REFERENCED, blob));
        let page = db.range(&CHUNKS, &after.into_iter().fold(range, Range::after)).await?;
        let (is_last, mut blobs) = (page.len() < BATCH, Checked::of_page(page)?);
        let (mut loads, hash) = (loads(&nodes), situation(&nodes));
        let pass = Pass { store, nodes, lost: BTreeSet::new() };
        pass.check(&mut blobs).await;
        // Scanning takes at most a fifth of the time.
        db.sleep((db.now() - began) * 4).await;
        for mut blob in blobs {
            self.after = Some(blob.id);
            let is_whole = blob.complete.len() == blob.row.nodes.iter().flatten().count();
            if !is_whole || blob.row.moving.is_some() {
                continue;
            }
            let Some((slot, target)) = choose(&pass.nodes, &mut loads, &blob.row) else { continue };
            self.fruitless_ends = 0;
            let is_repairing = locked(&store.0.health).is_none_or(|(health, _)| health.checking);
            let rate = store.0.options.rebalance_bytes_per_second.get();
            if is_repairing
                || rate == 0
                || store.0.stopped.load(SeqCst)
                || situation(&store.nodes().await) != hash
            {
                return Ok(true);
            }
            let pause = |bytes: u64| Duration::from_secs_f64(bytes as f64 / rate as f64);
            let bytes = blob.row.slot_bytes();
            let paused = pass.relocate(&mut blob, slot, target, pause(Pass::CALL_BYTES)).await?;
            store.0.moved.fetch_add(bytes, SeqCst);
            db.sleep(pause(bytes).saturating_sub(paused)).await;
        }
        if is_last {
            (self.after, self.fruitless_ends) = (None, self.fruitless_ends + 1);
            // The nodes forget what has moved, and report their new loads.
            db.sleep(3 * store.0.options.tick).await;
        }
        let has_seen_all = self.fruitless_ends >= 2;
        self.fruitless_ends %= 2;
        Ok(!has_seen_all)
    }
}

/// The nodes that take part.
fn loads(nodes: &[Node]) -> BTreeMap<u64, Load> {
    let staying = nodes.iter().filter(|node| !node.member.draining);
    staying.filter_map(|node| Some((node.member.id, Load::of_node(&node.status?)))).collect()
}

/// A slot of this blob and a node for it, if that move improves the balance and leaves the blob
/// spread over the zones at least as well. It is counted in `loads`.
fn choose(nodes: &[Node], loads: &mut BTreeMap<u64, Load>, row: &Row) -> Option<(u8, u64)> {
    let zone = |id: u64| nodes.iter().find(|it| it.member.id == id).map(|it| &it.member.zone);
    let in_zone_of =
        |id: u64| row.nodes.iter().flatten().filter(|it| zone(**it) == zone(id)).count();
    let held = (0..).zip(&row.nodes).filter_map(|(slot, node)| Some((slot, (*node)?)));
    let mut sources = Vec::from_iter(held.filter(|(_, node)| loads.contains_key(node)));
    sources.sort_by(|a, b| loads[&b.1].compare(loads[&a.1]));
    let free = nodes.iter().filter(|node| node.room() >= row.slot_bytes()).map(|it| it.member.id);
    let free = free.filter(|id| loads.contains_key(id) && row.slot_of(*id).is_none());
    let mut targets = Vec::from_iter(free);
    targets.sort_by(|a, b| loads[a].compare(loads[b]));
    for (slot, source) in sources {
        for &target in &targets {
            let (mut giver, mut taker) = (loads[&source], loads[&target]);
            let keeps_zones =
                zone(source) == zone(target) || in_zone_of(target) < in_zone_of(source);
            if keeps_zones && giver.exceeds(taker) && giver.give(&mut taker, row.slot_bytes()) {
                loads.extend([(source, giver), (target, taker)]);
                return Some((slot, target));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Member, NodeStatus};

    #[test]
    fn a_slot_moves_only_where_it_keeps_the_zones_apart() {
        let node = |id, zone: &str, live_bytes| {
            let member = Member { id, zone: zone.into(), alive: true, draining: false };
            let status = NodeStatus { free_bytes: 1 << 20, live_bytes, ..NodeStatus::default() };
            Node { member, status: Some(status) }
        };
        let nodes = [node(1, "a", 900), node(2, "b", 500), node(3, "b", 0)];
        let row = Row { nodes: vec![Some(1), Some(2)], ..Row::new("2".parse().unwrap(), 100) };
        assert_eq!(choose(&nodes, &mut loads(&nodes), &row), Some((1, 3)));
    }
}
