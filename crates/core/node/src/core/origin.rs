//! Who waits for the answer to a request.

use base::{ConnId, NodeId};

/// Who waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// A connection of this node.
    Client(ConnId, u64),
    /// A connection of another node, which forwarded the request.
    Peer(NodeId, ConnId, u64),
    /// Nobody: the node itself wanted it.
    Own,
}

impl Origin {
    /// The same stream, and no request of it.
    pub fn beside(self) -> Origin {
        match self {
            Origin::Client(conn, _) => Origin::Client(conn, 0),
            Origin::Peer(node, conn, _) => Origin::Peer(node, conn, 0),
            Origin::Own => Origin::Own,
        }
    }

    /// The stream whose order counts, if any.
    pub fn stream(self, me: NodeId) -> Option<(NodeId, ConnId)> {
        match self {
            Origin::Client(conn, _) => Some((me, conn)),
            Origin::Peer(node, conn, _) => Some((node, conn)),
            Origin::Own => None,
        }
    }
}

/// Who made a request on this node.
///
/// Requests are ordered and forwarded by connection, so the peer protocol knows a caller only as a
/// connection number. The node's own callers are encoded as numbers that no client reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A client of a gateway or of the handle.
    Client(ConnId),
    /// A task's request to a shard's leader. Each is a stream of its own, so none waits for another.
    Subrequest(u64),
    /// A task's request to the local shard of a particular node.
    NodeRequest,
    /// A request to the Meta shards, which is routed like a client's. Each is a stream of its own.
    Index(u64),
    /// The task that keeps the node supplied with IDs.
    Ids,
    /// The node itself, when it does not wait for the answer.
    Nobody,
}

impl Caller {
    const SUBREQUESTS: u64 = 1 << 62;
    const INDEX: u64 = 2 << 62;
    const NODE_REQUEST: u64 = u64::MAX - 2;
    const IDS: u64 = u64::MAX - 1;
    const NOBODY: u64 = u64::MAX;

    pub fn of(conn: ConnId) -> Caller {
        match conn.0 {
            Caller::NOBODY => Caller::Nobody,
            Caller::IDS => Caller::Ids,
            Caller::NODE_REQUEST => Caller::NodeRequest,
            number if number >> 62 == 1 => Caller::Subrequest(number - Caller::SUBREQUESTS),
            number if number >> 62 == 2 => Caller::Index(number - Caller::INDEX),
            _ => Caller::Client(conn),
        }
    }

    pub fn conn(self) -> ConnId {
        match self {
            Caller::Client(conn) => conn,
            Caller::Subrequest(number) => ConnId(Caller::SUBREQUESTS + number),
            Caller::Index(number) => ConnId(Caller::INDEX + number),
            Caller::NodeRequest => ConnId(Caller::NODE_REQUEST),
            Caller::Ids => ConnId(Caller::IDS),
            Caller::Nobody => ConnId(Caller::NOBODY),
        }
    }

    pub fn is_subrequest(self) -> bool {
        matches!(self, Caller::Subrequest(_))
    }
}
