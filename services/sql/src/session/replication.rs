//! A session's part in replication, as a writer of the binlog or as a replica's applier.

use replication::replica::{Claim, Coordinates};
use replication::source::Recorder;
use replication::{GtidSet, Identity};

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
    pub variables: ReplicationVariables,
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
