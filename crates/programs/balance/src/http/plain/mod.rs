//! Plain requests, from socket to socket.
//!
//! Most requests are whole in the first bytes that come and want nothing but an answer. These are read where
//! they lie and passed on, which costs less than half of what it takes to make them into values of a library
//! and back. Anything else, with all that comes behind it on the connection, is hyper's:
//!
//! ```text
//! GET, POST with its body | GET ... | POST whose body is to come, upgrades, chunks, old versions, errors
//! here                    | here    | hyper, from here on
//! ```
//!
//! Both ways do the same to what both can read; `tests/balance/compared` sends them the same mutated
//! requests and answers.

mod answer;
mod buffer;
mod request;

use super::retry::{self, Attempts};
use super::{Client, Entry, Site};
use crate::config::{self, HashBy, Protocol};
use crate::net::alarm::{Alarm, after};
use crate::net::io::{Io, REQUEST_BYTES};
use crate::net::listen::stopped;
use crate::registry::{Server, Service};
use algorithms::balance::hash;
use answer::{Asked, Chunks, Head, Length};
use buffer::{Buffer, ROOM};
use bytes::{Buf, BytesMut};
use hyper::{Method, StatusCode};
use request::{Asker, Seen};
use std::io::{Error, ErrorKind, Result};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Bytes of an answer's head.
const ANSWER_HEAD_MAX: usize = 64 << 10;

/// How this ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// With the connection.
    Ended,
    /// With a request for hyper.
    Other,
}

/// A client's connection while its requests are plain.
struct Relay<'a> {
    client: &'a Client,
    io: &'a mut Io,
    stop: &'a watch::Receiver<bool>,
    alarm: Alarm,
}

/// A request on its way.
struct Going {
    service: Arc<Service>,
    rules: Arc<config::Service>,
    entry: Entry,
    /// It has no body, and may be sent twice.
    can_repeat: bool,
    asked: Asked,
    /// As servers get it.
    bytes: Buffer,
}

