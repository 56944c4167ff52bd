//! Interim (1xx) responses for HTTP/1.1 clients, which hyper's server cannot send.
//!
//! They wait in an [`Outbox`] until hyper has flushed its own buffer, and are then written directly
//! to the connection. The final response is handed to hyper only when the outbox is empty, so an
//! interim response never lands inside another message.

use std::future::poll_fn;
use std::io::{ErrorKind, Result};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};

/// Further interim responses are dropped while this many bytes wait.
const WAITING_MAX: usize = 64 << 10;

/// The interim responses that wait to be written to one connection.
#[derive(Debug, Default)]
pub struct Outbox(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The number of the request that is being answered.
    request: u64,
    bytes: Vec<u8>,
    /// How many of `bytes` are written.
    written: usize,
    /// The connection's task, which both writes and waits for the outbox to empty.
    task: Option<Waker>,
}

impl Outbox {
    /// The number of the current request.
    pub fn request(&self) -> u64 {
        self.lock().request
    }

    /// Adds an encoded response, unless `request` already has its final one.
    pub fn push(&self, request: u64, response: &[u8]) {
        let mut state = self.lock();
        if state.request == request && state.bytes.len() < WAITING_MAX {
            state.bytes.extend_from_slice(response);
            state.task.iter().for_each(Waker::wake_by_ref);
        }
    }

    /// Ends the current request, and waits until its interim responses are written.
    pub async fn finish_request(&self) {
        self.lock().request += 1;
        // `poll_drain` runs in the same task, and wakes it.
        poll_fn(|_| if self.lock().bytes.is_empty() { Poll::Ready(()) } else { Poll::Pending })
            .await;
    }

    /// Writes what waits. Without `may_start`, it only completes a write that has begun.
    pub(super) fn poll_drain(
        &self,
        cx: &mut Context<'_>,
        may_start: bool,
        mut write: impl FnMut(&mut Context<'_>, &[u8]) -> Poll<Result<usize>>,
    ) -> Poll<Result<()>> {
        let mut state = self.lock();
        if !state.task.as_ref().is_some_and(|task| task.will_wake(cx.waker())) {
            state.task = Some(cx.waker().clone());
        }
        if state.bytes.is_empty() || (state.written == 0 && !may_start) {
            return Poll::Ready(Ok(()));
        }
        while state.written < state.bytes.len() {
            match ready!(write(cx, &state.bytes[state.written..]))? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                written => state.written += written,
            }
        }
        (state.bytes, state.written) = (Vec::new(), 0);
        cx.waker().wake_by_ref();
        Poll::Ready(Ok(()))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
