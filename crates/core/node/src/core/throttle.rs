//! Slows writers down when a disk falls behind, since stock clients do not retry a refusal.
//!
//! A node's *pressure* goes from 0 to 100. It rises with the memtables that wait for their flush, and
//! with the merges that the tables owe. Nodes tell each other their pressure. A shard's writers are
//! slowed by that of its leader, and by that of a follower only if no quorum can do without it.
//!
//! Each write delays the next in proportion to its size. The delay is zero without pressure and grows without
//! bound towards 100, so the writers settle at the rate that the disk can keep up.

use super::Core;
use super::peer::{DiskState, Message};
use base::time::SECOND;
use base::{Membership, Mono, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// At this pressure, writes that take space wait until it falls.
pub(crate) const PRESSURE_MAX: u8 = 100;
/// Delays are computed for at most this pressure, since they are not shortened when it falls.
const DELAYED_MAX: u8 = 95;
/// The most that one write delays the next. The memtables bound what larger ones can do.
const DELAY_MAX: Duration = Duration::from_millis(500);
/// Peers are told of changes by at least so much.
const TOLD_STEP: u8 = 4;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// How far this node's merges lag behind.
    pub debt: u8,
    /// What the peers were last told.
    told: DiskState,
    /// What they have said, if it is anything but that all is well.
    pub peers: BTreeMap<NodeId, DiskState>,
    /// When the next paced write may go on.
    free_at: Mono,
    /// How many writes have been paced.
    pub paced: u64,
}

impl Throttle {
    pub fn set_peer(&mut self, node: NodeId, state: DiskState) {
        match state == DiskState::default() {
            true => self.peers.remove(&node),
            false => self.peers.insert(node, state),
        };
    }
}

impl Core {
    /// This node's pressure. A full disk has none: it refuses writes, and must take the deletes.
    pub fn pressure(&self) -> u8 {
        let waiting = (self.engine.unflushed_bytes() as u64).max(self.files.unsynced_bytes());
        // It begins with one memtable in its flush and a full one behind it. The last eighth is left to
        // the writes that are not paced.
        let eighth = (self.options.memtables_bytes_max as u64 / 8).max(1);
        let of_memtables = waiting.saturating_sub(4 * eighth).min(3 * eighth) * 100 / (3 * eighth);
        if self.disk_full() { 0 } else { self.throttle.debt.max(of_memtables as u8) }
    }

    /// Whether a flush is under way, and the memtables are an eighth short of causing pressure.
    pub fn flushes_lag(&self) -> bool {
        self.engine.unflushed_bytes() >= self.options.memtables_bytes_max / 8 * 3
            && self.engine.stats().unflushed > 0
    }

    /// The pressure on a shard that this node leads.
    pub fn pressure_on(&self, membership: &Membership) -> u8 {
        if self.throttle.peers.is_empty() {
            return self.pressure();
        }
        let of = |node: &NodeId| self.throttle.peers.get(node).map_or(0, |peer| peer.pressure);
        let reachable = membership.voters.values().filter(|node| self.is_reachable(**node));
        let mut pressures = Vec::from_iter(reachable.map(of));
        pressures.sort_unstable();
        pressures
            .get(membership.voters.len() / 2)
            .map_or(0, |of_quorum| *of_quorum)
            .max(self.pressure())
    }

    /// When the next paced write may go on. All shards share this clock, so writes go in the order of
    /// their arrival.
    pub fn next_paced_at(&self) -> Mono {
        self.throttle.free_at.max(self.now.mono)
    }

    /// Lets the writes behind one of so many bytes wait for it. Thus none is too large to go on.
    pub fn charge(&mut self, pressure: u8, bytes: usize) {
        let pressure = u64::from(pressure.min(DELAYED_MAX));
        let at_half = bytes as u64 * SECOND / self.options.paced_bytes_per_second;
        let delay = Duration::from_nanos(at_half * pressure / (100 - pressure));
        self.throttle.free_at = self.next_paced_at() + delay.min(DELAY_MAX);
        self.throttle.paced += 1;
    }

    /// Tells the peers what has changed about this node's disk.
    pub fn tell_disk_state(&mut self) {
        let state =
            DiskState { pressure: self.pressure(), is_damaged: self.tables.damage.is_some() };
        let told = self.throttle.told;
        let is_news = state.is_damaged != told.is_damaged
            || state.pressure.abs_diff(told.pressure) >= TOLD_STEP
            || [state.pressure, told.pressure].iter().any(|it| [0, PRESSURE_MAX].contains(it));
        if state != told && is_news {
            self.throttle.told = state;
            self.broadcast(&Message::Disk(state));
        }
    }

    /// Tells the same to a peer whose link has come up.
    pub fn repeat_disk_state(&mut self, node: NodeId) {
        if self.throttle.told != DiskState::default() {
            self.send(node, &Message::Disk(self.throttle.told));
        }
    }
}
