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
use bytes::BytesMut;
use kit::{Stream, StreamHandler};
use parser::Parser;
use session::Session;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use value::{Header, Message, MessageKind};

/// A client that stops in the middle of a message for this long is disconnected.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the input is read and dropped after a malformed message.
const LINGER: Duration = Duration::from_secs(2);
const READ_BYTES: usize = 16 << 10;

pub fn handler(server: Arc<Server>) -> StreamHandler {
    Arc::new(move |stream, client| {
        let session = Session::new(Arc::clone(&server), client);
        let stream = Box::new(session.usage.pace(stream));
        let connection = Connection { stream, input: BytesMut::new(), parser: Parser::default() };
        Box::pin(async move {
            // A connection that breaks concerns only its client.
            let _ = connection.serve(session).await;
        })
    })
}

struct Connection {
    stream: Box<dyn Stream>,
    input: BytesMut,
    parser: Parser,
}

impl Connection {
    async fn serve(mut self, mut session: Session) -> io::Result<()> {
        loop {
            let call = match self.parser.parse(&mut self.input) {
                Ok(Some(call)) => call,
                Ok(None) if self.input.is_empty() && !self.parser.is_partial() => {
                    // An idle connection does not keep the buffer of a large message.
                    self.input = BytesMut::new();
                    self.read().await?;
                    continue;
                }
                Ok(None) => {
                    timeout(STALL_TIMEOUT, self.read()).await??;
                    continue;
                }
                Err(why) => return self.refuse(why).await,
            };
            if call.header.kind != MessageKind::Call {
                return self.refuse("the API has only calls that get a reply".into()).await;
            }
            // A client that goes away must lose its place in line for a lock.
            let reply = tokio::select! {
                biased;
                reply = session.answer(call) => reply,
                error = self.closed() => return Err(error),
            };
            self.write(&reply).await?;
        }
    }

    async fn read(&mut self) -> io::Result<()> {
        self.input.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Ends when the client closes the connection. It reads ahead only a little.
    async fn closed(&mut self) -> io::Error {
        while self.input.len() < READ_BYTES {
            if let Err(error) = self.read().await {
                return error;
            }
        }
        std::future::pending().await
    }

    async fn write(&mut self, message: &Message) -> io::Result<()> {
        let dialect = self.parser.dialect().expect("the client has sent something");
        self.stream.write_all(&writer::write(dialect, message)).await?;
        self.stream.flush().await
    }

    /// Reports a protocol error and closes the connection, since the next message cannot be found.
    async fn refuse(mut self, why: String) -> io::Result<()> {
        let unread = Header { name: String::new(), kind: MessageKind::Call, sequence: 0 };
        let header = self.parser.header().cloned().unwrap_or(unread);
        self.write(&session::application_exception(header, session::PROTOCOL_ERROR, why)).await?;
        self.stream.shutdown().await?;
        // Closing a socket with unread input resets it, and the client would lose the reply.
        timeout(LINGER, tokio::io::copy(&mut self.stream, &mut tokio::io::sink())).await??;
        Ok(())
    }
}
