//! Runs HTTP requests within their node's limits.
//!
//! The node does this for the HTTP and gRPC ports, so a service's routes get it without asking. A
//! body is charged as it arrives, together with what parsing it may take, until the answer has been
//! sent. A client without a login has a deadline for its body.

mod answer;

pub use answer::{hold_for_json, hold_for_json_patiently, json_bytes, outgoing};

use axum::body::{Body, Bytes, HttpBody};
use axum::http::{self, Extensions, StatusCode, header};
use axum::response::{IntoResponse, Response};
use handle::Later;
use http_body::{Frame, SizeHint};
use resources::memory::Charge;
use resources::{Client, Interrupt, Request};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use tokio::time::Sleep;

/// How many copies of a body exist while it is parsed.
const COPIES: usize = 3;
/// What a parsed JSON value takes besides its text.
const JSON_VALUE_BYTES: usize = 64;
/// A larger body is parsed on the compute pool.
const SMALL_BODY_BYTES: usize = 256 << 10;
/// How much of a path the list of requests shows.
const PATH_BYTES_MAX: usize = 200;
/// A flag and a length precede each gRPC message.
const GRPC_PREFIX_BYTES: usize = 5;

type Piece = Option<Result<Frame<Bytes>, axum::Error>>;

/// What is known of a request's body. It is an extension of the request.
#[derive(Clone, Default)]
struct Progress(Arc<Flags>);

#[derive(Default)]
struct Flags {
    is_streamed: AtomicBool,
    is_awaited: AtomicBool,
}

/// The body of a request.
struct Incoming {
    body: Body,
    request: Request,
    progress: Progress,
    /// `None` while `charging` has it.
    charge: Option<Charge>,
    charging: Option<Later<(Charge, Result<Bytes, Interrupt>)>>,
    received_bytes: usize,
    deadline: Option<Pin<Box<Sleep>>>,
    grpc: Option<GrpcFraming>,
}

/// Finds the ends of gRPC's messages, of which one call may have any number.
#[derive(Default)]
struct GrpcFraming {
    prefix_bytes: usize,
    missing_bytes: usize,
    has_had_one: bool,
}

/// Answers one request by `handler`, unless the request is interrupted or the handler panics.
pub fn serve(
    client: &Client,
    mut request: http::Request<Body>,
    handler: &dyn Fn(http::Request<Body>) -> Later<Response>,
) -> impl Future<Output = Response> + use<> {
    let (running, progress) = (begin(client, &request), Progress::default());
    let (is_grpc, is_read) = (is_grpc(request.headers()), request.method().is_safe());
    request.extensions_mut().insert(progress.clone());
    if !request.body().is_end_stream() {
        request = request.map(|body| Body::new(Incoming::new(body, &running, &progress, is_grpc)));
    }
    // The request stays out of the future, which HTTP/2 copies several times into a new task.
    finish(running, handler(request), progress, is_grpc, is_read)
}

async fn finish(
    running: Request,
    answer: Later<Response>,
    progress: Progress,
    is_grpc: bool,
    is_read: bool,
) -> Response {
    let answer = std::pin::pin!(running.run(answer));
    let answer = resources::tasks::contain("a request over HTTP", answer).await;
    // A handler that still waits for the body, or has failed for lack of it, has done nothing.
    let unread = running.interruption().filter(|_| progress.0.is_awaited.load(Relaxed));
    match (unread, answer) {
        (Some(why), _) => failure(is_grpc, true, &why.to_string()),
        (None, Some(Ok(response))) => answer::send(response, &running, is_grpc, is_read).await,
        (None, Some(Err(why))) => failure(is_grpc, false, &why.to_string()),
        (None, None) => failure(is_grpc, false, "the request has hit a bug; see the node's log"),
    }
}

/// Completes when a planned stop begins on the node that serves the request with these extensions.
pub fn until_stop(extensions: &Extensions) -> Later<()> {
    match extensions.get::<crate::Connection>().map(|it| it.client.clone()) {
        Some(client) => Box::pin(async move { client.until_stop().await }),
        None => Box::pin(std::future::pending()),
    }
}

