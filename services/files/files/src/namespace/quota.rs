//! Keeps a bucket's versions and parts within its quota.
//!
//! Only a bucket with a quota has these rows:
//!
//! | key | value |
//! | --- | --- |
//! | `nu` bucket | a counter of the bytes that it *uses* |
//! | `nc` bucket | a counter of its *churn*: the bytes of all rows that were written or deleted |
//! | `nm` bucket | the mark of its last *recount*, which expires when the next one is due |
//!
//! If a user who may not remove the quota deletes the bucket, the row `nk` bucket *keeps* the quota
//! for the next bucket of that name.
//!
//! A write adds its growth to the counter before it commits, and is refused if the sum exceeds the
//! quota. So writers on all nodes together stay within it, and they do not conflict. What a write
//! frees is subtracted after its commit.
//!
//! The counter is no part of the transaction. A crash between the two, or a writer that has not
//! seen the quota, leaves it wrong. A recount therefore adds up the rows from time to time. It is no
//! snapshot, so its sum can be off by the churn while it ran, and it moves the counter only as far
//! as it is certainly wrong.

use super::count::Count;
use super::rows::Row;
use super::{Bucket, FILES, Namespace, Part, VersionId, Versioning};
use super::{bucket_key, buckets, objects::Source, part_key};
use crate::error::{Error, Result};
use axum::http::StatusCode;
use bytes::Bytes;
use futures_util::future::join;
use handle::db::{self, Range, Transaction, Version, Versioned, Write};
use kit::restore::{Mixed, Role, Rule};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const USED: &str = "nu";
const CHURN: &str = "nc";
const MARK: &str = "nm";
const KEPT: &str = "nk";
// The values of the mark.
const NEW: &str = "new";
const COUNTING: &str = "counting";
const COUNTED: &str = "counted";

/// A recount that has not read a page for so long has ended with its node.
const RECOUNT_LEASE: Duration = Duration::from_secs(60);
/// The pause after a recount is this many times as long as that took, but at least the minimum.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MIN: Duration = Duration::from_secs(600);
/// How long a delete waits for a counter. It must succeed although the disks are full.
const COUNTER_TIMEOUT: Duration = Duration::from_secs(2);

/// A restored bucket is counted again, because a merge adds objects that its counter lacks. The
/// tombstone of a bucket concerns only the cluster that has deleted it.
pub const RESTORE: Rule = Rule::Mixed(Mixed {
    bucket: FILES,
    role: |key| match key {
        _ if key.starts_with(MARK.as_bytes()) || key == b"f" => Role::Local,
        [b'd', ..] => Role::Local,
        [b'n', ..] => Role::Auxiliary,
        _ => Role::Data,
    },
    conflicts: None,
});

/// What one run of a transaction does. The default counts nothing.
#[derive(Clone, Default)]
pub struct Tally {
    /// Its growth and its churn.
    bytes: Option<Arc<(AtomicI64, AtomicI64)>>,
    events: Option<Arc<AtomicU64>>,
}

/// How full a bucket is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    pub bytes: u64,
    /// Whether a recount may still correct that.
    pub is_counting: bool,
}

/// What becomes of a bucket's quota when the bucket is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnDeletion {
    Forget,
    /// The next bucket of that name gets it.
    Keep,
}

