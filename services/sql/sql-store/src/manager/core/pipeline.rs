//! The batches that are being written, and when another one may follow them.
//!
//! A batch that is sent behind another must not land without it, or the slots would have a gap. A
//! write can only be conditional on a version that is known, and the predecessor's is not known yet.
//! So each slot has a [gate](slots::gate_key), which is closed while its key exists:
//!
//! ```text
//! batch 7   deletes the gate of slot 8
//! batch 8   requires that gate to be absent, stores it again, and deletes the gate of slot 9
//! ```
//!
//! A batch opens only a gate that is known to be closed, and a gate is known to be closed only once a
//! batch of this manager that stored it is published. That batch has also changed the version of its
//! slot. So if batch 7 fails and its timestamp is used again, the new batch leaves the gate of slot 8
//! alone, and a late batch 8 finds either the gate closed or the version changed.
//!
//! Safety thus rests neither on the order in which writes arrive, nor on where the shards' borders
//! are. A batch that overtakes its predecessor fails, and its commits are queued again.

use super::records::{Gates, Proposal};
use super::settings::Settings;
use super::state::State;
use crate::layout::slots::{self, SLOTS, SlotShards};
use crate::message::CommitRequest;
use handle::db::Version;
use std::collections::VecDeque;
use std::time::Duration;

/// The most batches in flight. The slots must last while the head is written.
const WINDOW_MAX: usize = SLOTS as usize / 8;
/// Gates are used for so many batches after a commit has met one in flight. A lone client needs none.
const GATED_BATCHES: u64 = 4 * SLOTS;
/// The shortest time of a write is that of the last one or two runs of so many timestamps.
const MEASURED_BATCHES: u64 = 1 << 15;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pipeline {
    pub shards: SlotShards,
    /// The versions of the slots' keys.
    versions: Vec<Version>,
    /// Whether each slot's gate is stored, and no batch has been sent that deletes it.
    is_closed: [bool; SLOTS as usize],
    /// When each batch in flight was begun, oldest first.
    in_flight: VecDeque<Duration>,
    /// Whether the last of them opens the next gate, and none of them has failed.
    can_be_followed: bool,
    /// Batches before this timestamp use the gates.
    gated_until: u64,
    /// The shortest time of a write in the run before this one, and in this one.
    shortest: [Option<Duration>; 2],
}

impl Pipeline {
    pub fn new(versions: Vec<Version>) -> Pipeline {
        Pipeline {
            shards: SlotShards::APART,
            versions,
            is_closed: [false; _],
            in_flight: VecDeque::new(),
            can_be_followed: false,
            gated_until: 0,
            shortest: [None; 2],
        }
    }

    /// Continues as if a whole round of gated batches had been published.
    #[cfg(test)]
    pub fn assume_closed_gates(&mut self) {
        (self.is_closed, self.gated_until) = ([true; _], u64::MAX);
    }

    pub fn in_flight(&self) -> u64 {
        self.in_flight.len() as u64
    }

    /// Commits wait for a batch at this timestamp. Returns whether it may be sent now.
    pub fn admits(&mut self, timestamp: u64, settings: &Settings) -> bool {
        if self.in_flight.is_empty() {
            return true;
        }
        self.gated_until = self.gated_until.max(timestamp + GATED_BATCHES);
        self.can_be_followed && self.in_flight.len() < self.window(settings)
    }

    /// The version that the slot of a timestamp has.
    pub fn version(&self, timestamp: u64) -> Version {
        self.versions[slots::of(timestamp)]
    }

    /// Takes a batch that it has admitted, and decides what that does with the gates.
    pub fn begin<'a>(
        &mut self,
        timestamp: u64,
        commits: impl Iterator<Item = &'a CommitRequest>,
        defers_rows: bool,
        State { now, settings, .. }: &State,
    ) -> Gates {
        // A batch that writes its own rows reads the versions that its predecessors have left.
        let is_gated = defers_rows && timestamp < self.gated_until && self.window(settings) > 1;
        let (own, next) = (slots::of(timestamp), slots::of(timestamp + 1));
        let gates = Gates {
            needs_own: !self.in_flight.is_empty(),
            closes_own: is_gated && !self.is_closed[own] && self.shards.joins(timestamp - 1),
            opens_next: is_gated
                && self.is_closed[next]
                && self.shards.joins(timestamp)
                && self.is_quick(commits, settings),
        };
        self.is_closed[next] &= !gates.opens_next;
        self.can_be_followed = gates.opens_next;
        self.in_flight.push_back(*now);
        gates
    }

    /// The oldest batch in flight is durable, and its slot has this version.
    pub fn written(&mut self, proposal: &Proposal, version: Version, now: Duration) {
        let took = now - self.in_flight.pop_front().expect("a batch is in flight");
        let slot = slots::of(proposal.timestamp);
        self.versions[slot] = version;
        self.is_closed[slot] |= proposal.gates.closes_own;
        let [earlier, current] = &mut self.shortest;
        if proposal.timestamp.is_multiple_of(MEASURED_BATCHES) {
            *earlier = current.take();
        }
        *current = Some(current.map_or(took, |it| it.min(took)));
    }

    /// The oldest batch in flight will never be written. Those behind it fail too.
    pub fn failed(&mut self) {
        self.in_flight.pop_front().expect("a batch is in flight");
        self.can_be_followed = false;
    }

    /// How many batches may be in flight. The shortest time of a write is what the disks and the
    /// network take. Any more is spent in queues, which further writes would only make longer.
    fn window(&self, settings: &Settings) -> usize {
        let shortest = self.shortest.into_iter().flatten().min().unwrap_or_default();
        let batches = shortest.as_micros().checked_div(settings.batch_spacing.as_micros());
        batches.map_or(WINDOW_MAX, |it| (it as usize).clamp(1, WINDOW_MAX))
    }

    /// Whether a batch is one small log entry. A successor would overtake a two-phase commit, and
    /// large batches would take memory without getting faster.
    fn is_quick<'a>(
        &self,
        mut commits: impl Iterator<Item = &'a CommitRequest>,
        settings: &Settings,
    ) -> bool {
        let mut bytes = 0;
        commits.all(|commit| {
            bytes += commit.bytes();
            bytes < settings.step_bytes
                && commit.destroys.is_empty()
                && (self.shards.has_queues || commit.rows().count() == commit.inline().0.len())
        })
    }
}
