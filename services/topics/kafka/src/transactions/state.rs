//! The state of one transactional id, and its transitions. They are pure.

use super::channel::Channel;
use crate::stored;
use crate::wire::Code;
use crate::wire::codec::{Codec, Field, Malformed, message};
use bytes::Bytes;
use handle::db::log::{LogId, Marker};
use std::collections::BTreeSet;
use std::mem::take;

/// The most partitions and groups in one transaction.
const PARTICIPANTS_MAX: usize = 20_000;

/// Where a transaction is. The names are Kafka's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Empty,
    Ongoing,
    /// It is decided, and some partitions may lack their marker.
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

message! {
    /// The row of a transactional id.
    State {
        producer: Identity,
        // Who may still ask for the current epoch: its first answer may have been lost, or its
        // transaction has timed out.
        predecessor: Identity,
        timeout_ms: i32,
        phase: Phase,
        // Counts the producer's transactions from 1. The partitions fence by it.
        number: u64,
        started_ms: u64,
        partitions: Vec<Participant>,
        groups: Vec<String>,
        channels: Vec<Channel>,
        // The predecessor's transaction has timed out, and it has not noticed yet. This field and
        // the next are stored as additions to the row.
        timed_out: bool [2..],
        // The groups that were added to the transaction, and whose offsets have not come since.
        awaited: Vec<String> [2..],
    }
    /// A producer in one epoch. The default is nobody.
    Identity { id: i64 = -1, epoch: i16 = -1 }
    Participant { topic: u128, index: i32 }
}

/// The fields that follow a row, in the order in which they were added to it.
#[derive(Default, PartialEq)]
struct Additions {
    timed_out: bool,
    awaited: Vec<String>,
}

impl Phase {
    /// All of them, in the order of their stored numbers.
    pub const ALL: [Phase; 6] = {
        use Phase::*;
        [Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort]
    };

    pub fn is_decided(self) -> bool {
        matches!(self, Phase::PrepareCommit | Phase::PrepareAbort)
    }
}

impl Field for Phase {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        let mut number = *self as i8;
        number.code(codec)?;
        *self = *Phase::ALL.get(number as usize).ok_or(Malformed("an unknown phase"))?;
        Ok(())
    }
}

impl Field for Additions {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        self.timed_out.code(codec)?;
        // The row of an earlier version ends here.
        self.awaited.code(codec).or(Ok(()))
    }
}

impl Participant {
    pub fn log(&self) -> LogId {
        LogId { set: self.topic, partition: self.index as u32 }
    }
}

impl State {
    pub fn encode(&self) -> Bytes {
        let additions = Additions { timed_out: self.timed_out, awaited: self.awaited.clone() };
        stored::encode_extended(self.clone(), additions)
    }

    pub fn decode(row: Bytes) -> topics::Result<State> {
        let (state, Additions { timed_out, awaited }) = stored::decode_extended(row)?;
        Ok(State { timed_out, awaited, ..state })
    }

    /// Whether a request comes from the current producer.
    pub fn check(&self, producer: &Identity) -> Result<(), Code> {
        if self.producer.id < 0 || producer.id != self.producer.id {
            return Err(Code::INVALID_PRODUCER_ID_MAPPING);
        }
        if producer.epoch == self.producer.epoch { Ok(()) } else { Err(Code::PRODUCER_FENCED) }
    }

    /// Whether the producer needs a new id. The last epoch is kept for aborting its transaction.
    pub fn needs_id(&self) -> bool {
        self.producer.id < 0 || self.producer.epoch >= i16::MAX - 1
    }

    /// Fences the current producer, and aborts its transaction.
    pub fn raise_epoch(&mut self, predecessor: Identity) {
        self.producer.epoch = self.producer.epoch.saturating_add(1);
        self.predecessor = predecessor;
        self.forget_predecessor();
        self.phase = if self.phase == Phase::Ongoing { Phase::PrepareAbort } else { Phase::Empty };
    }

    /// Drops what only serves a producer that may get its epoch back.
    pub fn forget_predecessor(&mut self) {
        (self.timed_out, self.channels, self.awaited) = Default::default();
    }

    /// Aborts the transaction at its timeout. Its producer is fenced until it aborts too, or asks for
    /// the next epoch. Its channels stay, since a late abort must not be taken for that.
    pub fn time_out(&mut self) {
        let (channels, awaited) = (take(&mut self.channels), take(&mut self.awaited));
        self.raise_epoch(self.producer.clone());
        (self.channels, self.awaited, self.timed_out) = (channels, awaited, true);
    }

    /// Whether this producer is fenced only because its transaction has timed out.
    pub fn has_timed_out(&self, producer: &Identity) -> bool {
        self.timed_out && self.predecessor == *producer
    }