/// Why a server gave no answer.
enum Failed {
    /// It was not reached.
    Unreached(String),
    /// A connection from the pool was closed before any of an answer came.
    Stale {
        was_sent: bool,
    },
    /// It may have been: what the client is told, and the log.
    Lost(&'static str, String),
    Silent,
    /// The client has gone.
    Gone,
}

/// The beginning of an answer.
struct Answered {
    server: TcpStream,
    head: Head,
    /// The head as the client gets it.
    out: Buffer,
    /// What came behind the head.
    behind: Buffer,
}

/// Serves plain requests of a connection until another kind comes. The first head is due at `head_until`.
pub async fn serve(
    client: &Client,
    io: &mut Io,
    stop: &watch::Receiver<bool>,
    mut head_until: Instant,
) -> Result<Next> {
    let mut sites = client.sites.clone();
    let mut site = Arc::clone(&sites.borrow_and_update());
    let mut read = BytesMut::from(io.take_ahead());
    let mut relay = Relay { client, io, stop, alarm: Alarm::default() };
    let mut stopping = std::pin::pin!(stopped(stop.clone()));
    loop {
        if sites.has_changed().unwrap_or(false) {
            site = Arc::clone(&sites.borrow_and_update());
        }
        let about = &site.about;
        match look(client, &site, &read) {
            Look::Part if read.len() <= about.head_max => {
                let is_idle = read.is_empty();
                read.reserve(REQUEST_BYTES);
                let came = tokio::select! {
                    biased;
                    came = relay.alarm.until(head_until, relay.io.read_buf(&mut read)) => came,
                    () = &mut stopping, if is_idle => return Ok(Next::Ended),
                };
                // Like hyper, we say nothing to a head that is late or breaks off.
                if came.unwrap_or(Ok(0))? == 0 {
                    return Ok(Next::Ended);
                }
            }
            Look::Part | Look::Other => break,
            Look::Going(mut going, length) => {
                read.advance(length);
                if !relay.forward(&mut going).await? {
                    drop(going);
                    relay.io.shutdown().await?;
                    return Ok(Next::Ended);
                }
                head_until = after(about.head_timeout.0);
            }
        }
    }
    relay.io.unread(read.freeze());
    Ok(Next::Other)
}

/// What is to be done with the first bytes.
#[expect(clippy::large_enum_variant, reason = "a box would be a request's only allocation")]
enum Look {
    Part,
    Other,
    /// A request, and how many bytes it has.
    Going(Going, usize),
}

fn look(client: &Client, site: &Site, read: &[u8]) -> Look {
    if read.is_empty() {
        return Look::Part;
    }
    let asker = Asker { address: client.forwarded.as_bytes(), secure: client.secure };
    let mut bytes = Buffer::empty();
    let plain = match request::read(read, asker, &mut bytes) {
        Seen::Part => return Look::Part,
        Seen::Plain(plain) if plain.head <= site.about.head_max => plain,
        Seen::Other | Seen::Plain(_) => return Look::Other,
    };
    let path = plain.target.split('?').next().unwrap_or_default();
    let route = site.route(plain.host, path).filter(|route| route.is_transparent());
    let Some(route) = route else { return Look::Other };
    let (service, rules) = (Arc::clone(&route.service), route.service.rules());
    let by_address = !rules.algorithm.keeps_clients() || rules.hash == HashBy::Address;
    let is_plain = rules.protocol == Protocol::Http1
        && rules.tls.is_none()
        && rules.proxy_protocol.is_none()
        && by_address;
    let fits = plain.body as u64 <= site.about.body_max.unwrap_or(u64::MAX);
    let needs_client = site.limiter.is_some() || !site.about.trusted_proxies.is_empty();
    if !is_plain || !fits || rules.sticky.is_some() || needs_client {
        return Look::Other;
    }
    let length = plain.head + plain.body;
    bytes.extend_from_slice(&read[plain.head..length]);
    let can_repeat = plain.body == 0 && ![Method::POST, Method::PATCH].contains(&plain.method);
    let asked = Asked { head_only: plain.method == Method::HEAD, closes: plain.closes };
    let mut entry = Entry::of(&site.log, client.address, plain.method, plain.host, plain.target);
    entry.service = Some(Arc::clone(&service));
    Look::Going(Going { service, rules, entry, can_repeat, asked, bytes }, length)
}

impl Relay<'_> {
    /// Sends a request to a server of its service, and the answer to the client. Whether the connection
    /// can take another one.
    async fn forward(&mut self, going: &mut Going) -> Result<bool> {
        let (service, rules) = (&going.service, &going.rules);
        service.deposit();
        service.counts.relayed.fetch_add(1, Relaxed);
        let hash = match rules.algorithm.keeps_clients() {
            true => hash::of(self.client.forwarded.as_bytes()),
            false => 0,
        };
        let (mut attempts, mut busy) = (Attempts::new(service, rules, going.can_repeat), None);
        let outcome = loop {
            let mut ticket = match attempts.pick(hash, None) {
                Ok(ticket) => ticket,
                Err(refusal) => break Err(refusal),
            };
            going.entry.server = Some(Arc::clone(&ticket.server));
            going.entry.tries += 1;
            match self.attempt(&ticket.server, going).await {
                Ok(answered) => {
                    if !attempts.answered(&mut ticket, answered.head.status) {
                        break Ok((ticket, answered));
                    }
                    busy = Some((ticket, answered));
                }
                Err(Failed::Gone) => return Ok(false),
                Err(Failed::Unreached(why)) => attempts.unreached(&mut ticket, &why),
                Err(Failed::Stale { .. }) => {
                    if let Err(refusal) =
                        attempts.lost(&mut ticket, retry::LOST, "it closed the connection early")
                    {
                        break Err(refusal);
                    }
                }
                Err(Failed::Lost(what, why)) => {
                    if let Err(refusal) = attempts.lost(&mut ticket, what, &why) {
                        break Err(refusal);
                    }
                }
                Err(Failed::Silent) => {
                    ticket.failed();
                    break Err(retry::SILENT);
                }
            }
        };
        match outcome.or_else(|failure| busy.ok_or(failure)) {
            Ok((ticket, answered)) => {
                going.entry.server = Some(Arc::clone(&ticket.server));
                let passed = self.pass_on(going, &ticket.server, answered).await;
                going.entry.broken = passed.is_err();
                passed
            }
            Err((status, what)) => self.say(going, status, what).await,
        }
    }

    /// Sends the request to one server: over a connection that was kept, and over a new one if that turns
    /// out to be closed.
    async fn attempt(
        &mut self,
        server: &Server,
        going: &Going,
    ) -> std::result::Result<Answered, Failed> {
        if let Some(kept) = server.pool.take_plain() {
            match self.exchange(kept, going, true).await {
                // Closed before it came, or on the way: who can't tell must not send it again.
                Err(Failed::Stale { was_sent }) if going.can_repeat || !was_sent => {}
                answered => return answered,
            }
        }
        let connected =
            timeout(going.rules.timeout.connect.0, TcpStream::connect(&server.about.address));
        let connected = connected.await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
        let opened = connected.map_err(|error| Failed::Unreached(error.to_string()))?;
        let _ = opened.set_nodelay(true);
        self.exchange(opened, going, false).await
    }

