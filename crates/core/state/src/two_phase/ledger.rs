//! An index in memory of a shard's prepare records, commit records and bounds.
//!
//! The node asks it whether a key is in doubt, which is the case while a prepare record would change it,
//! and which transactions are still to be resolved. It follows the applied changes, and is rebuilt from
//! the rows after a restart.

use super::bounds::{Bounds, position};
use super::place::{
    PrepareRecord, SPACE, TAG_BOUNDS, TAG_COMMIT, TAG_PREPARE, TransactionId, of_place,
};
use super::prefix::Prefix;
use crate::changes::{Change, Changes, RowKey};
use crate::keyspace::computed::RowChange;
use crate::keyspace::row;
use base::codec::{DecodeError, Reader};
use base::{Bytes, KeyRange, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The keys of a prepare record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prepared {
    /// The shard that stores the commit record.
    pub coordinator: ShardId,
    /// The keys that change, if it is.
    pub changes: Vec<RowKey>,
    /// Keys that nobody may write before it is.
    pub reads: Vec<RowKey>,
}

/// The prepare records, commit records and bounds of a shard, as its applied rows have them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// Which keys it has; none: all that it is asked for.
    bounds: Option<Arc<Bounds>>,
    /// Keys that it is about to be given.
    coming: BTreeMap<TransactionId, KeyRange>,
    prepare_records: BTreeMap<TransactionId, Prepared>,
    /// The keys that they change; one that is empty stands for its space.
    keys: BTreeMap<RowKey, TransactionId>,
    commit_records: BTreeMap<TransactionId, Vec<ShardId>>,
}

impl Ledger {
    /// Whether there is no prepare record.
    pub fn has_no_prepare_records(&self) -> bool {
        self.prepare_records.is_empty()
    }

    /// Whether there is neither a prepare record nor a commit record.
    pub fn is_idle(&self) -> bool {
        self.prepare_records.is_empty() && self.commit_records.is_empty()
    }

    /// The prepare records.
    pub fn prepare_records(&self) -> impl Iterator<Item = (TransactionId, &Prepared)> {
        self.prepare_records.iter().map(|(name, prepared_ids)| (*name, prepared_ids))
    }

    /// The transactions that have prepared here.
    pub fn prepared_ids(&self) -> BTreeSet<TransactionId> {
        self.prepare_records.keys().copied().collect()
    }

    /// The commit records, each with the shards that have prepared.
    pub fn commit_records(&self) -> impl Iterator<Item = (TransactionId, &[ShardId])> {
        self.commit_records.iter().map(|(name, shards)| (*name, &shards[..]))
    }

    /// Whether a key is in doubt: a prepared transaction changes it if that has committed.
    pub fn is_in_doubt(&self, key: &RowKey) -> bool {
        if let Some(prefix) = Prefix::of(key) {
            return self.keys.keys().any(|key| prefix.meets(key));
        }
        let whole = RowKey { space: key.space, key: Bytes::new() };
        let changes = self.keys.contains_key(key) || self.keys.contains_key(&whole);
        changes || self.is_coming(key)
    }

    fn is_coming(&self, at: &RowKey) -> bool {
        let comes = |key: &Bytes| self.coming.values().any(|range| range.contains(key));
        !self.coming.is_empty() && position(at).is_some_and(|key| comes(&key))
    }

    /// Keys that a transaction is about to bring.
    pub fn coming(&self) -> impl Iterator<Item = (TransactionId, &KeyRange)> {
        self.coming.iter().map(|(name, range)| (*name, range))
    }

    /// Which keys the shard has, if some have come or gone.
    pub fn bounds(&self) -> Option<&Arc<Bounds>> {
        self.bounds.as_ref()
    }

    /// Learns what was applied.
    pub fn note(&mut self, changes: &Changes) {
        for change in changes {
            match change {
                Change::Put(at, row) if at.space == SPACE => {
                    let noted = self.put(&at.key, row.clone());
                    noted.unwrap_or_else(|error| panic!("pledge {:?}: {error}", at.key));
                }
                Change::Delete(at) if at.space == SPACE => self.delete(&at.key),
                _ => {}
            }
        }
    }

    /// Adds a row of [`SPACE`].
    pub(crate) fn put(&mut self, key: &Bytes, row: Bytes) -> Result<(), DecodeError> {
        if key.first() == Some(&TAG_BOUNDS) {
            self.bounds = Some(Arc::new(Bounds::decode(row)?));
            return Ok(());
        }
        match of_place(key)? {
            (TAG_PREPARE, name) => {
                let record = PrepareRecord::decode(row)?;
                self.coming.extend(record.takes.map(|range| (name, range)));
                let changes = record.changes.iter().filter_map(changed_key).collect::<Vec<_>>();
                self.keys.extend(changes.iter().map(|key| (key.clone(), name)));
                let prepared_ids =
                    Prepared { coordinator: record.coordinator, changes, reads: record.reads };
                self.prepare_records.insert(name, prepared_ids);
            }
            (TAG_COMMIT, name) => {
                let mut reader = Reader::new(row);
                reader.u8()?;
                let count = reader.count(8)?;
                let shards = (0..count).map(|_| Ok(ShardId(reader.u64()?)));
                self.commit_records.insert(name, shards.collect::<Result<_, DecodeError>>()?);
            }
            (seen, _) => return Err(DecodeError::unknown("row of a transaction", seen)),
        }
        Ok(())
    }

    fn delete(&mut self, key: &Bytes) {
        match of_place(key) {
            Ok((TAG_PREPARE, name)) => {
                self.coming.remove(&name);
                let prepared_ids = self.prepare_records.remove(&name).unwrap_or_default();
                for key in &prepared_ids.changes {
                    self.keys.remove(key);
                }
            }
            Ok((_, name)) => drop(self.commit_records.remove(&name)),
            Err(_) => {}
        }
    }
}

/// The client's key that a change is about, if it is about one; an empty one stands for the whole space.
pub fn changed_key(change: &RowChange) -> Option<RowKey> {
    match change {
        RowChange::Put(at, _) | RowChange::Delete(at) | RowChange::Edit(at, _) => {
            row::is_key(at).then(|| at.clone())
        }
        RowChange::Reset(space) => Some(RowKey { space: *space, key: Bytes::new() }),
    }
}
