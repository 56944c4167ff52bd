//! The one contract that the gateways' connections, the `Cluster` handle and the simulator's clients
//! share: requests in, answers and pushes out.
//!
//! Per connection there is one FIFO stream: requests carry the connection's `seq`, writes take
//! effect in that order or are refused, a read waits for its connection's earlier writes. Answers
//! come back in any order and carry the request's `seq`; the gateway puts them in its protocol's
//! order. An answer may come in chunks (`more`).
//!
//! A connection has credits: at most [`REQUESTS_IN_FLIGHT_MAX`] requests and
//! [`BYTES_IN_FLIGHT_MAX`] request bytes may be unanswered. A gateway stops consuming bytes at its
//! limit, and the socket's back-pressure does the rest.

pub mod channel;
pub mod description;
pub mod failover;
pub mod leader;
pub mod leaderless;
pub mod log;
pub mod parsed;
pub mod recover;
pub mod trace;
pub mod tree;
pub mod watch;

/// How ids are made, for protocols that let their clients choose.
pub use algorithms::snowflake;
pub use algorithms::snowflake::Run;
use base::{
    Bytes, ClusterId, ConnId, Failure, Incarnation, Index, Mono, NodeId, ReplicaId, ShardId, Term,
    Time,
};
use state::kv;
use std::time::Duration;

/// Unanswered requests that one connection may have.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 1024;
/// Ids that one request may ask for.
pub const IDS_MAX: u64 = 10_000;
/// Unanswered request bytes that one connection may have.
pub const BYTES_IN_FLIGHT_MAX: usize = 16 << 20;
/// The greatest staleness that a request may allow. A longer one is as good as eventual.
pub const WITHIN_MAX: Duration = Duration::from_secs(24 * 3600);

/// What a read must see.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Consistency {
    /// Everything that any client was told is done (linearizable).
    #[default]
    Strong,
    /// Everything that any client was told is done, but for what came in the last so many milliseconds.
    Within {
        /// So many.
        ms: u64,
    },
    /// What the connection has read and written before, and whatever comes with a token.
    Session,
    /// What the connection has read before.
    Monotonic,
    /// With any write that it sees, those that its writer made before.
    Ordered,
    /// Whatever this node has.
    Eventual,
}

/// A client wants something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The connection it came on.
    pub conn: ConnId,
    /// Its number there, counting up.
    pub seq: u64,
    /// When nobody waits for the answer any more; it is answered by then, if only with "unknown".
    pub deadline: Mono,
    /// What a read must see.
    pub consistency: Consistency,
    /// What is wanted.
    pub call: Call,
}

/// What a client can want.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// Key-value operations that take effect together.
    Kv(kv::Batch),
    /// The same, once per session and number: a repeat gets the first one's answer.
    Once {
        /// The session.
        session: u64,
        /// The client's number for this request, counting up within a bounded window.
        number: u64,
        /// What to do.
        batch: kv::Batch,
    },
    /// A walk over a bucket.
    Walk(kv::scan::WalkRequest),
    /// New ids of a namespace, made by this node if it can.
    Ids {
        /// The namespace.
        name: Bytes,
        /// How many, at most [`IDS_MAX`].
        count: u64,
    },
    /// A command about ids, carried out in its place in the log.
    Id(state::id::Command),
    /// Opens a session that ends when it was not used for so long, in milliseconds.
    SessionOpen {
        /// Milliseconds without use after which it ends.
        ttl_ms: u64,
    },
    /// Ends a session.
    SessionClose {
        /// The session.
        session: u64,
    },
    /// How this node and its shards are.
    Status,
    /// A state hash of every replica at one applied index: logs a mark; each replica hashes its rows
    /// there and shows it in its status. Answers [`Reply::Index`], the mark's place in the log of
    /// the `kv` shard.
    HashMark,
    /// Hand the leadership of a shard to a node (`None`: to the best of the others).
    Transfer {
        /// The shard.
        shard: ShardId,
        /// The node.
        to: Option<NodeId>,
    },
    /// A node tells the cluster who it is; no gateway makes this request.
    Register(Box<state::meta::NodeRecord>),
    /// A node's data directory was replaced by a fresh one: pins the new incarnation and gives the
    /// node new replicas of its shards, first as learners.
    NodeReplace {
        /// The node.
        node: NodeId,
        /// The incarnation of its new data directory.
        incarnation: Incarnation,
    },
    /// Nodes come and go: a command to join, drain or remove one.
    Members(Box<state::meta::Command>),
    /// Something about the coordination tree.
    Tree(Box<tree::Call>),
    /// What changed among some keys, once something did.
    Watch(Box<watch::Watch>),
    /// Something about channels.
    Channel(Box<channel::Call>),
    /// Something about buckets without a leader.
    Leaderless(Box<leaderless::Ask>),
    /// A node's own copy of a key is to change; no gateway makes this request.
    LeaderlessStep(Box<state::leaderless::Step>),
    /// How far a shard's log is: a place behind everything that was in it; no gateway makes this request.
    Mark {
        /// The shard.
        shard: ShardId,
    },
    /// The outcome of a forwarded write; no gateway makes this request.
    Inquiry(Box<failover::Inquiry>),
    /// A shard's part in a transaction over several; no gateway makes this request.
    TwoPhase {
        /// The shard.
        shard: ShardId,
        /// What it is to do.
        step: Box<state::two_phase::Step>,
        /// Whether it may use the reserve of a full disk, as its [batch](kv::Batch::is_essential) may.
        is_essential: bool,
    },
    /// What the connection has seen, for another one; and it has seen what this one of another has.
    Token(Option<Bytes>),
    /// Something about the logs of topics.
    Log(Box<log::Call>),
}

