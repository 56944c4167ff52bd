//! Keeps promotions and imports apart from each other, and from the statements that would undo
//! their steps.

use sql_query::store_error;
use sql_store::{Mode, NamedLock, Store, Wait};
use sql_types::{Error, Result};
use std::time::Duration;

const LOCK: &[u8] = b"promotion\0";
/// Long enough for another statement that is not a promotion.
const WAIT: Wait = Wait::For(Duration::from_secs(3));
/// The one import that may run holds this alone, and an [`Exclusion`] shares it.
const IMPORT_LOCK: &[u8] = b"import\0";
const IMPORT_WAIT: Wait = Wait::For(Duration::from_secs(30 * 86_400));

/// While it is held, nothing else promotes, starts, resets, reconfigures or fills the replica.
pub struct Exclusion {
    /// The older lock, which is lost whenever the other one is.
    of_imports: NamedLock,
    _of_others: NamedLock,
}

/// Hands out the locks.
pub struct Locks(pub(super) Store);

impl Locks {
    /// Fails if an import, a promotion or a switchover is running on any node.
    pub async fn exclude_others(&self) -> Result<Exclusion> {
        self.exclude(WAIT).await
    }

    /// The same, but it waits for an import. The command that resumes one begins by setting the
    /// source, while the statement of its killed predecessor may still run.
    pub async fn exclude_others_after_import(&self) -> Result<Exclusion> {
        self.exclude(IMPORT_WAIT).await
    }

    /// Waits until no other import runs and nobody holds an [`Exclusion`].
    pub(crate) async fn lock_for_import(&self) -> Result<NamedLock> {
        let session = self.0.session();
        session.lock_name(IMPORT_LOCK, Mode::Exclusive, IMPORT_WAIT).await.map_err(store_error)
    }

    async fn exclude(&self, import_wait: Wait) -> Result<Exclusion> {
        const OTHERS: &str = "A promotion, a switchover or another change of the replica";
        let session = self.0.session();
        let of_imports = session.lock_name(IMPORT_LOCK, Mode::Shared, import_wait).await;
        let of_imports = of_imports.map_err(|error| busy(error, 1872, "An import"))?;
        let of_others = session.lock_name(LOCK, Mode::Exclusive, WAIT).await;
        Ok(Exclusion { of_imports, _of_others: of_others.map_err(|it| busy(it, 1205, OTHERS))? })
    }
}

fn busy(error: sql_store::Error, code: u16, holder: &str) -> Error {
    match error {
        sql_store::Error::LockTimeout => Error::new(
            code,
            format!("{holder} is running; wait for it to end, or end its statement with KILL"),
        ),
        error => store_error(error),
    }
}

impl Exclusion {
    /// Fails if it has been lost, which happens to a node that is silent for long.
    pub async fn check(&self) -> Result<()> {
        match self.of_imports.is_held().await.map_err(store_error)? {
            true => Ok(()),
            false => Err(store_error(sql_store::Error::Aborted(
                "this node has lost the lock of its promotion".into(),
            ))),
        }
    }
}
