//! HTTP/2 connections to a server.
//!
//! A request reserves a [`Slot`] on a connection before it is sent. When every connection is at the
//! server's stream limit, the pool opens another one, so no request waits for another to end.

use super::stream::{StreamIo, send_body};
use super::{STREAM_WINDOW, peer_lost};
use crate::http::link::{Failure, RESPONSE_HEAD_MAX, Reply};
use crate::http::upgrade::{Duplex, Tunnel};
use crate::http::{Body, Interims, Source};
use crate::net::io::{Io, Stream};
use crate::net::task::Task;
use bytes::Bytes;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Ping, Reason, RecvStream};
use hyper::body::Body as _;
use hyper::{Method, Request, Response};
use std::future::poll_fn;
use std::io::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// Requests at a time on one connection, if the server allows as many.
const STREAMS_MAX: usize = 100;

/// A connection. It closes when it is dropped and its streams have ended.
#[derive(Debug)]
pub struct Connection {
    sender: SendRequest<Bytes>,
    slots: AtomicUsize,
    /// Set when it takes no new streams.
    is_retired: Arc<AtomicBool>,
}

/// The right to one stream of a connection.
#[derive(Debug)]
pub struct Slot(Arc<Connection>);

/// What goes on after the head of the response has come.
#[derive(Debug)]
pub struct Exchange {
    _slot: Arc<Slot>,
    /// Sends the rest of the request body.
    upload: Option<Task>,
}

impl Connection {
    /// Starts HTTP/2 on `stream`, and waits for the server's settings.
    pub async fn open(stream: Stream, send_timeout: Duration) -> Result<Arc<Connection>, Error> {
        let mut io = Io::new(stream);
        io.limit_sending(send_timeout);
        let handshake = Builder::new()
            .enable_push(false)
            .max_header_list_size(RESPONSE_HEAD_MAX as u32)
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(STREAM_WINDOW * (STREAMS_MAX as u32 + 1))
            .handshake(io);
        let (sender, mut connection) = handshake.await.map_err(Error::other)?;
        let mut pings = connection.ping_pong().expect("taken only here");
        // The settings are a server's first frame, so they are known when a ping has returned.
        tokio::select! {
            pong = pings.ping(Ping::opaque()) => pong.map(drop).map_err(Error::other)?,
            ended = &mut connection => {
                ended.map_err(Error::other)?;
                return Err(Error::other("it closed the connection"));
            }
        }
        let is_retired = Arc::new(AtomicBool::new(false));
        let has_ended = Arc::clone(&is_retired);
        tokio::spawn(async move {
            // Each stream is told how the connection ended.
            tokio::select! {
                _ = connection => {}
                () = peer_lost(pings) => {}
            }
            has_ended.store(true, Relaxed);
        });
        Ok(Arc::new(Connection { sender, slots: AtomicUsize::new(0), is_retired }))
    }

    /// A slot, if the connection is below the server's stream limit.
    pub fn reserve(self: &Arc<Self>) -> Option<Slot> {
        let limit = self.sender.current_max_send_streams().min(STREAMS_MAX);
        let take = |slots: usize| (slots < limit).then_some(slots + 1);
        self.slots.try_update(Relaxed, Relaxed, take).ok()?;
        Some(Slot(Arc::clone(self)))
    }

    /// Whether it takes no new streams.
    pub fn is_retired(&self) -> bool {
        self.is_retired.load(Relaxed)
    }

    /// Whether it carries no request.
    pub fn is_idle(&self) -> bool {
        self.slots.load(Relaxed) == 0
    }
}

impl Slot {
    /// Whether the server accepts an extended CONNECT (RFC 8441).
    fn can_tunnel(&self) -> bool {
        self.0.sender.is_extended_connect_protocol_enabled()
    }

