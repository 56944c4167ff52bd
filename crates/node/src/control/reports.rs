//! What a node tells the others: which dynamic shards it leads, their sizes, and its own load.

use crate::core::levels::{SHARDS_LEVEL, USAGE_LEVEL};
use crate::core::peer::{Leadership, Message, NodeLoad, Size};
use crate::core::shard_ids::is_dynamic;
use crate::tasks::Context;
use base::{Mono, NodeId, ShardId};
use protocols::placement::load::{FULL_SHARE, Usage};
use std::collections::BTreeSet;
use std::time::Duration;

/// How often leaders report the sizes of their shards.
pub(super) const REPORT_PERIOD: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Reports {
    next_at: Mono,
}

impl Reports {
    /// Reports the sizes that have changed, if it is time.
    pub fn tend(&mut self, cx: &mut Context, sizes: impl FnOnce(&Context) -> Vec<Size>) {
        let now = cx.core.now.mono;
        if now < self.next_at || cx.cluster.map.spans.is_empty() {
            return;
        }
        self.next_at = now + REPORT_PERIOD;
        let mut news = sizes(cx);
        news.retain(|size| cx.cluster.sizes.get(&size.shard) != Some(size));
        if !news.is_empty() {
            cx.cluster.sizes.extend(news.iter().map(|size| (size.shard, *size)));
            cx.core.broadcast(&Message::Sizes(news));
        }
        let spans = &cx.cluster.map.spans;
        cx.cluster.sizes.retain(|shard, _| spans.contains_key(shard));
    }
}

/// Tells the other nodes how much of its machine this node uses.
pub(crate) fn report_usage(cx: &mut Context, usage: Usage) {
    let (loads, nodes) = (&mut cx.cluster.loads, &cx.cluster.map.nodes);
    loads.retain(|node, _| nodes.contains_key(node));
    let share = loads.remove(&cx.core.me).map_or(FULL_SHARE, |load| load.lead_share);
    let others = loads.iter().filter(|(node, _)| cx.core.hears(**node)).map(|(_, it)| &it.usage);
    let load = NodeLoad { usage, lead_share: usage.next_share(share, others) };
    loads.insert(cx.core.me, load);
    if cx.cluster.map.apply_level >= USAGE_LEVEL {
        cx.core.broadcast(&Message::Load(load));
    }
}

/// Announces those of these shards that this node leads.
pub(crate) fn announce(cx: &mut Context, shards: BTreeSet<ShardId>) {
    let dynamic = shards.into_iter().filter(|id| is_dynamic(*id));
    let news: Vec<Leadership> = dynamic.filter_map(|id| cx.view().lead_here(id)).collect();
    if !news.is_empty() && cx.cluster.map.apply_level >= SHARDS_LEVEL {
        cx.core.broadcast(&Message::Leads(news));
    }
}

/// Tells everything to a node whose link has come up, since it may have restarted.
pub(crate) fn link_up(cx: &mut Context, node: NodeId, sizes: Vec<Size>) {
    let view = cx.view();
    let leads: Vec<Leadership> =
        view.map.spans.keys().filter_map(|id| view.lead_here(*id)).collect();
    if !leads.is_empty() {
        cx.core.send(node, &Message::Leads(leads));
    }
    if !sizes.is_empty() {
        cx.core.send(node, &Message::Sizes(sizes));
    }
}
