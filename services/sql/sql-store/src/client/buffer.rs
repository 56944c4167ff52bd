//! The writes and events of an open transaction.
//!
//! Writes are numbered. The latest are kept in a log, in which each points to the previous write of
//! its key, and the others in [temporary files](crate::spill). A savepoint is a count of writes, and
//! so is the state that a scan sees.

use crate::client::events::{EncodedEvents, EventEncoder, EventLog};
use crate::layout::{KeyWrite, fits, size};
use crate::spill::{Directory, Merged, Record, Runs};
use crate::{Direction, KEY_BYTES_MAX, MESSAGE_BYTES_MAX, Result};
use crate::{EVENT_BYTES_MAX, KEPT_BYTES_MAX, TRANSACTION_BYTES_MAX};
use base::KeyRange;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// How much of the temporary files one read of a range brings into memory.
const RANGE_BYTES: usize = 2 << 20;

/// A state of a transaction that it can return to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Savepoint {
    writes: u64,
    write_bytes: usize,
    events: u64,
    event_bytes: usize,
    destroys: usize,
}

#[derive(Default)]
pub struct Buffer {
    /// Where it moves its writes or its events, once they have half of so many bytes.
    pub overflow: Option<(Arc<Directory>, usize)>,
    spilled: Runs,
    /// The number of the first write in the log.
    first: u64,
    log: Vec<(KeyWrite, Option<usize>)>,
    /// The place of each key's last write among the first `indexed` ones. Only reads bring it up to
    /// date, since sorting all writes at the end costs much less.
    index: BTreeMap<Bytes, usize>,
    indexed: usize,
    log_bytes: usize,
    write_bytes: usize,
    events: EventLog,
    event_bytes: usize,
    pub destroys: Vec<KeyRange>,
}

impl Buffer {
    pub fn write(&mut self, key: Bytes, value: Option<Bytes>) -> Result<()> {
        fits("key", key.len(), KEY_BYTES_MAX)?;
        let write = (key, value);
        self.make_room(size(&write))?;
        self.write_bytes += size(&write);
        self.log_bytes += size(&write);
        self.log.push((write, None));
        Ok(())
    }

    pub fn enqueue(&mut self, queue: &[u8], message: Bytes) -> Result<()> {
        fits("value", message.len(), MESSAGE_BYTES_MAX)?;
        self.write(
            crate::layout::queue::uncommitted_key(queue, self.savepoint().writes),
            Some(message),
        )
    }

    pub fn append_event(&mut self, event: Bytes) -> Result<()> {
        let bytes = self.events.new_bytes(&event);
        fits("transaction's binlog", self.event_bytes + bytes, EVENT_BYTES_MAX)?;
        self.make_room(bytes)?;
        self.event_bytes += bytes;
        self.events.push(event);
        Ok(())
    }

    /// It does not fall when something is spilled, since that memory fills up again.
    pub fn kept_bytes(&self) -> usize {
        let bytes = self.log_bytes + self.events.recent_bytes;
        match &self.overflow {
            Some((_, limit)) if self.has_spilled() => bytes.max(*limit),
            _ => bytes,
        }
    }

    pub fn has_spilled(&self) -> bool {
        self.first > 0 || self.events.spilled() > 0
    }

    pub fn is_empty(&self) -> bool {
        let Savepoint { writes, events, destroys, .. } = self.savepoint();
        (writes, events, destroys) == (0, 0, 0)
    }

    pub fn savepoint(&self) -> Savepoint {
        let Buffer { write_bytes, event_bytes, .. } = *self;
        let (writes, events) = (self.first + self.log.len() as u64, self.events.len());
        Savepoint { writes, write_bytes, events, event_bytes, destroys: self.destroys.len() }
    }

    pub fn rollback_to(&mut self, savepoint: Savepoint) {
        let kept = self.log.len().min(savepoint.writes.saturating_sub(self.first) as usize);
        for (place, (write, previous)) in (kept..self.log.len()).zip(self.log.drain(kept..)).rev() {
            self.log_bytes -= size(&write);
            match previous {
                _ if place >= self.indexed => None,
                Some(place) => self.index.insert(write.0, place),
                None => self.index.remove(&write.0),
            };
        }
        self.indexed = self.indexed.min(kept);
        if let Some((directory, _)) =
            self.overflow.as_ref().filter(|_| savepoint.writes < self.first)
        {
            self.first = savepoint.writes;
            self.spilled.truncate(directory, self.first);
        }
        self.write_bytes = self.write_bytes.min(savepoint.write_bytes);
        self.events.truncate(savepoint.events);
        self.event_bytes = self.event_bytes.min(savepoint.event_bytes);
        self.destroys.truncate(savepoint.destroys);
    }

