//! One socket to one endpoint: bytes out, replies in, each with a deadline.

use crate::level::Level;
use crate::options::Options;
use crate::silent;
use crate::stream::{self, SCHEME, Stream};
use resp_client::Command;
use resp_client::error::{ErrorCode, ErrorReason, Verdict, verdict};
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};
use wire::resp::{Replies, Value};

/// A connection whose replies match its requests in order. That no longer holds after a failure, so
/// its owner then drops it.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    /// Bytes received and not yet read as replies.
    received: Replies,
    /// Its endpoint and the client's options, if there are other endpoints to fail over to.
    failover: Option<Box<(String, Options)>>,
}

/// How far a lost request got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Lost {
    /// It was not sent completely, so the server cannot have executed it.
    BeforeSent(String),
    /// It was sent completely, but no complete reply came.
    AfterSent(String),
    /// It was sent completely, but the deadline passed before a complete reply came.
    TimedOut,
}

impl Lost {
    /// The cause in a few plain words.
    pub fn into_reason(self) -> String {
        match self {
            Lost::BeforeSent(reason) | Lost::AfterSent(reason) => reason,
            Lost::TimedOut => TIMEOUT.into(),
        }
    }
}

/// Why an endpoint can't be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Unusable {
    /// The connection or its handshake failed.
    Unreachable(String),
    /// The login is missing or wrong, or lacks a permission.
    Denied(String),
}

impl Connection {
    /// Connects, authenticates, selects the bucket and sets the consistency level.
    pub fn open(
        endpoint: &str,
        options: &Options,
        bucket: u8,
        level: Level,
        deadline: Instant,
    ) -> Result<Connection, Unusable> {
        let connected_by = deadline.min(Instant::now() + options.connect_timeout);
        let stream = reach(endpoint, options, connected_by).map_err(Unusable::Unreachable)?;
        let failover =
            (options.endpoints.len() > 1).then(|| (endpoint.into(), options.clone()).into());
        let mut connection = Connection { stream, received: Replies::default(), failover };
        if let Some(login) = &options.login() {
            match connection.ask(login, deadline)? {
                // A client with a password may also use a cluster that requires none.
                Value::Error(text)
                    if ErrorReason::of(&text) == Some(ErrorReason::NoPasswordConfigured) => {}
                reply => check_greeting(reply)?,
            }
        }
        if let (Some(user), None) = (&options.user, options.login()) {
            connection.confirm_user(user, deadline)?;
        }
        if let Some(name) = &options.name {
            connection.ask(&Command::read(["CLIENT", "SETNAME", name]), deadline)?;
        }
        let number = (bucket != 0).then(|| bucket.to_string());
        if let Some(bucket) = options.made.as_ref().or(number.as_ref()) {
            let select = match bucket.starts_with('_') {
                true => Command::read(["UNDERPIN.BUCKET", "SYSTEM", "SELECT", bucket]),
                false => Command::read(["SELECT", bucket]),
            };
            connection.greet(&select, deadline)?;
        }
        if level.remembers() {
            // What the previous connection had seen is lost, but a strong read sees at least as
            // much.
            connection.greet(&Command::read(["EXISTS", ""]), deadline)?;
        }
        if let Some(words) = level.words() {
            connection.greet(&Command::read(words), deadline)?;
        }
        Ok(connection)
    }

    /// Whether an endpoint neither answers nor refuses before the deadline.
    pub fn is_silent(endpoint: &str, options: &Options, deadline: Instant) -> bool {
        // This command needs no login.
        let answered = reach(endpoint, options, deadline).is_ok_and(|stream| {
            let mut connection =
                Connection { stream, received: Replies::default(), failover: None };
            connection.ask(&Command::read(["QUIT"]), deadline).is_ok()
        });
        !answered && Instant::now() + EARLY >= deadline
    }

    /// Logs in as `user` unless the client certificate has already done so.
    fn confirm_user(&mut self, user: &str, deadline: Instant) -> Result<(), Unusable> {
        match self.ask(&Command::read(["ACL", "WHOAMI"]), deadline)? {
            // The connection is logged in, but its user may not ask for its own name.
            Value::Error(text) if ErrorCode::of(&text) == ErrorCode::NoPerm => Ok(()),
            name if name.text() == Some(user) => Ok(()),
            _ => self.greet(&Command::read(["AUTH", user, ""]), deadline),
        }
    }

    fn greet(&mut self, command: &Command, deadline: Instant) -> Result<(), Unusable> {
        check_greeting(self.ask(command, deadline)?)
    }

    /// Sends a command that sets up the connection, and returns its reply.
    pub fn ask(&mut self, command: &Command, deadline: Instant) -> Result<Value, Unusable> {
        let mut bytes = Vec::new();
        command.encode(&[], &mut bytes);
        let reply = self.send(&bytes, deadline).and_then(|()| self.receive_unless_silent(deadline));
        reply.map_err(|lost| Unusable::Unreachable(lost.into_reason()))
    }

