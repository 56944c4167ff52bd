//! The controller: the leader of `meta` plans where replicas and leaders go.
//!
//! A planned move becomes a record in the map, which the shard's leader makes true. A planned change
//! of leader is requested at once. Plans concern all shards, so the controller reads all of Meta.

use super::merges::MergePlanner;
use super::reports::REPORT_PERIOD;
use crate::core::peer::{Message, ShardsMessage};
use crate::core::shard_ids::META;
use crate::tasks::Context;
use algorithms::placement::{Move, Planner};
use api::Call;
use base::Mono;
use state::{Command, meta};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often the controller plans.
const PERIOD: Duration = Duration::from_secs(1);
/// How long the controller waits for missing entries before it plans with those that it has.
const LOADING: Duration = Duration::from_secs(30);
/// How long a request to transfer a leadership may take.
const TRANSFER: Duration = Duration::from_secs(2);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Controller {
    plans_at: Mono,
    /// Since when its map has had gaps.
    loading_since: Option<Mono>,
    /// One for each number of replicas that shards have.
    planners: BTreeMap<u8, Planner>,
    merges: MergePlanner,
}

impl Controller {
    /// Plans, and orders what is planned, if this node is the controller.
    pub fn tend(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        if !cx.store.is_settled_leader(META) {
            self.planners.clear();
            (self.merges, self.loading_since) = (MergePlanner::default(), None);
            // Whoever begins to lead hears of all shards first.
            self.plans_at = now + REPORT_PERIOD;
            return;
        }
        let knows_all = cx.cluster.hold_all(now);
        self.loading_since = self.loading_since.or(Some(now)).filter(|_| !knows_all);
        if knows_all && cx.cluster.map.has_meta_shards() {
            report_drains(cx);
        }
        let is_loading = self.loading_since.is_some_and(|since| now < since + LOADING);
        if cx.cluster.map.spans.is_empty() || now < self.plans_at || is_loading {
            return;
        }
        self.plans_at = now + PERIOD;
        self.merge(cx);
        let copies = cx.cluster.map.replica_counts();
        // A planner without shards would still count its last steps as done when it is next needed.
        self.planners.retain(|count, _| copies.contains(count));
        for copies in copies {
            let shown = cx.view().planner_input(copies);
            let planner = self.planners.entry(copies).or_default();
            let plan = planner.plan(&shown.view(), &mut cx.core.random);
            for planned in plan {
                if cx.view().can_be(&planned.step) {
                    tracing::info!(node = %cx.core.me, "{planned}");
                    self.order(cx, planned.step);
                } else if let Some(planner) = self.planners.get_mut(&copies) {
                    planner.take_back(planned.step.shard());
                }
            }
        }
    }

    fn merge(&mut self, cx: &mut Context) {
        let Some(merge_after) = cx.core.options.merge_after else { return };
        for shard in self.merges.plan(cx.cluster, cx.core.now.mono, merge_after) {
            tracing::info!(node = %cx.core.me, %shard, "merging the shard into the one before it");
            propose(cx, meta::Command::Merge { shard });
        }
    }

    fn order(&mut self, cx: &mut Context, step: Move) {
        match step {
            Move::Copy { shard, from, to } => {
                let Some(span) = cx.cluster.map.spans.get(&shard) else { return };
                let homes = cx.view().piece(span).replicas.into_iter();
                let stays = homes.filter(|node| Some(*node) != from && Some(*node) != to);
                propose(cx, meta::Command::PlaceSpan { shard, nodes: stays.chain(to).collect() });
            }
            Move::Lead { shard, to, .. } => {
                let until = cx.core.now.mono + TRANSFER;
                cx.send_and_forget(shard, until, Call::Transfer { shard, to: Some(to) });
            }
        }
    }
}

fn propose(cx: &mut Context, command: meta::Command) {
    if let Some(command) = cx.cluster.map.with_entries(command) {
        cx.store.propose(META, Command::Meta(Box::new(command)));
    }
}

/// Tells the nodes that do not know all shards how far the draining nodes are.
fn report_drains(cx: &mut Context) {
    let draining = cx.cluster.map.draining.iter();
    let left: Vec<_> = draining.map(|node| (*node, cx.view().spans_left(*node) as u64)).collect();
    if !left.is_empty() {
        cx.core.broadcast(&Message::Shards(ShardsMessage::Left(left)));
    }
}