/// Whether a request with these headers is a gRPC call.
pub fn is_grpc(headers: &http::HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// Lists a request by its method and path. The query may hold secrets, so it is left out.
pub fn begin<B>(client: &Client, request: &http::Request<B>) -> Request {
    let path = request.uri().path();
    let path = &path[..path.floor_char_boundary(PATH_BYTES_MAX)];
    client.begin([request.method().as_str(), " ", path].concat())
}

/// Says that a handler passes its body on piece by piece, and charges for what it holds itself.
pub fn stream_body(extensions: &Extensions) {
    if let Some(Progress(flags)) = extensions.get() {
        flags.is_streamed.store(true, Relaxed);
    }
}

/// The answer to a request that the node has ended. `is_not_done` says that it had no effect.
pub fn failure(is_grpc: bool, is_not_done: bool, why: &str) -> Response {
    let (status, grpc_status, text) = match is_not_done {
        true => (StatusCode::SERVICE_UNAVAILABLE, "14", why.to_owned()),
        false => {
            (StatusCode::INTERNAL_SERVER_ERROR, "2", format!("{why}; it may have had effects"))
        }
    };
    if !is_grpc {
        return (status, text + "\n").into_response();
    }
    let kind = ("content-type", "application/grpc");
    [kind, ("grpc-status", grpc_status), ("grpc-message", &text)].into_response()
}

impl Incoming {
    fn new(body: Body, request: &Request, progress: &Progress, is_grpc: bool) -> Incoming {
        Incoming {
            body,
            request: request.clone(),
            progress: progress.clone(),
            charge: Some(request.charge()),
            charging: None,
            received_bytes: 0,
            deadline: None,
            grpc: is_grpc.then(GrpcFraming::default),
        }
    }

    fn poll_charged(&mut self, context: &mut Context<'_>) -> Poll<Result<Piece, Interrupt>> {
        if self.charging.is_none() {
            let frame = match Pin::new(&mut self.body).poll_frame(context) {
                Poll::Ready(Some(Ok(frame))) => frame,
                Poll::Ready(end) => return Poll::Ready(Ok(end)),
                Poll::Pending => return self.poll_deadline(context).map(Err),
            };
            match frame.into_data() {
                Ok(bytes) => {
                    let cost = self.count(&bytes);
                    let mut charge = self.charge.take().expect("no piece is being charged");
                    if charge.grow_now(cost) {
                        self.charge = Some(charge);
                        return Poll::Ready(Ok(Some(Ok(Frame::data(bytes)))));
                    }
                    self.charging = Some(Box::pin(async move {
                        let charged = charge.grow_async(cost).await;
                        (charge, charged.map(|()| bytes))
                    }));
                }
                Err(trailers) => return Poll::Ready(Ok(Some(Ok(trailers)))),
            }
        }
        let charging = self.charging.as_mut().expect("it was just set");
        let (charge, bytes) = ready!(charging.as_mut().poll(context));
        (self.charge, self.charging) = (Some(charge), None);
        Poll::Ready(bytes.map(|bytes| Some(Ok(Frame::data(bytes)))))
    }

    /// Notes that a piece has arrived, and returns what to charge for it.
    fn count(&mut self, bytes: &[u8]) -> usize {
        let mut cost = COPIES * bytes.len();
        match &mut self.grpc {
            Some(framing) => {
                if framing.is_between_messages() && !bytes.is_empty() {
                    self.charge.iter_mut().for_each(|charge| charge.shrink(usize::MAX));
                    self.received_bytes = 0;
                }
                framing.advance(bytes);
            }
            None => {
                let values = bytes.iter().filter(|byte| matches!(byte, b',' | b':' | b'[' | b'{'));
                cost += JSON_VALUE_BYTES * values.count();
            }
        }
        self.received_bytes += bytes.len();
        if self.received_bytes > SMALL_BODY_BYTES {
            self.request.expect_long_work();
        }
        cost
    }

    fn poll_deadline(&mut self, context: &mut Context<'_>) -> Poll<Interrupt> {
        // A stream such as reflection's may be silent between its messages.
        let may_rest = self.grpc.as_ref().is_some_and(|framing| framing.has_had_one);
        let left = self.charge.as_ref().and_then(|it| it.anonymous_time_left(self.received_bytes));
        let Some(left) = left.filter(|_| !may_rest) else { return Poll::Pending };
        let deadline = self.deadline.insert(Box::pin(tokio::time::sleep(left)));
        deadline.as_mut().poll(context).map(|()| Interrupt::TimedOut)
    }
}

impl HttpBody for Incoming {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Piece> {
        let this = self.get_mut();
        if this.progress.0.is_streamed.load(Relaxed) {
            return Pin::new(&mut this.body).poll_frame(context);
        }
        let is_first = this.grpc.as_ref().is_none_or(|framing| !framing.has_had_one);
        let polled = this.poll_charged(context);
        this.progress
            .0
            .is_awaited
            .store(is_first && !matches!(polled, Poll::Ready(Ok(_))), Relaxed);
        polled.map(|piece| {
            piece.unwrap_or_else(|why| {
                this.request.interrupt(why);
                Some(Err(axum::Error::new(why)))
            })
        })
    }

    fn is_end_stream(&self) -> bool {
        self.charging.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        self.charge.take().into_iter().for_each(Charge::keep);
    }
}

impl GrpcFraming {
    fn is_between_messages(&self) -> bool {
        self.prefix_bytes == 0
    }

    fn advance(&mut self, mut bytes: &[u8]) {
        while let Some((first, rest)) = bytes.split_first() {
            if self.prefix_bytes < GRPC_PREFIX_BYTES {
                self.prefix_bytes += 1;
                self.missing_bytes = (self.missing_bytes << 8 | usize::from(*first)) & 0xffff_ffff;
                bytes = rest;
            } else {
                let taken = self.missing_bytes.min(bytes.len());
                self.missing_bytes -= taken;
                bytes = &bytes[taken..];
            }
            if self.prefix_bytes == GRPC_PREFIX_BYTES && self.missing_bytes == 0 {
                self.prefix_bytes = 0;
                self.has_had_one = true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ends_of_grpc_messages_are_found_however_the_bytes_are_cut() {
        let stream =
            [&[0, 0, 0, 1, 2][..], &[7; 258], &[0, 0, 0, 0, 0], &[1, 0, 0, 0, 1, 9]].concat();
        for cut in 1..=stream.len() {
            let mut framing = GrpcFraming::default();
            framing.advance(&stream[..cut]);
            assert_eq!(framing.is_between_messages(), [263, 268, 274].contains(&cut), "{cut}");
            framing.advance(&stream[cut..]);
            assert!(framing.is_between_messages());
        }
    }
}
