//! Keeps a promotion apart from other promotions, and from the statements that would undo its steps.

use super::Replica;
use sql_query::store_error;
use sql_store::{Mode, NamedLock, Wait};
use sql_types::{Error, Result};
use std::time::Duration;

const LOCK: &[u8] = b"promotion\0";
/// Long enough for another statement that is not a promotion.
const WAIT: Wait = Wait::For(Duration::from_secs(3));

/// While it is held, nothing else promotes, starts, resets or reconfigures the replica.
pub struct Exclusion(NamedLock);

impl Replica {
    /// Fails if a promotion or a switchover is running on any node.
    pub async fn exclude_others(&self) -> Result<Exclusion> {
        match self.store.session().lock_name(LOCK, Mode::Exclusive, WAIT).await {
            Ok(lock) => Ok(Exclusion(lock)),
            Err(sql_store::Error::LockTimeout) => Err(Error::new(
                1205,
                "A promotion, a switchover or another change of the replica is running; wait for \
                 it to end, or end its statement with KILL",
            )),
            Err(error) => Err(store_error(error)),
        }
    }
}

impl Exclusion {
    /// Fails if it has been lost, which happens to a node that is silent for long.
    pub async fn check(&self) -> Result<()> {
        match self.0.is_held().await.map_err(store_error)? {
            true => Ok(()),
            false => Err(store_error(sql_store::Error::Aborted(
                "this node has lost the lock of its promotion".into(),
            ))),
        }
    }
}
