//! Shows the cluster to [`algorithms::placement`], which decides where replicas and leaders go.

use super::{Cluster, View};
use crate::core::Core;
use crate::core::peer::Size;
use crate::replica::Store;
use algorithms::placement::load::FULL_SHARE;
use algorithms::placement::{self, Machine, Move, Planned, Planner, ShardInfo};
use base::{Incarnation, Mono, NodeId, ShardId};
use state::meta::{self, SpanRecord};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// The size that all disks are taken to have until some node has reported its own.
const CAPACITY: u64 = 1 << 40;

/// Choosing places visits all shards. So for every so many of them, one more place is chosen ahead.
const SHARDS_PER_PLACE_AHEAD: usize = 32;
/// How long those places are used.
const PLACES_LAST: Duration = Duration::from_secs(1);

/// For each number of replicas: until when places may be used, and the nodes of the next new shards.
pub(super) type Places = BTreeMap<u8, (Mono, Vec<Vec<NodeId>>)>;

/// What the planner is shown.
pub(crate) struct Input {
    machines: BTreeMap<NodeId, Machine>,
    pieces: BTreeMap<ShardId, ShardInfo>,
    under_way: Vec<Move>,
    copies: usize,
    now: Mono,
}

impl Input {
    pub fn view(&self) -> placement::View<'_> {
        let Input { machines, pieces, under_way, copies, now } = self;
        placement::View { machines, shard_infos: pieces, under_way, replicas: *copies, now: *now }
    }
}

impl Cluster {
    /// Fills in where new shards are to be.
    pub fn place_new(&mut self, core: &mut Core, store: &Store, command: &mut meta::Command) {
        let (copies, nodes) = match command {
            meta::Command::CreateSharded { name, copies, nodes, .. } => {
                (self.map.replicas_of_new(name, *copies), &mut nodes[..])
            }
            meta::Command::CreateLogs { set, nodes } => {
                let known = self.map.logs(Some(*set)).count().min(nodes.len());
                (self.map.replicas_of_logs(*set), &mut nodes[known..])
            }
            meta::Command::CreateMeta { nodes, .. } => {
                (meta::META_REPLICAS, std::slice::from_mut(nodes))
            }
            meta::Command::SplitSpan { shard, nodes, .. } => {
                let span = self.map.spans.get(shard);
                (
                    span.and_then(|span| self.map.replicas_wanted(span)).unwrap_or(1),
                    std::slice::from_mut(nodes),
                )
            }
            _ => return,
        };
        let open: Vec<&mut Vec<NodeId>> = nodes.iter_mut().filter(|it| it.is_empty()).collect();
        let placed = self.take_places(core, store, copies, open.len());
        // Rather a copy on a node that is silent just now than too few votes: of two copies only one has one.
        let known = self.map.active().filter(|record| record.incarnation.0 != 0);
        let mut spare: Vec<NodeId> = known.map(|record| record.node).collect();
        spare.sort_by_key(|node| core.roster.silent_since(*node).map(Reverse));
        for (nodes, placed) in open.into_iter().zip(placed) {
            let more = spare.iter().filter(|node| !placed.contains(node));
            *nodes = placed.iter().chain(more).take(copies.into()).copied().collect();
        }
    }

    fn take_places(
        &mut self,
        core: &mut Core,
        store: &Store,
        copies: u8,
        count: usize,
    ) -> Vec<Vec<NodeId>> {
        if count == 0 {
            return Vec::new();
        }
        let (now, shards) = (core.now.mono, self.map.spans.len());
        let (mut until, mut places) = self.places.remove(&copies).unwrap_or_default();
        let is_silent = |node: &NodeId| core.roster.silent_since(*node).is_some();
        if until <= now || places.len() < count || places[..count].iter().flatten().any(is_silent) {
            let input = self.view(core, store).planner_input(copies);
            places = placement::place(&input.view(), count + shards / SHARDS_PER_PLACE_AHEAD);
            until = now + PLACES_LAST;
            core.work.shards += shards;
        }
        let taken = places.drain(..count).collect();
        self.places.insert(copies, (until, places));
        taken
    }
}

