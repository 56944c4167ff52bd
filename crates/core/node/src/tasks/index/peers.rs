//! What nodes ask each other about shards.
//!
//! Meta is ordered by key. For a shard that it knows only by number, such as a replica of its own
//! after a restart, a node asks the controller, which reads all of Meta. Only the controller can also
//! tell that a shard no longer exists. For a shard's leader, a node asks the shard's replicas.

use super::add_entries;
use crate::cluster::has_home;
use crate::core::peer::{Leadership, Message, ShardsMessage};
use crate::core::shard_ids::{KV, TREE};
use crate::tasks::Context;
use base::{NodeId, ShardId};
use state::meta::Entry;
use std::collections::BTreeMap;

/// How many shards one message asks about. An entry may have two keys of 16 KiB.
const ENTRIES_MAX: usize = 200;
/// The same for leaders.
const LEADERS_MAX: usize = 4_096;

/// Asks about the shards that requests or replicas wait for. They are named again until it is known.
pub(crate) fn ask_for_entries(cx: &mut Context) {
    let wanted = std::mem::take(&mut cx.cluster.cache.wanted_shards);
    let wanted = wanted.into_iter().chain(cx.router.parked.wanted());
    let wanted: Vec<ShardId> = wanted.filter(|id| cx.cluster.lacks_entry(*id)).collect();
    if let Some(controller) = cx.view().controller().filter(|node| *node != cx.core.me) {
        for shards in wanted.chunks(ENTRIES_MAX) {
            cx.core.send(controller, &Message::Shards(ShardsMessage::Find(shards.to_vec())));
        }
    }
}

/// Asks the nodes of these shards which of them leads.
pub(crate) fn ask_for_leaders(cx: &mut Context, shards: &[ShardId]) {
    let mut questions: BTreeMap<NodeId, Vec<ShardId>> = BTreeMap::new();
    for span in shards.iter().filter_map(|id| cx.cluster.map.spans.get(id)) {
        for (node, _) in span.copies.values().chain(span.leaving.values()) {
            questions.entry(*node).or_default().push(span.shard);
        }
    }
    questions.remove(&cx.core.me);
    questions.into_iter().for_each(|(node, shards)| ask_node(cx, node, &shards));
}

/// A link to a node has come up, so this node's questions and answers may have been lost. The link in
/// the other direction comes up separately.
pub(crate) fn link_up(cx: &mut Context, node: NodeId) {
    if cx.cluster.map.is_formed() {
        cx.core.send(node, &Message::Shards(ShardsMessage::AskAgain));
        ask_what_it_leads(cx, node);
    }
}

fn ask_what_it_leads(cx: &mut Context, node: NodeId) {
    let map = &cx.cluster.map;
    let spans = map.spans.values().filter(|span| map.has_meta_shards() && has_home(span, node));
    let elsewhere = [KV, TREE].into_iter().filter(|id| cx.view().lacks_replica(*id));
    let shards: Vec<ShardId> = spans.map(|span| span.shard).chain(elsewhere).collect();
    ask_node(cx, node, &shards);
}

fn ask_node(cx: &mut Context, node: NodeId, shards: &[ShardId]) {
    for shards in shards.chunks(LEADERS_MAX) {
        cx.core.send(node, &Message::Shards(ShardsMessage::WhoLeads(shards.to_vec())));
    }
}

/// Handles a question or an answer. Returns whether this node has learned something about a shard.
pub(crate) fn message(cx: &mut Context, from: NodeId, message: ShardsMessage) -> bool {
    let index = &cx.cluster.map.index;
    match message {
        ShardsMessage::WhoLeads(shards) => {
            let leads: Vec<Leadership> =
                shards.into_iter().filter_map(|id| cx.view().lead_here(id)).collect();
            if !leads.is_empty() {
                cx.core.send(from, &Message::Leads(leads));
            }
        }
        ShardsMessage::AskAgain => ask_what_it_leads(cx, from),
        ShardsMessage::Find(mut shards) => {
            let entries: Vec<Entry> =
                shards.iter().filter_map(|id| cx.cluster.map.entry(*id)).collect();
            shards.retain(|id| cx.cluster.was_dropped(*id));
            let found = ShardsMessage::Found { version: index.version, entries, dropped: shards };
            cx.core.send(from, &Message::Shards(found));
        }
        // Whatever has changed since that version is still in Root.
        ShardsMessage::Found { version, entries, dropped }
            if (index.flushed..=index.version).contains(&version) =>
        {
            let has_dropped = !dropped.is_empty();
            cx.cluster.cache.note_dropped(dropped);
            return add_entries(cx, &entries) || has_dropped;
        }
        ShardsMessage::Found { .. } => {}
        ShardsMessage::Left(nodes) => cx.cluster.shards_left = nodes.into_iter().collect(),
        ShardsMessage::WantReplica(shard) => {
            if [KV, TREE].contains(&shard) && cx.store.leads(shard) {
                cx.cluster.replica_requests.insert((shard, from));
            }
        }
    }
    false
}
