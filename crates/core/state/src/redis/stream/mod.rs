//! Streams: entries by id, and groups of consumers that share them.
//!
//! Entries lie in the first tree, by their id; everything about groups lies in the second one, whose
//! names begin with a letter:
//!
//! ```text
//! G group                                          last id delivered, entries read
//! C length u32 BE, group | consumer                when it was last seen, and last got an entry
//! P length u32 BE, group | id                      who has it, since when, how often it was delivered
//! Q length u32 BE, group | length, consumer | id   the same entry by consumer, empty
//! ```
//!
//! How many entries are pending, or how many consumers there are, is a difference of two places.

mod cold;
mod entries;
mod groups;
mod id;
mod info;
mod moving;
mod reading;
mod references;

pub(super) use entries::{xadd, xdel, xlen, xrange, xsetid, xtrim};
pub(super) use groups::{
    xack, xautoclaim, xclaim, xgroup_consumer, xgroup_create, xgroup_destroy, xgroup_setid,
    xpending,
};
pub(super) use info::{xinfo_consumers, xinfo_groups, xinfo_stream};
pub(super) use reading::{xread, xreadgroup};
pub(super) use references::xdelex;

use super::Call;
use super::collection::Side::{First, Second};
use crate::executor::CommandError;
use crate::executor::collection::Collection;
use crate::keyspace::Answer;
use crate::keyspace::row::Kind;
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use base::key::prefix_end;
use id::Id;

/// A stream as a command works on it.
struct Stream {
    of: Collection,
    exists: bool,
    last: Id,
    /// The greatest id that was deleted.
    deleted: Id,
    /// Entries that were ever added.
    added: u64,
}

/// How far a group has come.
#[derive(Clone, Copy)]
struct Group {
    last: Id,
    /// Entries that were read up to there; `None`: it can't be told.
    read: Option<u64>,
}

/// When a consumer was last seen, and when it last got an entry.
struct Consumer {
    seen_ms: u64,
    active_ms: Option<u64>,
}

/// An entry that was delivered and not acknowledged.
struct Pending {
    consumer: Bytes,
    at_ms: u64,
    times: u64,
}

fn parts(letter: u8, parts: &[&[u8]], last: &[u8]) -> Bytes {
    let mut name = vec![letter];
    for part in parts {
        name.extend((part.len() as u32).to_be_bytes());
        name.extend_from_slice(part);
    }
    name.extend_from_slice(last);
    name.into()
}

fn read<T>(value: Bytes, read: impl FnOnce(&mut Reader) -> Result<T, DecodeError>) -> T {
    match read(&mut Reader::new(value)) {
        Ok(value) => value,
        Err(error) => panic!("record of a stream: {error}"),
    }
}

impl Call<'_, '_> {
    fn stream(&mut self, key: &[u8]) -> Result<Stream, CommandError> {
        let of = self.open(key, Kind::Stream)?;
        let exists = !of.state.is_empty();
        let (last, deleted, added) = match exists {
            true => read(of.state.clone(), |reader| {
                Ok((Id::read(reader)?, Id::read(reader)?, reader.u64()?))
            }),
            false => Default::default(),
        };
        Ok(Stream { of, exists, last, deleted, added })
    }

    fn keep_stream(&mut self, key: &[u8], mut stream: Stream) {
        let mut state = Writer::with_capacity(40);
        stream.last.write(&mut state);
        stream.deleted.write(&mut state);
        state.u64(stream.added);
        stream.of.state = state.finish();
        self.close(key, stream.of);
    }

    fn now(&self) -> u64 {
        self.executor.now_us() / 1_000
    }
}

fn fields(value: Bytes) -> Vec<Answer> {
    read(value, |reader| {
        let mut fields = Vec::new();
        while reader.left() > 0 {
            fields.push(Answer::Bytes(reader.blob()?));
        }
        Ok(fields)
    })
}

fn entry(id: Id, value: Bytes) -> Answer {
    Answer::List(vec![id.to_answer(), Answer::List(fields(value))])
}

impl Stream {
    fn len(&self) -> u64 {
        self.of.len()
    }

