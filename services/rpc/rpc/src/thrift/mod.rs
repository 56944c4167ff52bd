//! The Thrift server: the binary and the compact protocol, framed or buffered, on one port.
//!
//! A connection's first bytes show which combination the client uses. Its calls are answered one at
//! a time. Each is converted to Protobuf and takes the same path as a gRPC call.
//!
//! The protocols are our own code because Apache's crate only blocks, and both it and the
//! asynchronous alternatives need a Thrift compiler to generate a second copy of every message.

#[cfg(test)]
mod idl;
mod parser;
mod session;
#[cfg(test)]
mod tests;
mod transcode;
mod value;
mod writer;

use crate::Server;
use bytes::{Bytes, BytesMut};
use kit::resources::memory::Charge;
use kit::resources::{Client, Request};
use kit::{Stream, StreamHandler};
use parser::Parser;
use session::Session;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, Sleep, sleep, timeout};
use value::{Header, Message, MessageKind};

/// A client that stops for this long in the middle of a message, or before a login that it needs, is
/// disconnected.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the input is read and dropped after a malformed message.
const LINGER: Duration = Duration::from_secs(2);
const READ_BYTES: usize = 16 << 10;
/// How much memory a message takes for each of its bytes, and for each of its values.
const COPIES: usize = 4;
const VALUE_BYTES: usize = 256;
/// Before a message takes more, the connection's login is checked.
const ANONYMOUS_BYTES: usize = 256 << 10;
/// The copies of a message of this size fit into what any request may hold.
const SMALL_BYTES: usize = 4 << 10;
/// How many replies to pipelined calls are collected for one write, and for how long.
const HELD_BYTES_MAX: usize = 4 << 10;
const HELD_TIME: Duration = Duration::from_millis(1);

/// Why no message was read.
enum Unread {
    Closed(io::Error),
    Refused(String),
}

pub fn handler(server: Arc<Server>) -> StreamHandler {
    Arc::new(move |stream, peer| {
        let (input, output, parser) = Default::default();
        let client = peer.client.clone();
        let session = Session::new(Arc::clone(&server), peer);
        let stream = Box::new(session.usage.pace(stream));
        Box::pin(async move {
            let output_due = Box::pin(sleep(Duration::ZERO));
            let connection = Connection { stream, input, output, output_due, parser, client };
            // A connection that breaks concerns only its client.
            let _ = connection.serve(session).await;
        })
    })
}

struct Connection {
    stream: Box<dyn Stream>,
    input: BytesMut,
    /// The replies that are not sent yet, and when they must be.
    output: BytesMut,
    output_due: Pin<Box<Sleep>>,
    parser: Parser,
    client: Client,
}

impl Connection {
    async fn serve(mut self, mut session: Session) -> io::Result<()> {
        loop {
            if self.input.is_empty() {
                // An idle connection does not keep the buffer of a large message.
                self.input = BytesMut::new();
                self.wait(&mut session).await?;
            }
            let request = self.client.unlisted();
            let call = match self.receive(&request, &mut session).await {
                Ok(call) => call,
                Err(Unread::Closed(error)) => return Err(error),
                Err(Unread::Refused(why)) => return self.refuse(why).await,
            };
            let stop_guard = self.client.delay_stop();
            if stop_guard.is_none() || self.client.is_over_limit() {
                let why = match stop_guard {
                    None => "the node is stopping; use another one".into(),
                    Some(_) => "the node has too many connections".into(),
                };
                let error =
                    session::application_exception(call.header, session::INTERNAL_ERROR, why);
                self.queue(&error)?;
                return self.flush().await;
            }
            if call.header.kind != MessageKind::Call {
                return self.refuse("the API has only calls that get a reply".into()).await;
            }
            request.list(&call.header.name[..call.header.name.floor_char_boundary(100)]);
            // A client that goes away must lose its place in line for a lock.
            let answer = pin!(session.answer(call));
            let reply = tokio::select! {
                biased;
                reply = request.run(answer) => reply,
                error = self.closed() => return Err(error),
            };
            drop(request);
            let Ok(reply) = reply else { return self.flush().await };
            self.reply(&reply).await?;
        }
    }

    /// Waits for the next message. Only a client that has logged in, or need not, may stay silent for
    /// long.
    async fn wait(&mut self, session: &mut Session) -> io::Result<()> {
        if session.is_logged_in() {
            return self.read().await;
        }
        let is_over_limit = self.client.is_over_limit();
        match timeout(if is_over_limit { LINGER } else { STALL_TIMEOUT }, self.read()).await {
            Err(_) if !is_over_limit && session.identify().await => self.read().await,
            read => read?,
        }
    }

