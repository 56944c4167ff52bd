//! The events of an open transaction. The older ones may lie in a temporary file.

use crate::Result;
use crate::layout::Field;
use crate::spill::{Directory, File};
use bytes::Bytes;
use std::sync::Arc;

/// What an event costs in memory beside its bytes.
const EVENT_OVERHEAD_BYTES: usize = 32;
const SEGMENT_BYTES: usize = 256 << 10;

/// Turns the events of a transaction into those that are stored.
pub type EventEncoder = fn(Events) -> EncodedEvents;
/// What an [`EventEncoder`] makes.
pub type EncodedEvents = Box<dyn Iterator<Item = Result<Bytes>> + Send>;

/// The events that a transaction has appended, in order. A clone reads on from the same place.
#[derive(Clone)]
pub struct Events {
    log: Arc<EventLog>,
    next_segment: usize,
    /// What is left of the last segment that was read.
    loaded: std::vec::IntoIter<Bytes>,
    next_recent: usize,
}

/// Events often alternate between one heading and different data. So an event that shares its
/// memory with the one two before it is a *repeat*, which takes no space.
#[derive(Default)]
pub struct EventLog {
    file: Option<File>,
    segments: Vec<Segment>,
    recent: Vec<Bytes>,
    /// The memory of `recent`.
    pub recent_bytes: usize,
}

struct Segment {
    offset: u64,
    length: usize,
    /// The number of its first event, and of the one after its last that is not undone.
    first: u64,
    end: u64,
}

impl EventLog {
    pub fn len(&self) -> u64 {
        self.spilled() + self.recent.len() as u64
    }

    /// How many events are in the file.
    pub fn spilled(&self) -> u64 {
        self.segments.last().map_or(0, |last| last.end)
    }

    /// The bytes that an event would add.
    pub fn new_bytes(&self, event: &Bytes) -> usize {
        if is_repeat(&self.recent, event) { 0 } else { event.len() }
    }

    pub fn push(&mut self, event: Bytes) {
        self.recent_bytes += EVENT_OVERHEAD_BYTES + self.new_bytes(&event);
        self.recent.push(event);
    }

    pub fn truncate(&mut self, end: u64) {
        while self.len() > end
            && let Some(event) = self.recent.pop()
        {
            self.recent_bytes -= EVENT_OVERHEAD_BYTES + self.new_bytes(&event);
        }
        while self.segments.pop_if(|last| last.first >= end).is_some() {}
        if let Some(last) = self.segments.last_mut() {
            last.end = last.end.min(end);
        }
    }

    /// Moves all events to the file. A failure changes nothing.
    pub fn spill(&mut self, directory: &Directory) -> Result<()> {
        let mut offset = self.segments.last().map_or(0, |last| last.offset + last.length as u64);
        let (mut first, mut rest, mut added) = (self.spilled(), &self.recent[..], Vec::new());
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(directory.create()?),
        };
        while !rest.is_empty() {
            let (mut events, mut bytes) = (Vec::new(), 0);
            while let Some(event) = rest.get(events.len()).filter(|_| bytes < SEGMENT_BYTES) {
                let new = Some(event.clone()).filter(|it| !is_repeat(&rest[..events.len()], it));
                bytes += EVENT_OVERHEAD_BYTES + new.as_ref().map_or(0, Bytes::len);
                events.push(new);
            }
            let (encoded, end) = (events.encode(), first + events.len() as u64);
            file.write(offset, &encoded)?;
            added.push(Segment { offset, length: encoded.len(), first, end });
            (offset, first, rest) = (offset + encoded.len() as u64, end, &rest[events.len()..]);
        }
        self.segments.extend(added);
        self.recent.clear();
        self.recent_bytes = 0;
        Ok(())
    }

    pub fn into_events(self, encoder: Option<EventEncoder>) -> EncodedEvents {
        let loaded = Vec::new().into_iter();
        let events = Events { log: Arc::new(self), next_segment: 0, loaded, next_recent: 0 };
        match encoder {
            Some(encode) => encode(events),
            None => Box::new(events),
        }
    }

    fn read(&self, segment: &Segment) -> Result<Vec<Bytes>> {
        let file = self.file.as_ref().expect("a segment has been written");
        let stored = Vec::<Option<Bytes>>::decode(file.read(segment.offset, segment.length)?)?;
        let mut events: Vec<Bytes> = Vec::with_capacity(stored.len());
        for event in stored.into_iter().take((segment.end - segment.first) as usize) {
            events.push(event.unwrap_or_else(|| events[events.len() - 2].clone()));
        }
        Ok(events)
    }
}

impl Iterator for Events {
    type Item = Result<Bytes>;

    fn next(&mut self) -> Option<Result<Bytes>> {
        if self.loaded.len() == 0
            && let Some(segment) = self.log.segments.get(self.next_segment)
        {
            match self.log.read(segment) {
                Ok(events) => self.loaded = events.into_iter(),
                Err(error) => return Some(Err(error)),
            }
            self.next_segment += 1;
        }
        let recent = || {
            self.next_recent += 1;
            self.log.recent.get(self.next_recent - 1).cloned()
        };
        self.loaded.next().or_else(recent).map(Ok)
    }
}

fn is_repeat(before: &[Bytes], event: &Bytes) -> bool {
    before.iter().nth_back(1).is_some_and(|it| std::ptr::eq(&it[..], &event[..]))
}