    /// Sends the request and reads the head of the answer. Interim responses go to the client.
    async fn exchange(
        &mut self,
        mut server: TcpStream,
        going: &Going,
        kept: bool,
    ) -> std::result::Result<Answered, Failed> {
        let lost = |error: Error, silent: bool, was_sent: bool| match kept && silent {
            true => Failed::Stale { was_sent },
            false => Failed::Lost(retry::LOST, error.to_string()),
        };
        let unreadable = |why: &str| Failed::Lost(retry::UNREADABLE, why.to_owned());
        let (mut behind, mut out) = (Buffer::empty(), Buffer::empty());
        let (until, mut is_first) = (after(going.rules.timeout.answer.0), true);
        loop {
            let answer = async {
                if is_first {
                    server.write_all(&going.bytes).await.map_err(|it| lost(it, true, false))?;
                }
                loop {
                    if !behind.is_empty() {
                        let read = answer::read(&behind, going.asked_now(self.stop), &mut out);
                        if let Some(head) = read.map_err(unreadable)? {
                            behind.drain(..head.bytes);
                            return Ok(head);
                        }
                    }
                    if behind.len() > ANSWER_HEAD_MAX {
                        return Err(unreadable("its answer's head has no end"));
                    }
                    let silent = is_first && behind.is_empty();
                    behind.reserve(ROOM / 2);
                    let came = server.read_buf(&mut *behind).await;
                    if came.map_err(|error| lost(error, silent, true))? == 0 {
                        return Err(lost(ErrorKind::UnexpectedEof.into(), silent, true));
                    }
                }
            };
            let head = tokio::select! {
                biased;
                answer = self.alarm.until(until, answer) => answer.unwrap_or(Err(Failed::Silent))?,
                () = self.io.hung_up() => return Err(Failed::Gone),
            };
            if head.status >= 200 {
                return Ok(Answered { server, head, out, behind });
            }
            // A server that sends interim responses without a pause never lets the alarm ring.
            if Instant::now() >= until {
                return Err(Failed::Silent);
            }
            self.write(&out).await.map_err(|_| Failed::Gone)?;
            out.clear();
            is_first = false;
        }
    }

    /// Sends an answer to the client as it comes. Whether the connection can take another request.
    async fn pass_on(
        &mut self,
        going: &mut Going,
        from: &Server,
        answered: Answered,
    ) -> Result<bool> {
        let Answered { mut server, head, mut out, mut behind } = answered;
        let (entry, idle) = (&mut going.entry, going.rules.timeout.idle.0);
        entry.status = StatusCode::from_u16(head.status).unwrap_or_default();
        let (mut left, mut chunks) = (head.body, Chunks::default());
        loop {
            let some = match &mut left {
                Length::Known(left) => {
                    let some = (behind.len() as u64).min(*left) as usize;
                    out.extend_from_slice(&behind[..some]);
                    *left -= some as u64;
                    entry.bytes += some as u64;
                    some
                }
                Length::Chunked => {
                    let some = chunks.pass(&behind, &mut out).map_err(Error::other)?;
                    entry.bytes = chunks.bytes();
                    some
                }
                Length::UntilClosed if behind.is_empty() => 0,
                Length::UntilClosed => {
                    answer::put_chunk(&mut out, &behind);
                    entry.bytes += behind.len() as u64;
                    behind.len()
                }
            };
            behind.drain(..some);
            self.write(&out).await?;
            out.clear();
            if left == Length::Known(0) || chunks.have_ended() {
                break;
            }
            let came = tokio::select! {
                biased;
                came = self.alarm.until(after(idle), server.read_buf(&mut *behind)) => came??,
                () = self.io.hung_up() => return Err(ErrorKind::ConnectionAborted.into()),
            };
            if came == 0 {
                if left != Length::UntilClosed {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                answer::put_chunk(&mut out, &[]);
                left = Length::Known(0);
            }
        }
        if head.stays && behind.is_empty() {
            from.pool.put_plain(server);
        }
        Ok(!head.closes)
    }

    /// Answers where no server did. Whether the connection can take another request.
    async fn say(&mut self, going: &mut Going, status: StatusCode, what: &str) -> Result<bool> {
        going.entry.answered(status, what.len() as u64);
        let head = format!(
            "HTTP/1.1 {status}\r\ncontent-type: text/plain; charset=utf-8\r\ncontent-length: {}\r\n\
             date: {}\r\n",
            what.len(),
            httpdate::fmt_http_date(std::time::SystemTime::now()),
        );
        let asked = going.asked_now(self.stop);
        let closes = if asked.closes { "connection: close\r\n" } else { "" };
        let body = if asked.head_only { "" } else { what };
        self.write(format!("{head}{closes}\r\n{body}").as_bytes()).await?;
        Ok(!asked.closes)
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.io.write_all(bytes).await?;
        self.io.flush().await
    }
}

impl Going {
    /// A balancer that is stopping says so in its answer, or the client's next request would be lost.
    fn asked_now(&self, stop: &watch::Receiver<bool>) -> Asked {
        Asked { closes: self.asked.closes || *stop.borrow(), ..self.asked }
    }
}
