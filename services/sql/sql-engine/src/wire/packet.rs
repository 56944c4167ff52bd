//! Packets: a length of three bytes, a sequence number, and the payload.
//!
//! A payload of 16 MiB - 1 bytes or more is split. Its last packet is shorter than that, and may
//! be empty. The sequence number starts at 0 with each command and counts both directions.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kit::Stream;
use kit::quota::{Paced, Usage};
use kit::resources::memory::Charge;
use kit::resources::{Interrupt, Request};
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};

const HEADER: usize = 4;
const PAYLOAD_MAX: usize = 0xff_ffff;
/// How much is read at a time. Memory grows with the bytes that arrive, not with a claimed length.
const READ_CHUNK: usize = 16 * 1024;
/// A payload is charged whenever so much more of it has arrived, for itself and for one copy.
const CHARGE_STEP: usize = 32 * 1024;
const COPIES: usize = 2;
/// Output is sent once this much is waiting, so that a large result is never held whole.
const FLUSH_AT: usize = 64 * 1024;

/// Why no payload was read.
#[derive(Debug)]
pub enum ReadError {
    /// The client has closed the connection, or it broke.
    Closed,
    /// The payload is longer than the limit.
    TooLarge,
    /// A packet has the wrong sequence number.
    OutOfOrder,
    /// The node has no memory for the payload.
    Refused(Interrupt),
}

/// A connection that carries packets. Its halves are apart, so that it can be watched for its end
/// while a result is written.
pub struct Packets {
    pub input: Input,
    pub output: Output,
    pub usage: Usage,
}

pub struct Input {
    stream: ReadHalf<Paced<Box<dyn Stream>>>,
    buffer: BytesMut,
    /// For the payload that is arriving, or that was read last.
    charge: Charge,
    received: u64,
}

pub struct Output {
    stream: WriteHalf<Paced<Box<dyn Stream>>>,
    buffer: Vec<u8>,
    /// How much of the buffer has been sent.
    sent: usize,
    sent_in_all: u64,
    /// The number of the next packet in either direction.
    pub sequence: u8,
}

impl Packets {
    pub fn new(stream: Box<dyn Stream>) -> Packets {
        let usage = Usage::default();
        let (reader, writer) = tokio::io::split(usage.pace(stream));
        Packets {
            usage,
            input: Input {
                stream: reader,
                buffer: BytesMut::new(),
                charge: Charge::default(),
                received: 0,
            },
            output: Output {
                stream: writer,
                buffer: Vec::new(),
                sent: 0,
                sent_in_all: 0,
                sequence: 0,
            },
        }
    }

    /// The bytes that were received and sent since the last call.
    pub fn take_traffic(&mut self) -> (u64, u64) {
        (std::mem::take(&mut self.input.received), std::mem::take(&mut self.output.sent_in_all))
    }

    /// Reads the next payload, which may have up to `limit` bytes.
    pub async fn read(&mut self, limit: usize) -> Result<Bytes, ReadError> {
        let (input, mut whole) = (&mut self.input, BytesMut::new());
        if input.charge.bytes() > 0 {
            input.charge.shrink(usize::MAX);
            // An idle connection must not keep the large allocation.
            input.buffer = BytesMut::from(&input.buffer[..]);
        }
        loop {
            input.fill(HEADER).await?;
            let length = input.buffer.get_uint_le(3) as usize;
            let sequence = input.buffer.get_u8();
            if sequence != std::mem::replace(&mut self.output.sequence, sequence.wrapping_add(1)) {
                return Err(ReadError::OutOfOrder);
            }
            if whole.len() + length > limit {
                return Err(ReadError::TooLarge);
            }
            for arrived in (CHARGE_STEP..length).step_by(CHARGE_STEP) {
                input.fill(arrived).await?;
                if let Err(why) = input.charge.grow_async(COPIES * CHARGE_STEP).await {
                    drop(whole);
                    return Box::pin(self.skip(length)).await.and(Err(ReadError::Refused(why)));
                }
            }
            input.fill(length).await?;
            whole.unsplit(input.buffer.split_to(length));
            if length < PAYLOAD_MAX {
                return Ok(whole.freeze());
            }
        }
    }

