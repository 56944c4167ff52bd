//! Cuts a connection's bytes into requests, with bounded memory.

use crate::connection::Close;
use crate::wire::codec::Malformed;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The largest request.
pub const FRAME_BYTES_MAX: usize = 32 << 20;
/// The largest request before a login. Larger ones also count against the node's memory.
pub const SMALL_FRAME_BYTES: usize = 64 << 10;

/// A request's bytes, with its share of the node's memory.
#[derive(Debug)]
pub struct Frame {
    pub bytes: Bytes,
    pub permit: Option<OwnedSemaphorePermit>,
}

/// What has arrived of the next requests.
#[derive(Debug)]
pub struct Frames {
    buffer: BytesMut,
    memory: Arc<Semaphore>,
    permit: Option<OwnedSemaphorePermit>,
}

impl Frames {
    pub fn new(memory: Arc<Semaphore>) -> Frames {
        Frames { buffer: BytesMut::new(), memory, permit: None }
    }

    /// Whether a large request has begun to arrive.
    pub fn is_holding_memory(&self) -> bool {
        self.permit.is_some()
    }

    /// Takes one step towards the next request, and returns it if it is complete. Nothing is lost
    /// if the future is dropped.
    pub async fn advance(
        &mut self,
        stream: &mut (dyn AsyncRead + Send + Unpin),
        bytes_max: usize,
    ) -> Result<Option<Frame>, Close> {
        let mut wanted = 4 << 10;
        if let Some(length) = self.buffer.first_chunk().map(|four| u32::from_be_bytes(*four)) {
            let size = length as usize;
            if size > bytes_max {
                return Err(Malformed("the request is too large, or not Kafka's protocol").into());
            }
            if self.buffer.len() >= 4 + size {
                self.buffer.advance(4);
                let bytes = self.buffer.split_to(size).freeze();
                if size > SMALL_FRAME_BYTES {
                    // An idle connection must not keep the large allocation.
                    self.buffer = BytesMut::from(&self.buffer[..]);
                }
                return Ok(Some(Frame { bytes, permit: self.permit.take() }));
            }
            if size > SMALL_FRAME_BYTES && self.permit.is_none() {
                self.permit = self.memory.clone().acquire_many_owned(length).await.ok();
                return Ok(None);
            }
            wanted = wanted.max(4 + size - self.buffer.len());
        }
        self.buffer.reserve(wanted);
        match stream.read_buf(&mut (&mut self.buffer).limit(wanted)).await {
            Ok(1..) => Ok(None),
            Ok(0) | Err(_) => Err(Close::Quietly),
        }
    }
}