    fn place(&mut self, on: &mut Call, id: Id) -> Result<u64, CommandError> {
        Ok(self.of.find(on, First, &id.name())?.0)
    }

    fn get(&mut self, on: &mut Call, id: Id) -> Result<Option<Bytes>, CommandError> {
        Ok(self.of.find(on, First, &id.name())?.1)
    }

    fn range(
        &mut self,
        on: &mut Call,
        start: Id,
        end: Id,
        most: u64,
        reverse: bool,
    ) -> Result<Vec<(Id, Bytes)>, CommandError> {
        let from = self.place(on, start)?;
        let to = match end.next() {
            Some(end) => self.place(on, end)?,
            None => self.len(),
        };
        let found = to.saturating_sub(from).min(most);
        let from = if reverse { to.saturating_sub(found) } else { from };
        let found = self.of.range(on, First, from, found)?.into_iter();
        let mut found: Vec<_> = found.map(|(name, value)| (Id::of_name(&name), value)).collect();
        if reverse {
            found.reverse();
        }
        Ok(found)
    }

    /// The first entry, or the last one.
    fn edge(&mut self, on: &mut Call, last: bool) -> Result<Option<(Id, Bytes)>, CommandError> {
        if self.len() == 0 {
            return Ok(None);
        }
        let at = if last { self.len() - 1 } else { 0 };
        let (name, value) = self.of.get(on, First, at)?;
        Ok(Some((Id::of_name(&name), value)))
    }

    fn first_id(&mut self, on: &mut Call) -> Result<Id, CommandError> {
        Ok(self.edge(on, false)?.map_or(Id::default(), |(id, _)| id))
    }

    // ---- groups

    fn record(&mut self, on: &mut Call, name: &[u8]) -> Result<Option<Bytes>, CommandError> {
        Ok(self.of.find(on, Second, name)?.1)
    }

    fn keep(&mut self, on: &mut Call, name: Bytes, value: Bytes) -> Result<(), CommandError> {
        match self.of.find(on, Second, &name)? {
            (at, Some(_)) => self.of.replace(on, Second, at, (name, value)),
            (at, None) => self.of.insert(on, Second, at, (name, value)),
        }
    }

    fn forget(&mut self, on: &mut Call, name: &[u8]) -> Result<bool, CommandError> {
        match self.of.find(on, Second, name)? {
            (at, Some(_)) => self.of.remove(on, Second, at).map(|_| true),
            (_, None) => Ok(false),
        }
    }

    /// The first place of the names that begin so, and how many there are.
    fn all(&mut self, on: &mut Call, prefix: &[u8]) -> Result<(u64, u64), CommandError> {
        let from = self.of.find(on, Second, prefix)?.0;
        let end = prefix_end(prefix).unwrap_or_default();
        Ok((from, self.of.find(on, Second, &end)?.0 - from))
    }

    /// The last parts of the names that begin so, with what is kept there.
    fn records(
        &mut self,
        on: &mut Call,
        prefix: &[u8],
    ) -> Result<Vec<(Bytes, Bytes)>, CommandError> {
        let (from, count) = self.all(on, prefix)?;
        let found = self.of.range(on, Second, from, count)?.into_iter();
        Ok(found.map(|(name, value)| (name.slice(prefix.len()..), value)).collect())
    }

    fn group(&mut self, on: &mut Call, group: &[u8]) -> Result<Option<Group>, CommandError> {
        Ok(self.record(on, &parts(b'G', &[], group))?.map(of_group))
    }

    fn keep_group(&mut self, on: &mut Call, name: &[u8], group: Group) -> Result<(), CommandError> {
        let mut out = Writer::with_capacity(24);
        group.last.write(&mut out);
        out.i64(group.read.map_or(-1, |read| read as i64));
        self.keep(on, parts(b'G', &[], name), out.finish())
    }

    fn consumer(
        &mut self,
        on: &mut Call,
        group: &[u8],
        name: &[u8],
    ) -> Result<Option<Consumer>, CommandError> {
        Ok(self.record(on, &parts(b'C', &[group], name))?.map(of_consumer))
    }

