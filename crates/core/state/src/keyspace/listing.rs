//! The keys that `SCAN` and `KEYS` find inside a script.
//!
//! A script runs straight through, but a walk over keys takes the disk a while. So a script that
//! needs a [`Listing`] ends as if a row were missing. The node makes the listing, and the script
//! runs again. A listing holds only *candidates*: every key that exists is in it, since keys that
//! are written later are added, but some may be gone. The script reads each one to find out.

use super::cursor::{Cursor, slot};
use super::row::{self, TAG_KEY};
use super::{Bucket, glob};
use crate::changes::{RowKey, Space};
use base::codec::{DecodeError, Reader, Writer};
use base::key::prefix_end;
use base::{Bytes, Key, KeyRange};
use std::collections::BTreeSet;

/// A listing ends once it has this many keys.
pub const LISTED_KEYS_MAX: usize = 100_000;

/// Which keys a script wants to know.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListRequest {
    /// Their database.
    pub bucket: Bucket,
    /// The glob that they match.
    pub matching: Bytes,
    /// Where the walk begins.
    pub from: Cursor,
    /// About how many keys it looks at, whether they match or not.
    pub count: u64,
}

impl ListRequest {
    /// Appends its bytes.
    pub fn encode(&self, out: &mut Writer) {
        out.u16(self.bucket.0);
        out.u64(self.from.0);
        out.u64(self.count);
        out.blob(&self.matching);
    }

    /// The inverse of [`ListRequest::encode`].
    pub fn decode(r: &mut Reader) -> Result<ListRequest, DecodeError> {
        let (bucket, from, count) = (Bucket(r.u16()?), Cursor(r.u64()?), r.u64()?);
        Ok(ListRequest { bucket, from, count, matching: r.blob()? })
    }
}

/// The candidates for a request, in the order of `SCAN`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// What was asked.
    pub request: ListRequest,
    /// The keys, each with its slot.
    pub keys: BTreeSet<(u64, Key)>,
    /// Where the walk ended.
    pub until: Cursor,
    looked: u64,
    step: Cursor,
}

/// What a script gets when it asks for a listing.
#[derive(Debug)]
pub enum Listed {
    /// The listing.
    Ready(Listing),
    /// It is being made, and the script will run again.
    Pending,
    /// The script does not run on one shard that has all the keys.
    Unavailable,
}

impl Listing {
    /// A listing without keys.
    pub fn new(request: ListRequest) -> Listing {
        Listing { request, keys: BTreeSet::new(), until: Cursor::END, looked: 0, step: Cursor(0) }
    }

    /// The rows to walk over.
    pub fn rows(&self) -> (Space, KeyRange) {
        let start = [&[TAG_KEY][..], &self.request.from.0.to_be_bytes()].concat().into();
        (row::space(self.request.bucket), KeyRange { start, end: prefix_end(&[TAG_KEY]) })
    }

    /// Takes the next row of the walk. Returns false if the listing is complete without it.
    pub fn walk(&mut self, place: &Bytes) -> bool {
        let Ok((slot, key)) = row::key_of_place(place) else { return true };
        let is_full = self.looked >= self.request.count || self.keys.len() >= LISTED_KEYS_MAX;
        if is_full && Cursor::at(slot) != self.step {
            self.until = Cursor::at(slot);
            return false;
        }
        (self.looked, self.step) = (self.looked + 1, Cursor::at(slot));
        self.add(&key);
        true
    }

    /// Takes a row that was written after the walk began.
    pub fn written(&mut self, at: &RowKey) {
        if at.space == row::space(self.request.bucket)
            && let Some(key) = row::key_in(&at.key).filter(|_| row::is_key(at))
        {
            self.add(key);
        }
    }

    /// Takes the keys that were written while the walk was under way.
    pub fn merge(&mut self, written: &Listing) {
        written.keys.iter().for_each(|(_, key)| self.add(key));
    }

    fn add(&mut self, key: &[u8]) {
        let slot = slot(key);
        if (self.request.from.0..self.until.0).contains(&slot)
            && glob::matches(&self.request.matching, key)
        {
            self.keys.insert((slot, Bytes::copy_from_slice(key)));
        }
    }
}
