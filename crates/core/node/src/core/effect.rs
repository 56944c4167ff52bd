//! What goes into a node and what comes out of it.

use super::range_read::{RangeRead, Walked};
use api::{Answer, FromConn, Push};
use base::{Bytes, Incarnation, KeyRange, NodeId};
use std::collections::BTreeMap;
use storage::directory::Identity;
pub use storage::disk::Room;
use storage::engine::Pinned;
use storage::tables::{RangeLimit, RangeSlice, Tables, TablesError};

/// What a node starts from, read by its driver from the data directory: first the tables are
/// opened, then the log.
#[derive(Debug)]
pub struct Boot {
    /// Drawn at random for every start of the process; tells one life of it from the next.
    pub boot: u64,
    /// Seed of the node's random numbers.
    pub seed: u64,
    /// Who the node is.
    pub identity: Identity,
    /// What the log held.
    pub recovered: storage::wal::Recovered,
    /// Every row of data id 0 in the tables ([`Boot::system_range`]).
    pub system_rows: Vec<(Bytes, Bytes)>,
    /// The newest generation of the tables; 0 if nothing was ever flushed.
    pub generation: u64,
    /// No process ever ran on this directory before, so this node can't have granted support or
    /// votes that it does not remember.
    pub fresh: bool,
    /// Where clients reach this node (RESP), to be told to the cluster; empty if unknown.
    pub client_address: String,
    /// The version of the binary, for status.
    pub version: String,
}

impl Boot {
    /// The rows that the driver reads from the tables before it starts a node.
    pub fn system_range() -> KeyRange {
        KeyRange::of_prefix(&0u64.to_be_bytes())
    }
}

/// A question to the tables, numbered by the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FetchId(pub u64);

/// One of the connections to a peer. Messages keep their order on each, but not between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Link {
    /// For votes, support, requests and the log entries of most shards.
    Normal,
    /// For snapshots and large answers.
    Bulk,
    /// For the log entries of topics. A driver may use the normal link instead, and may reorder
    /// these messages when it changes between the two.
    Topics,
}

/// Something that a node should know.
#[derive(Debug)]
pub enum Input {
    /// [`Node::deadline`](crate::Node::deadline) has passed.
    Tick,
    /// A client's connection sent something.
    Client(FromConn),
    /// A link to a peer is up: its handshake proved node, cluster and incarnation, and
    /// [`Node::admits`](crate::Node::admits) let it in. Sent again after a reconnect.
    PeerUp(NodeId),
    /// The release that a peer runs, told before its link is up. Unless told, it is this one.
    PeerRelease(NodeId, base::ClusterVersion),
    /// The memtable is to be flushed, however little it has.
    Flush,
    /// The link to a peer is gone.
    PeerDown(NodeId),
    /// How many bytes wait in the queue of a link, if it can't be sent at once; told whenever that
    /// has changed after a turn's messages were queued.
    Backlog {
        /// The peer.
        peer: NodeId,
        /// Which of its links.
        link: Link,
        /// Bytes.
        bytes: usize,
    },
    /// A peer's message, in order per link: the body of one frame.
    Peer(NodeId, Bytes),
    /// This [`Effect::Log`] is durable, and so are the earlier ones of its class.
    Logged {
        /// Its ticket.
        ticket: u64,
    },
    /// How much room the disk has now.
    Room(Room),
    /// How far the merges of the tables lag behind, from 0 to 100.
    Debt(u8),
    /// The state of the tables; told when it has changed.
    Tables(std::sync::Arc<storage::tables::upkeep::Report>),
    /// How much of its machine the node uses; told every few seconds.
    Usage(algorithms::placement::load::Usage),
    /// An answer of the tables.
    Fetched(FetchId, Fetched),
    /// A memtable is a table now, durable and visible from this generation on.
    Flushed {
        /// The flush job's id.
        id: u64,
        /// The generation that shows it.
        generation: u64,
    },
    /// The answer to an [`Effect::Segments`].
    Segments(storage::segments::Done),
    /// Leave: hand leaderships over; [`Effect::Stopped`] follows when that is done or hopeless.
    Stop,
}

