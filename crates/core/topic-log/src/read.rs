//! From a query to parts of files, and from their batches to the answer.

use crate::blocks::{Block, Extent};
use crate::frame;
use crate::machine::{BLOCK_BYTES, Partition};
use crate::request::*;

/// A span has about this many bytes. Rewriting it merges its blocks into one.
const SPAN_BYTES: u64 = 2 * BLOCK_BYTES;

/// A query that has been answered except for the batches themselves.
#[derive(Clone, Debug)]
pub struct Plan {
    /// What must be loaded from the segment files.
    pub extents: Vec<Extent>,
    then: Then,
}

/// What is to be done with the batches.
#[derive(Clone, Debug)]
enum Then {
    Nothing(Answer),
    /// Return those from `records.next` up to `until`.
    Read {
        records: Records,
        until: u64,
        bytes_max: u64,
    },
    Find {
        bounds: Bounds,
        time: i64,
    },
    Span(Span, Vec<Aborted>),
}

impl Partition {
    /// Whether a read would find nothing yet, so that it should wait.
    pub fn must_wait(&self, read: &Read) -> bool {
        let bounds = self.bounds();
        (limit(read, bounds)..=bounds.end).contains(&read.offset)
    }

    /// Plans a query against the present state.
    pub fn plan(&self, query: &Query) -> Plan {
        let start = self.header.start;
        match *query {
            Query::Bounds => Plan::ready(Answer::Bounds(self.bounds())),
            Query::Read(read) => self.plan_read(&read),
            Query::AtTime(time) => self.plan_find(time),
            Query::LargestTime => {
                let times = self.blocks.starting_at(start).filter_map(|block| block.time_max);
                self.plan_find(times.max().unwrap_or(0))
            }
            Query::Span(offset) => self.plan_span(offset.max(start)),
        }
    }

    fn plan_read(&self, read: &Read) -> Plan {
        let bounds = self.bounds();
        if !(bounds.start..=bounds.end).contains(&read.offset) {
            return Plan::ready(Answer::Rejected(Rejection::OutOfRange(bounds)));
        }
        let mut records = Records { bounds, next: read.offset, ..Records::default() };
        let mut until = limit(read, bounds);
        if read.bytes_max == 0 || read.offset >= until {
            return Plan::ready(Answer::Records(records));
        }
        let bytes_max = u64::from(read.bytes_max).min(READ_BYTES_MAX as u64);
        let (mut extents, mut bytes) = (Vec::new(), 0);
        for block in self.blocks.starting_at(read.offset) {
            let extent = self.rest_of(block, read.offset);
            // What does not fit would be loaded and checked again by the next read. Only an answer
            // that is still small is worth that.
            let is_wasteful = bytes >= BLOCK_BYTES && bytes + extent.length > bytes_max;
            if block.from >= until || bytes >= bytes_max || is_wasteful {
                until = until.min(block.from);
                break;
            }
            bytes += extent.length;
            extents.push(extent);
        }
        if read.committed {
            records.aborted = self.producers.aborted(read.offset, until);
        }
        Plan { extents, then: Then::Read { records, until, bytes_max } }
    }

    /// The part of a block that holds its batches from an offset on, as far as that is known.
    fn rest_of(&self, block: &Block, offset: u64) -> Extent {
        let whole = block.extent;
        let inside = |it: &Extent| it.segment == whole.segment && it.position >= whole.position;
        match self.tail.iter().rev().find(|(first, _)| *first <= offset) {
            Some((_, it)) if inside(it) => Extent { length: whole.end() - it.position, ..*it },
            _ => whole,
        }
    }

    fn plan_find(&self, time: i64) -> Plan {
        let bounds = self.bounds();
        let mut extents = Vec::new();
        for block in self.blocks.starting_at(bounds.start).filter(|it| it.time_max >= Some(time)) {
            extents.push(block.extent);
            // In a block that was deleted in part, the match may be among the deleted batches.
            if block.from >= bounds.start {
                break;
            }
        }
        Plan { extents, then: Then::Find { bounds, time } }
    }

    fn plan_span(&self, offset: u64) -> Plan {
        let stable = self.bounds().stable;
        let (mut blocks, mut bytes) = (Vec::<&Block>::new(), 0);
        for block in self.blocks.starting_at(offset) {
            bytes += block.extent.length;
            // The last block may still grow, which would make the whole span stale.
            let fits = bytes <= SPAN_BYTES && block.until < self.header.end;
            if block.until > stable || !(fits || blocks.is_empty()) {
                break;
            }
            blocks.push(block);
        }
        let from = blocks.first().map_or(offset, |block| block.from);
        let until = blocks.last().map_or(offset, |block| block.until);
        let span = Span { from, until, generation: self.header.generation, batches: Vec::new() };
        let then = Then::Span(span, self.producers.aborted(from, until));
        Plan { extents: blocks.iter().map(|block| block.extent).collect(), then }
    }
}

impl Plan {
    fn ready(answer: Answer) -> Plan {
        Plan { extents: Vec::new(), then: Then::Nothing(answer) }
    }

    /// The answer, given the batches of all extents in order.
    pub fn finish(self, batches: Vec<Batch>) -> Answer {
        match self.then {
            Then::Nothing(answer) => answer,
            Then::Read { mut records, until, bytes_max } => {
                let from = std::mem::replace(&mut records.next, until);
                let mut bytes = 0;
                for batch in batches.into_iter().filter(|it| it.end() > from && it.offset < until) {
                    bytes += frame::length(&batch);
                    if bytes > bytes_max && !records.batches.is_empty() {
                        records.next = batch.offset;
                        break;
                    }
                    records.batches.push(batch);
                }
                records.aborted.retain(|aborted| aborted.first < records.next);
                Answer::Records(records)
            }
            Then::Find { bounds, time } => {
                let matches = |it: &Batch| {
                    matches!(it.content, Content::Records(_))
                        && it.end() > bounds.start
                        && it.time >= time
                };
                let found = batches.into_iter().find(matches);
                let next = found.as_ref().map_or(bounds.end, Batch::end);
                let batches = found.into_iter().collect();
                Answer::Records(Records { bounds, batches, aborted: Vec::new(), next })
            }
            Then::Span(span, aborted) => Answer::Span(Span { batches, ..span }, aborted),
        }
    }
}

/// The offset at which a read ends.
fn limit(read: &Read, bounds: Bounds) -> u64 {
    if read.committed { bounds.stable } else { bounds.end }
}