    /// The consumer was seen now; `is_active` if it got an entry.
    fn see(
        &mut self,
        on: &mut Call,
        group: &[u8],
        name: &[u8],
        is_active: bool,
    ) -> Result<(), CommandError> {
        let before = self.consumer(on, group, name)?.and_then(|consumer| consumer.active_ms);
        let active_ms = if is_active { Some(on.now()) } else { before };
        let mut out = Writer::with_capacity(16);
        out.u64(on.now());
        // A record that ends here was active when it was last seen.
        if active_ms != Some(on.now()) {
            out.i64(active_ms.map_or(-1, |ms| ms as i64));
        }
        self.keep(on, parts(b'C', &[group], name), out.finish())
    }

    fn pending(
        &mut self,
        on: &mut Call,
        group: &[u8],
        id: Id,
    ) -> Result<Option<Pending>, CommandError> {
        Ok(self.record(on, &parts(b'P', &[group], &id.name()))?.map(of_pending))
    }

    /// The entry is pending with this consumer now, in place of whoever had it.
    fn deliver(
        &mut self,
        on: &mut Call,
        group: &[u8],
        id: Id,
        pending: &Pending,
    ) -> Result<(), CommandError> {
        self.acknowledge(on, group, id)?;
        let mut out = Writer::with_capacity(32);
        out.blob(&pending.consumer);
        out.u64(pending.at_ms);
        out.varint(pending.times);
        self.keep(on, parts(b'P', &[group], &id.name()), out.finish())?;
        self.keep(on, parts(b'Q', &[group, &pending.consumer], &id.name()), Bytes::new())
    }

    fn acknowledge(&mut self, on: &mut Call, group: &[u8], id: Id) -> Result<bool, CommandError> {
        let Some(pending) = self.pending(on, group, id)? else { return Ok(false) };
        self.forget(on, &parts(b'P', &[group], &id.name()))?;
        self.forget(on, &parts(b'Q', &[group, &pending.consumer], &id.name()))
    }

    /// Whether an entry was deleted at or behind this id, among those that are left, so that counting
    /// from there is no use.
    fn has_gaps_from(&mut self, on: &mut Call, id: Id) -> Result<bool, CommandError> {
        let deleted = self.len() > 0 && self.deleted != Id::default() && id <= self.deleted;
        Ok(deleted && self.first_id(on)? <= self.deleted)
    }

    /// How many entries were ever added up to this id, if that can be told.
    fn added_until(&mut self, on: &mut Call, id: Id) -> Result<Option<u64>, CommandError> {
        if self.added == 0 {
            return Ok(Some(0));
        }
        if self.len() == 0 && id <= self.last {
            return Ok(Some(self.added));
        }
        if id >= self.last {
            return Ok((id == self.last).then_some(self.added));
        }
        let first = self.first_id(on)?;
        let gone = self.added - self.len();
        Ok(match self.deleted == Id::default() || self.deleted < first {
            true if id < first => Some(gone),
            true if id == first => Some(gone + 1),
            _ => None,
        })
    }
}

fn of_group(value: Bytes) -> Group {
    read(value, |reader| {
        let (last, read) = (Id::read(reader)?, reader.i64()?);
        Ok(Group { last, read: u64::try_from(read).ok() })
    })
}

fn of_consumer(value: Bytes) -> Consumer {
    read(value, |reader| {
        let seen_ms = reader.u64()?;
        let active_ms = if reader.left() > 0 { reader.i64()? } else { seen_ms as i64 };
        Ok(Consumer { seen_ms, active_ms: u64::try_from(active_ms).ok() })
    })
}

fn of_pending(value: Bytes) -> Pending {
    read(value, |reader| {
        Ok(Pending { consumer: reader.blob()?, at_ms: reader.u64()?, times: reader.varint()? })
    })
}

fn no_group(key: &[u8], group: &[u8], behind: &str) -> CommandError {
    let text = [b"NOGROUP No such key '", key, b"' or consumer group '", group, b"'"].concat();
    [&text[..], behind.as_bytes()].concat().into()
}

fn unknown_group(on: &Call) -> CommandError {
    let (key, group) = (&on.args[2][..], &on.args[3][..]);
    [b"NOGROUP No such consumer group '", group, b"' for key name '", key, b"'"].concat().into()
}
