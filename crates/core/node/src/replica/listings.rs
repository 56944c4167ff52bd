//! Listings of keys that scripts wait for (see `state::keyspace::listing`).
//!
//! A script waits for a listing exactly as it waits for a row, under a key that no row can have.

use crate::core::{Core, Followup};
use base::codec::{Reader, Writer};
use base::{Bytes, ShardId};
use state::keyspace::listing::{ListRequest, Listing};
use state::{Change, Changes};
use std::collections::BTreeMap;

/// No replica has the data id 0.
const PREFIX: [u8; 8] = [0; 8];
/// With more listings than this, all are dropped and made again when they are needed.
const LISTINGS_MAX: usize = 256;

/// The listings of a shard. They are kept current until nobody waits for rows any more.
#[derive(Debug, Default)]
pub(super) struct Listings(BTreeMap<ListRequest, Entry>);

#[derive(Debug)]
struct Entry {
    /// Until the walk has ended, it has only the keys that were written meanwhile.
    listing: Listing,
    is_complete: bool,
}

impl Listings {
    pub fn get(&self, request: &ListRequest) -> Option<&Listing> {
        self.0.get(request).filter(|entry| entry.is_complete).map(|entry| &entry.listing)
    }

    pub fn note(&mut self, changes: &Changes) {
        for entry in self.0.values_mut() {
            for change in changes {
                if let Change::Put(at, _) = change {
                    entry.listing.written(at);
                }
            }
        }
    }

    /// Starts a listing if the key stands for one, and returns whether it does.
    pub fn ask(&mut self, core: &mut Core, shard: ShardId, key: &Bytes) -> bool {
        if !key.starts_with(&PREFIX) {
            return false;
        }
        let request = ListRequest::decode(&mut Reader::new(key.slice(PREFIX.len()..)));
        let listing = Listing::new(request.expect("`key_of` has made the key"));
        if self.0.len() >= LISTINGS_MAX {
            self.clear();
        }
        let entry = Entry { listing: listing.clone(), is_complete: false };
        self.0.insert(listing.request.clone(), entry);
        core.followups.push(Followup::List(shard, Box::new(listing)));
        true
    }

    /// Stores the result of a listing's scan.
    pub fn complete(&mut self, mut listing: Listing) {
        if let Some(entry) = self.0.get_mut(&listing.request) {
            listing.merge(&entry.listing);
            *entry = Entry { listing, is_complete: true };
        }
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }
}

/// The key under which a listing is waited for.
pub(super) fn key_of(request: &ListRequest) -> Bytes {
    let mut out = Writer::new();
    out.raw(&PREFIX);
    request.encode(&mut out);
    out.finish()
}
