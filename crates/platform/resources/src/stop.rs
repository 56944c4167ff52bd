//! Lets clients finish what they have begun before their node stops.

use crate::{Client, Resources};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use tokio::sync::Notify;

/// The progress of a node's planned stop.
#[derive(Default)]
pub(crate) struct Stop {
    has_begun: AtomicBool,
    begun: Notify,
    guards: AtomicUsize,
    released: Notify,
}

/// Delays a planned stop until it is dropped.
#[must_use]
#[derive(Debug)]
pub struct StopGuard(Client);

impl Resources {
    /// Refuses new [guards](Client::delay_stop), and returns once all others are dropped.
    pub async fn drain(&self) {
        let stop = &self.0.stop;
        stop.has_begun.store(true, SeqCst);
        stop.begun.notify_waiters();
        while stop.guards.load(SeqCst) > 0 {
            stop.released.notified().await;
        }
    }
}

impl Client {
    /// Call it before a request or a transaction, and keep the guard until its last answer is sent.
    /// `None` means that the node is stopping, so the client must be sent to another one.
    pub fn delay_stop(&self) -> Option<StopGuard> {
        // Counting first makes sure that a stop either sees the guard or prevents it.
        self.stop().guards.fetch_add(1, SeqCst);
        let guard = StopGuard(self.clone());
        (!self.stop().has_begun.load(SeqCst)).then_some(guard)
    }

    /// Returns when a planned stop has begun. A stream can end then, so as not to delay it.
    pub async fn until_stop(&self) {
        let begun = self.stop().begun.notified();
        if !self.stop().has_begun.load(SeqCst) {
            begun.await;
        }
    }

    /// Runs a connection that delays a planned stop. When one begins, `wind_down` is called, and must
    /// make the connection end after its running requests.
    pub fn serve_until_stop<'a, F: Future + Send + 'a>(
        &'a self,
        connection: F,
        wind_down: fn(Pin<&mut F>),
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(async move {
            let mut connection = pin!(connection);
            let (mut begun, mut wind_down) = (pin!(self.stop().begun.notified()), Some(wind_down));
            let Some(_guard) = self.delay_stop() else { return };
            poll_fn(|cx| {
                if let Some(wind_down) = wind_down.take_if(|_| begun.as_mut().poll(cx).is_ready()) {
                    wind_down(connection.as_mut());
                }
                connection.as_mut().poll(cx)
            })
            .await;
        })
    }

    fn stop(&self) -> &Stop {
        &self.0.resources.0.stop
    }
}

impl Drop for StopGuard {
    fn drop(&mut self) {
        let stop = self.0.stop();
        if stop.guards.fetch_sub(1, SeqCst) == 1 && stop.has_begun.load(SeqCst) {
            stop.released.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Waker};

    fn is_done(future: Pin<&mut impl Future>) -> bool {
        future.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn a_stop_waits_for_requests_and_connections_and_refuses_new_ones() {
        let node = Resources::default();
        let client = node.client("http", ([127, 0, 0, 1], 1).into());
        let (request, (_sender, connection)) =
            (client.delay_stop(), tokio::sync::oneshot::channel::<()>());
        let mut served = pin!(client.serve_until_stop(connection, |mut it| it.close()));
        let mut stream = pin!(client.until_stop());
        assert!(!is_done(served.as_mut()) && !is_done(stream.as_mut()));

        let mut drain = pin!(node.drain());
        assert!(!is_done(drain.as_mut()) && client.delay_stop().is_none());
        assert!(is_done(stream) && is_done(pin!(client.until_stop())));
        drop(request);
        assert!(!is_done(drain.as_mut()));
        assert!(is_done(served) && is_done(drain));
    }
}