    /// Drops the packet of this length and the rest of its payload, so that an error gets the
    /// sequence number that the client expects.
    async fn skip(&mut self, mut length: usize) -> Result<(), ReadError> {
        let input = &mut self.input;
        loop {
            let mut left = length;
            while input.buffer.len() < left {
                left -= std::mem::take(&mut input.buffer).len();
                input.charge.shrink(usize::MAX);
                input.fill(1).await?;
            }
            input.buffer.advance(left);
            if length < PAYLOAD_MAX {
                return Ok(());
            }
            input.fill(HEADER).await?;
            length = input.buffer.get_uint_le(3) as usize;
            self.output.sequence = input.buffer.get_u8().wrapping_add(1);
        }
    }
}

impl Input {
    /// Charges payloads to this account from now on.
    pub fn charge_to(&mut self, account: &Request) {
        self.charge = account.charge();
    }

    /// Reads and drops what the client still sends, so that it gets to read an error.
    pub async fn discard(&mut self) {
        self.buffer = BytesMut::new();
        self.charge.shrink(usize::MAX);
        let _ = tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await;
    }

    /// Returns when the client has gone. It reads a little ahead, and loses nothing if dropped.
    pub async fn closed(&mut self) {
        if self.fill(READ_CHUNK).await.is_ok() {
            std::future::pending::<()>().await;
        }
    }

    async fn fill(&mut self, length: usize) -> Result<(), ReadError> {
        while self.buffer.len() < length {
            if self.buffer.capacity() - self.buffer.len() < READ_CHUNK / 4 {
                self.buffer.reserve(READ_CHUNK);
            }
            let Ok(count @ 1..) = self.stream.read_buf(&mut self.buffer).await else {
                return Err(ReadError::Closed);
            };
            self.received += count as u64;
        }
        Ok(())
    }
}

impl Output {
    /// Queues the payload that `build` appends.
    pub fn write(&mut self, build: impl FnOnce(&mut Vec<u8>)) {
        let start = self.buffer.len();
        self.buffer.put_u32(0);
        build(&mut self.buffer);
        self.frame(start);
    }

    /// Whether what is queued should be sent before more is written.
    pub fn is_full(&self) -> bool {
        self.buffer.len() >= FLUSH_AT
    }

    /// Sends what is queued. If this is dropped, the next call sends the rest.
    pub async fn flush(&mut self) -> io::Result<()> {
        while self.sent < self.buffer.len() {
            match self.stream.write(&self.buffer[self.sent..]).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => self.sent += written,
            }
        }
        self.sent_in_all += std::mem::take(&mut self.sent) as u64;
        self.buffer.clear();
        self.buffer.shrink_to(2 * FLUSH_AT);
        self.stream.flush().await
    }

    /// Fills in the header at `start`, and splits the payload behind it if it is long.
    fn frame(&mut self, start: usize) {
        let length = self.buffer.len() - start - HEADER;
        if length < PAYLOAD_MAX {
            let header = self.header(length);
            self.buffer[start..start + HEADER].copy_from_slice(&header);
            return;
        }
        let payload = self.buffer.split_off(start + HEADER);
        self.buffer.truncate(start);
        for offset in (0..=length).step_by(PAYLOAD_MAX) {
            let part = &payload[offset..length.min(offset + PAYLOAD_MAX)];
            let header = self.header(part.len());
            self.buffer.extend_from_slice(&header);
            self.buffer.extend_from_slice(part);
        }
    }

    fn header(&mut self, length: usize) -> [u8; HEADER] {
        let mut header = (length as u32).to_le_bytes();
        header[3] = self.sequence;
        self.sequence = self.sequence.wrapping_add(1);
        header
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn payloads_around_the_split_length_arrive_whole() {
        let (near, far) = tokio::io::duplex(1 << 20);
        let (mut near, mut far) = (Packets::new(Box::new(near)), Packets::new(Box::new(far)));
        for length in [0, PAYLOAD_MAX - 1, PAYLOAD_MAX, PAYLOAD_MAX + 1] {
            let payload = vec![length as u8; length];
            near.output.write(|out| out.extend_from_slice(&payload));
            let (sent, read) = tokio::join!(near.output.flush(), far.read(usize::MAX));
            sent.unwrap();
            assert!(read.unwrap() == payload, "{length} bytes");
        }
        assert_eq!(near.output.sequence, 6);
    }
}
