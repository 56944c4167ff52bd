//! The writes and events of an open transaction.
//!
//! Writes are kept in a log, in which each points to the previous write of its key. A savepoint is
//! a length of that log, and so is the state that a scan sees.

use crate::layout::KeyWrite;
use crate::{Direction, Error, KEY_BYTES_MAX, Result, TRANSACTION_BYTES_MAX, VALUE_BYTES_MAX};
use base::KeyRange;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;

/// What a write costs beside its key and value, so that a step has a bounded number of them.
const WRITE_OVERHEAD_BYTES: usize = 64;

/// A state of a transaction that it can return to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Savepoint {
    writes: usize,
    events: usize,
    destroys: usize,
}

#[derive(Default)]
pub struct Buffer {
    log: Vec<(KeyWrite, Option<usize>)>,
    /// The place of each key's last write.
    index: BTreeMap<Bytes, usize>,
    pub events: Vec<Bytes>,
    pub destroys: Vec<KeyRange>,
    bytes: usize,
}

impl Buffer {
    pub fn write(&mut self, key: Bytes, value: Option<Bytes>) -> Result<()> {
        fits("key", key.len(), KEY_BYTES_MAX)?;
        fits("value", value.as_ref().map_or(0, Bytes::len), VALUE_BYTES_MAX)?;
        let write = (key.clone(), value);
        self.grow(size(&write))?;
        let previous = self.index.insert(key, self.log.len());
        self.log.push((write, previous));
        Ok(())
    }

    pub fn enqueue(&mut self, queue: &[u8], message: Bytes) -> Result<()> {
        self.write(crate::queue::uncommitted_key(queue, self.log.len() as u64), Some(message))
    }

    pub fn append_event(&mut self, event: Bytes) -> Result<()> {
        self.grow(event.len())?;
        self.events.push(event);
        Ok(())
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.log.is_empty() && self.events.is_empty() && self.destroys.is_empty()
    }

    pub fn savepoint(&self) -> Savepoint {
        let (writes, events, destroys) = (self.log.len(), self.events.len(), self.destroys.len());
        Savepoint { writes, events, destroys }
    }

    pub fn rollback_to(&mut self, savepoint: Savepoint) {
        for (write, previous) in self.log.drain(savepoint.writes.min(self.log.len())..).rev() {
            self.bytes -= size(&write);
            match previous {
                Some(place) => self.index.insert(write.0, place),
                None => self.index.remove(&write.0),
            };
        }
        let events = self.events.drain(savepoint.events.min(self.events.len())..);
        self.bytes -= events.map(|event| event.len()).sum::<usize>();
        self.destroys.truncate(savepoint.destroys);
    }

    /// The last write of a key, if there is one.
    pub fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        Some(self.log[*self.index.get(key)?].0.1.clone())
    }

    /// The first writes in a range that is not empty, as they were at a savepoint.
    pub fn range(
        &self,
        range: &KeyRange,
        direction: Direction,
        at: Savepoint,
        limit: usize,
    ) -> Vec<KeyWrite> {
        let end = range.end.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let places = self.index.range::<Bytes, _>((Bound::Included(&range.start), end));
        let write_then = |(_, place): (&Bytes, &usize)| {
            let mut places = std::iter::successors(Some(*place), |place| self.log[*place].1);
            Some(self.log[places.find(|place| *place < at.writes)?].0.clone())
        };
        match direction {
            Direction::Forward => places.filter_map(write_then).take(limit).collect(),
            Direction::Backward => places.rev().filter_map(write_then).take(limit).collect(),
        }
    }

    /// The last write of each key, in order.
    pub fn take_writes(&mut self) -> Vec<KeyWrite> {
        let (index, mut log) = (std::mem::take(&mut self.index), std::mem::take(&mut self.log));
        index.into_values().map(|place| std::mem::take(&mut log[place].0)).collect()
    }

    fn grow(&mut self, bytes: usize) -> Result<()> {
        fits("transaction", self.bytes + bytes, TRANSACTION_BYTES_MAX)?;
        self.bytes += bytes;
        Ok(())
    }
}

pub fn size((key, value): &KeyWrite) -> usize {
    WRITE_OVERHEAD_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len)
}

pub fn fits(what: &'static str, bytes: usize, bytes_max: usize) -> Result<()> {
    if bytes > bytes_max { Err(Error::TooLarge { what, bytes, bytes_max }) } else { Ok(()) }
}