    /// The last write of a key, if there is one.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Option<Bytes>>> {
        self.update_index();
        if let Some(place) = self.index.get(key) {
            return Ok(Some(self.log[*place].0.1.clone()));
        }
        // The copy does not keep a whole block in memory.
        Ok(self.spilled.get(key)?.map(|it| it.value.as_deref().map(Bytes::copy_from_slice)))
    }

    /// The first writes in a range that is not empty, as they were at a savepoint, and whether more
    /// may follow. They end at `limit`, or once so much has been read as [`RANGE_BYTES`] allows.
    pub fn range(
        &mut self,
        range: &KeyRange,
        direction: Direction,
        at: Savepoint,
        limit: usize,
    ) -> Result<(Vec<KeyWrite>, bool)> {
        self.update_index();
        let end = range.end.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let places = self.index.range::<Bytes, _>((Bound::Included(&range.start), end));
        let write_then = |(_, last): (&Bytes, &usize)| {
            let place =
                self.places(*last).find(|place| self.first + (*place as u64) < at.writes)?;
            Some(self.log[place].0.clone())
        };
        let recent: Vec<KeyWrite> = match direction {
            Direction::Forward => places.filter_map(write_then).take(limit).collect(),
            Direction::Backward => places.rev().filter_map(write_then).take(limit).collect(),
        };
        if self.spilled.is_empty() {
            let is_cut = recent.len() >= limit;
            return Ok((recent, is_cut));
        }
        let (mut writes, mut bytes) = (Vec::new(), 0);
        for write in self.spilled.range(range, direction, at.writes, recent)? {
            let write = write?;
            bytes += size(&write);
            writes.push(write);
            if writes.len() >= limit || bytes >= RANGE_BYTES {
                return Ok((writes, true));
            }
        }
        Ok((writes, false))
    }

    /// The last write of each key in order, and the events as they are to be stored.
    pub fn into_contents(
        mut self,
        encoder: Option<EventEncoder>,
    ) -> Result<(Merged, EncodedEvents)> {
        let mut places = self.sorted_places();
        places.dedup_by_key(|place| &self.log[*place].0.0);
        let recent =
            places.into_iter().map(|place| std::mem::take(&mut self.log[place].0)).collect();
        let writes = self.spilled.range(&KeyRange::all(), Direction::Forward, u64::MAX, recent)?;
        Ok((writes, self.events.into_events(encoder)))
    }

    fn update_index(&mut self) {
        for (place, ((key, _), previous)) in (self.indexed..).zip(&mut self.log[self.indexed..]) {
            *previous = self.index.insert(key.clone(), place);
        }
        self.indexed = self.log.len();
    }

    /// The places of all writes by their keys, and those of one key from its last one back.
    fn sorted_places(&self) -> Vec<usize> {
        let mut places = Vec::from_iter(self.index.values().flat_map(|last| self.places(*last)));
        places.extend(self.indexed..self.log.len());
        // This sort only merges what is in order already.
        places.sort_by(|one, other| {
            self.log[*one].0.0.cmp(&self.log[*other].0.0).then(other.cmp(one))
        });
        places
    }

    /// The places of a key's writes, from its last one back.
    fn places(&self, last: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(last), |place| self.log[*place].1)
    }

    fn make_room(&mut self, bytes: usize) -> Result<()> {
        let total = self.write_bytes + self.event_bytes + bytes;
        let Some((directory, limit)) = &self.overflow else {
            return fits("transaction that stays in memory", total, KEPT_BYTES_MAX);
        };
        fits("transaction", total, TRANSACTION_BYTES_MAX)?;
        if self.events.recent_bytes > limit / 2 {
            self.events.spill(directory)?;
        }
        if self.log_bytes > limit / 2 {
            let record = |place: usize| {
                let (key, value) = self.log[place].0.clone();
                Record { key, number: self.first + place as u64, value }
            };
            let records = self.sorted_places().into_iter().map(record);
            let (mut spilled, end) = (self.spilled.clone(), self.savepoint().writes);
            spilled.add(directory, records, self.first..end)?;
            (self.spilled, self.first, self.log_bytes, self.indexed) = (spilled, end, 0, 0);
            self.log.clear();
            self.index.clear();
        }
        Ok(())
    }
}