/// What a request is answered with, or a part of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The request's connection.
    pub conn: ConnId,
    /// The request's number.
    pub seq: u64,
    /// More parts follow.
    pub more: bool,
    /// The answer.
    pub result: Result<Reply, Failure>,
}

/// An answer that is not a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Of a batch.
    Kv(kv::Outcome),
    /// Of a walk.
    Walk(kv::scan::WalkReply),
    /// A session's id.
    Session(u64),
    /// Done, with nothing to say.
    Done,
    /// A place in a log.
    Index(Index),
    /// The number of a node that joins.
    Node(NodeId),
    /// Of [`Call::Status`].
    Status(Box<Status>),
    /// New ids, in order.
    Ids(Vec<Run>),
    /// Of a command about ids.
    Id(Box<state::id::Answer>),
    /// About the coordination tree.
    Tree(Box<tree::Reply>),
    /// Of [`Call::Watch`].
    Watch(Box<watch::Seen>),
    /// Of [`Call::Channel`].
    Channel(Box<channel::Reply>),
    /// Of [`Call::Token`].
    Token(Bytes),
    /// Of a write to a log, or of a query.
    Log(Box<topic_log::Answer>),
    /// Of [`log::Call::List`].
    Logs(Vec<log::Location>),
    /// For the node that forwarded a request; no gateway receives it.
    Notice(failover::Notice),
}

/// What an answer weighs besides its content.
const ITSELF: usize = 64;

/// The [`weight`] of the answer to one operation.
pub fn weight_of_one(answer: &kv::Answer) -> usize {
    ITSELF + kv_weight(answer)
}

/// About how many bytes an answer takes while it waits for a client or for a link.
pub fn weight(result: &Result<Reply, Failure>) -> usize {
    let inside = match result {
        Ok(Reply::Kv(kv::Outcome::Answers(answers))) => answers.iter().map(kv_weight).sum(),
        Ok(Reply::Walk(
            kv::scan::WalkReply::Page { found, .. }
            | kv::scan::WalkReply::Range { found, .. }
            | kv::scan::WalkReply::Copy { found, .. },
        )) => {
            let value = |found: &kv::scan::Found| found.value.as_ref().map_or(0, Bytes::len);
            found.iter().map(|found| ITSELF + found.key.len() + value(found)).sum()
        }
        Ok(Reply::Log(answer)) => answer.bytes(),
        // As a client gets them.
        Ok(Reply::Ids(runs)) => runs.iter().map(|run| 22 * run.count as usize).sum(),
        Ok(Reply::Tree(reply)) => match &**reply {
            tree::Reply::Logged { answer: Some(answer), .. } => answer.bytes(),
            _ => 0,
        },
        Ok(Reply::Watch(seen)) => {
            let row = |change: &watch::KeyChange| change.row.as_ref().map_or(0, Bytes::len);
            seen.changes.iter().map(|change| ITSELF + change.key.len() + row(change)).sum()
        }
        Ok(Reply::Channel(reply)) => match &**reply {
            channel::Reply::Heard(channel::Heard::Names(names)) => {
                names.iter().map(|name| 16 + name.len()).sum()
            }
            _ => 0,
        },
        _ => 0,
    };
    ITSELF + inside
}

