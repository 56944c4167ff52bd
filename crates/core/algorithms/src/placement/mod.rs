//! Decides which machines hold each shard's replicas, and what moves when machines join, leave or
//! fill up.
//!
//! A [`Planner`] sees the cluster as it is now and says what to move next: a few steps at a time, since copying
//! costs the machines their work. Three things count, in this order:
//!
//! 1. Every shard has its replicas, on machines that stay, in different zones as far as there are enough.
//! 2. Each machine leads its share of the load. A node is one thread, whatever its disk, so the shares
//!    are equal unless one is overloaded ([`load`]).
//! 3. Each machine holds bytes in proportion to its capacity.
//!
//! The last two follow one rule, *drain the excess, never cross the mean*: a step goes from a machine above its
//! fair share to one below it, and is at most as large as either's distance from it.
//!
//! ```text
//!            n1     n2     n3     n4 joins
//! holds     ████   ████   ████    ·             fair are 3: each gives one, and nobody
//! then      ███·   ███·   ███·    ███           who gave is ever given something
//! ```
//!
//! So the distance from the fair shares shrinks with each step, nothing goes back where it came from, and no more
//! is copied than the excess there was. A step counts as done from the moment that it is ordered until the view
//! shows it: otherwise the same gap would be filled twice while reports are on their way.
//!
//! Where shards are few and large, no step may fit: of 2, 2 and 0 shards one should move, and yet nobody has
//! more than two thirds of a shard too much. Then, and only once no move is under way, a step may cross the mean if it
//! leaves the two machines clearly closer to each other than before. That lessens the distance, too, so it ends. A
//! small shard may go back where a large one left; a difference of one shard rests.
//!
//! A leadership that someone else brings back after such a step stays where it is (`pins`).
//!
//! `underpin rebalance --simulate` shows what it does to a thousand machines.

mod bytes;
mod leads;
pub mod load;
mod pins;
mod planner;
mod projection;
mod repair;
mod shares;
pub mod simulate;

pub use planner::{Limits, Options, Planner};

use base::time::Mono;
use base::{NodeId, ShardId};
use projection::Projection;
use std::collections::BTreeMap;
use std::fmt;

/// One node, as far as placement goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// Who it is.
    pub node: NodeId,
    /// Bytes that its disk has for shards. It is filled to nine tenths at most.
    pub capacity: u64,
    /// Its share of the leaders' load, relative to the others. It is 100 unless the machine is overloaded.
    pub lead_share: u64,
    /// Whether it is short of a resource. It then gets a replica only if no other machine can.
    pub is_strained: bool,
    /// What fails together has one zone; machines without a name for it share one.
    pub zone: String,
    /// Whether it may be given something: it is live and not being drained.
    pub takes: bool,
    /// Whether everything on it must go elsewhere, since it is drained or lost. A machine that neither takes nor
    /// leaves is left alone: it was silent for a moment.
    pub leaving: bool,
}

/// One shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardInfo {
    /// Which one.
    pub shard: ShardId,
    /// Size of one replica.
    pub bytes: u64,
    /// Requests a second, which its leader has to answer.
    pub load: u64,
    /// Who holds a replica, those that still learn included.
    pub replicas: Vec<NodeId>,
    /// Who leads, by its own last report. Nothing about a shard changes without a leader, so none is planned.
    pub leader: Option<NodeId>,
    /// When one of its replicas, or its leadership, last moved.
    pub moved_at: Option<Mono>,
}

/// The cluster as it is known now.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// All machines. One that is missing here and has replicas is lost.
    pub machines: &'a BTreeMap<NodeId, Machine>,
    /// All shards.
    pub shard_infos: &'a BTreeMap<ShardId, ShardInfo>,
    /// Steps that were begun and have not ended, whoever ordered them; one a shard.
    pub under_way: &'a [Move],
    /// How many replicas each shard should have.
    pub replicas: usize,
    /// On the clock of `moved_at`.
    pub now: Mono,
}

