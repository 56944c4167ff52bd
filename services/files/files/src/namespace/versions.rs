//! The versions of one key, within a transaction.
//!
//! Every write of a version's row is made here. So this is where [locks](super::lock) are enforced
//! and [events](super::events) are sent.

use super::events::{Change, Event};
use super::lock::{Bypass, Lock};
use super::quota::Tally;
use super::rows::Row;
use super::{Bucket, FILES, Head, Namespace, Object, VersionId, Versioning};
use super::{head_key, history_prefix, version_key};
use crate::error::Result;
use base::codec::DecodeError;
use handle::db::{Range, Transaction};
use std::time::Duration;

/// A key's head, with the operations that keep it and the older versions consistent.
pub struct Versions<'a> {
    namespace: &'a Namespace,
    txn: &'a Transaction,
    bucket: &'a Bucket,
    key: &'a str,
    head: Option<Head>,
    /// The size of the latest version in the head's row.
    head_bytes: u64,
    tally: Tally,
}

impl<'a> Versions<'a> {
    pub async fn load(
        namespace: &'a Namespace,
        txn: &'a Transaction,
        bucket: &'a Bucket,
        key: &'a str,
    ) -> Result<Versions<'a>> {
        let head = txn.get(&FILES, head_key(&bucket.name, key)).await?;
        let head = head.map(Head::decode).transpose()?;
        let head_bytes = head.as_ref().map_or(0, |head| head.latest.size());
        Ok(Versions { namespace, txn, bucket, key, head, head_bytes, tally: Tally::default() })
    }

    /// The same versions, whose changes count towards the bucket's quota.
    pub fn counted_by(self, tally: &Tally) -> Versions<'a> {
        Versions { tally: tally.clone(), ..self }
    }

    /// The latest version, which may be a delete marker.
    pub fn latest(&self) -> Option<&Object> {
        self.head.as_ref().map(|head| &head.latest)
    }

    /// The object that a read without a version finds.
    pub fn current(&self) -> Option<&Object> {
        self.latest().filter(|latest| !latest.is_delete_marker())
    }

    pub fn has_history(&self) -> bool {
        self.head.as_ref().is_some_and(|head| head.older > 0)
    }

    /// Whether at least `count` noncurrent versions are newer than `object`.
    pub async fn has_newer_noncurrent(&self, object: &Object, count: usize) -> Result<bool> {
        let (bucket, key) = (&self.bucket.name, self.key);
        let newer = Range::prefix(history_prefix(bucket, key));
        let newer = newer.before(version_key(bucket, key, object.sequence)).limit(count);
        Ok(self.txn.range(&FILES, &newer).await?.len() == count)
    }

    /// A version, or the latest one.
    pub async fn get(&self, version: Option<VersionId>) -> Result<Option<Object>> {
        let Some(head) = &self.head else { return Ok(None) };
        let Some(version) = version.filter(|version| *version != head.latest.version()) else {
            return Ok(Some(head.latest.clone()));
        };
        let Some(sequence) = head.sequence_of(version) else { return Ok(None) };
        let older =
            self.txn.get(&FILES, version_key(&self.bucket.name, self.key, sequence)).await?;
        Ok(older.map(Object::decode).transpose()?.filter(|older| older.version() == version))
    }

    /// Makes `object` the latest version, and returns it as stored. Its row takes over the caller's
    /// references to its blobs.
    pub async fn push(&mut self, mut object: Object) -> Result<Object> {
        let now = self.namespace.db.time().await?;
        object.sequence = self.next_sequence(now);
        if let Some(lock) = self.bucket.options.lock.filter(|_| !object.is_delete_marker()) {
            let retention = &mut object.attributes.lock.retention;
            *retention = retention.or(lock.default_retention(now.as_millis() as u64));
        }
        object.is_null = self.bucket.versioning != Versioning::Enabled;
        let is_newest = self.latest().is_none_or(|latest| latest.sequence < object.sequence);
        assert!(is_newest, "a new version would be listed behind the one that it supersedes");
        let replaces_latest = object.is_null && self.latest().is_some_and(|latest| latest.is_null);
        if let Some(latest) = self.latest().filter(|_| !replaces_latest) {
            // Clients order versions by their times, and a renamed object brings an old one.
            object.modified_ms = object.modified_ms.max(latest.modified_ms + 1);
        }
        if object.is_null
            && let Some(replaced) = self.get(Some(VersionId::Null)).await?
        {
            self.check_removal(&replaced, Bypass::Nothing).await?;
            if !replaces_latest {
                self.erase(&replaced).await?;
            }
        }
        let mut head = Head { latest: object.clone(), older: 0, null_sequence: None };
        if let Some(Head { latest: mut previous, older, null_sequence }) = self.head.take() {
            (head.older, head.null_sequence) = (older, null_sequence);
            if replaces_latest {
                self.namespace.chunks.release(self.txn, previous.extents()).await?;
            } else {
                previous.superseded_ms = now.as_millis() as u64;
                self.write_older(&previous);
                self.tally.replace(0, previous.size());
                head.older += 1;
                head.null_sequence =
                    null_sequence.or(previous.is_null.then_some(previous.sequence));
            }
        }
        self.write_head(Some(head));
        self.announce(Change::Added, &object).await?;
        Ok(object)
    }

    /// Adds a version from a backup at its place in the history, instead of any with the same ID
    /// that is not locked. Its row takes over the caller's references to its blobs.
    pub async fn insert(&mut self, mut object: Object) -> Result<()> {
        if let Some(own) = self.get(Some(object.version())).await? {
            if self.is_locked(&own).await? {
                return Ok(self.namespace.chunks.release(self.txn, object.extents()).await?);
            }
            self.erase(&own).await?;
        }
        let Some(mut head) = self.head.take() else {
            self.write_head(Some(Head { latest: object, older: 0, null_sequence: None }));
            return Ok(());
        };
        if object.sequence > head.latest.sequence {
            std::mem::swap(&mut object, &mut head.latest);
            object.superseded_ms = 0;
        }
        if object.superseded_ms == 0 {
            object.superseded_ms = self.namespace.now_ms().await?;
        }
        self.write_older(&object);
        self.tally.replace(0, object.size());
        head.older += 1;
        head.null_sequence = head.null_sequence.or(object.is_null.then_some(object.sequence));
        self.write_head(Some(head));
        Ok(())
    }

    /// Deletes the key as a request without a version does. Returns the delete marker, if any.
    pub async fn delete(&mut self) -> Result<Option<Object>> {
        if !self.keeps_deleted() {
            return self.remove(VersionId::Null, Bypass::Nothing).await.map(|_| None);
        }
        let modified_ms = self.namespace.now_ms().await?;
        self.push(Object { modified_ms, ..Object::default() }).await.map(Some)
    }

    /// Deletes the key, and gives the caller a reference to each blob of its current object. That
    /// is returned without its lock, which stays with its version.
    pub async fn take(&mut self) -> Result<Option<Object>> {
        let Some(mut object) = self.current().cloned() else { return Ok(None) };
        if self.keeps_deleted() {
            self.namespace.chunks.share(self.txn, object.extents()).await?;
            self.delete().await?;
        } else {
            self.check_removal(&object, Bypass::Nothing).await?;
            self.announce(Change::Removed, &object).await?;
            self.write_head(None);
        }
        object.attributes.lock = Lock::default();
        Ok(Some(object))
    }

    /// Deletes a version for good unless it is locked, and returns it.
    pub async fn remove(&mut self, version: VersionId, bypass: Bypass) -> Result<Option<Object>> {
        let Some(object) = self.get(Some(version)).await? else { return Ok(None) };
        self.check_removal(&object, bypass).await?;
        self.announce(Change::Removed, &object).await?;
        self.erase(&object).await?;
        Ok(Some(object))
    }

    /// Deletes all versions, after their bucket was deleted. It was empty then, so these come from
    /// writes that have not been acknowledged, and their locks have promised nothing.
    pub(super) async fn undo(&mut self) -> Result<()> {
        while let Some(latest) = self.latest().cloned() {
            self.announce(Change::Removed, &latest).await?;
            self.erase(&latest).await?;
        }
        Ok(())
    }

    /// Stores a version that [`Versions::get`] returned, with changed attributes.
    pub async fn replace(&mut self, object: Object, bypass: Bypass) -> Result<()> {
        if let Some(old) = self.get(Some(object.version())).await? {
            let is_same = old.extents() == object.extents() && old.size() == object.size();
            assert!(is_same, "a change of attributes would bypass the references and the quota");
            let (new, now_ms) = (object.attributes.lock.retention, self.namespace.now_ms().await?);
            old.attributes.lock.check_change(new, now_ms, bypass)?;
        }
        match self.head.take_if(|head| head.latest.sequence == object.sequence) {
            Some(head) => self.write_head(Some(Head { latest: object, ..head })),
            None => self.write_older(&object),
        }
        Ok(())
    }

    pub async fn is_locked(&self, object: &Object) -> Result<bool> {
        Ok(object.attributes.lock.protects(self.namespace.now_ms().await?))
    }

    /// Sends the event of a change, if the bucket has notifications.
    pub async fn announce(&self, change: Change, object: &Object) -> Result<()> {
        if self.bucket.options.subscriptions.is_empty() {
            return Ok(());
        }
        let now = self.namespace.db.time().await?;
        let sequencer = match change {
            Change::Added => object.sequence,
            Change::Removed | Change::Amended(_) => self.next_sequence(now),
        };
        let (bucket, key, now_ms) = (self.bucket, self.key, now.as_millis() as u64);
        let event = Event { change, bucket, key, object, now_ms, sequencer };
        self.tally.add_events(Box::pin(self.namespace.events.send(self.txn, &event)).await?);
        Ok(())
    }

    async fn check_removal(&self, object: &Object, bypass: Bypass) -> Result<()> {
        object.attributes.lock.check_removal(self.namespace.now_ms().await?, bypass)
    }

    /// The time keeps the ID of a deleted version from being used again.
    fn next_sequence(&self, now: Duration) -> u64 {
        let fresh = (now.as_micros() as u64) << 10 | self.namespace.db.random() >> 54;
        fresh.max(self.latest().map_or(0, |latest| latest.sequence + 1))
    }

    /// Deletes the row of a version, whatever its lock says.
    async fn erase(&mut self, object: &Object) -> Result<()> {
        let mut head = self.head.take().expect("a version has a head");
        self.namespace.chunks.release(self.txn, object.extents()).await?;
        if head.older == 0 {
            self.write_head(None);
            return Ok(());
        }
        let (mut leaves_history, mut size) = (object.sequence, object.size());
        if object.sequence == head.latest.sequence {
            let newest = Range::prefix(history_prefix(&self.bucket.name, self.key)).limit(1);
            let newest = self.txn.range(&FILES, &newest).await?.pop();
            head.latest = Object::decode(newest.ok_or(DecodeError::Invalid("history"))?.1)?;
            (leaves_history, size) = (head.latest.sequence, head.latest.size());
        }
        self.tally.replace(size, 0);
        self.txn.delete(&FILES, version_key(&self.bucket.name, self.key, leaves_history));
        head.older -= 1;
        head.null_sequence.take_if(|sequence| *sequence == leaves_history);
        self.write_head(Some(head));
        Ok(())
    }

    /// The bucket was read before the transaction, so versioning may have been enabled since.
    fn keeps_deleted(&self) -> bool {
        self.bucket.versioning != Versioning::NeverEnabled
            || self.head.as_ref().is_some_and(|head| head.older > 0 || !head.latest.is_null)
    }

    fn write_older(&self, object: &Object) {
        let key = version_key(&self.bucket.name, self.key, object.sequence);
        self.txn.set(&FILES, key, object.encode());
    }

    fn write_head(&mut self, head: Option<Head>) {
        let key = head_key(&self.bucket.name, self.key);
        match &head {
            Some(head) => self.txn.set(&FILES, key, head.encode()),
            None => self.txn.delete(&FILES, key),
        }
        let size = head.as_ref().map_or(0, |head| head.latest.size());
        self.tally.replace(std::mem::replace(&mut self.head_bytes, size), size);
        self.head = head;
    }
}

impl Head {
    /// The sequence that a version has if it exists.
    pub fn sequence_of(&self, version: VersionId) -> Option<u64> {
        match version {
            VersionId::Null if self.latest.is_null => Some(self.latest.sequence),
            VersionId::Null => self.null_sequence,
            VersionId::Sequence(sequence) => Some(sequence),
        }
    }
}
