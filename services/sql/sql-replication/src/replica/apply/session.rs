//! What the applier needs of the SQL engine, and what it hands to it.

use crate::binlog::query::Query;
use crate::binlog::statement::Statement;
use crate::binlog::table::{Gaps, RowChange};
use crate::replica::client::triggers::Triggers;
use crate::replica::import::target::Target;
use crate::replica::store::recopy::ForeignKey;
use crate::replica::store::state::Applied;
use crate::source::Origin;
use futures_util::future::BoxFuture;
use sql_query::schema::{Table, TableName};
use sql_store::Transaction;
use sql_types::{Error, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Opens a session that may do everything, also while the cluster is read-only.
pub type OpenSession = Box<dyn Fn() -> BoxFuture<'static, Result<Box<dyn Session>>> + Send + Sync>;

/// A session that may do everything, also while the cluster is read-only.
pub trait Session: Send {
    /// Locks a table's definition and all its rows for the transaction, and returns it.
    fn open<'a>(
        &'a mut self,
        txn: &'a Transaction,
        name: &'a TableName,
    ) -> BoxFuture<'a, Result<Arc<Table>>>;

    /// Reads ahead what these changes will need. `continues` says that they follow the last ones in
    /// one transaction of the source. Otherwise it frees what it has kept for those.
    fn prefetch<'a>(
        &'a mut self,
        txn: &'a Transaction,
        all: &'a [&'a Changes],
        continues: bool,
    ) -> BoxFuture<'a, Result<()>>;

    /// Changes rows of a table that has been opened.
    fn apply<'a>(
        &'a mut self,
        txn: &'a Transaction,
        changes: &'a Changes,
    ) -> BoxFuture<'a, Result<()>>;

    /// Whether these changes of a table that has been opened may cascade to other rows.
    fn may_cascade(&self, changes: &Changes) -> bool;

    /// Runs a statement that changes rows. It fails if the result could differ from the source's.
    fn execute<'a>(
        &'a mut self,
        txn: &'a Transaction,
        statement: &'a Statement,
        triggers: Triggers<'a>,
    ) -> BoxFuture<'a, Result<()>>;

    /// Runs a statement that changes a definition. The statement must call [`Checkpoint::store`] in the
    /// transaction that gives it its effect. If it fails, its tables are copied again, unless the
    /// error is one that a copy cannot repair, such as [`Checkpoint::UNREPAIRABLE`].
    fn define<'a>(
        &'a mut self,
        query: &'a Query,
        checkpoint: Checkpoint,
    ) -> BoxFuture<'a, Result<()>>;

    /// All foreign keys of the newest catalog.
    fn foreign_keys(&mut self) -> BoxFuture<'_, Result<Vec<ForeignKey>>>;

    /// Says which tables are being copied again. Their rows do not belong to the position of the
    /// others, so the foreign keys between the two groups must not be checked.
    fn set_copied(&mut self, tables: BTreeSet<TableName>);

    /// Opens a session for a copy, whose changes are logged with this [origin](Checkpoint::origin).
    fn open_target(&mut self, origin: Vec<u8>) -> BoxFuture<'_, Result<Box<dyn Target>>>;

    /// Whether `read_only` is off.
    fn is_writable(&mut self) -> BoxFuture<'_, Result<bool>>;

    /// Takes the source's stored programs over, and turns `read_only` off.
    fn make_writable(&mut self) -> BoxFuture<'_, Result<()>>;
}

/// The rows of one event.
pub struct Changes {
    /// Their table.
    pub table: Arc<Table>,
    /// The changes, in order.
    pub rows: Vec<RowChange>,
    /// What they lack.
    pub gaps: Gaps,
    /// `foreign_key_checks`.
    pub foreign_key_checks: bool,
    /// Whether the source's table has an engine without transactions, such as MyISAM.
    pub lacks_transactions: bool,
    /// Whether they are from a session in which MariaDB buffers inserts, and may discard them.
    pub may_be_buffered: bool,
    /// Whether MariaDB has logged them.
    pub is_mariadb: bool,
    /// Whether another cluster has logged them.
    pub is_from_cluster: bool,
}

/// The step of the applier's position that goes with one statement.
#[derive(Clone)]
pub struct Checkpoint {
    pub(crate) before: Applied,
    pub(crate) after: Applied,
    pub(crate) origin: Origin,
}

impl Checkpoint {
    /// The code of an error after which the source does not do what its definitions say.
    pub const UNREPAIRABLE: u16 = 13146;

    /// Moves the position in this transaction. It fails if another applier has moved it.
    pub async fn store(&self, txn: &Transaction) -> Result<()> {
        if Applied::lock(txn).await? != self.before {
            return Err(Error::deadlock());
        }
        self.after.write(txn)
    }

    /// Whether the statement is from a [saved binlog](crate::replica::receive::replay), which Underpin has written.
    pub fn is_saved(&self) -> bool {
        self.after.epoch == crate::replica::receive::replay::EPOCH
    }

    /// Where the statement came from, for [`Recorder::origin`](crate::source::Recorder::origin).
    pub fn origin(&self) -> Vec<u8> {
        self.origin.to_event().encode().into()
    }
}
