//! A session's part in replication, as a writer of the binlog or as a replica's applier.

use super::Session;
use crate::catalog::Catalog;
use replication::replica::{Claim, Coordinates};
use replication::source::Recorder;
use replication::{GtidSet, Identity};
use sql_query::TableWriter;
use sql_query::schema::{ColumnId, Table, TableId, TableName};
use sql_types::{Collation, Context, Error, Result, SqlMode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How often a writer looks whether the rows have been logged.
const WRITER_POLL: Duration = Duration::from_millis(50);

/// What a session needs for replication.
#[derive(Default)]
pub struct ReplicationState {
    pub recorder: Recorder,
    /// The text of the running write, if `binlog_format` is `STATEMENT`.
    pub statement: Option<bytes::Bytes>,
    /// The shape of that write, or what it depends on that may be different on a replica.
    pub statement_verdict: Option<sql_query::narrow::Verdict>,
    /// Set while an import creates a program: the collation that its database had on the source.
    pub database_collation: Option<Collation>,
    /// Set while CREATE TABLE ... SELECT inserts its rows.
    pub fills_table: bool,
    /// The position that goes with the applier's running statement, and whether it is stored.
    pub claim: Option<(Claim, bool)>,
    /// Where the running definition came from, if it is replicated.
    pub origin: Option<Vec<u8>>,
    /// Whether the applier's running statement was in the source's system time zone.
    pub is_in_system_zone: bool,
    pub variables: ReplicationVariables,
    /// Whether the session stores values of generated columns that another server has computed.
    pub copies_rows: bool,
    /// The tables that the replica is copying again, if the session applies events.
    pub copied: BTreeSet<TableName>,
    /// The virtual columns that the applier has looked at, with their expressions.
    pub judged_virtuals: BTreeSet<(TableId, ColumnId, Option<String>)>,
    /// For the tables whose generated columns were checked last.
    pub generators: Vec<Generator>,
    /// For the tables that were written last.
    pub analyses: Vec<Arc<Analysis>>,
    /// Whether the client is a MySQL replica, or `mysqlbinlog`.
    pub feeds_mysql: bool,
    /// Whether the client is a MySQL server.
    pub is_mysql_server: bool,
    /// Whether the applier's last rows came from a cluster.
    pub applies_cluster: bool,
}

impl ReplicationState {
    /// Whether the applier's running statement comes from a binlog that an archive has saved.
    pub fn replays_saved(&self) -> bool {
        self.claim.as_ref().is_some_and(|it| it.0.is_saved())
    }
}

/// What the expressions of a table's generated columns depend on.
pub struct Analysis {
    pub table: Arc<Table>,
    /// The positions of the columns that MySQL may compute otherwise.
    pub unlisted: Vec<usize>,
    /// The position of each generated column, with those of its inputs that are not generated.
    pub inputs: Vec<(usize, Vec<usize>)>,
    pub has_dates: bool,
    pub zones: Zones,
}

impl Analysis {
    /// The generated columns that read a changed column, each with all its ordinary inputs.
    pub fn affected_by(
        &self,
        is_changed: impl Fn(usize) -> bool,
    ) -> impl Iterator<Item = (usize, &[usize])> {
        let all = self.inputs.iter().map(|(at, inputs)| (*at, &inputs[..]));
        all.filter(move |(_, inputs)| inputs.iter().any(|at| is_changed(*at)))
    }
}

/// What the generated columns of a table need to know about time zones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Zones {
    Offsets,
    /// A MySQL replica computes NULL unless its time zone tables are loaded.
    Names,
    /// Each server has its own.
    System,
}

/// What computes the generated columns of one table.
pub struct Generator {
    pub table: Arc<Table>,
    /// By the name of the time zone for which the expressions are bound.
    pub writers: BTreeMap<String, TableWriter>,
    /// The time zone and the mode that gave the last row's values.
    pub last: (String, SqlMode),
}

/// The values of the variables of replication, such as `gtid_executed`, for the running statement.
#[derive(Default)]
pub enum ReplicationVariables {
    #[default]
    Unread,
    /// Planning has asked for one, so they must be loaded and the statement planned again.
    Missed,
    Read {
        identity: Identity,
        executed: Coordinates,
        purged: GtidSet,
    },
}

/// Fails if the applier's statement has converted a time of the repeated hour since the last call.
pub fn check_local_times(session: &Session, cx: &Context) -> Result<()> {
    if !(session.replication.is_in_system_zone && cx.zone.take_ambiguity()) {
        return Ok(());
    }
    Err(Error::unsupported(
        "statements with a local time that occurs twice in the source's system time zone; set \
         time_zone on the source to an offset or a name",
    ))
}

/// Whether the binlog still lacks values of a new default in a table's rows.
pub fn lacks_defaults(catalog: &Catalog, table: &Table) -> bool {
    catalog.table(&table.name).is_some_and(|it| !it.unlogged_defaults.is_empty())
}

/// Waits until it has them. Logging them needs none of the locks that the session may hold.
pub async fn await_defaults(session: &mut Session, table: &Table) -> Result<()> {
    let (began, patience) = (tokio::time::Instant::now(), session.variables.metadata_lock_wait());
    session.process.set_state("Waiting for rows to be logged");
    while lacks_defaults(&session.catalog, table) {
        if began.elapsed() >= patience {
            return Err(Error::new(1205, "Lock wait timeout exceeded; try restarting transaction"));
        }
        session.process.interruptible(tokio::time::sleep(WRITER_POLL)).await?;
        session.refresh().await?;
    }
    session.process.set_state("executing");
    Ok(())
}
