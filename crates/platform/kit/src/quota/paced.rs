//! A stream or an HTTP body that keeps to its user's quota of bytes.

use super::{Limit, Usage};
use base::Bytes;
use http_body::{Body, Frame, SizeHint};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// What [`Usage::pace`] returns. Bytes are charged after they have passed, and the next ones in
/// that direction wait for them.
#[derive(Debug)]
pub struct Paced<T> {
    inner: T,
    usage: Usage,
    reading: Pause,
    writing: Pause,
}

#[derive(Debug, Default)]
struct Pause(Option<Pin<Box<Sleep>>>);

impl<T> Paced<T> {
    pub(super) fn new(inner: T, usage: Usage) -> Paced<T> {
        Paced { inner, usage, reading: Pause::default(), writing: Pause::default() }
    }
}

impl Pause {
    fn begin(&mut self, usage: &Usage, bytes: usize) {
        let wait = usage.charge(Limit::Bytes, bytes);
        self.0 = (!wait.is_zero()).then(|| Box::pin(tokio::time::sleep(wait)));
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().map_or(Poll::Ready(()), |sleep| sleep.as_mut().poll(context))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Paced<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buffer.filled().len());
        ready!(this.reading.poll(context));
        ready!(Pin::new(&mut this.inner).poll_read(context, buffer))?;
        this.reading.begin(&this.usage, buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Paced<T> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.writing.poll(context));
        let written = ready!(Pin::new(&mut this.inner).poll_write(context, bytes))?;
        this.writing.begin(&this.usage, written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}

impl<T: Body<Data = Bytes> + Unpin> Body for Paced<T> {
    type Data = Bytes;
    type Error = T::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, T::Error>>> {
        let this = self.get_mut();
        if !this.inner.is_end_stream() {
            ready!(this.reading.poll(context));
        }
        let frame = ready!(Pin::new(&mut this.inner).poll_frame(context));
        if let Some(data) = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref()) {
            this.reading.begin(&this.usage, data.len());
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}
