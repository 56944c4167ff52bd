//! The threads that carry out requests. There is one for each request that is in progress, so that
//! no request waits for a thread while others wait for the cluster.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError};

/// A thread ends after its job if this many others have none.
const IDLE_MAX: usize = 16;

type Job = Box<dyn FnOnce() + Send>;

pub struct Workers {
    jobs: Sender<Job>,
    queue: Arc<Mutex<Receiver<Job>>>,
    /// How many threads wait for a job that has not been sent yet.
    idle: Arc<AtomicUsize>,
}

impl Workers {
    pub fn new() -> Workers {
        let (jobs, queue) = mpsc::channel();
        Workers { jobs, queue: Arc::new(Mutex::new(queue)), idle: Arc::default() }
    }

    pub fn run(&self, job: impl FnOnce() + Send + 'static) {
        if self.idle.try_update(SeqCst, SeqCst, |idle| idle.checked_sub(1)).is_err() {
            let (queue, idle) = (Arc::clone(&self.queue), Arc::clone(&self.idle));
            std::thread::spawn(move || {
                let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
                let rest = |idle: usize| (idle < IDLE_MAX).then_some(idle + 1);
                while next().map(|job| job()).is_ok()
                    && idle.try_update(SeqCst, SeqCst, rest).is_ok()
                {}
            });
        }
        self.jobs.send(Box::new(job)).expect("the queue lives as long as this");
    }
}
