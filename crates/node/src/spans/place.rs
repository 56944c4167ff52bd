//! Where shards of sharded buckets go, as [`protocols::placement`] plans it.
//!
//! The node that leads the cluster's own records is the controller. It knows of each shard where it is to be, who
//! leads it, and what it has and does, which its leader tells everybody now and then ([`Size`]). What is planned
//! becomes records (`PlaceSpan`), which the shards' leaders make true; leaderships are handed over at once.

use crate::core::Origin;
use crate::node::{META, Node};
use crate::peer::Message;
use api::Call;
use base::codec::{DecodeError, Reader, Writer};
use base::{Incarnation, Mono, NodeId, ShardId};
use protocols::placement::{self, Machine, Move, Piece, Planned, Planner, View};
use state::Command;
use state::meta::{self, SpanRecord};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often it is planned.
const PERIOD: Duration = Duration::from_secs(1);
/// How often leaders tell what their shards have.
const TELLS: Duration = Duration::from_secs(5);
/// Nobody has told how large disks are; so all count the same.
const CAPACITY: u64 = 1 << 40;
/// A step of a leadership's transfer.
const TRANSFER: Duration = Duration::from_secs(2);

/// What a shard has and does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    pub shard: ShardId,
    pub bytes: u64,
    /// Requests a second.
    pub load: u64,
}

#[derive(Debug, Default)]
pub(super) struct Place {
    plans_at: Mono,
    tells_at: Mono,
    /// One for each number of copies that shards have.
    planners: BTreeMap<u8, Planner>,
    sizes: BTreeMap<ShardId, Size>,
}

impl Place {
    pub fn size_of(&self, shard: ShardId) -> Size {
        self.sizes.get(&shard).copied().unwrap_or_default()
    }
}

/// What the planner is shown.
struct Shown {
    machines: BTreeMap<NodeId, Machine>,
    pieces: BTreeMap<ShardId, Piece>,
    under_way: Vec<Move>,
    copies: usize,
    now: Mono,
}

impl Shown {
    fn view(&self) -> View<'_> {
        let Shown { machines, pieces, under_way, copies, now } = self;
        View { machines, pieces, under_way, copies: *copies, now: *now }
    }
}

impl Node {
    /// Fills in where new shards are to be.
    pub(crate) fn place_new(&self, command: &mut meta::Command) {
        let (copies, nodes) = match command {
            meta::Command::CreateSharded { copies, nodes, .. } => (*copies, &mut nodes[..]),
            meta::Command::CreateLogs { set, nodes } => {
                let known = self.map.logs(Some(*set)).count().min(nodes.len());
                (meta::LOG_REPLICAS, &mut nodes[known..])
            }
            meta::Command::SplitSpan { shard, nodes, .. } => {
                let bucket = self.map.spans.get(shard).map(|span| span.bucket);
                let bucket = bucket.and_then(|bucket| self.map.sharded.get(&bucket));
                (bucket.map_or(1, |bucket| bucket.copies), std::slice::from_mut(nodes))
            }
            _ => return,
        };
        let open: Vec<&mut Vec<NodeId>> = nodes.iter_mut().filter(|it| it.is_empty()).collect();
        let placed = placement::place(&self.shown(copies).view(), open.len());
        // Rather a copy on a node that is silent just now than too few votes: of two copies only one has one.
        let known = self.map.active().filter(|record| record.incarnation.0 != 0);
        let mut spare: Vec<NodeId> = known.map(|record| record.node).collect();
        spare.sort_by_key(|node| self.roster.silent_since(*node).map(Reverse));
        for (nodes, placed) in open.into_iter().zip(placed) {
            let more = spare.iter().filter(|node| !placed.contains(node));
            *nodes = placed.iter().chain(more).take(copies.into()).copied().collect();
        }
    }

    fn shown(&self, copies: u8) -> Shown {
        let now = self.core.now.mono;
        let patience = Duration::from_nanos(self.core.options.lost_ns * 3);
        let machine = |record: &meta::NodeRecord| {
            let (node, silent) = (record.node, self.roster.silent_since(record.node));
            let draining = self.map.draining.contains(&node);
            let known = record.incarnation.0 != 0;
            Machine {
                node,
                capacity: CAPACITY,
                zone: self.map.zone_of(node).to_owned(),
                takes: known && silent.is_none() && !draining,
                leaving: draining || silent.is_some_and(|since| since + patience <= now),
            }
        };
        let alike = |span: &&SpanRecord| self.map.replicas_wanted(span) == Some(copies);
        let alike: Vec<&SpanRecord> = self.map.spans.values().filter(alike).collect();
        Shown {
            machines: self.map.nodes.values().map(|it| (it.node, machine(it))).collect(),
            pieces: alike.iter().map(|span| (span.shard, self.piece(span))).collect(),
            under_way: alike.iter().filter_map(|span| self.under_way(span)).collect(),
            copies: usize::from(copies),
            now,
        }
    }

    /// The numbers of replicas that shards have. Each number has its own planner.
    fn replica_counts(&self) -> BTreeSet<u8> {
        let logs = self.map.logs(None).next().map(|_| meta::LOG_REPLICAS);
        self.map.sharded.values().map(|bucket| bucket.copies).chain(logs).collect()
    }

    fn piece(&self, span: &SpanRecord) -> Piece {
        let Size { bytes, load, .. } = self.spans.place.size_of(span.shard);
        // One whose node has lost its disk is none any more.
        let homes = span.copies.values().filter(|(node, life)| self.map.is_pinned(*node, *life));
        let leader = self.leader_of(span.shard).map(|(node, _)| node);
        let copies = homes.map(|(node, _)| *node).collect();
        Piece { shard: span.shard, bytes, load, copies, leader, moved_at: None }
    }

