//! A connection for calls after its handshake.
//!
//! ```text
//! frame = kind: u8, call: u64, length: u32, CRC-32C of all else: u32, body     (big-endian)
//! ```
//!
//! The first frame of the caller is `Open`, with the service's name. The CRC of an
//! `UncheckedAnswer` leaves out the body.

use super::locked;
use crate::driver::{decrypt, push};
use base::{Bytes, NodeId};
use bytes::{Buf, BufMut, BytesMut};
use crc_fast::{CrcAlgorithm, Digest};
use handle::peers::MESSAGE_BYTES_MAX;
use std::io::{self, ErrorKind, IoSlice, Write};
use std::sync::Mutex;
use tokio::net::TcpStream;
use tokio::sync::oneshot;

const HEADER_BYTES: usize = 17;
/// How much is read at once, and the size up to which frames are joined into one write.
const BATCH_BYTES: usize = 64 << 10;
/// The room that a read has beyond the bytes that are waited for.
const SPARE_BYTES: usize = 4096;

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
    /// An answer whose body the caller verifies.
    UncheckedAnswer = 6,
}

const KINDS: [Kind; 6] =
    [Kind::Open, Kind::Request, Kind::Answer, Kind::NotDone, Kind::Failed, Kind::UncheckedAnswer];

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
        let kind = KINDS.into_iter().find(|known| *known as u8 == kind);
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
                self.write_all(&batch, &frame.body).await?;
                batch.clear();
            }
        }
        self.write_all(&batch, &[]).await
    }

    async fn fill(&self, input: &mut BytesMut, bytes: usize) -> io::Result<()> {
        if input.len() < bytes {
            // All room is reserved first, since growing later would copy what has arrived. With
            // TLS, the last read may bring a batch and the rest of an earlier record.
            let is_bulk_tls = self.tls.is_some() && bytes > BATCH_BYTES;
            let spare = if is_bulk_tls { 2 * BATCH_BYTES } else { SPARE_BYTES };
            input.reserve(bytes - input.len() + spare);
        }
        let mut encrypted = Vec::new();
        while input.len() < bytes {
            self.stream.readable().await?;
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

    /// Writes both parts together, so that a header is not a packet of its own.
    async fn write_all(&self, first: &[u8], second: &[u8]) -> io::Result<()> {
        let mut bytes = Buf::chain(first, second);
        loop {
            let parts = [IoSlice::new(bytes.first_ref()), IoSlice::new(bytes.last_ref())];
            let written = match &self.tls {
                None if !bytes.has_remaining() => return Ok(()),
                None => self.stream.try_write_vectored(&parts),
                Some(tls) => {
                    let tls = &mut *locked(tls);
                    match push(&self.stream, tls)? {
                        false => Err(ErrorKind::WouldBlock.into()),
                        true if !bytes.has_remaining() => return Ok(()),
                        true => tls.writer().write_vectored(&parts),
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
        if self.kind != Kind::UncheckedAnswer {
            crc.update(&self.body);
        }
        header.put_u32(crc.finalize() as u32);
        header
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    /// Receives a frame with the body `body`, whose byte at `offset` was flipped on the way.
    async fn receive_damaged(kind: Kind, offset: usize) -> io::Result<Frame> {
        let frame = Frame { kind, call: 7, body: "body".into() };
        let mut bytes = [&frame.header()[..], &frame.body].concat();
        bytes[offset] ^= 1;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        std::net::TcpStream::connect(listener.local_addr()?)?.write_all(&bytes)?;
        let (stream, _) = listener.accept()?;
        stream.set_nonblocking(true)?;
        Socket::new(stream, None)?.receive(&mut BytesMut::new()).await
    }

    #[tokio::test]
    async fn only_the_body_of_an_unchecked_answer_may_arrive_damaged() {
        for kind in KINDS {
            for offset in 0..HEADER_BYTES + 4 {
                let is_unchecked = kind == Kind::UncheckedAnswer && offset >= HEADER_BYTES;
                let received = receive_damaged(kind, offset).await;
                assert_eq!(received.is_ok(), is_unchecked, "{kind:?} at byte {offset}");
            }
        }
    }
}
