//! A session's part in replication, as a writer of the binlog or as a replica's applier.

use replication::replica::{Claim, Coordinates};
use replication::source::Recorder;
use replication::{GtidSet, Identity};
use sql_query::TableWriter;
use sql_query::schema::Table;
use sql_types::SqlMode;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a session needs for replication.
#[derive(Default)]
pub struct ReplicationState {
    pub recorder: Recorder,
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
    /// For the tables whose generated columns were checked last.
    pub generators: Vec<Generator>,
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