    /// Reads the next message. A small one that has arrived whole needs no accounting.
    async fn receive(
        &mut self,
        request: &Request,
        session: &mut Session,
    ) -> Result<Message, Unread> {
        let received = self.input.len();
        match self.parser.parse(&mut self.input).map_err(Unread::Refused)? {
            Some(message) if received - self.input.len() <= SMALL_BYTES => Ok(message),
            parsed => {
                self.flush().await.map_err(Unread::Closed)?;
                request.list("(arriving)");
                let rest = Box::pin(self.receive_rest(parsed, received, session));
                request.run(rest).await.map_err(|why| Unread::Refused(why.to_string()))?
            }
        }
    }

    /// Reads on until a message is `parsed`, and charges the current request for it.
    async fn receive_rest(
        &mut self,
        mut parsed: Option<Message>,
        mut received: usize,
        session: &mut Session,
    ) -> Result<Message, Unread> {
        let (mut charge, mut values, mut is_identified) = (Charge::default(), 0, false);
        loop {
            let cost = COPIES * received + VALUE_BYTES * values;
            if cost > ANONYMOUS_BYTES && !std::mem::replace(&mut is_identified, true) {
                session.identify().await;
            }
            let charged = charge.grow_async(cost.saturating_sub(charge.bytes())).await;
            charged.map_err(|why| Unread::Refused(why.to_string()))?;
            if let Some(message) = parsed {
                charge.keep();
                return Ok(message);
            }
            let left = charge.anonymous_time_left(received).filter(|_| cost > ANONYMOUS_BYTES);
            let (time, before) =
                (left.unwrap_or(STALL_TIMEOUT).min(STALL_TIMEOUT), self.input.len());
            let read = timeout(time, self.read()).await.map_err(io::Error::from);
            read.flatten().map_err(Unread::Closed)?;
            received += self.input.len() - before;
            values = self.parser.values();
            parsed = self.parser.parse(&mut self.input).map_err(Unread::Refused)?;
        }
    }

    async fn read(&mut self) -> io::Result<()> {
        self.input.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Ends when the client closes the connection. Before it reads ahead a little, it sends the
    /// replies that are held back. It is safe to cancel.
    async fn closed(&mut self) -> io::Error {
        if !self.output.is_empty() {
            self.output_due.as_mut().await;
            if let Err(error) = self.flush().await {
                return error;
            }
        }
        while self.input.len() < READ_BYTES {
            if let Err(error) = self.read().await {
                return error;
            }
        }
        std::future::pending().await
    }

    /// Sends a reply. If another call follows, it waits briefly for that one's, to share a write.
    async fn reply(&mut self, message: &Message) -> io::Result<()> {
        let is_first = self.output.is_empty();
        self.queue(message)?;
        if self.input.is_empty() || self.output.len() >= HELD_BYTES_MAX {
            return self.flush().await;
        }
        if is_first {
            self.output_due.as_mut().reset(Instant::now() + HELD_TIME);
        }
        Ok(())
    }

    fn queue(&mut self, message: &Message) -> io::Result<()> {
        let dialect = self.parser.dialect().ok_or(io::ErrorKind::InvalidData)?;
        let bytes = writer::write(dialect, message);
        match self.output.is_empty() {
            true => self.output = Bytes::from(bytes).into(),
            false => self.output.extend_from_slice(&bytes),
        }
        Ok(())
    }

    async fn flush(&mut self) -> io::Result<()> {
        self.stream.write_all_buf(&mut self.output).await?;
        self.output = BytesMut::new();
        self.stream.flush().await
    }

    /// Reports a protocol error and closes the connection, since the next message cannot be found.
    async fn refuse(mut self, why: String) -> io::Result<()> {
        self.input = BytesMut::new();
        let unread = Header { name: String::new(), kind: MessageKind::Call, sequence: 0 };
        let header = self.parser.header().cloned().unwrap_or(unread);
        self.queue(&session::application_exception(header, session::PROTOCOL_ERROR, why))?;
        self.flush().await?;
        self.stream.shutdown().await?;
        // Closing a socket with unread input resets it, and the client would lose the reply.
        timeout(LINGER, tokio::io::copy(&mut self.stream, &mut tokio::io::sink())).await??;
        Ok(())
    }
}
