//! The time, tasks and randomness of a node in a test.

use super::locked;
use base::Random;
use handle::{Later, Line, World};
use std::future::{pending, ready};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// Tokio's time and tasks, with seeded randomness and no Redis gateway to connect to.
pub struct TokioWorld {
    began: Instant,
    random: Arc<Mutex<Random>>,
    tasks: Mutex<Vec<AbortHandle>>,
    stopped: Arc<AtomicBool>,
}

impl TokioWorld {
    pub fn new() -> TokioWorld {
        let random = Arc::new(Mutex::new(Random::new(1)));
        let (tasks, stopped) = Default::default();
        TokioWorld { began: Instant::now(), random, tasks, stopped }
    }

    /// A world with the same clock and random generator that can be stopped by itself.
    pub fn sibling(&self) -> TokioWorld {
        TokioWorld { began: self.began, random: Arc::clone(&self.random), ..TokioWorld::new() }
    }

    /// Aborts its tasks. Whatever sleeps in it never wakes.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
        let tasks = std::mem::take(&mut *locked(&self.tasks));
        tasks.iter().for_each(AbortHandle::abort);
    }
}

impl World for TokioWorld {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn sleep(&self, time: Duration) -> Later<()> {
        let timer = (!time.is_zero()).then(|| tokio::time::sleep(time));
        let stopped = Arc::clone(&self.stopped);
        Box::pin(async move {
            match timer {
                Some(timer) => timer.await,
                None => tokio::task::yield_now().await,
            }
            if stopped.load(Ordering::SeqCst) {
                pending::<()>().await;
            }
        })
    }

    fn spawn(&self, task: Later<()>) {
        if self.stopped.load(Ordering::SeqCst) {
            return;
        }
        let task = tokio::spawn(task).abort_handle();
        let mut tasks = locked(&self.tasks);
        if tasks.len() == tasks.capacity() {
            tasks.retain(|task| !task.is_finished());
        }
        tasks.push(task);
    }

    fn random(&self) -> u64 {
        locked(&self.random).u64()
    }

    fn endpoints(&self) -> Vec<String> {
        vec!["memory".into()]
    }

    fn connect(&self, _: usize) -> Later<Result<Box<dyn Line>, String>> {
        Box::pin(ready(Err("a database in memory has no Redis gateway".into())))
    }
}