    /// Gives that producer its epoch back. The partitions have never seen a higher one.
    pub fn forgive(&mut self) {
        assert!(self.timed_out, "a producer that another has fenced would get its epoch back");
        (self.producer, self.timed_out) = (take(&mut self.predecessor), false);
    }

    /// Adds partitions and a group to the transaction, which begins if there is none.
    pub fn add(&mut self, now_ms: u64, logs: &[LogId], group: Option<&str>) -> Result<(), Code> {
        if self.phase.is_decided() {
            return Err(Code::CONCURRENT_TRANSACTIONS);
        }
        if self.phase != Phase::Ongoing {
            (self.phase, self.number, self.started_ms) = (Phase::Ongoing, self.number + 1, now_ms);
        }
        let all: BTreeSet<_> =
            self.partitions.iter().map(Participant::log).chain(logs.iter().copied()).collect();
        let participant = |log: LogId| Participant { topic: log.set, index: log.partition as i32 };
        self.partitions = all.into_iter().map(participant).collect();
        if let Some(group) = group.filter(|group| !self.has_group(group)) {
            self.groups.push(group.into());
        }
        if let Some(group) = group.filter(|group| !self.awaited.iter().any(|name| name == group)) {
            self.awaited.push(group.into());
        }
        let is_small = self.partitions.len() + self.groups.len() <= PARTICIPANTS_MAX;
        if is_small { Ok(()) } else { Err(Code::INVALID_REQUEST) }
    }

    pub fn has_group(&self, group: &str) -> bool {
        self.groups.iter().any(|name| name == group)
    }

    /// Decides the transaction. Repeating the decision succeeds, and contradicting it fails.
    pub fn end(&mut self, commit: bool) -> Result<(), Code> {
        self.phase = match (self.phase, commit) {
            (Phase::Ongoing, true) => Phase::PrepareCommit,
            (Phase::Ongoing, false) => Phase::PrepareAbort,
            (Phase::PrepareCommit | Phase::CompleteCommit, true)
            | (Phase::PrepareAbort | Phase::CompleteAbort, false) => self.phase,
            _ => return Err(Code::INVALID_TXN_STATE),
        };
        Ok(())
    }

    /// Once the producer has ended its transaction, the groups whose offsets may still be under way.
    pub fn take_abandoned(&mut self) -> Vec<String> {
        let has_ended = self.phase != Phase::Ongoing && !self.timed_out;
        if has_ended { take(&mut self.awaited) } else { Vec::new() }
    }

    /// What the partitions of a decided transaction must get.
    pub fn marker(&self) -> Marker {
        assert!(self.phase.is_decided(), "a marker for a transaction in {:?}", self.phase);
        Marker {
            producer: self.producer.id as u64,
            epoch: if self.timed_out { self.predecessor.epoch } else { self.producer.epoch } as u16,
            transaction: self.number,
            commit: self.phase == Phase::PrepareCommit,
        }
    }

    /// Notes that all partitions have their marker.
    pub fn complete(&mut self) {
        assert!(self.phase.is_decided(), "a transaction completes from {:?}", self.phase);
        let is_commit = self.phase == Phase::PrepareCommit;
        self.phase = if is_commit { Phase::CompleteCommit } else { Phase::CompleteAbort };
        self.partitions.clear();
        self.groups.clear();
    }

    /// Asserts that this may be stored in place of `before`: each transaction is decided, no decision
    /// is reversed, and no fenced producer returns.
    pub fn assert_follows(&self, before: &State) {
        use Phase::*;
        let is_kept = self.number == before.number && self.producer.id == before.producer.id;
        let is_kept = is_kept && (self.phase == Ongoing || self.phase.is_decided());
        assert!(before.phase != Ongoing || is_kept, "an open transaction would get no markers");
        if self.producer.id != before.producer.id {
            return;
        }
        let (from, to) = (before.producer.epoch, self.producer.epoch);
        assert!(from <= to || before.timed_out, "the epoch went back from {from} to {to}");
        let (from, to) = (before.number, self.number);
        assert!(from <= to, "the transaction's number went back from {from} to {to}");
        let is_reversed = matches!(
            (before.phase, self.phase),
            (PrepareCommit | CompleteCommit, Ongoing | PrepareAbort | CompleteAbort)
                | (PrepareAbort | CompleteAbort, Ongoing | PrepareCommit | CompleteCommit)
        );
        assert!(from < to || !is_reversed, "{:?} became {:?}", before.phase, self.phase);
    }

    /// When the transaction needs the sweeper, if it is open. A decided one is left to its own node
    /// for a moment.
    pub fn deadline_ms(&self, now_ms: u64) -> Option<u64> {
        match self.phase {
            Phase::Ongoing => Some(self.started_ms + self.timeout_ms as u64),
            Phase::PrepareCommit | Phase::PrepareAbort => Some(now_ms + 2_000),
            Phase::Empty | Phase::CompleteCommit | Phase::CompleteAbort => None,
        }
    }
}