fn kv_weight(answer: &kv::Answer) -> usize {
    let inside = match answer {
        kv::Answer::Bytes(bytes) => bytes.len(),
        kv::Answer::Done | kv::Answer::Nil | kv::Answer::Integer(_) => 0,
        answer => answer.items().iter().map(kv_weight).sum(),
    };
    std::mem::size_of::<kv::Answer>() + inside
}

/// Something that no request asked for right now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Push {
    /// The connection.
    pub conn: ConnId,
    /// Its place among the connection's answers: after the answer with this number.
    pub position: u64,
    /// Its content.
    pub told: Told,
}

/// What a connection is told without asking right now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Told {
    /// Something about the coordination tree.
    Tree(tree::Told),
    /// Something that was said on a channel.
    Channel(Box<channel::Told>),
    /// A key has changed that the connection keeps; no key: all may have.
    Changed(Option<Bytes>),
}

/// What a connection sends to its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromConn {
    /// The connection's next request is to be traced.
    Trace(Box<trace::Begin>),
    /// A request.
    Request(Request),
    /// Nobody waits for this request's answer any more.
    Cancel(ConnId, u64),
    /// A blocking request is to time out now. It is still answered, with an element if it has taken one,
    /// and with [`Reply::Done`] if the node has dropped it.
    Unblock(ConnId, u64),
    /// The connection is gone.
    Close(ConnId),
}

/// How a node is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// Its data directory's life.
    pub incarnation: Incarnation,
    /// The version of the binary.
    pub version: String,
    /// The release whose formats the cluster uses, once all its nodes have registered.
    pub cluster_version: Option<base::ClusterVersion>,
    /// Milliseconds since the node started.
    pub uptime_ms: u64,
    /// Every node of the cluster as this one sees it.
    pub nodes: Vec<NodeStatus>,
    /// The shards with a replica here.
    pub shards: Vec<ShardStatus>,
    /// The node has restarted, and cannot serve its replicas of leaderless buckets yet.
    pub leaderless_loading: bool,
    /// How many replicas topics and new buckets have by default.
    pub default_replicas: u8,
    /// The disk has no room: writes are refused until some is free.
    pub disk_full: bool,
    /// How far shard time is ahead of the nodes' clocks, if that is more than a few seconds.
    pub time_ahead_ms: u64,
    /// Segment files of topics that were found to be damaged since the node started.
    pub damaged_segments: u64,
    /// How long the oldest expired key has waited for its deletion, in the shards that it leads.
    pub expiry_lag_ms: u64,
    /// Expired keys that it has deleted as a leader since it started.
    pub expired_keys: u64,
    /// Keys that it has evicted from caches as a leader since it started.
    pub evicted_keys: u64,
    /// The databases and buckets that have a size limit.
    pub caches: Vec<CacheStatus>,
    /// Rows that its range reads have visited since it started, deleted ones too.
    pub rows_visited: u64,
    /// Requests waiting.
    pub requests_waiting: u64,
    /// Bytes in memtables, row cache, journals of collections and histories for watchers; clients
    /// are told what the whole process takes, where the system knows that.
    pub memory_bytes: u64,
    /// Bytes in memtables that are in no table yet.
    pub unflushed_bytes: u64,
    /// These are so many that writes wait until some are written out.
    pub memtables_full: bool,
    /// How its disk keeps up.
    pub disk: DiskStatus,
    /// Ids that it made.
    pub ids: IdCounts,
}

impl Status {
    /// The state of an upgrade that is not finalized, and what the operator can do next.
    pub fn upgrade(&self) -> Option<(String, &'static str)> {
        let version = self.cluster_version.filter(|it| *it < base::ClusterVersion::LATEST)?;
        let outdated = self.nodes.iter().filter(|node| node.is_outdated);
        let outdated = Vec::from_iter(outdated.map(|node| node.node.to_string())).join(", ");
        Some(match outdated.is_empty() {
            true => (
                format!("the upgrade is not finalized, so nodes can go back to {version}"),
                "when you are sure of the new release, run: underpin upgrade finalize",
            ),
            false => (
                format!("the upgrade is under way, and {version} still runs on {outdated}"),
                "upgrade the remaining nodes, one at a time",
            ),
        })
    }
}

