//! Bodies on their way through: nothing is stored, silence ends them, and when the last byte is
//! through, the server's connection is free for the next request.

use super::access::Entry;
use super::pool::Link;
use super::streams::{self, Turn};
use crate::registry::Ticket;
use bytes::{Buf, Bytes};
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use std::io::{Error, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep};

/// The body of a request to a server, or of an answer to a client.
#[derive(Debug)]
pub enum Body {
    /// Known in full.
    Full(Bytes),
    /// On its way from a client.
    Upload(Flow),
    /// On its way from a server.
    Download(Box<Download>),
}

/// Bytes that arrive while they are passed on.
#[derive(Debug)]
pub struct Flow {
    incoming: Incoming,
    /// Bytes that may still come.
    left: u64,
    idle: Duration,
    silence: Option<Pin<Box<Sleep>>>,
    /// Goes with the body, so that somebody can wait for its end.
    _end: Option<watch::Sender<()>>,
}

/// An answer's body, with what waits for its end.
#[derive(Debug)]
pub struct Download {
    flow: Flow,
    link: Option<Link>,
    ticket: Ticket,
    entry: Entry,
}

impl Flow {
    /// `incoming`, of at most `max` bytes, that is silent for at most `idle`.
    pub fn new(incoming: Incoming, max: u64, idle: Duration) -> Flow {
        Flow { incoming, left: max, idle, silence: None, _end: None }
    }

    /// The same, and something that closes when it has been passed on or given up.
    pub fn with_end(self) -> (Flow, watch::Receiver<()>) {
        let (sender, end) = watch::channel(());
        (Flow { _end: Some(sender), ..self }, end)
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.incoming).poll_frame(cx) else {
            let until = || Instant::now() + self.idle;
            let silence =
                self.silence.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(until())));
            return silence.as_mut().poll(cx).map(|()| Some(Err(ErrorKind::TimedOut.into())));
        };
        self.silence = None;
        let Some(frame) = frame else { return Poll::Ready(None) };
        let frame = frame.map_err(Error::other);
        if let Some(data) = frame.as_ref().ok().and_then(Frame::data_ref) {
            match self.left.checked_sub(data.remaining() as u64) {
                Some(left) => self.left = left,
                None => return Poll::Ready(Some(Err(ErrorKind::FileTooLarge.into()))),
            }
        }
        Poll::Ready(Some(frame))
    }
}

impl Download {
    /// The answer's body, which came over `link` if that can be used again.
    pub fn new(flow: Flow, link: Option<Link>, ticket: Ticket, entry: Entry) -> Download {
        Download { flow, link, ticket, entry }
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        // Given up before its end, the rest would be taken for the next answer's beginning.
        if self.flow.incoming.is_end_stream()
            && let Some(link) = self.link.take()
        {
            self.ticket.server.pool.put(link);
        }
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        match self.get_mut() {
            Body::Full(bytes) if bytes.is_empty() => Poll::Ready(None),
            Body::Full(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Body::Upload(flow) => flow.poll(cx),
            Body::Download(download) => {
                let polled = download.flow.poll(cx);
                streams::wait_for(if polled.is_ready() { Turn::Client } else { Turn::Server });
                match &polled {
                    Poll::Ready(Some(Ok(frame))) => {
                        let bytes = frame.data_ref().map_or(0, Buf::remaining);
                        download.entry.bytes += bytes as u64;
                    }
                    Poll::Ready(Some(Err(_))) => download.entry.broken = true,
                    Poll::Ready(None) => {
                        if let Some(link) = download.link.take() {
                            download.ticket.server.pool.put(link);
                        }
                    }
                    Poll::Pending => {}
                }
                polled
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Body::Full(bytes) => bytes.is_empty(),
            Body::Upload(flow) => flow.incoming.is_end_stream(),
            Body::Download(download) => download.flow.incoming.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Body::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Body::Upload(flow) => flow.incoming.size_hint(),
            Body::Download(download) => download.flow.incoming.size_hint(),
        }
    }
}
