//! An entry that is too large for the log, in parts.
//!
//! A batch, or what came of a script, may have more bytes than a segment of the log, a frame between nodes
//! or a turn. The leader then cuts the entry's data, and logs the parts one after the other, a few at a time.
//! Meanwhile its other writes wait.
//!
//! ```text
//! 17: INCR a | 18: part 0 | 19: part 1 | 20: part 2, the last | 21: ...
//! applied to 17 ........................ applied to 20, with the first part's stamp
//! ```
//!
//! A part does nothing. Replicas pass by, and go on to say that they have applied 17: to tables, snapshots
//! and clients' tokens. So whoever starts again, or gets a snapshot, begins before the first part and finds
//! all of them in the log. Only strong reads need not wait ([`Shard::reached`]). The last part is the
//! decision: once it is committed, all of them are one entry.
//!
//! A leader that ends on the way leaves parts that have no last one. Whatever command or leader comes
//! next voids them, on every replica at the same place.

use super::Replica;
use super::write::{Draft, Pending, Writes, not_done};
use crate::core::options::Options;
use crate::core::{Core, Origin};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Entry, EntryKind, Failure, Index, Membership, Mono, NotDone, Stamp, Term};
use bytes::BytesMut;
use protocols::raft::ProposeError;

/// Where an entry has the count of its commands, a part has none.
const NONE: u32 = 0;
const FORMAT: u8 = 1;
/// Bytes of a part before its data.
const HEAD: usize = 10;
/// Parts that may wait for a quorum: enough for the disks to be busy, and little for others to wait for.
const AHEAD: usize = 8;

/// A part, as an entry's data has it.
struct Part {
    number: u32,
    last: bool,
    data: Bytes,
}

impl Part {
    fn encode(number: u32, last: bool, data: &[u8]) -> Bytes {
        let mut out = Writer::with_capacity(HEAD + data.len());
        out.u32(NONE);
        out.u8(FORMAT);
        out.bool(last);
        out.u32(number);
        out.raw(data);
        out.finish()
    }

    fn is(entry: &Entry) -> bool {
        entry.kind == EntryKind::Command && entry.data.starts_with(&NONE.to_le_bytes())
    }

    /// The part that an entry is, if it is one.
    fn of(entry: &Entry) -> Option<Part> {
        Part::is(entry).then(|| {
            Part::decode(&entry.data)
                .unwrap_or_else(|error| panic!("entry {}: {error}", entry.index))
        })
    }

    fn decode(data: &Bytes) -> Result<Part, DecodeError> {
        let mut reader = Reader::new(data.clone());
        reader.u32()?;
        match reader.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("format of an entry's part", seen)),
        }
        let (last, number) = (reader.bool()?, reader.u32()?);
        Ok(Part { number, last, data: data.slice(data.len() - reader.left()..) })
    }
}

/// Parts that this replica has passed by.
#[derive(Debug, Default)]
pub(super) struct Parts {
    /// The last entry that was passed by.
    passed: Index,
    /// The first part, its stamp and its term, and how many there were; unless they are void.
    begun: Option<(Index, Stamp, Term, u32)>,
    /// All of them as one entry.
    whole: Option<Entry>,
    /// What an entry among them said.
    membership: Option<Membership>,
}

/// An entry of this leader's that is on its way into the log.
#[derive(Debug)]
pub(super) struct Parting {
    term: Term,
    since: Mono,
    /// What no part has yet.
    left: Bytes,
    number: u32,
    first: Stamp,
    draft: Draft,
}

impl Writes {
    /// Who waits for what is in the log in part.
    pub fn parted(&self) -> &[Origin] {
        self.parting.as_ref().map_or(&[], |parting| &parting.draft.origins)
    }

    /// Since when it is.
    pub fn parting_since(&self) -> Option<Mono> {
        self.parting.as_ref().map(|parting| parting.since)
    }
}

impl Replica {
    /// Nothing up to here is still to come: what is behind [`Shard::applied`] are parts without their last.
    pub fn reached(&self) -> Index {
        self.applied().max(self.parts.passed)
    }

    /// Whether an entry is a part or comes behind one, so that [`Shard::pass`] has to see it.
    pub(super) fn is_among_parts(&self, entry: &Entry) -> bool {
        self.parts.begun.is_some() || self.parts.passed > self.applied() || Part::is(entry)
    }

