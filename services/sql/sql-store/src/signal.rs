//! Ends background tasks.

use futures_util::future::{Either, select};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tokio::sync::Notify;

/// A flag that is set once, and that tasks can wait for. Clones share it.
#[derive(Clone, Default)]
pub struct Stop(Arc<(AtomicBool, Notify)>);

/// Sets a flag if it is dropped by a panic.
pub struct StopOnPanic<'a>(&'a Stop);

impl Drop for StopOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.set();
        }
    }
}

impl Stop {
    pub fn on_panic(&self) -> StopOnPanic<'_> {
        StopOnPanic(self)
    }

    pub fn set(&self) {
        self.0.0.store(true, SeqCst);
        self.0.1.notify_waiters();
    }

    /// Whether both are the same flag.
    pub fn is(&self, other: &Stop) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub fn is_set(&self) -> bool {
        self.0.0.load(SeqCst)
    }

    pub async fn wait(&self) {
        let notified = self.0.1.notified();
        if !self.is_set() {
            notified.await;
        }
    }

    /// The result of `work`, unless the flag is set first.
    pub async fn or<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        match select(pin!(self.wait()), pin!(work)).await {
            Either::Left(_) => None,
            Either::Right((result, _)) => Some(result),
        }
    }
}
