//! The coordination tree: nodes with data, children and access lists; sessions; and what a committed
//! command does to them, as ZooKeeper does it (programmer's guide; 3.8.0 where versions differ).
//!
//! [`Tree::apply`] carries a command out and says what to answer, which rows change and which events
//! watches may wait for. Every command takes the next *zxid*, also one that fails, and is checked here
//! alone. ZooKeeper checks before it logs, so its servers can disagree. The tree is a copy in memory of
//! its rows ([`row`]), so that reads ([`query`]) need no disk; most nodes were never changed, have no
//! children and belong to nobody, and take 56 bytes.
//!
//! A session begins and ends by a command, and so does coming back to it: from that stamp on an earlier
//! connection is refused anywhere, and an end of the session that was decided before is void. That it is
//! still wanted is nobody's business here: who leads the shard hears of it, and logs its end when it has
//! been silent for too long.

pub mod acl;
mod apply;
pub mod expiry;
mod pack;
pub mod path;
pub mod query;
mod quota;
pub mod row;
#[cfg(test)]
mod tests;

use acl::{Acl, Acls, Id};
use base::Bytes;
use path::Key;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Why something was not done. The numbers are ZooKeeper's (`KeeperException.Code`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i32)]
pub enum Error {
    /// An operation of a transaction was not looked at, since one before it failed.
    Inconsistency = -2,
    /// The request can't be read.
    Marshalling = -5,
    /// There is no such operation here.
    Unimplemented = -6,
    /// It was not done: there is no time or no room for it now.
    Timeout = -7,
    /// A path that can't be, or that nobody may change; a mode or a time to live out of range.
    BadArguments = -8,
    /// No such node.
    NoNode = -101,
    /// The node's list does not allow it.
    NoAuth = -102,
    /// The node has another version.
    BadVersion = -103,
    /// The parent is a session's node.
    NoChildrenForEphemerals = -108,
    /// There is such a node.
    NodeExists = -110,
    /// The node has children.
    NotEmpty = -111,
    /// The session has ended.
    SessionExpired = -112,
    /// No such access list.
    InvalidAcl = -114,
    /// Who it is could not be proven.
    AuthFailed = -115,
    /// The session has another connection by now.
    SessionMoved = -118,
    /// No such watch.
    NoWatcher = -121,
    /// The cluster's members are not changed in this way.
    ReconfigDisabled = -123,
    /// A quota would be exceeded.
    QuotaExceeded = -125,
}

impl Error {
    const ALL: [Error; 18] = [
        Error::Inconsistency,
        Error::Marshalling,
        Error::Unimplemented,
        Error::Timeout,
        Error::BadArguments,
        Error::NoNode,
        Error::NoAuth,
        Error::BadVersion,
        Error::NoChildrenForEphemerals,
        Error::NodeExists,
        Error::NotEmpty,
        Error::SessionExpired,
        Error::InvalidAcl,
        Error::AuthFailed,
        Error::SessionMoved,
        Error::NoWatcher,
        Error::ReconfigDisabled,
        Error::QuotaExceeded,
    ];
}

/// How a node lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Owner {
    /// Until it is deleted.
    Nobody,
    /// As long as a session.
    Session(u64),
    /// Until it has no children any more.
    Children,
    /// Until it has had no children and was not changed for so many milliseconds.
    Time(u64),
}

/// A node. There may be millions, of which most are as they were created.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Node {
    data: Option<Arc<[u8]>>,
    acls: Acls,
    czxid: u64,
    ctime_ms: u64,
    /// Nothing, as long as it is what [`Life::begun`] says.
    life: Option<Box<Life>>,
}

/// What a node that belongs to nobody gets only when it or its children change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Life {
    owner: Owner,
    mzxid: u64,
    pzxid: u64,
    mtime_ms: u64,
    version: i32,
    aversion: i32,
    /// How many children were ever created: the next one's number, if it wants one.
    created: i32,
    children: u32,
}

impl Life {
    /// Of a node that was just created.
    fn begun(owner: Owner, zxid: u64, now_ms: u64) -> Life {
        let (mzxid, pzxid, mtime_ms) = (zxid, zxid, now_ms);
        Life { owner, mzxid, pzxid, mtime_ms, version: 0, aversion: 0, created: 0, children: 0 }
    }
}