/// What an upload replaces, if that exists.
#[derive(Clone, Copy)]
pub enum Target<'a> {
    Object(&'a str),
    /// The ID of an upload, and a part's number.
    Part(&'a str, u16),
}

impl Tally {
    pub fn add_events(&self, count: u64) {
        if let Some(events) = &self.events {
            events.fetch_add(count, Relaxed);
        }
    }

    /// Notes that a row with `removed` bytes of content has `added` now.
    pub fn replace(&self, removed: u64, added: u64) {
        if let Some((growth, churn)) = self.bytes.as_deref() {
            growth.fetch_add(added as i64 - removed as i64, Relaxed);
            churn.fetch_add((added + removed) as i64, Relaxed);
        }
    }
}

impl Namespace {
    /// Sets or removes a bucket's quota. A recount is due afterwards.
    pub async fn set_quota(&self, name: &str, quota: Option<u64>) -> Result<()> {
        let set = |txn: Transaction| async move {
            let bucket = buckets::read(&txn, name).await?;
            match (bucket.quota, quota) {
                (_, None) => forget(&txn, name),
                (Some(_), Some(_)) => txn.delete(&FILES, key(MARK, name)),
                (None, Some(_)) => begin(&txn, name),
            }
            txn.set(&FILES, bucket_key(name), Bucket { quota, ..bucket }.encode());
            Ok(())
        };
        self.db.transact(set).await
    }

    /// How full a bucket with a quota is. It starts a recount if one is due.
    pub async fn usage(&self, name: &str) -> Result<Usage> {
        let rows = self.db.get_many(&FILES, [key(USED, name), key(MARK, name)]).await?;
        let (bytes, mark) = (number(&rows[0]).max(0) as u64, rows[1].as_ref());
        let is_new = mark.is_some_and(|mark| mark.value == NEW);
        if is_new || mark.is_none() {
            let version = mark.map_or(Version::ABSENT, |mark| mark.version);
            let (namespace, name) = (self.clone(), name.to_owned());
            self.db.spawn(async move {
                if let Err(Error(error)) = namespace.recount(&name, version, is_new).await {
                    tracing::debug!(bucket = name, %error, "a recount was interrupted");
                }
            });
        }
        Ok(Usage { bytes, is_counting: mark.is_none_or(|mark| mark.value != COUNTED) })
    }

    /// The name, the quota and the used bytes of each bucket that has a quota.
    pub async fn quotas(&self) -> Result<Vec<(String, u64, u64)>> {
        let mut all = Vec::new();
        for (key, value) in self.db.range(&FILES, &Range::prefix(USED)).await? {
            let name = String::from_utf8_lossy(&key[USED.len()..]).into_owned();
            let quota = self.bucket(&name).await?.and_then(|bucket| bucket.quota);
            all.extend(quota.map(|quota| (name, quota, parse(&value).max(0) as u64)));
        }
        Ok(all)
    }

    /// Refuses an upload that will not fit, before its bytes are written.
    pub async fn check_quota(&self, bucket: &Bucket, target: Target<'_>, size: u64) -> Result<()> {
        let Some(quota) = bucket.quota else { return Ok(()) };
        let used = self.usage(&bucket.name).await?.bytes;
        if used + size <= quota {
            return Ok(());
        }
        let replaced = match target {
            Target::Object(_) if bucket.versioning == Versioning::Enabled => None,
            Target::Object(key) => {
                let source = Source { bucket, key, version: Some(VersionId::Null) };
                self.find(source).await?.map(|object| object.size())
            }
            Target::Part(upload, number) => {
                let found = self.db.get(&FILES, part_key(upload, number)).await?;
                found.map(|row| Part::decode(row.value)).transpose()?.map(|part| part.extent.size)
            }
        };
        match size.saturating_sub(replaced.unwrap_or(0)) {
            growth if growth > 0 && used + growth > quota => Err(exceeded(used, growth, quota)),
            _ => Ok(()),
        }
    }

    /// Runs a transaction that changes a bucket's versions or parts, and tells a tally of that.
    pub async fn transact_in<T, F>(
        &self,
        bucket: &Bucket,
        work: impl Fn(Transaction, Tally) -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let (work, reserved) = (&work, &AtomicI64::new(0));
        let run = |txn: Transaction| async move {
            let events = (!bucket.options.subscriptions.is_empty()).then(Arc::default);
            let tally = Tally { bytes: bucket.quota.map(|_| Arc::default()), events };
            let value = work(txn, tally.clone()).await?;
            let events = tally.events.map_or(0, |events| events.load(Relaxed));
            let (Some(quota), Some((growth, churn))) = (bucket.quota, tally.bytes.as_deref())
            else {
                return Ok((value, 0, events));
            };
            let (growth, churn) = (growth.load(Relaxed), churn.load(Relaxed));
            Box::pin(self.reserve(&bucket.name, quota, (growth, churn), reserved)).await?;
            let room = reserved.load(Relaxed);
            assert!(growth <= room, "a write of {growth} bytes would commit with {room} reserved");
            Ok::<_, Error>((value, growth, events))
        };
        let result = self.db.transact(run).await;
        let (growth, events) = result.as_ref().map_or((0, 0), |it| (it.1, it.2));
        self.events.committed.add(events);
        self.try_add(USED, &bucket.name, growth - reserved.load(Relaxed)).await;
        result.map(|(value, ..)| value)
    }

    /// Makes a recount due, because rows were stored without a tally.
    pub(super) async fn distrust_usage(&self, name: &str) -> Result<()> {
        Ok(self.db.delete(&FILES, key(MARK, name)).await?)
    }

    /// Raises what a transaction's runs have `reserved` to the growth of this one.
    async fn reserve(
        &self,
        name: &str,
        quota: u64,
        (growth, churn): (i64, i64),
        reserved: &AtomicI64,
    ) -> Result<()> {
        let more = growth - reserved.load(Relaxed);
        if more <= 0 {
            self.try_add(CHURN, name, churn).await;
            return Ok(());
        }
        let check = |used: u64| match used + more as u64 > quota {
            true => Err(exceeded(used, growth as u64, quota)),
            false => Ok(()),
        };
        // Looking first keeps a refused write from taking the room of others for a moment.
        check(self.usage(name).await?.bytes)?;
        let added = async { self.db.add(&FILES, key(USED, name), more).await };
        let total = join(added, self.try_add(CHURN, name, churn)).await.0?;
        let verdict = check((total - more).max(0) as u64);
        match verdict {
            Ok(()) => reserved.store(growth, Relaxed),
            // A transaction runs again if its reads were stale, and must not find this room reserved.
            Err(_) => self.try_add(USED, name, -more).await,
        }
        verdict
    }

    /// If this fails, a later recount corrects the counter.
    async fn try_add(&self, counter: &str, name: &str, amount: i64) {
        if amount != 0 {
            let db = self.db.with_timeout(COUNTER_TIMEOUT);
            if let Err(error) = db.add(&FILES, key(counter, name), amount).await {
                tracing::debug!(bucket = name, %error, "the used bytes were not updated");
            }
        }
    }

    /// Corrects the counter, unless another node takes the mark first or someone removes it.
    async fn recount(&self, name: &str, mark: Version, is_new: bool) -> Result<()> {
        let (began, mut recount) = (self.db.now(), Recount { db: &self.db, name, mark });
        recount.mark(COUNTING, RECOUNT_LEASE).await?;
        let churn_before = number(&self.db.get(&FILES, key(CHURN, name)).await?);
        let sum = recount.sum().await? as i64;
        let rows = self.db.get_many(&FILES, [key(USED, name), key(CHURN, name)]).await?;
        let (used, churn) = (number(&rows[0]), (number(&rows[1]) - churn_before).abs());
        let right = if is_new { sum } else { used.clamp((sum - churn).max(0), sum + churn) };
        recount.mark(COUNTING, RECOUNT_LEASE).await?;
        self.db.add(&FILES, key(USED, name), right - used).await?;
        let pause = self.db.now().saturating_sub(began) * PAUSE_FACTOR;
        recount.mark(COUNTED, pause.max(PAUSE_MIN)).await
    }
}

struct Recount<'a> {
    db: &'a db::Database,
    name: &'a str,
    /// The version of the mark.
    mark: Version,
}

