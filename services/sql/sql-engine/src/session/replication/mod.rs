//! All that ordinary statements know of the replica's applier and of imports, which set it.

pub mod protection;
pub mod source_link;

use sql_query::schema::TableName;
use sql_replication::replica::Checkpoint;
use sql_store::Transaction;
use sql_types::{Collation, Context, Error, Result};
use std::collections::BTreeSet;

/// Where a session's replicated changes come from.
#[derive(Default)]
pub struct Replay {
    /// Where the running definition came from, if it is replicated.
    pub origin: Option<Vec<u8>>,
    /// The position that goes with the applier's running statement, and whether it is stored.
    checkpoint: Option<(Checkpoint, bool)>,
    /// Whether the session stores values of generated columns that another server has computed.
    pub copies_rows: bool,
    /// Whether the applier's last rows came from a cluster.
    pub applies_cluster: bool,
    /// Whether the applier's running statement was in the source's system time zone.
    pub is_in_system_zone: bool,
    /// The tables that the replica is copying again, if the session applies events.
    pub copied: BTreeSet<TableName>,
    /// Set while an import creates a program: the collation that its database had on the source.
    pub database_collation: Option<Collation>,
}

impl Replay {
    /// Begins a definition of the source, or with `None` ends it.
    pub fn set_checkpoint(&mut self, checkpoint: Option<Checkpoint>) {
        self.origin = checkpoint.as_ref().map(Checkpoint::origin);
        self.checkpoint = checkpoint.map(|it| (it, false));
    }

    /// Moves the applier's position past the running statement, if that is the applier's.
    pub async fn store_checkpoint(&self, txn: &Transaction) -> Result<()> {
        match &self.checkpoint {
            Some((checkpoint, false)) => checkpoint.store(txn).await,
            _ => Ok(()),
        }
    }

    /// Call this when that transaction has committed and the statement goes on. An index build does
    /// that, because it is finished by another node if this one dies.
    pub fn note_stored(&mut self) {
        self.checkpoint.iter_mut().for_each(|(_, is_stored)| *is_stored = true);
    }

    /// Whether its changes come from a source.
    pub fn is_replicated(&self) -> bool {
        self.origin.is_some()
    }

    /// Whether the applier's running statement comes from a binlog that an archive has saved.
    pub fn replays_saved(&self) -> bool {
        self.checkpoint.as_ref().is_some_and(|it| it.0.is_saved())
    }

    /// Fails if the applier's statement has converted a time of the repeated hour since the last call.
    pub fn check_local_times(&self, cx: &Context) -> Result<()> {
        if !(self.is_in_system_zone && cx.zone.take_ambiguity()) {
            return Ok(());
        }
        Err(Error::unsupported(
            "statements with a local time that occurs twice in the source's system time zone; set \
             time_zone on the source to an offset or a name",
        ))
    }
}
