//! Charges an answer to its request while it is built, and until its client has taken it.

use super::{Piece, failure};
use axum::body::{Body, Bytes, HttpBody};
use axum::http::header;
use axum::response::Response;
use handle::Later;
use http_body::{Frame, SizeHint};
use resources::memory;
use resources::{Interrupt, Request, compute};
use std::future::{poll_fn, ready};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A smaller piece of an answer is not charged while it waits for its client.
const SMALL_PIECE_BYTES: usize = 32 << 10;
/// How many more copies of some bytes exist while they are turned into JSON.
const JSON_COPIES: usize = 3;
/// What a control character takes besides, since JSON escapes it.
const CONTROL_BYTES: usize = 6;
/// How long a request that has had its effect waits for memory, and how often it asks.
const PATIENCE: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// The body of an answer. It keeps its request in the list.
struct Outgoing {
    body: Body,
    request: Request,
    is_grpc: bool,
    interrupted: Option<Later<Interrupt>>,
    /// The next piece and its length, while it waits for memory.
    charging: Option<(usize, Later<Result<Bytes, Interrupt>>)>,
}

/// A piece that waits for its client. It keeps its request in the list after the body has ended.
struct Unsent {
    bytes: Bytes,
    _request: Request,
}

/// Estimates the memory that turning these bytes into JSON takes.
pub fn json_bytes(pieces: &[&[u8]]) -> usize {
    let cost = |byte: &u8| match byte {
        ..b' ' => JSON_COPIES + CONTROL_BYTES,
        _ => JSON_COPIES,
    };
    pieces.iter().map(|piece| piece.iter().map(cost).sum::<usize>()).sum()
}

/// Charges the current request for such an estimate, and lets it write the JSON on the compute pool.
///
/// # Errors
///
/// If that does not fit the budget.
pub async fn hold_for_json(bytes: usize) -> Result<(), Interrupt> {
    memory::hold_for_answer(bytes).await?;
    compute::expect(bytes).await;
    Ok(())
}

/// The same for a request that has had its effect, such as taking a message. It waits longer, since
/// its client cannot simply ask again.
///
/// # Errors
///
/// If that does not fit the budget even then.
pub async fn hold_for_json_patiently(bytes: usize) -> Result<(), Interrupt> {
    let give_up_at = Instant::now() + PATIENCE;
    loop {
        match hold_for_json(bytes).await {
            Err(Interrupt::OutOfMemory) if Instant::now() < give_up_at => sleep(RETRY_AFTER).await,
            result => return result,
        }
    }
}

/// Makes the body of an answer a part of its request, which can be killed until the body ends.
pub fn outgoing(body: Body, request: Request) -> Body {
    if is_small(&body) { body } else { Body::new(Outgoing::new(body, request, false)) }
}

/// The same for a whole response. If its body is at hand and does not fit, the result is an error,
/// since a client cannot be told one after the head.
pub(super) async fn send(
    response: Response,
    request: &Request,
    is_grpc: bool,
    is_read: bool,
) -> Response {
    if is_small(response.body()) {
        return response;
    }
    let (head, body) = response.into_parts();
    let mut body = Outgoing::new(body, request.clone(), is_grpc);
    if body.size_hint().exact().is_some() {
        let first = poll_fn(|context| match body.poll_charged(context) {
            Poll::Pending if body.charging.is_none() => Poll::Ready(None),
            piece => piece,
        });
        match first.await.map(|piece| piece.map(Frame::into_data)) {
            Some(Err(why)) => return failure(is_grpc, is_read, &why.to_string()),
            Some(Ok(Ok(bytes))) => body.charging = Some((bytes.len(), Box::pin(ready(Ok(bytes))))),
            Some(Ok(Err(_))) | None => {}
        }
    }
    Response::from_parts(head, Body::new(body))
}

fn is_small(body: &Body) -> bool {
    body.size_hint().upper().is_some_and(|bytes| bytes < SMALL_PIECE_BYTES as u64)
}

impl Outgoing {
    fn new(body: Body, request: Request, is_grpc: bool) -> Outgoing {
        request.begin_answer();
        Outgoing { body, request, is_grpc, interrupted: None, charging: None }
    }

    /// Ends the body early. Only gRPC can still say why.
    fn end(&mut self, why: Interrupt) -> Result<Frame<Bytes>, axum::Error> {
        (self.body, self.charging) = (Body::empty(), None);
        if !std::mem::take(&mut self.is_grpc) {
            return Err(axum::Error::new(why));
        }
        let mut trailers = failure(true, false, &why.to_string()).into_parts().0.headers;
        trailers.remove(header::CONTENT_TYPE);
        Ok(Frame::trailers(trailers))
    }

    fn poll_charged(&mut self, context: &mut Context<'_>) -> Poll<Piece> {
        if self.charging.is_none() {
            let bytes = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(bytes) if bytes.len() >= SMALL_PIECE_BYTES => bytes,
                    small => return Poll::Ready(Some(Ok(small.map_or_else(|it| it, Frame::data)))),
                },
                end => return Poll::Ready(end),
            };
            let (length, mut charge) = (bytes.len(), self.request.charge());
            let _request = self.request.clone();
            let charged = async move {
                charge.grow_async(length).await?;
                Ok(Bytes::from_owner(charge.attach(Unsent { bytes, _request })))
            };
            self.charging = Some((length, Box::pin(charged)));
        }
        let (_, charged) = self.charging.as_mut().expect("it was just set");
        let bytes = ready!(charged.as_mut().poll(context));
        self.charging = None;
        Poll::Ready(Some(bytes.map(Frame::data).or_else(|why| self.end(why))))
    }
}

impl HttpBody for Outgoing {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Piece> {
        let this = self.get_mut();
        if let Some(why) = this.request.interruption() {
            return Poll::Ready(Some(this.end(why)));
        }
        if let Poll::Ready(piece) = this.poll_charged(context) {
            return Poll::Ready(piece);
        }
        let interrupted = this.interrupted.get_or_insert_with(|| {
            let request = this.request.clone();
            Box::pin(async move { request.interrupted().await })
        });
        interrupted.as_mut().poll(context).map(|why| Some(this.end(why)))
    }

    fn is_end_stream(&self) -> bool {
        self.charging.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let waiting = self.charging.as_ref().map_or(0, |(length, _)| *length as u64);
        self.body.size_hint() + SizeHint::with_exact(waiting)
    }
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
