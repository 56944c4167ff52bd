//! How much the binlog has. A restore skips offsets, so their difference alone does not tell.

use crate::Identity;
use sql_query::store_error;
use sql_store::{FeedPlace, Store};
use sql_types::Result;
use std::collections::BTreeMap;

/// The binlog at one moment.
#[derive(Clone, Debug)]
pub struct Extent {
    /// Its oldest transaction, or the next one if it is empty.
    pub first: FeedPlace,
    /// The next transaction.
    pub end: FeedPlace,
    /// The bytes that restores have skipped, by the sequence number of the transaction before. They
    /// include that one, whose length is known only to those who read it.
    skipped: BTreeMap<u64, u64>,
}

impl Extent {
    /// Measures it.
    pub async fn read(store: &Store, identity: Option<&Identity>) -> Result<Extent> {
        let first = store.find_in_feed(|_| true).await.map_err(store_error)?;
        let end = store.feed_end().await.map_err(store_error)?;
        let mut extent = Extent { first, end, skipped: BTreeMap::new() };
        for last in identity.map(Identity::ends_of_backups).unwrap_or_default() {
            let places = [extent.place(store, last).await?, extent.place(store, last + 1).await?];
            if let [Some(before), Some(after)] = places {
                extent.skipped.insert(last, after.offset - before.offset);
            }
        }
        Ok(extent)
    }

    /// Where a transaction begins, unless the binlog has dropped it.
    pub async fn place(&self, store: &Store, sequence: u64) -> Result<Option<FeedPlace>> {
        match sequence {
            _ if sequence < self.first.sequence => Ok(None),
            _ if sequence >= self.end.sequence => Ok(Some(self.end)),
            _ => store.place_in_feed(sequence).await.map_err(store_error),
        }
    }

    /// The bytes of all events from a place on.
    pub fn bytes_from(&self, place: &FeedPlace) -> u64 {
        let skipped: u64 = self.skipped.range(place.sequence..).map(|(_, bytes)| bytes).sum();
        self.end.offset.saturating_sub(place.offset + skipped)
    }

    /// The bytes of all events.
    pub fn bytes(&self) -> u64 {
        self.bytes_from(&self.first)
    }

    /// The sequence number of the oldest transaction from which on the binlog has at most so many bytes.
    pub async fn last_bytes(&self, store: &Store, bytes: u64) -> Result<u64> {
        let found = store.find_in_feed(|place| self.bytes_from(place) <= bytes).await;
        Ok(found.map_err(store_error)?.sequence)
    }
}
