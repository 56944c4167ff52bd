//! Cuts a connection's bytes into requests, and charges for them as they arrive.

use crate::connection::Close;
use crate::wire::codec::Malformed;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use kit::resources::memory::Charge;
use kit::resources::{Client, Request};
use tokio::io::{AsyncRead, AsyncReadExt};

/// The largest request.
pub const FRAME_BYTES_MAX: usize = 32 << 20;
/// The largest request before a login. Larger ones also count against the node's memory.
pub const SMALL_FRAME_BYTES: usize = 64 << 10;
/// By which factor the buffer of a large request grows. Each step copies what has arrived.
const GROWTH: usize = 4;

/// A request's bytes. They are charged to the request until it ends.
#[derive(Debug)]
pub struct Frame {
    pub bytes: Bytes,
    pub request: Request,
}

/// What has arrived of the next requests.
#[derive(Debug)]
pub struct Frames {
    buffer: BytesMut,
    client: Client,
    /// A large request that has begun to arrive, with the charge for its buffer.
    large: Option<(Request, Charge)>,
}

impl Frames {
    pub fn new(client: Client) -> Frames {
        Frames { buffer: BytesMut::new(), client, large: None }
    }

    /// Whether a large request has begun to arrive.
    pub fn is_holding_memory(&self) -> bool {
        self.large.is_some()
    }

    /// Takes one step towards the next request, and returns it if it is complete. Nothing is lost
    /// if the future is dropped. `user` is `None` until the client has logged in.
    pub async fn advance(
        &mut self,
        stream: &mut (dyn AsyncRead + Send + Unpin),
        user: Option<&[u8]>,
    ) -> Result<Option<Frame>, Close> {
        let mut wanted = 4 << 10;
        if let Some(length) = self.buffer.first_chunk().map(|four| u32::from_be_bytes(*four)) {
            let size = length as usize;
            if size > if user.is_some() { FRAME_BYTES_MAX } else { SMALL_FRAME_BYTES } {
                return Err(Malformed("the request is too large, or not Kafka's protocol").into());
            }
            if self.buffer.len() >= 4 + size {
                return Ok(Some(self.take(size, user)));
            }
            if size > SMALL_FRAME_BYTES {
                return Box::pin(self.advance_large(stream, size, user)).await.map(|()| None);
            }
            wanted = wanted.max(4 + size - self.buffer.len());
        }
        read(stream, &mut self.buffer, wanted).await.map(|()| None)
    }

    async fn advance_large(
        &mut self,
        stream: &mut (dyn AsyncRead + Send + Unpin),
        size: usize,
        user: Option<&[u8]>,
    ) -> Result<(), Close> {
        let Some((request, charge)) = &mut self.large else {
            let request = self.begin(user);
            request.list("(arriving)");
            self.large = Some((request.clone(), request.charge()));
            return Ok(());
        };
        let arrived = self.buffer.len();
        if charge.bytes() <= arrived {
            let room = (GROWTH * arrived).max(GROWTH * SMALL_FRAME_BYTES).min(4 + size);
            charge.grow_async(room - charge.bytes()).await?;
            let mut larger = BytesMut::with_capacity(room);
            larger.put_slice(&self.buffer);
            self.buffer = larger;
        }
        tokio::select! {
            biased;
            why = request.interrupted() => Err(why.into()),
            read = read(stream, &mut self.buffer, charge.bytes() - arrived) => read,
        }
    }

    fn take(&mut self, size: usize, user: Option<&[u8]>) -> Frame {
        self.buffer.advance(4);
        let bytes = self.buffer.split_to(size).freeze();
        let Some((request, charge)) = self.large.take() else {
            return Frame { bytes, request: self.begin(user) };
        };
        charge.keep();
        // An idle connection must not keep the large allocation.
        self.buffer = BytesMut::from(&self.buffer[..]);
        Frame { bytes, request }
    }

    fn begin(&self, user: Option<&[u8]>) -> Request {
        let request = self.client.unlisted();
        user.into_iter().for_each(|user| request.set_user(user));
        request
    }
}

async fn read(
    stream: &mut (dyn AsyncRead + Send + Unpin),
    buffer: &mut BytesMut,
    wanted: usize,
) -> Result<(), Close> {
    buffer.reserve(wanted);
    match stream.read_buf(&mut buffer.limit(wanted)).await {
        Ok(1..) => Ok(()),
        Ok(0) | Err(_) => Err(Close::Quietly),
    }
}