    /// Sends `bytes`, which are whole requests.
    pub fn send(&mut self, bytes: &[u8], deadline: Instant) -> Result<(), Lost> {
        // A node that stops gracefully closes its connections after answering. A request on such a
        // connection would have an unknown outcome.
        if self.is_closed().map_err(before_sent)? {
            return Err(Lost::BeforeSent(CLOSED.into()));
        }
        // The server executes a request only after its last byte has arrived. So if the write stops
        // early, its last request was certainly not executed.
        let mut rest = bytes;
        while !rest.is_empty() {
            let left = left(deadline).ok_or_else(|| Lost::BeforeSent(TIMEOUT.into()))?;
            self.stream.socket().set_write_timeout(Some(left)).map_err(before_sent)?;
            match self.stream.write(rest) {
                Ok(0) => return Err(Lost::BeforeSent(CLOSED.into())),
                Ok(sent) => rest = &rest[sent..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(before_sent(error)),
            }
        }
        Ok(())
    }

    /// Whether the server has closed the connection, and all its data has been read.
    fn is_closed(&self) -> std::io::Result<bool> {
        let socket = self.stream.socket();
        socket.set_nonblocking(true)?;
        let closed = matches!(socket.peek(&mut [0]), Ok(0));
        socket.set_nonblocking(false)?;
        Ok(closed)
    }

    /// Like [`Connection::receive`], but gives up early if the node is [`silent`]. It is for
    /// requests that can be retried elsewhere.
    pub fn receive_unless_silent(&mut self, deadline: Instant) -> Result<Value, Lost> {
        while let Some(patience) = self.failover.as_ref().map(|it| it.1.connect_timeout) {
            match self.receive(deadline.min(Instant::now() + patience)) {
                Err(Lost::TimedOut) if Instant::now() < deadline => {}
                reply => return reply,
            }
            if self.failover.as_ref().is_some_and(|it| silent::check(&it.0, &it.1, deadline)) {
                return self.receive(Instant::now() + EARLY);
            }
        }
        self.receive(deadline)
    }

    /// The next reply.
    pub fn receive(&mut self, deadline: Instant) -> Result<Value, Lost> {
        let mut buffer = [0; 16 << 10];
        loop {
            let reply = self.received.next_reply();
            let reply =
                reply.map_err(|why| Lost::AfterSent(format!("not a RESP server: {why}")))?;
            if let Some(value) = reply {
                return Ok(value);
            }
            let left = left(deadline).ok_or(Lost::TimedOut)?;
            self.stream.socket().set_read_timeout(Some(left)).map_err(after_sent)?;
            match self.stream.read(&mut buffer) {
                Ok(0) => return Err(Lost::AfterSent(CLOSED.into())),
                Ok(read) => self.received.push(&buffer[..read]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(after_sent(error)),
            }
        }
    }
}

/// How much too early a socket's timer may fire.
const EARLY: Duration = Duration::from_millis(10);
const TIMEOUT: &str = "no reply in time";
pub(crate) const CLOSED: &str = "connection closed before the reply";

/// Whether the reply to a command that sets up the connection lets it be used.
fn check_greeting(reply: Value) -> Result<(), Unusable> {
    match reply {
        Value::Error(text) if verdict(&text) == Verdict::Denied => Err(Unusable::Denied(text)),
        Value::Error(text) => Err(Unusable::Unreachable(text)),
        _ => Ok(()),
    }
}

/// Connects to the endpoint, with TLS if its scheme asks for that.
fn reach(endpoint: &str, options: &Options, deadline: Instant) -> Result<Stream, String> {
    let Some(address) = endpoint.strip_prefix(SCHEME) else {
        return connect(endpoint, deadline).map(Stream::Plain);
    };
    let socket = connect(address, deadline)?;
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    stream::secure(socket, host, options.ca_file.as_deref(), options.certificate.as_ref())
}

fn connect(endpoint: &str, deadline: Instant) -> Result<TcpStream, String> {
    let addresses = endpoint.to_socket_addrs().map_err(|error| match error.kind() {
        ErrorKind::InvalidInput => "is not an address of the form host:port".to_owned(),
        _ => format!("name not resolved: {error}"),
    })?;
    let mut reason = "name resolves to no address".to_owned();
    for address in addresses {
        let Some(left) = left(deadline) else { return Err("no connection in time".into()) };
        match TcpStream::connect_timeout(&address, left) {
            Ok(stream) => {
                // Requests are small and wait for their answers: never hold one back.
                stream.set_nodelay(true).map_err(|error| describe(&error))?;
                return Ok(stream);
            }
            Err(error) => reason = describe(&error),
        }
    }
    Err(reason)
}

fn left(deadline: Instant) -> Option<Duration> {
    deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero())
}

fn before_sent(error: std::io::Error) -> Lost {
    Lost::BeforeSent(describe(&error))
}

fn after_sent(error: std::io::Error) -> Lost {
    match error.kind() {
        ErrorKind::TimedOut | ErrorKind::WouldBlock => Lost::TimedOut,
        _ => Lost::AfterSent(describe(&error)),
    }
}

/// The cause in a few plain words.
pub(crate) fn describe(error: &std::io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused".into(),
        ErrorKind::TimedOut | ErrorKind::WouldBlock => TIMEOUT.into(),
        ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
            "connection reset before the reply".into()
        }
        _ => error.to_string(),
    }
}
