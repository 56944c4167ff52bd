//! How a scan locks what it reads.

use std::collections::BTreeSet;

use bytes::Bytes;
use sql_store::{Direction, Isolation, Locked, Mode, Transaction, View, Wait, Writers};
use sql_types::Result;

use super::run::Run;
use super::span::only;
use crate::errors::store_error;
use crate::ir::{Lock, OnConflict, Strength};

#[derive(Clone, Copy)]
pub(super) struct Locking {
    pub mode: Mode,
    pub wait: Wait,
    pub gaps: bool,
}

impl Locking {
    pub fn new(lock: Lock, run: &Run<'_>) -> Option<Locking> {
        let read_committed = run.transaction.isolation() == Isolation::ReadCommitted;
        let mode = match lock.strength {
            Strength::Source if read_committed => return None,
            Strength::Source | Strength::Shared => Mode::Shared,
            Strength::Exclusive => Mode::Exclusive,
        };
        let wait = match lock.conflict {
            OnConflict::Wait | OnConflict::WaitIfMatching => Wait::For(run.settings.lock_wait),
            OnConflict::Fail => Wait::No,
            OnConflict::Skip => Wait::Skip,
        };
        Some(Locking { mode, wait, gaps: !read_committed && wait != Wait::Skip })
    }

    /// Like [`lock_and_get`](Self::lock_and_get), but leaves out the keys that do not exist and that
    /// nobody is inserting, so that others can insert them.
    pub async fn lock_existing(
        self,
        keys: &mut Vec<Bytes>,
        transaction: &Transaction,
    ) -> Result<Vec<Option<Bytes>>> {
        let mut missing = BTreeSet::from_iter(keys.iter().cloned());
        retain_missing(&mut missing, transaction).await?;
        let mut ranges = Vec::from_iter(missing.iter().map(only));
        while !ranges.is_empty()
            && let Writers { first: Some((at, _)), .. } =
                Writers::find(transaction, &ranges, Direction::Forward)
                    .await
                    .map_err(store_error)?
        {
            missing.remove(&ranges[at].start);
            ranges.drain(..=at);
        }
        // An insert may have committed between the first read and that question.
        retain_missing(&mut missing, transaction).await?;
        keys.retain(|key| !missing.contains(key));
        if keys.is_empty() { Ok(Vec::new()) } else { self.lock_and_get(keys, transaction).await }
    }

    /// A key that is skipped has no value.
    pub async fn lock_and_get(
        self,
        keys: &[Bytes],
        transaction: &Transaction,
    ) -> Result<Vec<Option<Bytes>>> {
        let locked =
            transaction.lock_and_get(keys, self.mode, self.wait).await.map_err(store_error)?;
        let values = locked.into_iter().map(|locked| match locked {
            Locked::Value(value) => value,
            Locked::Skipped => None,
        });
        Ok(values.collect())
    }
}

async fn retain_missing(keys: &mut BTreeSet<Bytes>, transaction: &Transaction) -> Result<()> {
    if keys.is_empty() {
        return Ok(());
    }
    let asked = Vec::from_iter(keys.iter().cloned());
    let values = transaction.get_many(&asked, View::Newest).await.map_err(store_error)?;
    let mut values = values.iter();
    keys.retain(|_| values.next().is_some_and(Option::is_none));
    Ok(())
}