/// What is told of a node beside its data (`org.apache.zookeeper.data.Stat`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Stat {
    /// The zxid that created it.
    pub czxid: u64,
    /// The zxid that set its data.
    pub mzxid: u64,
    /// When it was created, in milliseconds since the Unix epoch.
    pub ctime_ms: u64,
    /// When its data was set.
    pub mtime_ms: u64,
    /// How often its data was set.
    pub version: i32,
    /// How often children came and went.
    pub cversion: i32,
    /// How often its access list was set.
    pub aversion: i32,
    /// The session whose node it is, or 0.
    pub ephemeral_owner: u64,
    /// Bytes of its data.
    pub data_length: u32,
    /// Its children.
    pub num_children: u32,
    /// The zxid that last created or deleted a child.
    pub pzxid: u64,
}

impl Node {
    fn new(data: Option<Arc<[u8]>>, acls: Acls, czxid: u64, ctime_ms: u64, life: Life) -> Node {
        let is_begun = life == Life::begun(Owner::Nobody, czxid, ctime_ms);
        Node { data, acls, czxid, ctime_ms, life: (!is_begun).then(|| Box::new(life)) }
    }

    fn life(&self) -> Life {
        let begun = || Life::begun(Owner::Nobody, self.czxid, self.ctime_ms);
        self.life.as_deref().copied().unwrap_or_else(begun)
    }

    /// To be changed.
    fn life_mut(&mut self) -> &mut Life {
        let life = self.life();
        self.life.get_or_insert_with(|| Box::new(life))
    }

    fn stat(&self) -> Stat {
        let life = self.life();
        Stat {
            czxid: self.czxid,
            mzxid: life.mzxid,
            ctime_ms: self.ctime_ms,
            mtime_ms: life.mtime_ms,
            version: life.version,
            // Each child that was created is there or was deleted.
            cversion: life.created.wrapping_mul(2).wrapping_sub(life.children as i32),
            aversion: life.aversion,
            ephemeral_owner: if let Owner::Session(session) = life.owner { session } else { 0 },
            data_length: self.data.as_ref().map_or(0, |data| data.len() as u32),
            num_children: life.children,
            pzxid: life.pzxid,
        }
    }
}

/// What clients hold on to: ephemeral nodes live as long as it does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// So many milliseconds it may be silent.
    pub timeout_ms: u32,
    /// Whoever comes back to it must know this.
    pub password: [u8; 16],
    /// Its connection: the stamp under which that joined. What earlier ones still ask for is refused.
    pub at: u64,
    nodes: BTreeSet<Key>,
}

/// Somebody who wants something: a session, and who it has proven to be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct By {
    /// The session.
    pub session: u64,
    /// Which of its connections.
    pub at: u64,
    /// That connection's ids.
    pub ids: Arc<[Id]>,
    /// Hard quotas are counted for it and don't bind it, as ZooKeeper does unless it is told to.
    pub exceeds: bool,
}

/// Which operation creates a node; they differ in what they can create and in what they answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Form {
    /// `create`: answers the path.
    Plain,
    /// `create2`: answers the stat too.
    WithStat,
    /// `createContainer`.
    Container,
    /// `createTTL`.
    Ttl,
}

/// An operation on one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// Creates it.
    Create {
        /// By which operation.
        form: Form,
        /// Where.
        path: String,
        /// With this data.
        data: Option<Bytes>,
        /// And this list.
        acls: Vec<Acl>,
        /// ZooKeeper's `CreateMode`: 0 persistent, 1 ephemeral, 2 and 3 the same with a number, 4 a
        /// container, 5 and 6 with a time to live.
        mode: i32,
        /// The time to live in milliseconds; −1 if it has none.
        ttl_ms: i64,
    },
    /// Deletes it.
    Delete {
        /// Where.
        path: String,
        /// If it has this version; −1 for any.
        version: i32,
    },
    /// Sets its data.
    SetData {
        /// Where.
        path: String,
        /// To this.
        data: Option<Bytes>,
        /// If it has this version; −1 for any.
        version: i32,
    },
    /// Sets its access list.
    SetAcl {
        /// Where.
        path: String,
        /// To this.
        acls: Vec<Acl>,
        /// If it has this version of it; −1 for any.
        version: i32,
    },
    /// Does nothing if the node has this version, or else keeps a transaction from being done.
    Check {
        /// Where.
        path: String,
        /// The version; −1 for any.
        version: i32,
    },
    /// The next child that wants a number gets at least this one: a node that was copied goes on where
    /// the other one was. Whoever may create children could do the same by creating as many.
    Number {
        /// Where.
        path: String,
        /// The number.
        next: i32,
    },
}

