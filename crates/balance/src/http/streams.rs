//! Streams of HTTP/2 whose client takes no more of the answer.
//!
//! Such a client may read its socket and answer pings; it only grants the stream no window. hyper then
//! stops asking the body for more, so neither socket nor body can notice. The stream's task can: the
//! body tells it who is waited for, and it ends when that has been the client for too long.

use crate::net::alarm::{Alarm, after};
use hyper::rt::Executor;
use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::task::Poll;
use std::time::Duration;

/// Who has to do something for an answer to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    Client,
    Server,
}

tokio::task_local! {
    /// What the body said since the task last looked.
    static TURN: Cell<Option<Turn>>;
}

/// Tells the task of a stream whose turn begins.
pub fn wait_for(turn: Turn) {
    // In HTTP/1 there is no such task, and the socket notices.
    let _ = TURN.try_with(|told| told.set(Some(turn)));
}

/// Runs the streams of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Streams {
    pub send_timeout: Duration,
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Streams {
    fn execute(&self, stream: F) {
        let (mut stream, patience) = (Box::pin(stream), self.send_timeout);
        let (mut alarm, mut deadline) = (Alarm::default(), None);
        let watched = poll_fn(move |cx| {
            if stream.as_mut().poll(cx).is_ready() {
                return Poll::Ready(());
            }
            if let Some(turn) = TURN.with(Cell::take) {
                deadline = (turn == Turn::Client).then(|| after(patience));
            }
            deadline.map_or(Poll::Pending, |deadline| alarm.poll(cx, deadline))
        });
        tokio::spawn(TURN.scope(Cell::new(None), watched));
    }
}
