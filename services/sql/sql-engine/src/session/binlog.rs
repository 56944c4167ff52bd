//! What a session keeps for the module `binlog`, which records its changes.

use super::Session;
use crate::catalog::Catalog;
use bytes::Bytes;
use sql_query::TableWriter;
use sql_query::schema::Table;
use sql_replication::replica::Coordinates;
use sql_replication::source::Recorder;
use sql_replication::{GtidSet, Identity};
use sql_types::{Error, Result, SqlMode};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How often a writer looks whether the rows have been logged.
const WRITER_POLL: Duration = Duration::from_millis(50);

/// What a session keeps for recording its changes.
#[derive(Default)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct BinlogState {
    pub(crate) recorder: Recorder,
    /// The text of the running write, if `binlog_format` is `STATEMENT`, with its shape or with
    /// what it depends on that may be different on a replica.
    pub statement: Option<(Bytes, sql_query::narrow::Verdict)>,
    pub variables: ReplicationVariables,
    /// For the tables whose generated columns were checked last.
    pub(crate) generators: Vec<Generator>,
    /// For the tables that were written last.
    pub(crate) analyses: Vec<Arc<Analysis>>,
    /// The name that the client has given at its login, such as `mysqld`.
    pub(crate) client_program: Bytes,
}

/// What the expressions of a table's generated columns depend on.
pub(crate) struct Analysis {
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
#[expect(missing_docs, reason = "the names say what they hold")]
pub enum Zones {
    Offsets,
    /// A MySQL replica computes NULL unless its time zone tables are loaded.
    Names,
    /// Each server has its own.
    System,
}

/// What computes the generated columns of one table.
pub(crate) struct Generator {
    pub table: Arc<Table>,
    /// By the name of the time zone for which the expressions are bound.
    pub writers: BTreeMap<String, TableWriter>,
    /// The time zone and the mode that gave the last row's values.
    pub last: (String, SqlMode),
}

/// The values of the variables of replication, such as `gtid_executed`, for the running statement.
#[derive(Default)]
#[expect(missing_docs, reason = "the names say what they hold")]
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

/// Whether the binlog still lacks values of a new default in a table's rows.
pub fn lacks_defaults(catalog: &Catalog, table: &Table) -> bool {
    catalog.table(&table.name).is_some_and(|it| !it.unlogged_defaults.is_empty())
}

/// Waits until it has them. Logging them needs none of the locks that the session may hold.
pub(crate) async fn await_defaults(session: &mut Session, table: &Table) -> Result<()> {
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