/// A command of the tree's log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// An operation by itself.
    One(By, Op),
    /// All of them or none.
    Multi(By, Vec<Op>),
    /// Opens a session.
    Open {
        /// So many milliseconds it may be silent.
        timeout_ms: u32,
        /// Whoever comes back to it must know this.
        password: [u8; 16],
    },
    /// A connection comes back to a session. Takes no zxid.
    Join {
        /// The session.
        session: u64,
        /// What it must know.
        password: [u8; 16],
        /// So many milliseconds it may be silent from now on.
        timeout_ms: u32,
    },
    /// Ends a session, unless it has ended or has another connection by now.
    Close {
        /// The session.
        session: u64,
        /// Its connection, as whoever ends it knows it.
        at: u64,
    },
    /// Deletes the nodes among these whose time has come.
    Reap {
        /// Where they are.
        paths: Vec<String>,
    },
    /// Takes a zxid for a request that is refused before anybody looks at the tree.
    Skip,
    /// Takes at least this zxid. Only a closed cluster takes it.
    RaiseZxid(u64),
}

impl Command {
    /// About how much work applying it is, next to a `SET` of few bytes.
    pub fn cost(&self) -> usize {
        match self {
            Command::Multi(_, ops) => 1 + ops.len(),
            Command::Reap { paths } => 1 + paths.len(),
            _ => 1,
        }
    }

    /// Whether it may take more space than it frees. Sessions pass: without one nothing can be deleted.
    pub fn grows(&self) -> bool {
        let grows = |op: &Op| !matches!(op, Op::Delete { .. } | Op::Check { .. });
        match self {
            Command::One(_, op) => grows(op),
            Command::Multi(_, ops) => ops.iter().any(grows),
            _ => false,
        }
    }

    /// Bytes of paths, data and lists in it, about.
    pub fn bytes(&self) -> usize {
        match self {
            Command::One(by, op) => by.bytes() + op.bytes(),
            Command::Multi(by, ops) => by.bytes() + ops.iter().map(Op::bytes).sum::<usize>(),
            Command::Reap { paths } => paths.iter().map(|path| 2 + path.len()).sum(),
            _ => 0,
        }
    }
}

impl By {
    /// Bytes of its ids, about.
    pub fn bytes(&self) -> usize {
        self.ids.iter().map(Id::bytes).sum()
    }
}

impl Op {
    fn bytes(&self) -> usize {
        let data = |data: &Option<Bytes>| data.as_ref().map_or(0, Bytes::len);
        let acls = |acls: &[Acl]| acls.iter().map(|acl| 8 + acl.id.bytes()).sum::<usize>();
        const ITSELF: usize = 24;
        ITSELF
            + match self {
                Op::Create { path, data: bytes, acls: list, .. } => {
                    path.len() + data(bytes) + acls(list)
                }
                Op::SetData { path, data: bytes, .. } => path.len() + data(bytes),
                Op::SetAcl { path, acls: list, .. } => path.len() + acls(list),
                Op::Delete { path, .. } | Op::Check { path, .. } | Op::Number { path, .. } => {
                    path.len()
                }
            }
    }
}

/// What a command did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// A node was created, here.
    Created(String, Option<Stat>),
    /// A node was changed.
    Set(Stat),
    /// Done, with nothing to say.
    Nothing,
    /// Of a transaction: what each operation did. If one failed none was done, and the others
    /// say 0 before it and [`Error::Inconsistency`] after it.
    Multi(Vec<Result<Done, Option<Error>>>),
    /// A connection has a session now, and is known there as `at`.
    Joined {
        /// The session.
        session: u64,
        /// The connection.
        at: u64,
    },
}