    /// What a shard's leader has yet to make true.
    fn under_way(&self, span: &SpanRecord) -> Option<Move> {
        let lead = self.lead_of(span.shard)?;
        let (shard, from) = (span.shard, None);
        let lives = |(node, life): &(NodeId, Incarnation)| self.map.is_pinned(*node, *life);
        let mut alive = span.copies.iter().filter(|(_, home)| lives(home));
        let new = alive.find(|(replica, _)| !lead.members.contains(replica));
        new.map(|(_, (node, _))| Move::Copy { shard, from, to: Some(*node) })
    }

    /// What should move, with the reasons, as it looks from here.
    pub(crate) fn plan(&self) -> Vec<Planned> {
        let copies = self.replica_counts();
        let plans = copies.into_iter().flat_map(|copies| {
            let mut random = base::Random::new(u64::from(copies));
            Planner::default().plan(&self.shown(copies).view(), &mut random)
        });
        plans.filter(|planned| self.can_be(&planned.step)).collect()
    }

    /// Plans, and orders what is planned, if this node is the controller.
    pub(crate) fn place_spans(&mut self) {
        self.tell_sizes();
        let now = self.core.now.mono;
        let leads = self.shards.get(&META).is_some_and(|meta| meta.leads() && meta.is_settled());
        if !leads {
            self.spans.place.planners.clear();
            // Whoever begins to lead hears of all shards first.
            self.spans.place.plans_at = now + TELLS;
            return;
        }
        if self.map.spans.is_empty() || now < self.spans.place.plans_at {
            return;
        }
        self.spans.place.plans_at = now + PERIOD;
        let copies = self.replica_counts();
        for copies in copies {
            let shown = self.shown(copies);
            let planner = self.spans.place.planners.entry(copies).or_default();
            let plan = planner.plan(&shown.view(), &mut self.random);
            for planned in plan {
                if self.can_be(&planned.step) {
                    tracing::info!(node = %self.core.me, "{planned}");
                    self.order(planned.step);
                } else if let Some(planner) = self.spans.place.planners.get_mut(&copies) {
                    planner.take_back(planned.step.shard());
                }
            }
        }
    }

    /// Whoever is to lead must vote. A copy that is new has no vote yet, and the second of two never gets one.
    fn can_be(&self, step: &Move) -> bool {
        // A node that is only silent keeps a copy that nobody can take over: it may come back.
        if let Move::Copy { shard, from: Some(from), to: None } = step
            && let Some(span) = self.map.spans.get(shard)
            && let Some(wanted) = self.map.replicas_wanted(span)
            && span.copies.len() <= wanted.into()
            && !self.map.draining.contains(from)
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

    fn order(&mut self, step: Move) {
        match step {
            Move::Copy { shard, from, to } => {
                let Some(span) = self.map.spans.get(&shard) else { return };
                let homes = self.piece(span).copies.into_iter();
                let stays = homes.filter(|node| Some(*node) != from && Some(*node) != to);
                let command = meta::Command::PlaceSpan { shard, nodes: stays.chain(to).collect() };
                if let Some(meta) = self.shards.get_mut(&META) {
                    meta.propose(Origin::Own, Command::Meta(Box::new(command)));
                }
            }
            Move::Lead { shard, to, .. } => {
                let until = self.core.now.mono + TRANSFER;
                self.send_unheard(shard, until, Call::Transfer { shard, to: Some(to) });
            }
        }
    }

    // ---- sizes

    /// Tells everybody what the shards have that this node leads.
    fn tell_sizes(&mut self) {
        let now = self.core.now.mono;
        if now < self.spans.place.tells_at || self.map.spans.is_empty() {
            return;
        }
        self.spans.place.tells_at = now + TELLS;
        let sizes = self.spans.splits.sizes(&self.shards);
        let known = &self.spans.place.sizes;
        let news = sizes.into_iter().filter(|size| known.get(&size.shard) != Some(size));
        let news: Vec<Size> = news.collect();
        if !news.is_empty() {
            self.roster.tell_all(&mut self.core, &Message::Sizes(news.clone()));
            self.hear_sizes(news);
        }
        let spans = &self.map.spans;
        self.spans.place.sizes.retain(|shard, _| spans.contains_key(shard));
    }

    /// Tells a node whose link has come up: it may have started again, and know nothing.
    pub(crate) fn tell_sizes_to(&mut self, node: NodeId) {
        let sizes = self.spans.splits.sizes(&self.shards);
        if !sizes.is_empty() {
            self.core.send(node, &Message::Sizes(sizes));
        }
    }

    /// Somebody does.
    pub(crate) fn hear_sizes(&mut self, sizes: Vec<Size>) {
        self.spans.place.sizes.extend(sizes.into_iter().map(|size| (size.shard, size)));
    }
}

pub(crate) fn encode_sizes(sizes: &[Size], out: &mut Writer) {
    out.u32(sizes.len() as u32);
    for size in sizes {
        out.u64(size.shard.0);
        out.varint(size.bytes);
        out.varint(size.load);
    }
}

pub(crate) fn decode_sizes(r: &mut Reader) -> Result<Vec<Size>, DecodeError> {
    let count = r.count(10)?;
    let size = |_| Ok(Size { shard: ShardId(r.u64()?), bytes: r.varint()?, load: r.varint()? });
    (0..count).map(size).collect()
}
