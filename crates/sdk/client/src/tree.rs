//! A client for ZooKeeper's protocol, which works with Underpin's coordination tree and with other
//! servers.
//!
//! It sends one request at a time, so a lost connection affects only the request in flight. To keep
//! ephemeral nodes after that, reconnect to the session with [`TreeClient::resume`] before it
//! expires.

mod copy;
mod session;

pub use copy::Lifetime;

use session::Session;
use std::collections::VecDeque;
use std::fmt;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use wire::zookeeper::jute::{Malformed, Reader, Writer};
use wire::zookeeper::op;

pub use wire::zookeeper::is_word_disabled;

/// An entry of a node's access control list, as in ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acl {
    /// 1 reads, 2 writes, 4 creates children, 8 deletes them, 16 changes this list.
    pub perms: i32,
    /// "world", "digest", "ip" …
    pub scheme: String,
    /// The identity within that scheme.
    pub id: String,
}

impl Acl {
    /// Everybody may do everything.
    pub fn open() -> Acl {
        Acl { perms: 31, scheme: "world".into(), id: "anyone".into() }
    }
}

/// A node's metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are ZooKeeper's")]
pub struct Stat {
    pub czxid: i64,
    pub mzxid: i64,
    pub ctime_ms: i64,
    pub mtime_ms: i64,
    pub version: i32,
    pub cversion: i32,
    pub aversion: i32,
    pub ephemeral_owner: i64,
    pub data_length: i32,
    pub num_children: i32,
    pub pzxid: i64,
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TreeError {
    /// No server was reachable or granted a session. It lists each endpoint with its failure.
    Unreachable(Vec<(String, String)>),
    /// The connection was lost, or no answer came in time: a change may or may not have been made.
    Lost(String),
    /// The server refused the request, with this ZooKeeper error code.
    Refused(i32),
}

impl fmt::Display for TreeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TreeError::Unreachable(tried) => {
                f.write_str("no server gave a session")?;
                tried.iter().try_for_each(|(endpoint, why)| write!(f, "; {endpoint}: {why}"))
            }
            TreeError::Lost(why) => write!(f, "the outcome is unknown: {why}"),
            TreeError::Refused(code) => write!(f, "refused with ZooKeeper's code {code}"),
        }
    }
}

impl std::error::Error for TreeError {}

/// The ZooKeeper error codes that callers handle.
pub mod code {
    /// The server has no such operation.
    pub const UNIMPLEMENTED: i32 = -6;
    /// There is no such node.
    pub const NO_NODE: i32 = -101;
    /// The access list does not allow it.
    pub const NO_AUTH: i32 = -102;
    /// The node has another version.
    pub const BAD_VERSION: i32 = -103;
    /// The node already exists.
    pub const NODE_EXISTS: i32 = -110;
    /// The node has children.
    pub const NOT_EMPTY: i32 = -111;
    /// The session has expired.
    pub const SESSION_EXPIRED: i32 = -112;
}

/// A node's lifetime, and whether a sequence number is appended to its path (`CreateMode`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Until it is deleted.
    Persistent = 0,
    /// As long as its session.
    Ephemeral = 1,
    /// Persistent, with a sequence number.
    PersistentSequential = 2,
    /// Ephemeral, with a sequence number.
    EphemeralSequential = 3,
}

/// An event of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// 1 created, 2 deleted, 3 data changed, 4 children changed.
    pub what: i32,
    /// The node's path.
    pub path: String,
}

/// A connection with its session.
#[derive(Debug)]
pub struct TreeClient {
    stream: TcpStream,
    /// Bytes that were received and not parsed yet.
    received: Vec<u8>,
    events: VecDeque<Event>,
    xid: i32,
    /// The longest wait for a reply.
    timeout: Duration,
    session: Session,
}

impl TreeClient {
    /// Connects to the first endpoint that grants a session. Each request waits at most `timeout`
    /// for its reply.
    pub fn open(endpoints: &[String], timeout: Duration) -> Result<TreeClient, TreeError> {
        TreeClient::join(&Session::new(endpoints, timeout), timeout)
    }

    /// Authenticates this connection.
    pub fn add_auth(&mut self, scheme: &str, proof: &str) -> Result<(), TreeError> {
        let write = |frame: &mut Writer| {
            frame.int(0);
            frame.string(scheme);
            frame.buffer(Some(proof.as_bytes()));
        };
        self.ask(op::AUTH, write, |_| Ok(()))
    }

    /// A node's data and stat. A node without data returns empty bytes.
    pub fn get(&mut self, path: &str) -> Result<(Vec<u8>, Stat), TreeError> {
        self.data(path).map(|(data, stat)| (data.unwrap_or_default(), stat))
    }

    /// A node's data, if it has any, and stat. ZooKeeper distinguishes null from empty data.
    pub fn data(&mut self, path: &str) -> Result<(Option<Vec<u8>>, Stat), TreeError> {
        self.ask(op::GET_DATA, at(path), |from| {
            Ok((from.buffer()?.map(|data| data.to_vec()), read_stat(from)?))
        })
    }

