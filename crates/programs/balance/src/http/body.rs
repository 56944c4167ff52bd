//! The bodies of requests and responses. When the last byte of a response has passed, the server's
//! connection is free for the next request.

use super::access::Entry;
use super::flow::Flow;
use super::link::Link;
use crate::registry::Ticket;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::io::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// The body of a request to a server, or of a response to a client.
#[derive(Debug)]
pub enum Body {
    /// Known in full.
    Full(Bytes),
    /// On its way from a client.
    Upload(Box<Flow>),
    /// On its way from a server.
    Download(Box<Download>),
}

/// A response body, with what waits for its end.
#[derive(Debug)]
pub struct Download {
    pub flow: Flow,
    /// The connection to release at the end. Without a release it is closed.
    pub link: Option<Link>,
    /// Whether the response tells the client to stop sending its body.
    pub ends_upload: bool,
    pub entry: Entry,
    pub _ticket: Ticket,
}

impl Download {
    /// Releases the connection if the whole response was read. Otherwise its rest would be taken
    /// for the start of the next one.
    fn release(&mut self) {
        if self.flow.is_end_stream()
            && !self.ends_upload
            && let Some(link) = self.link.take()
        {
            link.release(self.flow.upload());
        }
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        self.release();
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
                let polled = ready!(download.flow.poll(cx));
                match &polled {
                    Some(Ok(frame)) => {
                        download.entry.bytes += frame.data_ref().map_or(0, Bytes::len) as u64;
                    }
                    Some(Err(_)) => (download.entry.broken, download.link) = (true, None),
                    None => {}
                }
                download.release();
                Poll::Ready(polled)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Body::Full(bytes) => bytes.is_empty(),
            Body::Upload(flow) => flow.is_end_stream(),
            Body::Download(download) => download.flow.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Body::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Body::Upload(flow) => flow.size_hint(),
            Body::Download(download) => download.flow.size_hint(),
        }
    }
}
