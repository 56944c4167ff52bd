//! Ends a request of any route when its [session](crate::session) ends.
//!
//! A read gets nothing after that: the token is verified again before its answer, and before each
//! piece of a stream. A write gets a short time to finish, since it may itself have ended the session
//! by changing a password.

use crate::Sessions;
use axum::body::{Body, HttpBody};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use base::Bytes;
use hyper::body::Frame;
use kit::Denied;
use kit::handle::Later;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::sleep;

/// How often the token of a request that waits is verified.
const RECHECK: Duration = Duration::from_millis(500);
/// How long a write may go on after the end of its session.
pub(crate) const GRACE: Duration = Duration::from_secs(2);

/// The token of a running request. It is also an extension, for a route that outlives its answer.
#[derive(Clone)]
pub(crate) struct Held {
    pub sessions: Arc<dyn Sessions>,
    pub token: String,
}

/// A body that is still being produced. It breaks off, so that no client takes a part for the whole.
struct Stream {
    body: Body,
    held: Held,
    ended: Later<()>,
}

impl Held {
    /// Returns the answer, unless the session ends first.
    pub(crate) async fn serve(
        self,
        is_read: bool,
        answer: impl Future<Output = Response>,
    ) -> Response {
        let ended = async {
            self.clone().ended().await;
            if !is_read {
                sleep(GRACE).await;
            }
        };
        let response = tokio::select! {
            biased;
            response = answer => (!is_read || self.is_valid()).then_some(response),
            () = ended => None,
        };
        match response {
            Some(response) if response.body().size_hint().exact().is_some() => response,
            Some(response) => {
                let ended = Box::pin(self.clone().ended());
                response.map(|body| Body::new(Stream { body, held: self, ended }))
            }
            None if is_read => Denied::Login.into_response(),
            None => {
                let text =
                    "the session has ended during this request, which may have had effects\n";
                (StatusCode::UNAUTHORIZED, crate::password::CHALLENGE, text).into_response()
            }
        }
    }

    fn is_valid(&self) -> bool {
        self.sessions.resume(&self.token).is_ok()
    }

    /// Returns soon after the session has ended.
    pub(crate) async fn ended(self) {
        sleep(RECHECK).await;
        while self.is_valid() {
            sleep(RECHECK).await;
        }
    }
}

impl HttpBody for Stream {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let piece = Pin::new(&mut self.body).poll_frame(context);
        let has_ended = match piece {
            Poll::Ready(None) => false,
            Poll::Ready(Some(_)) => !self.held.is_valid(),
            Poll::Pending => self.ended.as_mut().poll(context).is_ready(),
        };
        if !has_ended {
            return piece;
        }
        self.body = Body::empty();
        Poll::Ready(Some(Err(axum::Error::new(Denied::Login))))
    }
}