/// A step towards a better placement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    /// A replica is made on `to`; once it and the others have caught up, the one on `from` is dropped. Either may be
    /// missing. If `from` leads, it hands that to `to`.
    Copy {
        /// Whose replica.
        shard: ShardId,
        /// Who loses it.
        from: Option<NodeId>,
        /// Who gets it.
        to: Option<NodeId>,
    },
    /// Leadership changes hands; both have a replica.
    Lead {
        /// Of which shard.
        shard: ShardId,
        /// Who leads.
        from: NodeId,
        /// Who shall lead.
        to: NodeId,
    },
}

impl Move {
    /// The shard that it is about.
    pub fn shard(&self) -> ShardId {
        match self {
            Move::Copy { shard, .. } | Move::Lead { shard, .. } => *shard,
        }
    }

    /// Whether a shard looks as it should after this step.
    fn shows_in(&self, info: &ShardInfo) -> bool {
        let has = |node: &NodeId| info.replicas.contains(node);
        match self {
            Move::Copy { from, to, .. } => to.iter().all(has) && !from.iter().any(has),
            // If the replica has been lost since, the step must not hold up the shard's repair.
            Move::Lead { to, .. } => info.leader == Some(*to) || !has(to),
        }
    }
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Move::Copy { shard, from: Some(from), to: Some(to) } => {
                write!(f, "{shard}: copy from {from} to {to}")
            }
            Move::Copy { shard, to: Some(to), .. } => write!(f, "{shard}: new copy on {to}"),
            Move::Copy { shard, from: Some(from), .. } => write!(f, "{shard}: drop {from}'s copy"),
            Move::Copy { shard, .. } => write!(f, "{shard}: nothing"),
            Move::Lead { shard, from, to } => write!(f, "{shard}: {to} leads instead of {from}"),
        }
    }
}

/// A step with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// What to do.
    pub step: Move,
    /// Why.
    pub why: Why,
}

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.step, self.why)
    }
}

/// Why something moves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Why {
    /// The machine is drained or lost.
    Leaving(NodeId),
    /// So many replicas are left, and the shard should have more.
    Missing(usize),
    /// The shard has so many replicas, which are too many.
    Spare(usize),
    /// Several replicas are in one zone, and another one has fewer.
    Zone(String),
    /// One machine leads so many percent of its fair share, another one so many.
    Load(u64, u64),
    /// One machine holds so many percent of its fair share, another one so many.
    Bytes(u64, u64),
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Why::Leaving(node) => write!(f, "{node} is drained or lost"),
            Why::Missing(replicas) => write!(f, "only {replicas} copies"),
            Why::Spare(replicas) => write!(f, "{replicas} copies are too many"),
            Why::Zone(zone) => write!(f, "several copies in zone {zone:?}"),
            Why::Load(from, to) => write!(f, "they lead {from} % and {to} % of their share"),
            Why::Bytes(from, to) => write!(f, "they hold {from} % and {to} % of their share"),
        }
    }
}

/// Where the replicas of new shards go: to the least full machines, zones kept apart. The one that leads least is
/// the first. They are fewer than asked for if there are fewer machines.
pub fn place(view: &View, new: usize) -> Vec<Vec<NodeId>> {
    let options = Options::default();
    let mut projection = Projection::awaiting(view, &options, new as u64);
    let place = |_| {
        let mut chosen: Vec<usize> = Vec::new();
        while chosen.len() < view.replicas {
            let rank = |host: usize, shared: usize| {
                let full = !projection.has_room(host, options.replicas.floor);
                (
                    full,
                    shared,
                    projection.hosts[host].is_strained,
                    projection.bytes.fullness(host),
                    host,
                )
            };
            let takers = projection.takers(&chosen);
            let best = takers.map(|(host, shared)| rank(host, shared)).min();
            let Some((.., host)) = best else { break };
            chosen.push(host);
        }
        chosen.sort_by_key(|host| projection.leads.fullness(*host));
        chosen
            .iter()
            .for_each(|host| projection.bytes.shift(None, Some(*host), options.replicas.floor));
        projection.leads.shift(None, chosen.first().copied(), options.leads.floor);
        chosen.into_iter().map(|host| projection.hosts[host].node).collect()
    };
    (0..new).map(place).collect()
}

#[cfg(test)]
mod large;
#[cfg(test)]
mod tests;
