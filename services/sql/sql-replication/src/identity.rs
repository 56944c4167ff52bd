//! The cluster's identity as a MySQL server. All nodes share it.
//!
//! A restore gives the cluster a new identity, because the original may have used the GTIDs that
//! follow the backup. The transactions in the backup keep the GTIDs that they had.

use crate::{GtidSet, Uuid};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_query::store_error;
use sql_store::{Isolation, Mode, Store, View, Wait};
use sql_types::Result;
use std::time::Duration;

const KEY: Bytes = Bytes::from_static(Identity::KEY);

/// Drawn at random when it is first needed, and again by each restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// `server_id`. It is at least 2^30, far above the ids that people choose.
    pub server_id: u32,
    /// `server_uuid`.
    pub uuid: Uuid,
    /// The clusters that this one was restored from, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    ancestors: Vec<Ancestor>,
}

/// An identity that a restore has replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Ancestor {
    server_id: u32,
    uuid: Uuid,
    /// The sequence number of the last transaction in the backup.
    last: u64,
}

/// The transactions of the feed that have one UUID. They are numbered from 1.
struct Span {
    uuid: Uuid,
    /// The sequence number before the first.
    after: u64,
    last: u64,
}

impl Identity {
    /// Its key in the store.
    pub const KEY: &[u8] = b"r/identity";

    /// Reads the identity, or creates it.
    pub async fn load(store: &Store) -> Result<Identity> {
        if let Some(identity) = Identity::find(store).await? {
            return Ok(identity);
        }
        let txn = store.begin(Isolation::ReadCommitted);
        let wait = Wait::For(Duration::from_secs(60));
        txn.lock(&[KEY], Mode::Exclusive, wait).await.map_err(store_error)?;
        if let Some(stored) = txn.get(&KEY, View::Newest).await.map_err(store_error)? {
            txn.rollback().await;
            return crate::decode(&stored);
        }
        let identity = Identity::draw(|| store.database().random());
        txn.put(KEY, crate::encode(&identity)).map_err(store_error)?;
        // A restore replaces this row of the backup.
        txn.write_through();
        txn.commit().await.map(|_| identity).map_err(store_error)
    }

    /// Reads the identity, if there is one.
    pub async fn find(store: &Store) -> Result<Option<Identity>> {
        let stored = store.begin(Isolation::ReadCommitted).get(&KEY, View::Snapshot).await;
        stored.map_err(store_error)?.map(|stored| crate::decode(&stored)).transpose()
    }

    fn draw(random: impl Fn() -> u64) -> Identity {
        let mut uuid = (u128::from(random()) << 64 | u128::from(random())).to_be_bytes();
        // The version and the variant of a random UUID.
        (uuid[6], uuid[8]) = (uuid[6] & 0x0f | 0x40, uuid[8] & 0x3f | 0x80);
        let server_id = random() as u32 >> 2 | 1 << 30;
        Identity { server_id, uuid: Uuid(uuid), ancestors: Vec::new() }
    }

    /// Takes the stored identity of a backup whose feed ends at `last`, and returns that of the
    /// restored cluster. Returns `None` if it cannot be read.
    pub fn after_restore(stored: &[u8], last: u64) -> Option<Bytes> {
        let Identity { server_id, uuid, mut ancestors } = crate::decode(stored).ok()?;
        ancestors.push(Ancestor { server_id, uuid, last });
        Some(crate::encode(&Identity { ancestors, ..Identity::draw(crate::system_random) }))
    }

    /// The GTID of the feed's transaction with this sequence number.
    pub(crate) fn gtid(&self, sequence: u64) -> (Uuid, u64) {
        let span = self.spans().find(|span| sequence <= span.last);
        let span = span.expect("the last span has no end");
        (span.uuid, sequence - span.after)
    }

    /// The GTIDs of the feed up to the sequence number `last`.
    pub(crate) fn gtids(&self, last: u64) -> GtidSet {
        let mut gtids = GtidSet::default();
        for span in self.spans() {
            gtids.add(span.uuid, 1, last.min(span.last).saturating_sub(span.after));
        }
        gtids
    }

    /// The sequence number of the first transaction that is not among `known`.
    pub(crate) fn first_missing(&self, known: &GtidSet) -> u64 {
        let missing = |span: Span| {
            Some(span.after + known.first_missing(span.uuid)).filter(|it| *it <= span.last)
        };
        self.spans().find_map(missing).expect("the last span has no end")
    }

    /// For each restore, the sequence number of the last transaction in its backup.
    pub(crate) fn ends_of_backups(&self) -> Vec<u64> {
        self.ancestors.iter().map(|it| it.last).collect()
    }

    /// Its own UUID and those of its ancestors.
    pub(crate) fn uuids(&self) -> impl Iterator<Item = Uuid> {
        self.spans().map(|span| span.uuid)
    }

    /// Whether a transaction that a source sends was made here, or came with the backup.
    pub(crate) fn has_made(&self, server_id: u32, gtid: Option<(Uuid, u64)>) -> bool {
        let is_restored = |(uuid, number): (Uuid, u64)| {
            self.spans().any(|span| span.uuid == uuid && number <= span.last - span.after)
        };
        server_id == self.server_id
            || self.ancestors.iter().any(|it| it.server_id == server_id)
                && gtid.is_none_or(is_restored)
    }

    /// How often this cluster's tables have been restored from a backup.
    pub(crate) fn restores(&self) -> usize {
        self.ancestors.len()
    }

    /// Whether an ancestor has committed this transaction after the snapshot of its backup.
    pub(crate) fn has_lost(&self, (uuid, number): (Uuid, u64)) -> bool {
        self.spans().any(|span| span.uuid == uuid && number > span.last - span.after)
    }

    fn spans(&self) -> impl Iterator<Item = Span> {
        let ends = self.ancestors.iter().map(|it| (it.uuid, it.last));
        ends.chain([(self.uuid, u64::MAX)]).scan(0, |after, (uuid, last)| {
            Some(Span { uuid, after: std::mem::replace(after, last), last })
        })
    }
}