impl View<'_> {
    pub fn planner_input(&self, copies: u8) -> Input {
        let now = self.core.now.mono;
        let patience = Duration::from_nanos(self.core.options.lost_ns * 3);
        let loads = &self.cluster.loads;
        let live = || self.map.active().map(|it| it.node).filter(|it| self.core.hears(*it));
        // A node that has not reported yet is taken to have a disk of the mean size.
        let disks = loads.values().map(|it| it.usage.disk_bytes / loads.len() as u64);
        let mean_disk = disks.reduce(u64::saturating_add).unwrap_or(CAPACITY);
        let is_strained = |node: NodeId| loads.get(&node).is_some_and(|it| it.usage.is_strained());
        let can_spare = live().filter(|node| !is_strained(*node)).count() >= usize::from(copies);
        let machine = |record: &meta::NodeRecord| {
            let (node, silent) = (record.node, self.core.roster.silent_since(record.node));
            let draining = self.map.draining.contains(&node);
            let known = record.incarnation.0 != 0;
            let load = loads.get(&node);
            // A node with a full disk would give every leadership back at once.
            let is_full = self.store.disk_space.is_full(self.core, node);
            Machine {
                node,
                capacity: load.map_or(mean_disk, |it| it.usage.disk_bytes),
                lead_share: if is_full { 1 } else { load.map_or(FULL_SHARE, |it| it.lead_share) },
                is_strained: is_full || can_spare && is_strained(node),
                zone: self.map.zone_of(node).to_owned(),
                takes: known && silent.is_none() && !draining,
                leaving: draining || silent.is_some_and(|since| since + patience <= now),
            }
        };
        let alike = |span: &&SpanRecord| self.map.replicas_wanted(span) == Some(copies);
        let alike: Vec<&SpanRecord> = self.map.spans.values().filter(alike).collect();
        Input {
            machines: self.map.nodes.values().map(|it| (it.node, machine(it))).collect(),
            pieces: alike.iter().map(|span| (span.shard, self.piece(span))).collect(),
            under_way: alike.iter().filter_map(|span| self.under_way(span)).collect(),
            copies: usize::from(copies),
            now,
        }
    }

    pub fn piece(&self, span: &SpanRecord) -> ShardInfo {
        let Size { bytes, load, .. } = self.cluster.size_of(span.shard);
        // One whose node has lost its disk is none any more.
        let homes = span.copies.values().filter(|(node, life)| self.map.is_pinned(*node, *life));
        let leader = self.leader_of(span.shard).map(|(node, _)| node);
        let copies = homes.map(|(node, _)| *node).collect();
        ShardInfo { shard: span.shard, bytes, load, replicas: copies, leader, moved_at: None }
    }

    /// The move that a shard's leader has not finished yet.
    pub fn under_way(&self, span: &SpanRecord) -> Option<Move> {
        let lead = self.lead_of(span.shard)?;
        let (shard, from) = (span.shard, None);
        let lives = |(node, life): &(NodeId, Incarnation)| self.map.is_pinned(*node, *life);
        let mut alive = span.copies.iter().filter(|(_, home)| lives(home));
        let new = alive.find(|(replica, _)| !lead.members.contains(replica));
        new.map(|(_, (node, _))| Move::Copy { shard, from, to: Some(*node) })
    }

    /// What should move, with the reasons, as it looks from this node.
    pub fn plan(&self) -> Vec<Planned> {
        let copies = self.map.replica_counts();
        let plans = copies.into_iter().flat_map(|copies| {
            let mut random = base::Random::new(u64::from(copies));
            Planner::default().plan(&self.planner_input(copies).view(), &mut random)
        });
        plans.filter(|planned| self.can_be(&planned.step)).collect()
    }

    /// Whether a planned step is possible now. A new leader must be a voter; a new replica is not
    /// one yet, and the second of two never is.
    pub fn can_be(&self, step: &Move) -> bool {
        // A node that is only silent keeps a copy that nobody can take over: it may come back.
        if let Move::Copy { shard, from: Some(from), to: None } = step
            && let Some(span) = self.map.spans.get(shard)
            && let Some(wanted) = self.map.replicas_wanted(span)
            && span.copies.len() <= wanted.into()
            && !self.map.draining.contains(from)
        {
            return false;
        }
        if let Move::Copy { to: Some(to), .. } = step
            && self.store.disk_space.is_full(self.core, *to)
        {
            return false;
        }
        let Move::Lead { shard, to, .. } = step else {
            return !self.is_being_founded(step.shard());
        };
        let replica = self.map.spans.get(shard).and_then(|span| span.replica_on(*to));
        let lead = self.lead_of(*shard);
        replica.zip(lead).is_some_and(|((replica, _), lead)| lead.voters.contains(&replica))
    }
}
