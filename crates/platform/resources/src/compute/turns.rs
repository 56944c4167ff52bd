//! Lets as many threads of the pool compute as the process has cores.
//!
//! The request that has computed least gets the next turn, so short work passes long work. A thread
//! in a call that cannot be interrupted does not give its turn back in time. Such an *overdue* turn
//! stops counting for short requests, which share the cores with it instead of waiting for it.

use crate::locked;
use crate::request::State;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

/// After this time a turn is overdue.
const OVERDUE: Duration = Duration::from_millis(10);
/// A request is short while it has computed for less than this.
const SHORT: Duration = Duration::from_millis(100);
/// How many overdue turns for each core let long requests wait.
const OVERDUE_PER_CORE: usize = 2;
/// How often a waiting thread looks whether its request was interrupted.
const LOOK: Duration = Duration::from_millis(50);

static QUEUE: LazyLock<Mutex<Queue>> = LazyLock::new(|| {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    Mutex::new(Queue { cores, ..Queue::default() })
});

/// The right to compute. Dropping it passes it on.
pub struct Turn(u64);

/// The time that a request has computed, and the number of its turn.
type Rank = (Duration, u64);

#[derive(Default)]
struct Queue {
    cores: usize,
    last_number: u64,
    /// When each of the current turns began.
    running: BTreeMap<u64, Instant>,
    waiting: BTreeMap<Rank, Thread>,
}

/// Blocks until the request may do work of about this length, or until it is interrupted.
pub fn take(request: &Arc<State>, estimate: Duration) -> Turn {
    let mut queue = locked(&QUEUE);
    queue.last_number += 1;
    let rank = (request.pace.busy().saturating_add(estimate), queue.last_number);
    queue.waiting.insert(rank, thread::current());
    while !queue.admits(rank, Instant::now()) && request.interruption().is_none() {
        let is_first = queue.waiting.keys().next() == Some(&rank);
        drop(queue);
        thread::park_timeout(if is_first { OVERDUE / 2 } else { LOOK });
        let _ = request.check();
        queue = locked(&QUEUE);
    }
    queue.waiting.remove(&rank);
    queue.running.insert(rank.1, Instant::now());
    queue.wake_first();
    Turn(rank.1)
}

impl Queue {
    fn admits(&self, rank: Rank, now: Instant) -> bool {
        let overdue = self.running.values().filter(|began| now - **began >= OVERDUE).count();
        self.waiting.keys().next() == Some(&rank)
            && self.running.len() - overdue < self.cores
            && (rank.0 < SHORT || overdue < OVERDUE_PER_CORE * self.cores)
    }

    fn wake_first(&self) {
        self.waiting.values().take(1).for_each(Thread::unpark);
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut queue = locked(&QUEUE);
        queue.running.remove(&self.0);
        queue.wake_first();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_work_passes_long_work_and_overdue_turns() {
        let (began, long, short) = (Instant::now(), (SHORT * 10, 1), (SHORT / 10, 2));
        let mut queue = Queue { cores: 1, ..Queue::default() };
        queue.waiting.extend([long, short].map(|rank| (rank, thread::current())));
        assert!(queue.admits(short, began) && !queue.admits(long, began));

        queue.running.extend([(3, began), (4, began)]);
        assert!(!queue.admits(short, began));
        assert!(queue.admits(short, began + OVERDUE));

        queue.waiting.remove(&short);
        assert!(!queue.admits(long, began + OVERDUE));
        queue.running.remove(&4);
        assert!(queue.admits(long, began + OVERDUE));
    }
}
