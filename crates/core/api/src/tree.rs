//! What connections to a coordination tree ask, and what they are told.

use state::tree::query::{Found, Notice, Query};
use state::tree::{Answer, By, Command, Error};

/// What is asked of this node's replica of the tree. A connection's first call joins a session or
/// asks for [`Call::Facts`]; its calls are carried out in the order of their numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// To log the command that gives the connection its session.
    Join {
        /// [`Command::Open`] or [`Command::Join`].
        command: Command,
        /// The client has seen this zxid: whoever has less must not serve it.
        seen: u64,
    },
    /// To log a command.
    Command(Command),
    /// To read, here and after whatever the connection asked for before.
    Query(By, Query),
    /// To wait until this node has what is committed now.
    Sync,
    /// Nothing: its session is there. Everything else that it asks for says so too.
    Ping,
    /// Nothing but who the connection is from now on, which decides what its watches tell it.
    Proven(By),
    /// How things are.
    Facts,
}

/// What a connection is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Of a command.
    Did(Answer),
    /// Of a query, with the zxid that was applied here.
    Found(u64, Result<Found, Error>),
    /// The zxid that is applied here.
    At(u64),
    /// How things are.
    Facts(Box<Facts>),
    /// The leader's word to the node that asked for a client; no client sees it.
    Logged {
        /// The stamp under which it was applied, or up to which everything was.
        at: u64,
        /// What the command answers, if there was one.
        answer: Option<Answer>,
    },
}

/// Something that a connection did not ask for right now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Told {
    /// What a watch saw.
    Event(Notice),
    /// The connection is over: its session has ended, or is another's, or this node has lost the
    /// others.
    Over,
}

/// How a node and its tree are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// Whether clients are served: it has its tree, and is in touch with who leads it.
    pub serving: bool,
    /// Since the node started.
    pub uptime_ms: u64,
    /// "leader" or "follower".
    pub mode: &'static str,
    /// The zxid that is applied.
    pub zxid: u64,
    /// Nodes of the tree.
    pub nodes: usize,
    /// Bytes of their paths and data.
    pub bytes: usize,
    /// Sessions that have not ended.
    pub sessions: usize,
    /// Nodes that are sessions'.
    pub ephemerals: Vec<(u64, String)>,
    /// Watches of this node's connections.
    pub watches: Vec<(base::ConnId, String)>,
    /// What the gateway adds.
    pub clients: Clients,
}

impl Facts {
    /// What monitoring asks for, by ZooKeeper's names.
    pub fn numbers(&self) -> [(&'static str, u64); 12] {
        let (clients, traffic) = (&self.clients, &self.clients.traffic);
        [
            ("min_latency", traffic.ms_min.unwrap_or(0)),
            ("max_latency", traffic.ms_max),
            ("packets_received", traffic.received),
            ("packets_sent", traffic.sent),
            ("num_alive_connections", clients.conns.len() as u64),
            ("outstanding_requests", clients.outstanding() as u64),
            ("znode_count", self.nodes as u64),
            ("watch_count", self.watches.len() as u64),
            ("ephemerals_count", self.ephemerals.len() as u64),
            ("global_sessions", self.sessions as u64),
            ("approximate_data_size", self.bytes as u64),
            ("uptime", self.uptime_ms),
        ]
    }
}

/// How the clients of a node are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Clients {
    /// What is said of the version.
    pub version: String,
    /// Where they connect.
    pub port: u16,
    /// Their sessions may be silent for 2 to 20 times this.
    pub tick_ms: u32,
    /// Whether everybody may know who they are and where they watch.
    pub shown: bool,
    /// What went to and fro since the node started, or since it was counted again.
    pub traffic: Traffic,
    /// Those that are connected, by their connections.
    pub conns: Vec<Client>,
}

impl Clients {
    /// Requests that are not answered.
    pub fn outstanding(&self) -> usize {
        self.conns.iter().map(|client| client.waiting).sum()
    }

    /// The session of a connection, or 0.
    pub fn session(&self, conn: base::ConnId) -> u64 {
        let place = self.conns.binary_search_by_key(&conn, |client| client.conn);
        place.map_or(0, |place| self.conns[place].session)
    }
}

/// A client that is connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// Its connection.
    pub conn: base::ConnId,
    /// From where.
    pub address: String,
    /// Its session; 0 if it has none yet.
    pub session: u64,
    /// So long that may be silent.
    pub timeout_ms: u32,
    /// Requests that are not answered.
    pub waiting: usize,
    /// What went to and fro.
    pub traffic: Traffic,
}

/// Frames that came and went, and how long answers took.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Frames that came.
    pub received: u64,
    /// Answers.
    pub sent: u64,
    /// How long all of these took together.
    pub ms: u64,
    /// The shortest; `None` without answers.
    pub ms_min: Option<u64>,
    /// The longest.
    pub ms_max: u64,
}

impl Traffic {
    /// One more answer.
    pub fn answered(&mut self, took_ms: u64) {
        self.sent += 1;
        self.ms += took_ms;
        self.ms_min = Some(self.ms_min.map_or(took_ms, |least| least.min(took_ms)));
        self.ms_max = self.ms_max.max(took_ms);
    }

    /// How long an answer took on average.
    pub fn ms_average(&self) -> f64 {
        self.ms as f64 / self.sent.max(1) as f64
    }
}