impl Recount<'_> {
    async fn sum(&mut self) -> Result<u64> {
        let mut count = Count::new(self.name);
        while count.advance(self.db).await? {
            self.mark(COUNTING, RECOUNT_LEASE).await?;
        }
        Ok(count.bytes)
    }

    async fn mark(&mut self, value: &'static str, lasts: Duration) -> Result<()> {
        let write = Write::set_with_ttl(value, lasts);
        self.mark = self.db.compare_and_set(&FILES, key(MARK, self.name), self.mark, write).await?;
        Ok(())
    }
}

/// Ends the quota of a bucket that is being deleted.
pub(super) fn end(txn: &Transaction, bucket: &Bucket, how: OnDeletion) {
    let Some(quota) = bucket.quota else { return };
    forget(txn, &bucket.name);
    if how == OnDeletion::Keep {
        txn.set(&FILES, key(KEPT, &bucket.name), quota.to_string());
    }
}

/// The quota that a deleted bucket has left to the one that is being created.
pub(super) async fn inherit(txn: &Transaction, name: &str) -> Result<Option<u64>> {
    let Some(kept) = txn.get(&FILES, key(KEPT, name)).await? else { return Ok(None) };
    txn.delete(&FILES, key(KEPT, name));
    begin(txn, name);
    Ok(str::from_utf8(&kept).ok().and_then(|bytes| bytes.parse().ok()))
}

fn begin(txn: &Transaction, name: &str) {
    txn.set(&FILES, key(USED, name), "0");
    txn.set(&FILES, key(MARK, name), NEW);
}

/// Deletes the rows of a bucket's quota.
fn forget(txn: &Transaction, name: &str) {
    [USED, CHURN, MARK, KEPT].into_iter().for_each(|kind| txn.delete(&FILES, key(kind, name)));
}

/// Ceph has this status and code too. No client repeats the request.
fn exceeded(used: u64, growth: u64, quota: u64) -> Error {
    let why = format!(
        "The bucket has {used} bytes, and {growth} more would exceed its quota of {quota}. Delete \
         objects, versions or uploads, or ask an administrator to raise the quota."
    );
    Error::custom(StatusCode::FORBIDDEN, "QuotaExceeded", why)
}

fn key(kind: &str, bucket: &str) -> Bytes {
    format!("{kind}{bucket}").into()
}

fn number(row: &Option<Versioned>) -> i64 {
    row.as_ref().map_or(0, |row| parse(&row.value))
}

fn parse(counter: &[u8]) -> i64 {
    str::from_utf8(counter).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}
