//! Writes that the [throttle](crate::core::throttle) holds back, while others go on.
//!
//! The later commands of a connection line up behind its held one. A write is refused only when its
//! client is about to give up, so that it learns that nothing was done.

use crate::core::throttle::PRESSURE_MAX;
use crate::core::{BUSY, Core};
use crate::machine::Proposal;
use crate::replica::member::Member;
use base::{ConnId, Mono, NodeId};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How often a write that waits for a flush or a merge looks again.
const POLL: Duration = Duration::from_millis(5);
/// The refusal comes an eighth of a request's time before its deadline, and at most so much.
const ANSWER_TIME: Duration = Duration::from_millis(500);
/// What a write takes of a memtable besides its own bytes.
const OVERHEAD_BYTES: usize = 192;

/// How a write is treated when a disk falls behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pacing {
    /// It adds next to nothing, or the cluster depends on it.
    Never,
    /// It waits only while the memtables are full. This is for deletes and leases.
    WhenFull { until: Mono },
    /// It is delayed under any pressure.
    Always { until: Mono },
}

type Stream = (NodeId, ConnId);

#[derive(Debug, Default)]
pub(in crate::replica) struct Paced {
    held: VecDeque<Held>,
    /// How many of them each connection has.
    streams: BTreeMap<Stream, usize>,
}

#[derive(Debug)]
struct Held {
    proposal: Proposal,
    stream: Option<Stream>,
    pacing: Pacing,
    due: Mono,
    refused_at: Mono,
}

impl Pacing {
    /// Whether no time can be named yet at which the write may go on.
    fn is_blocked(self, core: &Core, pressure: u8) -> bool {
        match self {
            Pacing::Never => false,
            // On a full disk, what they delete is the room that the memtables wait for.
            Pacing::WhenFull { .. } => core.memtables_full() && !core.disk_full(),
            Pacing::Always { .. } => pressure >= PRESSURE_MAX,
        }
    }
}

impl Paced {
    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    pub fn streams(&self) -> impl Iterator<Item = Stream> {
        self.streams.keys().copied()
    }

    /// Holds a write or refuses it, or returns it if it may go on at once.
    pub fn admit(
        &mut self,
        core: &mut Core,
        member: &Member,
        proposal: Proposal,
        pacing: Pacing,
    ) -> Option<Proposal> {
        let (now, stream) = (core.now.mono, proposal.origin.stream(core.me));
        let pressure = core.pressure_on(member.raft.membership());
        let is_delayed = pressure > 0 && matches!(pacing, Pacing::Always { .. });
        let is_behind = stream.is_some_and(|stream| self.streams.contains_key(&stream));
        if !is_delayed && !is_behind && !pacing.is_blocked(core, pressure) {
            return Some(proposal);
        }
        let refused_at = match pacing {
            Pacing::Never => Mono(u64::MAX),
            Pacing::WhenFull { until } | Pacing::Always { until } => {
                Mono(until.0 - (until.since(now) / 8).min(ANSWER_TIME.as_nanos() as u64))
            }
        };
        let due = if is_delayed { core.next_paced_at() } else { now };
        if is_delayed && due >= refused_at {
            core.reply(proposal.origin, Err(BUSY));
            return None;
        }
        if is_delayed {
            core.charge(pressure, proposal.command.bytes_about() + OVERHEAD_BYTES);
        }
        stream.into_iter().for_each(|stream| *self.streams.entry(stream).or_default() += 1);
        self.held.push_back(Held { proposal, stream, pacing, due, refused_at });
        None
    }

    /// The next write whose time has come. It refuses those before it that cannot wait any longer.
    pub fn next_due(&mut self, core: &mut Core, member: &Member) -> Option<Proposal> {
        loop {
            let (first, now) = (self.held.front()?, core.now.mono);
            let pressure = core.pressure_on(member.raft.membership());
            if !first.pacing.is_blocked(core, pressure) && (first.due <= now || pressure == 0) {
                return self.pop();
            }
            if now < first.refused_at {
                return None;
            }
            core.reply(self.pop()?.origin, Err(BUSY));
        }
    }

    /// When [`Paced::next_due`] may have something to do.
    pub fn deadline(&self, now: Mono) -> Option<Mono> {
        let first = self.held.front()?;
        Some(if first.due > now { first.due.min(now + POLL) } else { now + POLL })
    }

    /// Takes the first one, whatever it waits for.
    pub fn pop(&mut self) -> Option<Proposal> {
        let held = self.held.pop_front()?;
        self.leave(held.stream);
        Some(held.proposal)
    }

    pub fn forget(&mut self, is_gone: impl Fn(&Proposal) -> bool) {
        let (gone, left) =
            self.held.drain(..).partition::<VecDeque<_>, _>(|it| is_gone(&it.proposal));
        self.held = left;
        gone.into_iter().for_each(|held| self.leave(held.stream));
    }

    fn leave(&mut self, stream: Option<Stream>) {
        let Some(stream) = stream else { return };
        let count = self.streams.get_mut(&stream).expect("each held write is counted");
        *count -= 1;
        if *count == 0 {
            self.streams.remove(&stream);
        }
    }
}
