//! What the tree's host (`machine/tree/host.rs`) asks of the node around it.

use api::tree::Reply;
use base::{ConnId, Failure};
use state::tree::Command;
use state::tree::query::Notice;

/// Something to be done for the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TreeAction {
    /// Have the leader log this for a connection's call; `Host::committed` hears of it.
    Propose {
        /// The connection.
        conn: ConnId,
        /// Its call.
        seq: u64,
        /// What to log.
        command: Command,
    },
    /// Ask the leader how far its log is committed; `Host::committed` hears of it.
    Sync {
        /// The connection.
        conn: ConnId,
        /// Its call.
        seq: u64,
    },
    /// Log this, as the leader; nobody waits for it.
    Log(Command),
    /// Tell the leader that these sessions are there.
    Heard(Vec<u64>),
    /// Reply to a call.
    Answer {
        /// The connection.
        conn: ConnId,
        /// The call.
        seq: u64,
        /// What is replied.
        result: Result<Reply, Failure>,
    },
    /// Tell a connection what a watch saw, after the replies to all calls up to `after`.
    Push {
        /// The connection.
        conn: ConnId,
        /// The call.
        after: u64,
        /// What is told.
        notice: Notice,
    },
    /// The connection is over: its session has ended, or is another's.
    End {
        /// The connection.
        conn: ConnId,
    },
}
