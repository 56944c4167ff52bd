//! The keys that a filtered SCAN has collected so far (see `commands/filtered_scan.rs`).

use state::keyspace::cursor::{Cursor, slot};
use state::kv::scan::{Found, WalkReply};

/// What was found so far for the request at hand.
#[derive(Debug, Default)]
pub struct PartialScan {
    found: Vec<Found>,
    pub pages: u32,
    pub next: Cursor,
}

impl PartialScan {
    /// One more page has come.
    pub fn add(&mut self, next: Cursor, found: &[Found]) {
        self.found.extend_from_slice(found);
        (self.pages, self.next) = (self.pages.saturating_add(1), next);
    }

    /// The answer with so many keys, once it is known. Keys of one step stay together.
    pub fn page(&mut self, count: usize) -> Option<WalkReply> {
        let step = |at: usize| Cursor::at(slot(&self.found[at].key));
        let (end, next) = match (count..self.found.len()).find(|at| step(*at) != step(at - 1)) {
            Some(end) => (end, step(end)),
            None if self.pages > 0 && self.next == Cursor(0) => (self.found.len(), Cursor(0)),
            None => return None,
        };
        Some(WalkReply::Page { next, found: self.found.drain(..end).collect() })
    }
}