/// What a command answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// Its place in the order of all commands.
    pub zxid: u64,
    /// What it did.
    pub result: Result<Done, Error>,
}

impl Answer {
    /// Bytes of paths and stats in it, about.
    pub fn bytes(&self) -> usize {
        self.result.as_ref().map_or(0, Done::bytes)
    }
}

impl Done {
    fn bytes(&self) -> usize {
        const STAT: usize = 68;
        match self {
            Done::Created(path, _) => path.len() + STAT,
            Done::Set(_) => STAT,
            Done::Multi(results) => results.iter().flatten().map(|done| 4 + done.bytes()).sum(),
            Done::Nothing | Done::Joined { .. } => 16,
        }
    }
}

/// A node to which something happened, and who may hear of it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Subject {
    /// Where it is, or was.
    pub path: String,
    /// Its access list.
    pub acls: Acls,
    /// Its parent's.
    pub above: Acls,
}

/// What happened to a node, for which watches may wait, or to a session.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// It is there now. Its parent has other children.
    Created(Subject),
    /// It is gone. Its parent has other children.
    Deleted(Subject),
    /// Its data was set.
    Changed(Subject),
    /// A session has a connection; those before are over.
    Joined {
        /// The session.
        session: u64,
        /// The connection.
        at: u64,
    },
    /// A session has ended.
    Ended(u64),
}

/// The tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tree {
    /// Each by itself, since the map's own blocks are half empty.
    nodes: BTreeMap<Key, Box<Node>>,
    sessions: BTreeMap<u64, Session>,
    /// Nodes that end by themselves.
    mortal: BTreeSet<Key>,
    /// Bytes of all paths and data, since monitoring asks for them again and again.
    bytes: usize,
    zxid: u64,
}

impl Default for Tree {
    /// A tree as it is before any command: with ZooKeeper's own nodes.
    fn default() -> Tree {
        let node = |acls, aversion, children| {
            let life = Life { aversion, children, ..Life::begun(Owner::Nobody, 0, 0) };
            Node::new(Some([].into()), acls, 0, 0, life)
        };
        let open = acl::anyone(acl::ALL);
        let nodes = [
            ("/", node(open.clone(), 0, 1)),
            ("/zookeeper", node(open.clone(), 0, 2)),
            ("/zookeeper/config", node(acl::anyone(acl::READ), -1, 0)),
            (quota::ROOT, node(open, 0, 0)),
        ];
        let key = |path| Key::of(path).expect("it has a slash");
        Tree {
            bytes: nodes.iter().map(|(path, _)| path.len()).sum(),
            nodes: nodes.into_iter().map(|(path, node)| (key(path), Box::new(node))).collect(),
            sessions: BTreeMap::new(),
            mortal: BTreeSet::new(),
            zxid: 0,
        }
    }
}

/// Bytes of a node's path and data, if it is there.
fn bytes_of(key: &Key, node: Option<&Node>) -> usize {
    let data = |node: &Node| node.data.as_ref().map_or(0, |data| data.len());
    node.map_or(0, |node| key.as_bytes().len() + data(node))
}

/// Nodes that are always there, and whose parents are not asked.
fn is_special(path: &str) -> bool {
    matches!(path, "/" | "/zookeeper" | "/zookeeper/config" | quota::ROOT)
}

impl Tree {
    /// The zxid of the newest command.
    pub fn zxid(&self) -> u64 {
        self.zxid
    }

    /// How many nodes there are.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// A session, if it has not ended.
    pub fn session(&self, session: u64) -> Option<&Session> {
        self.sessions.get(&session)
    }

    /// All sessions.
    pub fn sessions(&self) -> impl Iterator<Item = (u64, &Session)> {
        self.sessions.iter().map(|(id, session)| (*id, session))
    }

    fn node(&self, path: &str) -> Result<&Node, Error> {
        let node = Key::of(path).and_then(|key| self.nodes.get(&key));
        node.map(Box::as_ref).ok_or(Error::NoNode)
    }
}
