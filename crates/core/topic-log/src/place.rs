//! Large batches, whose place the leader names before they enter the Raft log.
//!
//! Every replica writes such a batch's body to its place at once, and its write-ahead log keeps only
//! a reference. Applying the entry decides the offset as usual, and writes the frame's header before
//! the body. A body that is refused, repeated or never committed stays in its file as dead bytes.
//!
//! A place is never named twice, since each term has files of its own, and places rise along the Raft
//! log. So only the newest file that an applied entry has named, the *open* one, can get more batches.
//! The files below it are deleted once they have no block.

use crate::blocks::{PLACED_SEGMENTS, Place};
use crate::machine::Partition;
use base::Term;

/// So many bits of a file's number count the files of one term, and the others count the terms.
const FILE_BITS: u32 = 28;

/// The places that a leader names.
#[derive(Debug, Default)]
pub struct Places {
    next: Place,
}

impl Places {
    /// Names a place for a body of so many bytes. There is none if the term's numbers are used up.
    pub fn take(&mut self, term: Term, partition: &Partition, bytes: usize) -> Option<Place> {
        let place = self.next(term, partition)?;
        self.next.position = place.body_position() + bytes as u64;
        Some(place)
    }

    /// Names the start of the newest file, if the open one [is spent](Partition::should_close_segment).
    /// Any write that names it lets the replicas delete the older files once they are empty, also if no
    /// large batch ever follows.
    pub fn close(&mut self, term: Term, partition: &Partition) -> Option<Place> {
        let next = partition.should_close_segment(term).then(|| self.next(term, partition))??;
        Some(Place { position: 0, ..next })
    }

    fn next(&mut self, term: Term, partition: &Partition) -> Option<Place> {
        let (first, segment) = (first_segment(term)?, self.next.segment);
        let is_spent = self.next.position >= partition.segment_bytes().max(1)
            || partition.open_segment() == Some(segment) && partition.should_close_segment(term);
        if segment < first {
            self.next = Place { segment: first, position: 0 };
        } else if is_spent {
            let next = segment.checked_add(1).filter(|it| it >> FILE_BITS == first >> FILE_BITS)?;
            self.next = Place { segment: next, position: 0 };
        }
        Some(self.next)
    }
}

impl Partition {
    /// The newest segment that a write has named a place in.
    pub fn open_segment(&self) -> Option<u64> {
        self.blocks.open.map(|open| open.segment)
    }

    /// Whether that segment belongs to an earlier term, or has dead bytes. It should then take no more,
    /// so that it can be deleted one day.
    pub fn should_close_segment(&self, term: Term) -> bool {
        self.blocks.open.is_some_and(|open| {
            Some(open.segment) < first_segment(term)
                || self.blocks.live_bytes(open.segment) < open.position
        })
    }
}

fn first_segment(term: Term) -> Option<u64> {
    term.0.checked_mul(1 << FILE_BITS)?.checked_add(PLACED_SEGMENTS)
}
