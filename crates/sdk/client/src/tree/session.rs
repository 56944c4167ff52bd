//! Sessions that outlive their connection, for clients with ephemeral nodes.
//!
//! A session expires only when the servers have not heard from it for its timeout. After a lost
//! connection, [`TreeClient::resume`] reconnects and reports whether the session still exists.

use super::{Event, TIMEOUT, TreeClient, TreeError, malformed, read_stat};
use crate::tree::{Stat, code};
use std::collections::VecDeque;
use std::io::Write as _;
use std::net::TcpStream;
use std::time::{Duration, Instant};
use wire::zookeeper::jute::{Malformed, Reader, Writer};
use wire::zookeeper::{Connect, op};

/// A session as its servers know it.
#[derive(Clone, Debug)]
pub(super) struct Session {
    endpoints: Vec<String>,
    /// 0 before there is one.
    id: i64,
    password: Vec<u8>,
    timeout: Duration,
}

impl Session {
    /// A session that has yet to be requested.
    pub fn new(endpoints: &[String], timeout: Duration) -> Session {
        Session { endpoints: endpoints.to_vec(), id: 0, password: vec![0; 16], timeout }
    }
}

/// Why an endpoint gave no connection to a session.
enum Failed {
    /// The session has expired.
    Expired,
    /// This endpoint failed, but another may succeed.
    Here(String),
}

impl TreeClient {
    /// Opens a session with a timeout of about `lasting`; the server decides the actual
    /// [`TreeClient::session_timeout`]. Requests time out after a third of that, which leaves time
    /// to retry them.
    pub fn open_session(endpoints: &[String], lasting: Duration) -> Result<TreeClient, TreeError> {
        let mut client = TreeClient::join(&Session::new(endpoints, lasting), lasting / 3)?;
        client.timeout = client.session.timeout / 3;
        Ok(client)
    }

    /// A session over a connection that leads to a server. It cannot be resumed.
    pub fn over(stream: TcpStream, timeout: Duration) -> Result<TreeClient, TreeError> {
        greet_over(stream, &Session::new(&[], timeout), timeout).map_err(|failed| match failed {
            Failed::Expired => TreeError::Refused(code::SESSION_EXPIRED),
            Failed::Here(why) => TreeError::Lost(why),
        })
    }

    /// How long the session lasts after the server has last heard from it.
    pub fn session_timeout(&self) -> Duration {
        self.session.timeout
    }

    /// Reconnects to the session after a lost connection. Returns `false` if it has expired, which
    /// has deleted its ephemeral nodes. Watches do not survive a lost connection.
    pub fn resume(&mut self) -> Result<bool, TreeError> {
        match TreeClient::join(&self.session, self.timeout) {
            Ok(client) => {
                *self = TreeClient { timeout: self.timeout, ..client };
                Ok(true)
            }
            Err(TreeError::Refused(code::SESSION_EXPIRED)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Connects to the first endpoint that resumes the session, or grants a new one.
    pub(super) fn join(session: &Session, patience: Duration) -> Result<TreeClient, TreeError> {
        let mut tried = Vec::new();
        for endpoint in &session.endpoints {
            match greet(endpoint, session, patience) {
                Ok(client) => return Ok(client),
                Err(Failed::Expired) => return Err(TreeError::Refused(code::SESSION_EXPIRED)),
                Err(Failed::Here(why)) => tried.push((endpoint.clone(), why)),
            }
        }
        Err(TreeError::Unreachable(tried))
    }

    /// Like [`TreeClient::exists`], and sets a watch for the node's creation or next change.
    pub fn exists_watched(&mut self, path: &str) -> Result<Option<Stat>, TreeError> {
        let write = |frame: &mut Writer| {
            frame.string(path);
            frame.bool(true);
        };
        match self.ask(op::EXISTS, write, read_stat) {
            Ok(stat) => Ok(Some(stat)),
            Err(TreeError::Refused(code::NO_NODE)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Waits up to `limit` for the next watch event, and keeps the session alive meanwhile.
    pub fn event_within(&mut self, limit: Duration) -> Result<Option<Event>, TreeError> {
        let mut heard = Instant::now();
        let end = heard + limit;
        loop {
            if let Some(event) = self.events.pop_front() {
                return Ok(Some(event));
            }
            let now = Instant::now();
            if now >= end {
                return Ok(None);
            }
            match self.poll_frame(end.min(now + self.timeout / 3)).map_err(TreeError::Lost)? {
                Some(frame) => {
                    heard = Instant::now();
                    self.dispatch(frame).map_err(malformed)?;
                }
                // A live server answers pings, so a long silence means that the connection is lost.
                None if heard.elapsed() < self.timeout => self.ping()?,
                None => return Err(TreeError::Lost(TIMEOUT.into())),
            }
        }
    }
}

/// Connects, and asks for the session or for a new one.
fn greet(endpoint: &str, session: &Session, patience: Duration) -> Result<TreeClient, Failed> {
    let stream = crate::tcp::connect(endpoint, patience);
    greet_over(stream.map_err(|error| Failed::Here(error.to_string()))?, session, patience)
}

fn greet_over(
    stream: TcpStream,
    session: &Session,
    patience: Duration,
) -> Result<TreeClient, Failed> {
    let failed = |error: std::io::Error| Failed::Here(error.to_string());
    stream.set_nodelay(true).map_err(failed)?;
    let (received, events) = (Vec::new(), VecDeque::new());
    let session = session.clone();
    let mut client = TreeClient { stream, received, events, xid: 0, timeout: patience, session };
    let mut hello = Vec::new();
    let timeout_ms = i32::try_from(client.session.timeout.as_millis()).unwrap_or(i32::MAX);
    let (session, password) = (client.session.id as u64, client.session.password.clone());
    Connect { session, password, ..Connect::new(timeout_ms) }.write(&mut hello);
    client.stream.write_all(&hello).map_err(failed)?;
    let answer = client.frame(Instant::now() + patience).map_err(Failed::Here)?;
    match granted(answer) {
        Ok((0, ..)) | Err(Malformed) if client.session.id == 0 => {
            Err(Failed::Here("it gave no session".into()))
        }
        Ok((0, ..)) => Err(Failed::Expired),
        Ok((id, timeout, password)) => {
            client.session = Session { id, timeout, password, ..client.session };
            Ok(client)
        }
        Err(Malformed) => Err(Failed::Here("its greeting can't be read".into())),
    }
}

/// A session's id, its timeout and its password.
fn granted(mut answer: Reader) -> Result<(i64, Duration, Vec<u8>), Malformed> {
    answer.int()?;
    let timeout = Duration::from_millis(u64::try_from(answer.int()?).map_err(|_| Malformed)?);
    Ok((answer.long()?, timeout, answer.buffer()?.unwrap_or_default().to_vec()))
}
