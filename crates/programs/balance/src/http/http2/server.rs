//! Serves a client's HTTP/2 connection, with one task for each stream.

use super::stream::{StreamIo, send_body};
use super::{STREAM_WINDOW, peer_lost};
use crate::http::upgrade::{Duplex, Tunnel};
use crate::http::{Client, Inbound, Interims, Source, answer};
use crate::net::io::Io;
use crate::net::listen::stopped;
use bytes::Bytes;
use h2::server::{Builder, SendResponse};
use h2::{RecvStream, SendStream};
use hyper::body::Body as _;
use hyper::header::{CONNECTION, CONTENT_LENGTH, DATE, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use std::future::poll_fn;
use std::io::{Error, Result};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout_at};

/// Requests at a time on one connection.
const STREAMS_MAX: u32 = 200;
/// Interim responses to one request. Flow control does not limit them.
const INTERIMS_MAX: u32 = 32;

/// Serves the connection to its end. The client's preface is due at `preface_until`.
pub async fn serve(
    client: &Arc<Client>,
    io: Io,
    stop: watch::Receiver<bool>,
    preface_until: Instant,
) -> Result<()> {
    let handshake = Builder::new()
        .max_header_list_size(u32::try_from(client.site().about.head_max).unwrap_or(u32::MAX))
        .max_concurrent_streams(STREAMS_MAX)
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(STREAM_WINDOW * (STREAMS_MAX + 1))
        .enable_connect_protocol()
        .handshake::<_, Bytes>(io);
    let mut connection = timeout_at(preface_until, handshake).await?.map_err(Error::other)?;
    let mut lost = pin!(peer_lost(connection.ping_pong().expect("taken only here")));
    let (mut stopping, mut is_stopping) = (pin!(stopped(stop)), false);
    loop {
        tokio::select! {
            accepted = connection.accept() => {
                let Some(accepted) = accepted else { return Ok(()) };
                let (request, respond) = accepted.map_err(Error::other)?;
                tokio::spawn(serve_stream(Arc::clone(client), request, Responder::new(respond)));
            }
            () = &mut lost => return Ok(()),
            () = &mut stopping, if !is_stopping => {
                is_stopping = true;
                connection.graceful_shutdown();
            }
        }
    }
}

async fn serve_stream(client: Arc<Client>, request: Request<RecvStream>, responder: Responder) {
    let (parts, receive) = request.into_parts();
    let is_head = parts.method == Method::HEAD;
    let (source, tunnel, connect) = if parts.method == Method::CONNECT {
        let (opened, tunnel) = oneshot::channel::<Box<dyn Duplex>>();
        let tunnel: Tunnel = Box::pin(async { tunnel.await.ok() });
        (Source::Empty, Some(tunnel), Some((receive, opened)))
    } else {
        (Source::Http2(receive), None, None)
    };
    let (request, interims) =
        (Request::from_parts(parts, source), Interims::Http2(responder.clone()));
    let response = tokio::select! {
        biased;
        response = answer(&client, Inbound { request, interims, tunnel }) => response,
        _ = poll_fn(|cx| responder.lock().respond.poll_reset(cx)) => return,
    };
    let (mut head, mut body) = response.into_parts();
    head.headers.remove(CONNECTION);
    head.headers.entry(DATE).or_insert_with(|| {
        let now = httpdate::fmt_http_date(SystemTime::now());
        HeaderValue::try_from(now).expect("a date is ASCII")
    });
    if let Some((receive, opened)) = connect.filter(|_| head.status.is_success()) {
        head.headers.remove(CONTENT_LENGTH);
        if let Some(send) = responder.send_final(Response::from_parts(head, ()), false) {
            // If nobody waits for the tunnel, dropping it resets the stream.
            let _ = opened.send(Box::new(StreamIo::new(receive, send)));
        }
        return;
    }
    if head.status == StatusCode::NO_CONTENT {
        head.headers.remove(CONTENT_LENGTH);
    } else if let Some(length) = body.size_hint().exact().filter(|length| *length > 0) {
        head.headers.entry(CONTENT_LENGTH).or_insert(length.into());
    }
    let has_body = !is_head && !body.is_end_stream();
    let send = responder.send_final(Response::from_parts(head, ()), !has_body);
    if let Some(mut send) = send.filter(|_| has_body) {
        send_body(&mut body, &mut send, client.site().about.send_timeout.0).await;
    }
}

/// Sends the responses of one stream. Interim ones come from the server connection's task.
#[derive(Clone, Debug)]
pub struct Responder(Arc<Mutex<Responding>>);

#[derive(Debug)]
struct Responding {
    respond: SendResponse<Bytes>,
    interims_left: u32,
}

impl Responder {
    fn new(respond: SendResponse<Bytes>) -> Responder {
        Responder(Arc::new(Mutex::new(Responding { respond, interims_left: INTERIMS_MAX })))
    }

    /// Sends an interim response, unless the final one was sent.
    pub fn send_interim(&self, response: Response<()>) {
        let mut responding = self.lock();
        if let Some(left) = responding.interims_left.checked_sub(1) {
            responding.interims_left = left;
            // This fails if the client has reset the stream, which the stream's task notices.
            let _ = responding.respond.send_informational(response);
        }
    }

    fn send_final(&self, response: Response<()>, ends: bool) -> Option<SendStream<Bytes>> {
        let mut responding = self.lock();
        responding.interims_left = 0;
        responding.respond.send_response(response, ends).ok()
    }

    fn lock(&self) -> MutexGuard<'_, Responding> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