    /// A node's stat, if there is such a node.
    pub fn exists(&mut self, path: &str) -> Result<Option<Stat>, TreeError> {
        match self.ask(op::EXISTS, at(path), read_stat) {
            Ok(stat) => Ok(Some(stat)),
            Err(TreeError::Refused(code::NO_NODE)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The names of a node's children, in order.
    pub fn children(&mut self, path: &str) -> Result<Vec<String>, TreeError> {
        let mut names = self.ask(op::GET_CHILDREN, at(path), |from| {
            Ok(from.list(|from| from.string()?.ok_or(Malformed))?.unwrap_or_default())
        })?;
        names.sort();
        Ok(names)
    }

    /// A node's access list.
    pub fn acls(&mut self, path: &str) -> Result<Vec<Acl>, TreeError> {
        let write = |frame: &mut Writer| frame.string(path);
        self.ask(op::GET_ACL, write, |from| {
            let acl = |from: &mut Reader| {
                Ok(Acl {
                    perms: from.int()?,
                    scheme: from.string()?.unwrap_or_default(),
                    id: from.string()?.unwrap_or_default(),
                })
            };
            Ok(from.list(acl)?.unwrap_or_default())
        })
    }

    /// Creates a node, and returns its path.
    pub fn create(
        &mut self,
        path: &str,
        data: &[u8],
        acls: &[Acl],
        mode: Mode,
    ) -> Result<String, TreeError> {
        self.create_with(path, Some(data), acls, mode)
    }

    /// Like [`TreeClient::create`], but the data may be null.
    pub fn create_with(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acls: &[Acl],
        mode: Mode,
    ) -> Result<String, TreeError> {
        let write = |frame: &mut Writer| {
            frame.string(path);
            frame.buffer(data);
            write_acls(frame, acls);
            frame.int(mode as i32);
        };
        self.ask(op::CREATE, write, |from| from.string()?.ok_or(Malformed))
    }

    /// Sets a node's data if it has this version; −1 for any.
    pub fn set(&mut self, path: &str, data: &[u8], version: i32) -> Result<Stat, TreeError> {
        self.set_with(path, Some(data), version)
    }

    /// Like [`TreeClient::set`], but the data may be null.
    pub fn set_with(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
    ) -> Result<Stat, TreeError> {
        let write = |frame: &mut Writer| {
            frame.string(path);
            frame.buffer(data);
            frame.int(version);
        };
        self.ask(op::SET_DATA, write, read_stat)
    }

    /// Sets a node's access list.
    pub fn set_acls(&mut self, path: &str, acls: &[Acl]) -> Result<(), TreeError> {
        let write = |frame: &mut Writer| {
            frame.string(path);
            write_acls(frame, acls);
            frame.int(-1);
        };
        self.ask(op::SET_ACL, write, |_| Ok(()))
    }

    /// Raises the sequence number of a node's next sequential child to at least `next`. Only
    /// Underpin supports this. Other servers refuse it with [`code::UNIMPLEMENTED`] and close the
    /// connection.
    pub fn number(&mut self, path: &str, next: i32) -> Result<(), TreeError> {
        let write = |frame: &mut Writer| {
            frame.string(path);
            frame.int(next);
        };
        self.ask(op::NUMBER, write, |_| Ok(()))
    }

    /// Makes all later zxids greater than this one. Only a standby that is being promoted allows it.
    pub fn raise_zxid(&mut self, least: i64) -> Result<(), TreeError> {
        self.ask(op::RAISE_ZXID, |frame| frame.long(least), |_| Ok(()))
    }

    /// Deletes a node if it has this version; −1 for any.
    pub fn delete(&mut self, path: &str, version: i32) -> Result<(), TreeError> {
        let write = |frame: &mut Writer| {
            frame.string(path);
            frame.int(version);
        };
        self.ask(op::DELETE, write, |_| Ok(()))
    }

    /// Adds a persistent watch on a node, and with `below` also on all its descendants.
    pub fn watch(&mut self, path: &str, below: bool) -> Result<(), TreeError> {
        let write = |frame: &mut Writer| {
            frame.string(path);
            frame.int(below.into());
        };
        self.ask(op::ADD_WATCH, write, |_| Ok(()))
    }

    /// Takes the watch events that have been received so far.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.events.drain(..).collect()
    }

    /// Closes the session, which deletes its ephemeral nodes.
    pub fn close(mut self) -> Result<(), TreeError> {
        self.ask(op::CLOSE, |_| {}, |_| Ok(()))
    }

    /// Waits for the next watch event, without a time limit.
    pub fn next_event(&mut self) -> Result<Event, TreeError> {
        loop {
            if let Some(event) = self.event_within(self.timeout)? {
                return Ok(event);
            }
        }
    }

    fn ping(&mut self) -> Result<(), TreeError> {
        let mut out = Vec::new();
        let mut frame = Writer::frame(&mut out);
        frame.int(-2);
        frame.int(op::PING);
        drop(frame);
        self.stream.write_all(&out).map_err(|error| TreeError::Lost(error.to_string()))
    }

    fn ask<T>(
        &mut self,
        code: i32,
        write: impl FnOnce(&mut Writer),
        read: impl FnOnce(&mut Reader) -> Result<T, Malformed>,
    ) -> Result<T, TreeError> {
        self.xid += 1;
        let mut out = Vec::new();
        let mut frame = Writer::frame(&mut out);
        frame.int(self.xid);
        frame.int(code);
        write(&mut frame);
        drop(frame);
        self.stream.write_all(&out).map_err(|error| TreeError::Lost(error.to_string()))?;
        let deadline = Instant::now() + self.timeout;
        loop {
            let frame = self.frame(deadline).map_err(TreeError::Lost)?;
            let Some((xid, error, mut body)) = self.dispatch(frame).map_err(malformed)? else {
                continue;
            };
            if xid != self.xid {
                continue;
            }
            return match error {
                0 => read(&mut body).map_err(malformed),
                error => Err(TreeError::Refused(error)),
            };
        }
    }

    /// Queues a frame that is a watch event. For a reply, it returns the xid, the error code and
    /// the body.
    fn dispatch(&mut self, mut frame: Reader) -> Result<Option<(i32, i32, Reader)>, Malformed> {
        let (xid, _zxid, error) = (frame.int()?, frame.long()?, frame.int()?);
        if xid != -1 {
            return Ok(Some((xid, error, frame)));
        }
        let (what, _state) = (frame.int()?, frame.int()?);
        self.events.push_back(Event { what, path: frame.string()?.unwrap_or_default() });
        Ok(None)
    }

    /// The next frame.
    fn frame(&mut self, deadline: Instant) -> Result<Reader, String> {
        self.poll_frame(deadline)?.ok_or_else(|| TIMEOUT.into())
    }

    /// The next frame, or `None` if the deadline passes first.
    fn poll_frame(&mut self, deadline: Instant) -> Result<Option<Reader>, String> {
        let mut buffer = [0; 16 << 10];
        loop {
            if let Some((head, rest)) = self.received.split_first_chunk::<4>() {
                let length = u32::from_be_bytes(*head) as usize;
                if length > FRAME_BYTES_MAX {
                    return Err("this is no server of ZooKeeper's protocol".into());
                }
                if let Some(frame) = rest.get(..length) {
                    let frame = Reader::new(frame.to_vec().into());
                    self.received.drain(..4 + length);
                    return Ok(Some(frame));
                }
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(None);
            }
            self.stream.set_read_timeout(Some(left)).map_err(|error| error.to_string())?;
            match self.stream.read(&mut buffer) {
                Ok(0) => return Err("the server closed the connection".into()),
                Ok(bytes) => self.received.extend_from_slice(&buffer[..bytes]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) =>
                {
                    return Ok(None);
                }
                Err(error) => return Err(error.to_string()),
            }
        }
    }
}

const TIMEOUT: &str = "no answer in time";

/// The limit of a reply's size. A list of a million children takes a third of it.
const FRAME_BYTES_MAX: usize = 256 << 20;

fn malformed(_: Malformed) -> TreeError {
    TreeError::Lost("an answer that can't be read".into())
}

/// Writes the body of a request that reads a node without setting a watch.
fn at(path: &str) -> impl FnOnce(&mut Writer) {
    move |frame| {
        frame.string(path);
        frame.bool(false);
    }
}

fn write_acls(frame: &mut Writer, acls: &[Acl]) {
    frame.list(acls, |frame, acl| {
        frame.int(acl.perms);
        frame.string(&acl.scheme);
        frame.string(&acl.id);
    });
}

#[doc(hidden)]
pub fn read_stat(from: &mut Reader) -> Result<Stat, Malformed> {
    Ok(Stat {
        czxid: from.long()?,
        mzxid: from.long()?,
        ctime_ms: from.long()?,
        mtime_ms: from.long()?,
        version: from.int()?,
        cversion: from.int()?,
        aversion: from.int()?,
        ephemeral_owner: from.long()?,
        data_length: from.int()?,
        num_children: from.int()?,
        pzxid: from.long()?,
    })
}

/// Sends a four-letter command, such as `ruok`, and returns the server's text.
pub fn four_letters(endpoint: &str, word: &str, timeout: Duration) -> Result<String, String> {
    let text = |error: std::io::Error| error.to_string();
    let mut stream = crate::tcp::connect(endpoint, timeout).map_err(text)?;
    stream.set_read_timeout(Some(timeout)).map_err(text)?;
    stream.write_all(word.as_bytes()).map_err(text)?;
    let mut said = String::new();
    stream.read_to_string(&mut said).map_err(text)?;
    Ok(said)
}
