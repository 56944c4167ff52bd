//! Restores the buckets of a [`Whole`] under a running service.
//!
//! Before the first linked row is stored, a transaction claims the buckets: it writes the key
//! [`UNFINISHED`] with the backup's name, which stops the service from giving out numbers. The
//! restore ends by deleting that key. If it is interrupted, the key tells the next restore of the
//! same backup that all linked rows are its own.

use super::file::Key;
use super::merge::{both_have, check_finished};
use super::rows::{SystemBuckets, link};
use super::target::Origin;
use base::Bytes;
use client::{Client, Command, Error, Options, Transaction};
use kit::backup::Row;
use kit::cli::report::Failed;
use kit::restore::{Link, UNFINISHED, Whole};

/// How often a transaction with an unknown outcome is sent.
const ATTEMPTS: usize = 5;

/// The restore of one service's linked rows.
pub struct Claim {
    whole: &'static Whole,
    /// The name of the backup.
    backup: Bytes,
    origin: Origin,
    /// Set once the buckets are claimed. It has the first one selected.
    client: Option<Client>,
    bookkeeping: Vec<Row>,
}

impl Claim {
    /// Claims nothing yet.
    pub fn new(whole: &'static Whole, backup: Bytes, origin: Origin) -> Claim {
        Claim { whole, backup, origin, client: None, bookkeeping: Vec::new() }
    }

    /// Takes some of the backup's rows, and returns those that can be stored now.
    pub fn admit(
        &mut self,
        options: &Options,
        bucket: &str,
        mut rows: Vec<Key>,
    ) -> Result<Vec<Key>, Failed> {
        let whole = self.whole;
        check_finished(whole, &rows)?;
        let held = rows.extract_if(.., |row| link(whole, bucket, &row.key) == Link::Bookkeeping);
        self.bookkeeping.extend(held.map(|row| (row.key, row.value)));
        let has_linked = rows.iter().any(|row| link(whole, bucket, &row.key) == Link::Linked);
        if has_linked && self.client.is_none() {
            self.begin(options)?;
        }
        Ok(rows)
    }

    /// Hands the buckets back to the service.
    pub fn finish(self) -> Result<(), Failed> {
        let Some(mut client) = self.client else { return Ok(()) };
        transact(&mut client, |txn| {
            // Otherwise an earlier attempt has succeeded.
            if txn.get(UNFINISHED)?.as_ref() == Some(&self.backup) {
                store_bookkeeping(txn, self.whole, &self.bookkeeping)?;
                txn.write(Command::write(["DEL", UNFINISHED]));
            }
            Ok(())
        })
    }

    fn begin(&mut self, options: &Options) -> Result<(), Failed> {
        let (whole, buckets) = (self.whole, SystemBuckets::list(options)?);
        // A service that has never run has neither numbers nor a state in memory.
        let Some(mut client) = buckets.open(whole.buckets[0].name()) else { return Ok(()) };
        let is_repeat = buckets.unfinished(whole)?.as_ref() == Some(&self.backup);
        let was_running = transact(&mut client, |txn| {
            if txn.get(UNFINISHED)?.is_some_and(|other| other != self.backup) {
                return Ok(None);
            }
            set(txn, &(UNFINISHED.into(), self.backup.clone()));
            raise_fence(txn, whole, &[]).map(Some)
        })?;
        let was_running = was_running.ok_or_else(|| both_have(whole, true, self.origin))?;
        // A client may have created something since the comparison.
        if !is_repeat && SystemBuckets::list(options)?.have_linked(whole)? {
            client.call(&Command::repeatable(["DEL", UNFINISHED])).map_err(Failed::call)?;
            return Err(both_have(whole, false, self.origin));
        }
        if let Some(fence) = whole.fence.filter(|_| was_running) {
            std::thread::sleep(fence.takes);
        }
        self.client = Some(client);
        Ok(())
    }
}

/// Stores the bookkeeping of a service that is stopped. The client has its first bucket selected.
pub fn hand_over(client: &mut Client, whole: &Whole, bookkeeping: &[Row]) -> Result<(), Failed> {
    transact(client, |txn| store_bookkeeping(txn, whole, bookkeeping))
}

fn store_bookkeeping(txn: &mut Transaction<'_>, whole: &Whole, rows: &[Row]) -> Result<(), Error> {
    rows.iter().for_each(|row| set(txn, row));
    raise_fence(txn, whole, rows).map(drop)
}

/// Returns whether the cluster had a row of the fence.
fn raise_fence(txn: &mut Transaction<'_>, whole: &Whole, backup: &[Row]) -> Result<bool, Error> {
    let Some(fence) = whole.fence else { return Ok(false) };
    let mut cluster = Vec::new();
    for key in fence.keys {
        cluster.extend(txn.get(*key)?.map(|value| (Bytes::from(*key), value)));
    }
    if !cluster.is_empty() || !backup.is_empty() {
        let rows = (fence.raise)(&cluster, backup).map_err(|why| Error::Refused {
            code: "ERR".into(),
            message: format!("a row of the {} cannot be read: {why}", whole.what),
        })?;
        rows.iter().for_each(|row| set(txn, row));
    }
    Ok(!cluster.is_empty())
}

fn set(txn: &mut Transaction<'_>, (key, value): &Row) {
    txn.write(Command::write(["SET"]).word(key).word(value));
}

/// Runs a transaction that is safe to repeat.
pub fn transact<T>(
    client: &mut Client,
    mut work: impl FnMut(&mut Transaction<'_>) -> Result<T, Error>,
) -> Result<T, Failed> {
    let mut attempts = 1;
    loop {
        match client.transact(&mut work) {
            Err(Error::Unknown { .. }) if attempts < ATTEMPTS => attempts += 1,
            result => return result.map_err(Failed::call),
        }
    }
}
