//! Asks for tables to be copied again, and tells whether any is behind.

use super::control::Control;
use super::recopy::{PendingCopy, Recopy};
use super::state::{Applied, Config, no_source};
use crate::replica::client::catalog::{self, path};
use crate::replica::client::columns;
use crate::{COPY_PREFIX, Identity, database_error};
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::{Isolation, Store};
use sql_types::{Error, Result};
use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use tokio::sync::Notify;

/// The tables that are copied again while the replica runs.
pub struct Copies {
    store: Store,
    /// Wakes the copier.
    pub(crate) is_needed: Notify,
    /// The snapshot of the last copy that the applier has had to wait for.
    pub(crate) awaited_snapshot: AtomicU64,
}

impl Copies {
    pub(crate) fn new(store: Store) -> Copies {
        Copies { store, is_needed: Notify::new(), awaited_snapshot: AtomicU64::new(0) }
    }

    /// `COPY TABLE`: has tables copied again as soon as the replica runs.
    pub async fn copy_again(&self, control: &Control, names: Vec<TableName>) -> Result<()> {
        let config = control.config().await?.ok_or_else(no_source)?;
        if let Some(reason) = why_not_copyable(&config) {
            return Err(Error::new(1872, format!("No table can be copied: {reason}")));
        }
        let mut connection = catalog::connect(&config.source).await?;
        for name in &names {
            if !config.filter().has_table(name) {
                let message = format!("The replication filter leaves {} out", path(name));
                return Err(Error::new(1210, message));
            }
            // This fails for a name that the source lacks, or hides from the replica's user.
            columns::list(&mut connection, name).await?;
        }
        connection.quit().await;
        let since_seconds = self.store.database().time().await.map_err(database_error)?.as_secs();
        let added = self.restart(|recopy| {
            for name in names {
                let reason = "COPY TABLE has asked for it".into();
                recopy.add(PendingCopy { name, reason, since_seconds, may_be_dropped: false });
            }
        });
        added.await.map(|()| self.is_needed.notify_one())
    }

    /// Whether any table is behind the replica's position.
    pub async fn is_copying(&self) -> Result<bool> {
        Ok(!self.recopy().await?.is_empty())
    }

    /// Fails if a table is behind the replica's position, so that the replica must not take writes.
    pub async fn check_not_copying(&self) -> Result<()> {
        let Some(first) = self.recopy().await?.names().pop_first() else { return Ok(()) };
        let message = format!(
            "Tables such as {} are being copied from the source again; wait until Copying_Tables \
             in SHOW REPLICA STATUS is empty. If the source is lost, STOP REPLICA and RESET \
             REPLICA ALL keep them with their old rows, and SET GLOBAL read_only = OFF allows writes",
            path(&first)
        );
        Err(Error::new(1872, message))
    }

    /// Gives up all copies, and returns their tables.
    pub async fn forget(&self) -> Result<BTreeSet<TableName>> {
        let mut names = BTreeSet::new();
        self.restart(|recopy| names = std::mem::take(recopy).names()).await.map(|()| names)
    }

    /// What the names of the databases for this cluster's copies begin with. Those of a source that
    /// is a cluster arrive here too, with its own server id.
    pub async fn prefix(&self) -> Result<String> {
        Ok(format!("{COPY_PREFIX}{:x}_", Identity::load(&self.store).await?.server_id))
    }

    pub(crate) async fn recopy(&self) -> Result<Recopy> {
        Recopy::newest(&self.store).await
    }

    /// Changes the pending tables, and discards their snapshot.
    pub(crate) async fn restart(&self, change: impl FnOnce(&mut Recopy)) -> Result<()> {
        let txn = self.store.begin(Isolation::ReadCommitted);
        Applied::lock(&txn).await?;
        let old = Recopy::load(&txn).await?;
        let mut new = old.clone();
        new.discard_snapshot(&txn);
        change(&mut new);
        if new != old {
            new.write(&txn)?;
        }
        txn.commit().await.map(drop).map_err(store_error)
    }
}

/// Why the applier must stop where it would have a table copied.
pub(crate) fn why_not_copyable(config: &Config) -> Option<&'static str> {
    if config.source.host.is_empty() {
        Some("there is no source")
    } else {
        config.import_filter.is_some().then_some("an import is under way")
    }
}
