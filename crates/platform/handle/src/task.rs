//! Work that runs beside its caller, and the way back of its result.

use crate::world::World;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// What was [spawned](crate::db::Database::spawn). Awaiting it gives its result, and panics if it did.
/// Dropping it lets it run on.
#[derive(Debug)]
pub struct Task<T>(Arc<Mutex<State<T>>>);

#[derive(Debug)]
struct State<T> {
    result: Option<T>,
    over: bool,
    waiting: Option<Waker>,
}

/// Goes with the task, however that ends.
struct Running<T>(Arc<Mutex<State<T>>>);

impl<T: Send + 'static> Task<T> {
    /// Runs `work` as a task of `world`.
    pub fn spawn(world: &dyn World, work: impl Future<Output = T> + Send + 'static) -> Task<T> {
        let state = Arc::new(Mutex::new(State { result: None, over: false, waiting: None }));
        let running = Running(Arc::clone(&state));
        world.spawn(Box::pin(async move {
            let result = work.await;
            locked(&running.0).result = Some(result);
            drop(running);
        }));
        Task(state)
    }
}

impl<T> Task<T> {
    /// Waits for its end. There is no result if it panicked or was aborted.
    pub(crate) async fn finished(&mut self) -> Option<T> {
        std::future::poll_fn(|context| self.poll_finished(context)).await
    }

    fn poll_finished(&self, context: &Context<'_>) -> Poll<Option<T>> {
        let mut state = locked(&self.0);
        if state.over {
            return Poll::Ready(state.result.take());
        }
        state.waiting = Some(context.waker().clone());
        Poll::Pending
    }
}

impl<T> Future for Task<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        self.poll_finished(context).map(|it| it.expect("the task panicked, or its runtime ended"))
    }
}

impl<T> Drop for Running<T> {
    fn drop(&mut self) {
        let mut state = locked(&self.0);
        state.over = true;
        let waiting = state.waiting.take();
        drop(state);
        if let Some(waiting) = waiting {
            waiting.wake();
        }
    }
}

/// What tasks share stays usable when one of them has panicked.
pub fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
