//! Keeps the locks, and answers all requests that concern them in order, on a thread of its own.
//!
//! A request may have to wait, and before it is granted the kernel must drop cached pages. That can
//! need the answer to a read, so the thread that answers reads must not do it.

use super::locks::{Attempt, Lock, Locks, refusal};
use super::process;
use super::tree::{Outdated, Result, Shared, Tree};
use fuser::{Errno, INodeNo, Notifier, ReplyEmpty};
use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// How often signals are looked for, and at least how often the cluster is asked again.
const POLL: Duration = Duration::from_millis(50);
/// The kernel ends a `flock` only after `close` has returned, so even a request that must not wait
/// gives another mount this long.
const GRACE: Duration = Duration::from_millis(100);
/// For how long a request waits for a cluster that is down, or if its signals cannot be seen.
const PATIENCE: Duration = Duration::from_secs(60);

pub enum Event {
    Request(Waiter),
    /// Work that may end locks, and that does not wait for one.
    Work(Work),
}

type Work = Box<dyn FnOnce(&mut Locks, &mut Tree) + Send>;

pub struct Waiter {
    inode: u64,
    lock: Lock,
    /// The thread that sleeps until it has the lock, or `None` if the request must not wait.
    sleeper: Option<u32>,
    reply: ReplyEmpty,
    began: Instant,
    /// When the cluster last answered, and when it is asked next.
    answered: Instant,
    due: Instant,
    /// The owners in this mount that it waits for.
    blockers: Vec<u64>,
}

/// Runs until the mount ends.
pub fn serve(shared: &Shared, mut locks: Locks, events: &Receiver<Event>, kernel: &Notifier) {
    let mut waiters: Vec<Waiter> = Vec::new();
    loop {
        let event = match waiters.is_empty() {
            true => events.recv().map_err(RecvTimeoutError::from),
            false => events.recv_timeout(POLL / 5),
        };
        if matches!(event, Err(RecvTimeoutError::Disconnected)) {
            return;
        }
        for event in event.into_iter().chain(events.try_iter()) {
            match event {
                Event::Request(waiter) => waiters.push(waiter),
                Event::Work(work) => {
                    work(&mut locks, &mut shared.tree());
                    wake(&mut waiters);
                }
            }
        }
        let mut at = 0;
        while at < waiters.len() {
            let mut outcome = waiters[at].poll(shared, &mut locks);
            if outcome.is_none() && is_deadlocked(&waiters, at) {
                outcome = Some(Err(Errno::EDEADLK));
            }
            match outcome {
                Some(Ok(outdated)) => {
                    outdated.iter().for_each(|inode| invalidate(kernel, inode));
                    waiters.remove(at).reply.ok();
                    wake(&mut waiters);
                }
                Some(Err(errno)) => waiters.remove(at).reply.error(errno),
                None => at += 1,
            }
        }
    }
}

impl Waiter {
    pub fn new(inode: u64, lock: Lock, sleeper: Option<u32>, reply: ReplyEmpty) -> Waiter {
        let (now, blockers) = (Instant::now(), Vec::new());
        Waiter { inode, lock, sleeper, reply, began: now, answered: now, due: now, blockers }
    }

    /// Tries to get the lock if that is due. Returns `None` if the request goes on waiting.
    fn poll(&mut self, shared: &Shared, locks: &mut Locks) -> Option<Result<Vec<Outdated>>> {
        if Instant::now() < self.due {
            return None;
        }
        let attempt = locks.lock(&mut shared.tree(), self.inode, self.lock);
        let waited = self.began.elapsed();
        self.due = Instant::now() + waited.min(POLL);
        self.blockers.clear();
        let is_busy = match attempt {
            Err(errno) => return Some(Err(errno)),
            Ok(Attempt::Granted(outdated)) => return Some(Ok(outdated)),
            Ok(Attempt::Unreachable(why)) if self.answered.elapsed() > PATIENCE => {
                return Some(Err(refusal(why)));
            }
            Ok(Attempt::Unreachable(_)) => false,
            Ok(Attempt::Leased) => true,
            Ok(Attempt::Blocked(owners)) => {
                self.blockers = owners;
                true
            }
        };
        if is_busy {
            self.answered = Instant::now();
        }
        match self.sleeper.map(process::is_signalled) {
            None if is_busy && (waited > GRACE || !self.blockers.is_empty()) => {
                Some(Err(Errno::EAGAIN))
            }
            Some(Some(true)) => Some(Err(Errno::EINTR)),
            Some(None) if waited > PATIENCE => Some(Err(refusal(
                "a program that the mount cannot see in /proc may wait only for a minute",
            ))),
            _ => None,
        }
    }
}

/// Has those who wait for a lock of this mount try again at once.
fn wake(waiters: &mut [Waiter]) {
    for waiter in waiters.iter_mut().filter(|waiter| !waiter.blockers.is_empty()) {
        waiter.due = Instant::now();
        waiter.blockers.clear();
    }
}

/// Whether a request waits for owners that in turn wait for its own.
fn is_deadlocked(waiters: &[Waiter], at: usize) -> bool {
    let (mut seen, mut left) = (BTreeSet::new(), waiters[at].blockers.clone());
    while let Some(owner) = left.pop() {
        if seen.insert(owner) {
            // Of the requests in a cycle, the last one fails.
            let earlier = waiters[..at].iter().filter(|waiter| waiter.lock.owner == owner);
            left.extend(earlier.flat_map(|waiter| &waiter.blockers));
        }
    }
    seen.contains(&waiters[at].lock.owner)
}

/// An error means that the kernel no longer knows the inode, or that the mount has ended.
fn invalidate(kernel: &Notifier, outdated: &Outdated) {
    let _ = match *outdated {
        Outdated::Attributes(inode) => kernel.inval_inode(INodeNo(inode), -1, 0),
        Outdated::Bytes { inode, size } => {
            // The kernel appends at the size that it remembers, and this raises that size.
            let _ = kernel.store(INodeNo(inode), size, &[]);
            kernel.inval_inode(INodeNo(inode), 0, 0)
        }
    };
}
