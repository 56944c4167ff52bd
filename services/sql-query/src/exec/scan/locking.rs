//! How a scan locks what it reads.

use bytes::Bytes;
use sql_store::{Isolation, Locked, Mode, Transaction, Wait};
use sql_types::Result;

use crate::errors::store_error;
use crate::exec::Run;
use crate::plan::{Lock, OnConflict, Strength};

#[derive(Clone, Copy)]
pub(in crate::exec) struct Locking {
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