/// Something that must be done for a node.
#[derive(Debug)]
pub enum Effect {
    /// Append these records in order, sync, then answer [`Input::Logged`]. Tickets count up;
    /// several may be outstanding and be synced together.
    Log {
        /// To be returned.
        ticket: u64,
        /// Batches keep their order only within a class.
        class: storage::wal::IoClass,
        /// What to append.
        records: Vec<storage::wal::Record>,
    },
    /// Send to a peer; dropped if the link is down.
    Peer {
        /// To whom.
        to: NodeId,
        /// On which link.
        link: Link,
        /// The body of one frame.
        body: Bytes,
    },
    /// What a peer sent can't be read: end the links that it sends on. It may come again; Raft
    /// makes up for what is lost.
    Unreadable {
        /// The peer.
        from: NodeId,
        /// What was seen.
        text: String,
    },
    /// An answer for one of this node's connections.
    Answer(Answer),
    /// A push for one of this node's connections.
    Push(Push),
    /// Ask the tables; on a helper thread.
    Fetch(FetchId, Fetch),
    /// Write a frozen memtable out as a table; on a helper thread. Answered by
    /// [`Input::Flushed`].
    Flush(storage::engine::FlushJob),
    /// What the node still reads of the tables; all else may be merged away. There is no answer.
    Retain(storage::tables::Retention),
    /// Memtables that nobody needs any more: to be dropped on a helper thread, since that takes a
    /// while.
    Garbage(Vec<std::sync::Arc<storage::engine::FrozenMemtable>>),
    /// Write, read, sync or delete segment files; on a helper thread, in order.
    Segments(storage::segments::Job),
    /// Addresses of the peers, whenever they change: connect to these and to no others.
    Peers(BTreeMap<NodeId, (Incarnation, String)>),
    /// The node has handed over what it could: end the process now.
    Stopped,
    /// The node can't go on (corruption, a broken invariant of the disk): end the process with
    /// this message.
    Fatal(String),
}

/// What to ask the tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// Rows by key, as of a generation.
    Keys {
        /// The generation.
        generation: u64,
        /// Their keys.
        keys: Vec<Bytes>,
    },
    /// A slice of rows in order, as of a generation.
    Range {
        /// The generation.
        generation: u64,
        /// Where.
        range: KeyRange,
        /// At most so many rows.
        rows_max: usize,
        /// Stop after so many bytes.
        bytes_max: usize,
    },
    /// A slice of a client's range read, which is merged with the memtables too.
    Walk(Box<RangeRead>),
    /// The sizes of some slices, with the memtables.
    Sizes(Vec<Pinned>),
}

impl Fetch {
    /// Does the work. It may wait for the disk.
    pub fn run(self, tables: &dyn Tables) -> Result<Fetched, TablesError> {
        Ok(match self {
            Fetch::Keys { generation, keys } => Fetched::Keys(tables.get(&keys, generation)?),
            Fetch::Range { generation, range, rows_max, bytes_max } => {
                let limit = RangeLimit { rows: rows_max, bytes: bytes_max };
                Fetched::Range(tables.range(&range, generation, limit)?)
            }
            Fetch::Walk(read) => {
                let generation = read.rows.generation();
                Fetched::Walk(Box::new(read.run(Some((tables, generation)))?))
            }
            Fetch::Sizes(slices) => {
                Fetched::Sizes(slices.iter().map(|it| it.size(tables)).collect::<Result<_, _>>()?)
            }
        })
    }
}

/// What the tables answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetched {
    /// One per key, in order.
    Keys(Vec<Option<Bytes>>),
    /// Rows in order, and where they end.
    Range(RangeSlice),
    /// The walk after its slice.
    Walk(Box<Walked>),
    /// One per slice, in order.
    Sizes(Vec<u64>),
    /// A table is damaged; the message says which and what to do. The node stops.
    Damaged(String),
}
