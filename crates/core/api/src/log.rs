//! Requests to `log` shards. Logs are created and deleted by commands of the `meta` shard.

use base::NodeId;
use topic_log::{LogId, Query, Write};

/// A request about logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// Changes a log, at its leader.
    Write(LogId, Write),
    /// Reads a log, at its leader.
    Query(LogId, Query),
    /// Lists the logs of one set or of all sets, from this node's map.
    List(Option<u128>),
}

impl Call {
    /// The write, if it is one.
    pub fn write(&self) -> Option<&Write> {
        match self {
            Call::Write(_, write) => Some(write),
            Call::Query(..) | Call::List(_) => None,
        }
    }

    /// The log that it is for.
    pub fn log(&self) -> Option<LogId> {
        match self {
            Call::Write(log, _) | Call::Query(log, _) => Some(*log),
            Call::List(_) => None,
        }
    }
}

/// Where a log is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The log.
    pub log: LogId,
    /// The node that leads it, if this node knows one.
    pub leader: Option<NodeId>,
    /// The nodes that are to have its replicas.
    pub nodes: Vec<NodeId>,
}