/// How a node's disk keeps up, and what is written to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskStatus {
    /// From 0 to 100: how much writers are slowed down. At 100 they wait.
    pub pressure: u8,
    /// Writes that were slowed down since the node started.
    pub paced_writes: u64,
    /// Bytes of the table files.
    pub tables_bytes: u64,
    /// About how many of those merging everything would free.
    pub garbage_bytes: u64,
    /// Sorted runs of table files.
    pub runs: u64,
    /// Bytes that flushes have written since the node started.
    pub flushed_bytes: u64,
    /// The same of merges.
    pub merged_bytes: u64,
    /// Bytes of rows that splits and merges of shards have copied from here since the node started.
    pub split_bytes: u64,
    /// What the scrubber has found in a table file, and what to do about it.
    pub damage: Option<String>,
}

/// A database or bucket with a size limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CacheStatus {
    /// The database or bucket.
    pub bucket: kv::Bucket,
    /// The bucket's name, or the database's number.
    pub name: String,
    /// Its limit.
    pub limit: state::keyspace::cache::CacheLimit,
    /// About how many bytes it has in the shards that this node leads.
    pub used_bytes: u64,
    /// Keys that this node has evicted from it as a leader since it started.
    pub evicted_keys: u64,
}

/// Ids that a node made for clients since it started, and what clocks did to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IdCounts {
    /// Ids handed out.
    pub made: u64,
    /// The furthest that one was ahead of the cluster's time, in milliseconds.
    pub borrowed_ms: u64,
    /// Requests that waited for the time to come.
    pub waited: u64,
    /// Requests refused since it was too far away.
    pub refused: u64,
}

/// How another node is, seen from here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// The node.
    pub node: NodeId,
    /// Its pinned incarnation, once the cluster knows it.
    pub incarnation: Incarnation,
    /// Its peer address.
    pub address: String,
    /// Where clients reach it, if it said so (RESP).
    pub client_address: String,
    /// Whether it is to have no votes.
    pub draining: bool,
    /// If so: in how many shards of buckets it may still vote; its copies without a leader count as one.
    pub shards_left: u64,
    /// Its zone; empty if it has none.
    pub zone: String,
    /// Whether it was heard of within a support period. This node itself: always.
    pub live: bool,
    /// Whether it has reported that its disk is full.
    pub disk_full: bool,
    /// Whether it has reported a damaged table file.
    pub is_damaged: bool,
    /// Whether it ran the previous release when it was last reached.
    pub is_outdated: bool,
    /// The wall clock's offset against this node's, in milliseconds.
    pub clock_offset_ms: Option<i64>,
}

/// How a shard is, seen from its replica here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardStatus {
    /// The shard.
    pub shard: ShardId,
    /// "meta", "kv", "tree" or "log".
    pub kind: &'static str,
    /// The replica here.
    pub replica: ReplicaId,
    /// "leader", "follower", "candidate", "learner".
    pub role: &'static str,
    /// The leader's node, if one is known.
    pub leader: Option<NodeId>,
    /// Raft's term.
    pub term: Term,
    /// The highest index known to be committed.
    pub commit: Index,
    /// The highest commit index that a leader has announced, which may be beyond the log here.
    pub leader_commit: Index,
    /// Whether this replica has applied what was committed when it first heard from a leader.
    pub has_caught_up: bool,
    /// Whether nothing depends on this replica yet: it belongs to a bucket's shard that is
    /// electing its first leader, or is being added to one.
    pub is_forming: bool,
    /// The highest index applied here.
    pub applied: Index,
    /// The highest index in the log here.
    pub last: Index,
    /// The first index in the log here.
    pub first: Index,
    /// Nodes whose replicas vote, as far as this one knows.
    pub voters: Vec<NodeId>,
    /// On the leader: each replica with its node, part ("voter", "learner") and matched index.
    pub replicas: Vec<(ReplicaId, NodeId, &'static str, Index)>,
    /// The newest hash mark: its index and the hash of all rows there.
    pub hash: Option<(Index, u64)>,
    /// Snapshots that others received from here whole, since the node started.
    pub snapshots_sent: u64,
    /// Snapshots that took the place of this replica's state, since the node started.
    pub snapshots_installed: u64,
}

/// A request that its client waits for, as `underpin top` shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unanswered {
    /// Its connection.
    pub conn: ConnId,
    /// The name of its listener.
    pub listener: &'static str,
    /// The client's address.
    pub address: String,
    /// The user, unless the client has not logged in.
    pub user: Option<Bytes>,
    /// The command, and its first key if that is known. It never has a value or a password.
    pub text: String,
    /// How long ago it began.
    pub age: Duration,
    /// What its connection holds of requests and replies.
    pub memory_bytes: usize,
}