    /// Passes an entry by, or says what is to be applied now: all parts as one, or what came behind them.
    pub(super) fn pass(&mut self, entry: &Entry) -> Option<Entry> {
        if let Some(whole) = &self.parts.whole {
            return Some(whole.clone()); // It waited for rows, or is half applied.
        }
        if let Some(part) = Part::of(entry) {
            let begun = match (part.number, self.parts.begun) {
                (0, _) => (entry.index, entry.stamp, entry.term, 0),
                (number, Some(begun)) if (begun.2, begun.3 + 1) == (entry.term, number) => begun,
                (number, _) => panic!(
                    "{} entry {}: part {number} does not follow what is before it; run \"underpin node \
                     rebuild\"",
                    self.id, entry.index
                ),
            };
            self.parts.begun = Some((begun.0, begun.1, begun.2, part.number));
            if part.last {
                let data = self.join(begun.0, entry);
                self.parts.whole = Some(Entry { stamp: begun.1, data, ..entry.clone() });
                return self.parts.whole.clone();
            }
        } else if let Some((.., term, _)) = self.parts.begun
            && (entry.kind, entry.term) == (EntryKind::Membership, term)
        {
            self.parts.membership = Some(super::apply::membership(self.id, entry));
        } else {
            self.parts.begun = None;
            return Some(entry.clone());
        }
        self.parts.passed = entry.index;
        None
    }

    /// The data of all parts from `first` to the last. Whoever proposed them has the commands.
    fn join(&self, first: Index, last: &Entry) -> Bytes {
        let is_it = |pending: &Pending| (pending.index, pending.term) == (last.index, last.term);
        if self.writes.pending.iter().any(is_it) {
            return Bytes::new();
        }
        let entries = self.raft.entries(first.prev(), last.index, usize::MAX);
        let mut whole = BytesMut::with_capacity(entries.iter().map(|entry| entry.data.len()).sum());
        for part in entries.iter().filter_map(Part::of) {
            whole.extend_from_slice(&part.data);
        }
        whole.freeze()
    }

    /// What was passed by is applied, or void.
    pub(super) fn end_parts(&mut self) {
        if let Some(membership) = std::mem::take(&mut self.parts).membership {
            self.descriptor.applied.membership = membership;
        }
    }

    // ---- the leader's side -------------------------------------------------------------------

    /// Whether there is room for more of what is in the log in part; none if nothing is.
    pub(super) fn takes_parts(&self, options: &Options) -> Option<bool> {
        let part = HEAD + options.entry_part_bytes;
        let takes = || self.raft.takes_proposals() && self.raft.has_room(part, AHEAD * part);
        self.writes.parting.as_ref().map(|_| takes())
    }

    /// Begins to log an entry in parts.
    pub(super) fn part(&mut self, core: &mut Core, draft: Draft) {
        let mut out = Writer::with_capacity(draft.bytes() + 64);
        draft.encode(&mut out);
        let (left, first) = (out.finish(), self.raft.next_stamp(core.context()));
        let (term, since) = (self.raft.term(), core.now.mono);
        self.writes.parting = Some(Parting { term, since, left, number: 0, first, draft });
        match self.log_part(core) {
            Ok(()) => self.log_parts(core),
            Err(error) => self.end_parting(core, &Failure::NotDone(not_done(&error))),
        }
    }

    /// Logs further parts, if there is room.
    pub(super) fn log_parts(&mut self, core: &mut Core) {
        if core.disk_full() {
            return self.end_parting(core, &Failure::NotDone(NotDone::DiskFull));
        }
        while self.takes_parts(&core.options) == Some(true) {
            if self.log_part(core).is_err() {
                return; // There will be room, or another leader.
            }
        }
    }

    fn log_part(&mut self, core: &mut Core) -> Result<(), ProposeError> {
        let Some(parting) = &mut self.writes.parting else { return Ok(()) };
        let some = parting.left.len().min(core.options.entry_part_bytes.max(1));
        let last = some == parting.left.len();
        let data = Part::encode(parting.number, last, &parting.left[..some]);
        let count = parting.draft.commands.len() as u64;
        let stamps = if parting.number == 0 { count } else { 1 };
        let (index, stamp) = self.raft.propose(core.context(), data, stamps)?;
        if parting.number == 0 {
            // What was carried out beforehand has its stamp in its rows.
            assert_eq!(
                stamp.0,
                parting.first.0 + count - 1,
                "{} entry {index}: its stamps",
                self.id
            );
        }
        parting.left = parting.left.slice(some..);
        parting.number += 1;
        if last && let Some(Parting { term, since, first, draft, .. }) = self.writes.parting.take()
        {
            self.writes.large = Some(index);
            self.await_entry(core.me, (term, index), (since, first), draft);
        }
        Ok(())
    }

    /// Another leadership begins: what is in the log in part will never be whole.
    pub(super) fn void_parting(&mut self, core: &mut Core) {
        let led = self.leads().then(|| self.raft.term());
        if self.writes.parting.as_ref().is_some_and(|parting| Some(parting.term) != led) {
            self.end_parting(core, &Failure::NotDone(NotDone::LeaderChanged));
        }
    }

    pub(super) fn end_parting(&mut self, core: &mut Core, failure: &Failure) {
        if let Some(parting) = self.writes.parting.take() {
            self.discard(core, parting.draft, failure);
        }
    }
}
