//! What a node tells the others: which shards it leads, their sizes, and its own load.
//!
//! Once there are Meta shards, sizes go only to the controller.

use crate::core::peer::{Leadership, Message, NodeLoad, ShardsMessage, Size};
use crate::core::shard_ids::{KV, META, TREE, is_dynamic};
use crate::tasks::Context;
use algorithms::placement::load::{FULL_SHARE, Usage};
use base::{Mono, NodeId, ShardId, Term};
use std::collections::BTreeSet;
use std::time::Duration;

/// How often leaders report the sizes of their shards.
pub(super) const REPORT_PERIOD: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Reports {
    next_at: Mono,
    /// The controller that has been told all sizes, and its term.
    informed: Option<(NodeId, Term)>,
}

impl Reports {
    /// Reports the sizes that have changed if it is time, and all sizes to a new controller.
    pub fn tend(&mut self, cx: &mut Context, sizes: impl FnOnce(&Context) -> Vec<Size>) {
        let now = cx.core.now.mono;
        let has_meta_shards = cx.cluster.map.has_meta_shards();
        let controller = cx.view().leader_of(META).filter(|_| has_meta_shards);
        let is_new = std::mem::replace(&mut self.informed, controller) != controller;
        if now < self.next_at && !is_new || cx.cluster.map.spans.is_empty() {
            return;
        }
        self.next_at = now + REPORT_PERIOD;
        let mut news = sizes(cx);
        news.retain(|size| is_new || cx.cluster.sizes.get(&size.shard) != Some(size));
        cx.cluster.sizes.extend(news.iter().map(|size| (size.shard, *size)));
        match controller {
            _ if news.is_empty() => {}
            Some((node, _)) if node != cx.core.me => cx.core.send(node, &Message::Sizes(news)),
            None if !has_meta_shards => cx.core.broadcast(&Message::Sizes(news)),
            _ => {}
        }
        forget_unused(cx);
    }
}

/// Forgets the sizes and leaders that this node has no use for.
fn forget_unused(cx: &mut Context) {
    let needs_all = !cx.cluster.map.has_meta_shards() || cx.store.leads(META);
    let mut sizes = std::mem::take(&mut cx.cluster.sizes);
    sizes.retain(|id, _| match needs_all {
        true => cx.cluster.has_shard(*id) || cx.cluster.lacks_entry(*id),
        false => cx.store.leads(*id),
    });
    cx.cluster.sizes = sizes;
    let in_use: BTreeSet<ShardId> = cx.router.shards_in_use().collect();
    cx.cluster.forget_leaders(|id| in_use.contains(&id) || cx.store.replicas.contains_key(&id));
}

/// Tells the other nodes how much of its machine this node uses.
pub(crate) fn report_usage(cx: &mut Context, usage: Usage) {
    let (loads, nodes) = (&mut cx.cluster.loads, &cx.cluster.map.nodes);
    loads.retain(|node, _| nodes.contains_key(node));
    let share = loads.remove(&cx.core.me).map_or(FULL_SHARE, |load| load.lead_share);
    let others = loads.iter().filter(|(node, _)| cx.core.hears(**node)).map(|(_, it)| &it.usage);
    let load = NodeLoad { usage, lead_share: usage.next_share(share, others) };
    loads.insert(cx.core.me, load);
    cx.core.broadcast(&Message::Load(load));
}

/// Announces those of these shards that this node leads, unless every node has a replica.
pub(crate) fn announce(cx: &mut Context, shards: BTreeSet<ShardId>) {
    let map = &cx.cluster.map;
    let is_on_some = |id: &ShardId| is_dynamic(*id) || [KV, TREE].contains(id) && map.is_formed();
    let shards = shards.into_iter().filter(is_on_some);
    let news: Vec<Leadership> = shards.filter_map(|id| cx.view().lead_here(id)).collect();
    if !news.is_empty() {
        cx.core.broadcast(&Message::Leads(news));
    }
}

/// Asks for the leaders of the databases and the tree, if this node has neither replica nor leader.
pub(crate) fn ask_for_missing_leaders(cx: &mut Context) {
    let is_missing =
        |id: &ShardId| cx.view().lacks_replica(*id) && cx.view().leader_of(*id).is_none();
    let missing: Vec<ShardId> = [KV, TREE].into_iter().filter(is_missing).collect();
    if !missing.is_empty() && cx.cluster.map.is_formed() {
        cx.core.broadcast(&Message::Shards(ShardsMessage::WhoLeads(missing)));
    }
}

/// Tells everything to a node whose link has come up, since it may have restarted. It asks for the
/// leaders of the shards that are not in Root.
pub(crate) fn link_up(cx: &mut Context, node: NodeId, sizes: Vec<Size>) {
    let (view, root) = (cx.view(), cx.cluster.root());
    let leads: Vec<Leadership> = root.spans.keys().filter_map(|id| view.lead_here(*id)).collect();
    let wants_sizes = !root.has_meta_shards() || view.controller() == Some(node);
    if !leads.is_empty() {
        cx.core.send(node, &Message::Leads(leads));
    }
    if !sizes.is_empty() && wants_sizes {
        cx.core.send(node, &Message::Sizes(sizes));
    }
}
