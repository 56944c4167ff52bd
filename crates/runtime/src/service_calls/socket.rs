//! A connection for calls after its handshake.
//!
//! ```text
//! frame = kind: u8, call: u64, length: u32, CRC-32C of all else: u32, body     (big-endian)
//! ```
//!
//! The first frame of the caller is `Open`, with the service's name.

use super::locked;
use crate::driver::{decrypt, push};
use base::{Bytes, NodeId};
use bytes::{Buf, BufMut, BytesMut};
use crc_fast::{CrcAlgorithm, Digest};
use handle::peers::MESSAGE_BYTES_MAX;
use std::io::{self, ErrorKind, Write};
use std::sync::Mutex;
use tokio::net::TcpStream;
use tokio::sync::oneshot;

const HEADER_BYTES: usize = 17;
/// How much is read at once, and the size up to which frames are joined into one write.
const BATCH_BYTES: usize = 64 << 10;

/// An authenticated connection on its way from the node's thread to another runtime.
pub(crate) struct Detached {
    pub peer: NodeId,
    pub stream: std::net::TcpStream,
    pub tls: Option<rustls::Connection>,
    /// What has arrived after the handshake.
    pub input: BytesMut,
    /// Fails when the peer is no member any more, the way to it is broken, or this node stops. It
    /// succeeds when a dialed connection is to be replaced by one on a better way.
    pub revoked: oneshot::Receiver<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Open = 1,
    Request = 2,
    Answer = 3,
    /// The handler has not run. The body says why.
    NotDone = 4,
    /// The handler has run, but there is no answer. The body says why.
    Failed = 5,
}

pub(super) struct Frame {
    pub kind: Kind,
    pub call: u64,
    pub body: Bytes,
}

/// One task may read from it while another writes.
pub(super) struct Socket {
    stream: TcpStream,
    tls: Option<Mutex<rustls::Connection>>,
}

impl Socket {
    pub fn new(stream: std::net::TcpStream, tls: Option<rustls::Connection>) -> io::Result<Socket> {
        Ok(Socket { stream: TcpStream::from_std(stream)?, tls: tls.map(Mutex::new) })
    }

    /// The next frame. `input` holds what has been read beyond it.
    pub async fn receive(&self, input: &mut BytesMut) -> io::Result<Frame> {
        self.fill(input, HEADER_BYTES).await?;
        let mut header = &input[..HEADER_BYTES];
        let (kind, call) = (header.get_u8(), header.get_u64());
        let (length, checksum) = (header.get_u32() as usize, header.get_u32());
        let kinds = [Kind::Open, Kind::Request, Kind::Answer, Kind::NotDone, Kind::Failed];
        let kind = kinds.into_iter().find(|known| *known as u8 == kind);
        let kind = kind.filter(|_| length <= MESSAGE_BYTES_MAX);
        let kind = kind.ok_or_else(|| io::Error::other("a frame has an invalid header"))?;
        self.fill(input, HEADER_BYTES + length).await?;
        input.advance(HEADER_BYTES);
        let body = if length < BATCH_BYTES {
            // A copy, so that a small message that is kept does not keep the whole buffer.
            let body = Bytes::copy_from_slice(&input[..length]);
            input.advance(length);
            body
        } else {
            let body = input.split_to(length).freeze();
            *input = BytesMut::from(&input[..]);
            body
        };
        let frame = Frame { kind, call, body };
        if frame.header()[HEADER_BYTES - 4..] != checksum.to_be_bytes() {
            return Err(io::Error::other("a frame has a wrong checksum"));
        }
        Ok(frame)
    }

    /// Sends frames until `next` has no more.
    pub async fn send(&self, mut next: impl FnMut() -> Option<Frame>) -> io::Result<()> {
        let mut batch = Vec::new();
        while let Some(frame) = next() {
            batch.extend_from_slice(&frame.header());
            if batch.len() + frame.body.len() <= BATCH_BYTES {
                batch.extend_from_slice(&frame.body);
            } else {
                self.write_all(&batch).await?;
                self.write_all(&frame.body).await?;
                batch.clear();
            }
        }
        self.write_all(&batch).await
    }

    async fn fill(&self, input: &mut BytesMut, bytes: usize) -> io::Result<()> {
        let mut encrypted = Vec::new();
        while input.len() < bytes {
            self.stream.readable().await?;
            input.reserve((bytes - input.len()).max(4096));
            let read = match &self.tls {
                None => self.stream.try_read_buf(input),
                Some(tls) => {
                    encrypted.clear();
                    encrypted.reserve(BATCH_BYTES);
                    let read = self.stream.try_read_buf(&mut encrypted);
                    decrypt(&mut locked(tls), &encrypted, input)?;
                    read
                }
            };
            match read {
                Ok(0) => return Err(io::Error::other("the other node closed the connection")),
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                _ => tokio::task::consume_budget().await,
            }
        }
        Ok(())
    }

    async fn write_all(&self, mut bytes: &[u8]) -> io::Result<()> {
        loop {
            let written = match &self.tls {
                None if bytes.is_empty() => return Ok(()),
                None => self.stream.try_write(bytes),
                Some(tls) => {
                    let tls = &mut *locked(tls);
                    match push(&self.stream, tls)? {
                        false => Err(ErrorKind::WouldBlock.into()),
                        true if bytes.is_empty() => return Ok(()),
                        true => tls.writer().write(bytes),
                    }
                }
            };
            match written {
                Ok(count) => bytes.advance(count),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.stream.writable().await?;
                }
                Err(error) => return Err(error),
            }
            tokio::task::consume_budget().await;
        }
    }
}

impl Frame {
    fn header(&self) -> Vec<u8> {
        let mut header = Vec::with_capacity(HEADER_BYTES);
        header.put_u8(self.kind as u8);
        header.put_u64(self.call);
        header.put_u32(self.body.len() as u32);
        let mut crc = Digest::new(CrcAlgorithm::Crc32Iscsi);
        crc.update(&header);
        crc.update(&self.body);
        header.put_u32(crc.finalize() as u32);
        header
    }
}