/// A framed client protocol on one node: all of its connections. It is a state machine without
/// sockets: bytes in, requests out; answers in, bytes out. Its own commands about connections
/// (a list of clients, killing one) stay inside.
pub trait Gateway {
    /// A client connected from `address`.
    fn open(&mut self, now: Time, conn: ConnId, address: String);

    /// The address of this node that a client connected to.
    fn connected_to(&mut self, _conn: ConnId, _local: String) {}

    /// What a client asks belongs to this trace.
    fn trace(&mut self, _conn: ConnId, _context: trace::Context) {}

    /// Looks after what nobody sends, a few times a second: a connection that is silent for too long is
    /// to be closed.
    fn tend(&mut self, _now: Time) {}

    /// The users may have changed: ends whatever connections are doing that they no longer may.
    fn review_rights(&mut self, _now: Time, _out: &mut Vec<FromConn>) {}

    /// Consumes bytes that `conn` sent, as many as its credits allow, and pushes what they ask for
    /// onto `out`. Returns how many were consumed; the caller keeps the rest and offers it again,
    /// with or without more, after the connection's next answer and whenever its output was drained.
    fn receive(&mut self, now: Time, conn: ConnId, bytes: &[u8], out: &mut Vec<FromConn>) -> usize;

    /// A parser for the I/O thread of one connection, if the protocol has one.
    fn parse_ahead(&self) -> Option<parsed::ParseAhead> {
        None
    }

    /// The same as [`Gateway::receive`], given what that parser has found in `bytes`, and the node
    /// for what it can answer at once.
    fn receive_with(
        &mut self,
        now: Time,
        conn: ConnId,
        (bytes, _): (&[u8], Option<parsed::ParsedRead<'_>>),
        _: &mut dyn leader::Leader,
        out: &mut Vec<FromConn>,
    ) -> usize {
        self.receive(now, conn, bytes, out)
    }

    /// An answer to one of the requests.
    fn answer(&mut self, now: Time, answer: Answer, out: &mut Vec<FromConn>);

    /// Something for a connection that it did not ask for right now. A protocol without a word for such
    /// things lets it be.
    fn push(&mut self, _now: Time, _push: Push) {}

    /// Bytes to send to `conn`, to be drained by the caller as the socket takes them. Draining makes
    /// room for answers that wait, so the caller asks again until nothing is left. A gateway stops
    /// consuming input of a connection whose output is not drained.
    fn output(&mut self, conn: ConnId) -> Option<&mut bytes::BytesMut>;

    /// Connections that have new output or want to be closed since this was last asked.
    fn touched(&mut self) -> Vec<ConnId>;

    /// Whether `conn` is to be closed once its output is sent (QUIT, CLIENT KILL, a protocol error).
    fn closing(&self, conn: ConnId) -> bool;

    /// Whether `conn` is closing and its output was dropped. The caller then drops what it still holds
    /// of that output too, and does not wait for the client to read it.
    fn is_killed(&self, _conn: ConnId) -> bool {
        false
    }

    /// Whether `conn` waits for something to take. If its client sends no more then, it has left.
    fn is_blocked(&self, _conn: ConnId) -> bool {
        false
    }

    /// The connection is gone; its unanswered requests go on, and their answers are dropped.
    fn close(&mut self, conn: ConnId, out: &mut Vec<FromConn>);

    /// How many commands needed no request of their own since this was last asked.
    fn take_joined(&mut self) -> u64 {
        0
    }

    /// The oldest unanswered request of each connection that has one.
    fn unanswered(&self, _now: Time) -> Vec<Unanswered> {
        Vec::new()
    }

    /// The lines of Redis' `CLIENT LIST`.
    fn list_clients(&self, _now: Time) -> String {
        String::new()
    }

    /// Closes a connection at once, without its replies.
    fn kill(&mut self, _conn: ConnId) {}

    /// How many connections are open.
    fn connections(&self) -> usize;

    /// Adds what is known here of the clients to a reply that goes to somebody else than a client: to
    /// whoever asks by HTTP, say.
    fn complete(&self, _reply: &mut Reply) {}

    /// What a client is told that is turned away because the node has as many connections as it
    /// takes. It may be a client of any version of the protocol, and nothing of it was read.
    fn full(&self) -> &'static [u8] {
        b""
    }
}
