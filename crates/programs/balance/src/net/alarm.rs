//! Deadlines that cost next to nothing as long as they are kept.
//!
//! A timer for each wait is entered into the runtime's wheel and taken out again, both under its lock.
//! A connection has one [`Alarm`] instead. It stays where it is when a deadline moves away, so it rings
//! too early now and then, and only then is it set again.

use std::future::{Future, poll_fn};
use std::io::{ErrorKind, Result};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until};

/// As good as for ever, and yet a time that clocks can tell.
const PATIENCE_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

/// One timer for many waits, one after the other.
#[derive(Debug, Default)]
pub struct Alarm(Option<Pin<Box<Sleep>>>);

/// When a wait ends that begins now.
pub fn after(patience: Duration) -> Instant {
    Instant::now() + patience.min(PATIENCE_MAX)
}

impl Alarm {
    /// Ready from `deadline` on.
    pub fn poll(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        let sleep = self.0.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        if sleep.deadline() < deadline {
            ready!(sleep.as_mut().poll(cx));
        }
        if sleep.deadline() != deadline {
            sleep.as_mut().reset(deadline);
        }
        sleep.as_mut().poll(cx)
    }

    /// What `work` comes to, unless it still waits at `deadline`.
    pub async fn until<T>(
        &mut self,
        deadline: Instant,
        work: impl Future<Output = T>,
    ) -> Result<T> {
        let mut work = pin!(work);
        poll_fn(|cx| match work.as_mut().poll(cx) {
            Poll::Ready(done) => Poll::Ready(Ok(done)),
            Poll::Pending => self.poll(cx, deadline).map(|()| Err(ErrorKind::TimedOut.into())),
        })
        .await
    }
}
