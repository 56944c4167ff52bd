//! Writing to an HTTP/2 stream within its flow-control window: a body, or the bytes of a tunnel.

use crate::http::Body;
use crate::net::alarm::{Alarm, after};
use bytes::{Buf, Bytes};
use h2::{Reason, RecvStream, SendStream};
use hyper::body::Body as _;
use std::future::poll_fn;
use std::io::{Error, ErrorKind, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Sends `body` to its end. The stream is reset if the body fails, or if the peer grants no window
/// for `patience`.
pub async fn send_body(body: &mut Body, stream: &mut SendStream<Bytes>, patience: Duration) {
    if let Err(error) = send_frames(body, stream, patience).await {
        // A cancelled gRPC call stays cancelled on the other side.
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<h2::Error>());
        let is_cancelled = cause.and_then(h2::Error::reason) == Some(Reason::CANCEL);
        stream.send_reset(if is_cancelled { Reason::CANCEL } else { Reason::INTERNAL_ERROR });
    }
}

async fn send_frames(
    body: &mut Body,
    stream: &mut SendStream<Bytes>,
    patience: Duration,
) -> Result<()> {
    let mut alarm = Alarm::default();
    loop {
        let frame = poll_fn(|cx| match stream.poll_reset(cx) {
            Poll::Ready(_) => Poll::Ready(Some(Err(ErrorKind::BrokenPipe.into()))),
            Poll::Pending => Pin::new(&mut *body).poll_frame(cx),
        });
        let Some(frame) = frame.await else {
            return stream.send_data(Bytes::new(), true).map_err(Error::other);
        };
        let mut data = match frame?.into_data() {
            Ok(data) => data,
            Err(frame) => {
                let trailers = frame.into_trailers().unwrap_or_default();
                return stream.send_trailers(trailers).map_err(Error::other);
            }
        };
        while !data.is_empty() {
            let window = poll_fn(|cx| poll_window(stream, cx, data.len()));
            let window = alarm.until(after(patience), window).await??;
            let piece = data.split_to(window);
            let is_last = data.is_empty() && body.is_end_stream();
            stream.send_data(piece, is_last).map_err(Error::other)?;
            if is_last {
                return Ok(());
            }
        }
    }
}

/// How many of `wanted` bytes may be sent now; at least one.
fn poll_window(
    stream: &mut SendStream<Bytes>,
    cx: &mut Context<'_>,
    wanted: usize,
) -> Poll<Result<usize>> {
    stream.reserve_capacity(wanted);
    while stream.capacity() == 0 {
        ready!(stream.poll_capacity(cx)).ok_or(ErrorKind::BrokenPipe)?.map_err(Error::other)?;
    }
    Poll::Ready(Ok(stream.capacity().min(wanted)))
}

/// Both directions of a stream after an extended CONNECT (RFC 8441).
pub struct StreamIo {
    receive: RecvStream,
    send: SendStream<Bytes>,
    unread: Bytes,
}

impl StreamIo {
    pub fn new(receive: RecvStream, send: SendStream<Bytes>) -> StreamIo {
        StreamIo { receive, send, unread: Bytes::new() }
    }
}

impl AsyncRead for StreamIo {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        while self.unread.is_empty() {
            let Some(data) = ready!(self.receive.poll_data(cx)) else { return Poll::Ready(Ok(())) };
            self.unread = data.map_err(Error::other)?;
        }
        let taken = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread[..taken]);
        self.unread.advance(taken);
        Poll::Ready(self.receive.flow_control().release_capacity(taken).map_err(Error::other))
    }
}

impl AsyncWrite for StreamIo {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let window = ready!(poll_window(&mut self.send, cx, bytes.len()))?;
        let sent = self.send.send_data(Bytes::copy_from_slice(&bytes[..window]), false);
        Poll::Ready(sent.map(|()| window).map_err(Error::other))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(self.send.send_data(Bytes::new(), true).map_err(Error::other))
    }
}