    /// Sends a request and waits for the head of its response. The server may grant no window for
    /// at most `patience`.
    pub async fn send(
        self,
        request: Request<Body>,
        interims: &Interims,
        patience: Duration,
    ) -> Result<(Reply, Exchange), Failure> {
        let (head, mut body) = request.into_parts();
        let is_connect = head.method == Method::CONNECT;
        if is_connect && !self.can_tunnel() {
            return Err(Failure::NoTunnel);
        }
        let has_body = !body.is_end_stream();
        let request = Request::from_parts(head.clone(), ());
        let sent = self.0.sender.clone().send_request(request, !has_body && !is_connect);
        let Ok((response, mut stream)) = sent else {
            self.0.is_retired.store(true, Relaxed);
            return Err(Failure::Unsent(Box::new(Request::from_parts(head, body))));
        };
        let mut response = std::pin::pin!(final_response(response, interims));
        if let Body::Upload(flow) = &mut body {
            flow.keep_copy();
        }
        let (slot, mut upload) = (Arc::new(self), None);
        let (result, mut stream, body) = if has_body {
            let mut sending = Box::pin(async move {
                send_body(&mut body, &mut stream, patience).await;
                body
            });
            tokio::select! {
                biased;
                body = &mut sending => (response.await, None, Some(body)),
                result = &mut response => match result {
                    // The stream has failed, so the sending ends at once.
                    Err(error) if is_unprocessed(&error) => (Err(error), None, Some(sending.await)),
                    result => {
                        let slot = Arc::clone(&slot);
                        upload = Some(Task::spawn(async { drop((sending.await, slot)) }));
                        (result, None, None)
                    }
                },
            }
        } else {
            (response.await, Some(stream), Some(body))
        };
        let response = match result {
            Ok(response) => response,
            Err(error) if is_unprocessed(&error) => {
                slot.0.is_retired.store(true, Relaxed);
                return Err(match body.and_then(rewound) {
                    Some(body) => Failure::Unsent(Box::new(Request::from_parts(head, body))),
                    None => Failure::Lost(error.to_string()),
                });
            }
            Err(error) => {
                if !error.is_reset() {
                    slot.0.is_retired.store(true, Relaxed);
                }
                return Err(Failure::Lost(error.to_string()));
            }
        };
        let (parts, receive) = response.into_parts();
        let (source, tunnel) = match stream.take_if(|_| is_connect && parts.status.is_success()) {
            Some(send) => {
                let io: Box<dyn Duplex> = Box::new(StreamIo::new(receive, send));
                (Source::Empty, Some(Box::pin(async { Some(io) }) as Tunnel))
            }
            None => (Source::Http2(receive), None),
        };
        let reply = Reply { response: Response::from_parts(parts, source), tunnel };
        Ok((reply, Exchange { _slot: slot, upload }))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.slots.fetch_sub(1, Relaxed);
    }
}

impl Exchange {
    /// Ends the exchange after a complete response. A request body that is still being sent keeps
    /// its slot until it ends.
    pub fn finish(self) {
        if let Some(upload) = self.upload {
            upload.detach();
        }
    }
}

/// Passes interim responses on until the final one comes.
async fn final_response(
    mut response: ResponseFuture,
    interims: &Interims,
) -> Result<Response<RecvStream>, h2::Error> {
    while let Some(interim) = poll_fn(|cx| response.poll_informational(cx)).await {
        let (head, ()) = interim?.into_parts();
        interims.send(head.status, head.headers);
    }
    response.await
}

/// Whether the server guarantees that it did not act on the request (RFC 9113, 8.7). `h2` fails a
/// stream with the server's GOAWAY only if the stream lies beyond the last one that it processed.
fn is_unprocessed(error: &h2::Error) -> bool {
    error.is_remote() && (error.is_go_away() || error.reason() == Some(Reason::REFUSED_STREAM))
}

/// The body from its start, if it can be sent again.
fn rewound(mut body: Body) -> Option<Body> {
    let is_whole = match &mut body {
        Body::Upload(flow) => flow.rewind(),
        _ => true,
    };
    is_whole.then_some(body)
}
