//! What all kinds of lock share: the count of acquisitions, the lease by the owner's clock, and the
//! threads that renew the lease and report its loss.

use crate::{Backend, Error, Lock};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// How a lock is held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long the lock stays held after its last renewal. Default 10 s, longer than most pauses.
    /// ZooKeeper's servers have bounds of their own.
    pub lease: Duration,
    /// Whether a thread renews the lease while the lock is held. Default: yes.
    pub renewed: bool,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings { lease: Duration::from_secs(10), renewed: true }
    }
}

/// A lock with its owner. Dropping it releases it.
#[derive(Debug)]
pub struct Handle<K: Backend> {
    backend: Arc<Mutex<K>>,
    shared: Arc<Shared>,
    settings: Settings,
    /// Whether the thread that renews was started.
    renews: bool,
}

/// The state that the owner shares with its threads.
#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    /// Counts the periods in which the lock was held, so that the threads can tell them apart.
    turn: u64,
    /// How many times the owner has acquired it; 0 if it is not held.
    count: u32,
    until: Instant,
    /// The lease that was last granted. A server may grant another than was requested.
    lease: Duration,
    fence: Option<u64>,
    lost: bool,
    /// The handle is gone.
    closed: bool,
}

impl State {
    fn is_lost(&self) -> bool {
        self.lost || Instant::now() >= self.until
    }
}

/// How many times in each lease the threads wake up, unless they are notified.
const LOOKS: u32 = 8;
/// The pause after a server that could not be reached.
const PAUSE: Duration = Duration::from_millis(50);

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a notification, or for `limit`.
    fn wait<'a>(&self, state: MutexGuard<'a, State>, limit: Duration) -> MutexGuard<'a, State> {
        let waited = self.changed.wait_timeout(state, limit);
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Records the result of a renewal, and returns whether the lock is still held.
    fn renewed(&self, until: Option<Instant>) -> bool {
        let mut state = self.state();
        match until {
            // A loss is final, since it may already have been reported to the owner.
            Some(until) if !state.is_lost() => {
                (state.until, state.lease) = (until, left(until));
                true
            }
            _ => {
                state.lost = true;
                self.changed.notify_all();
                false
            }
        }
    }
}

impl<K: Backend> Handle<K> {
    /// Creates a lock on `backend`.
    pub fn new(backend: K, settings: Settings) -> Handle<K> {
        let state = State {
            turn: 0,
            count: 0,
            until: Instant::now(),
            lease: settings.lease,
            fence: None,
            lost: false,
            closed: false,
        };
        let shared = Arc::new(Shared { state: Mutex::new(state), changed: Condvar::new() });
        Handle { backend: Arc::new(Mutex::new(backend)), shared, settings, renews: false }
    }

    /// Acquires a lock that this owner does not hold, and starts the renewing thread.
    fn enter(&mut self, limit: Duration) -> Result<bool, Error> {
        let deadline = Instant::now() + limit.min(client::WAIT_MAX);
        let lease = self.settings.lease;
        let grant = loop {
            let taken = backend(&self.backend).take(lease, deadline);
            match taken {
                Err(Error::Unreachable(_)) if Instant::now() + PAUSE < deadline => sleep(PAUSE),
                taken => break taken?,
            }
        };
        let Some(grant) = grant else { return Ok(false) };
        {
            let mut state = self.shared.state();
            let (turn, given) = (state.turn + 1, left(grant.until));
            let crate::Grant { until, fence } = grant;
            *state =
                State { turn, count: 1, until, lease: given, fence, lost: false, closed: false };
            if given < lease / 2 {
                // The lease may need renewal before the threads would wake up.
                self.shared.changed.notify_all();
            }
        }
        if self.settings.renewed && !self.renews {
            self.renews = true;
            let (backend, shared) = (Arc::clone(&self.backend), Arc::clone(&self.shared));
            spawn(move || renew(&backend, &shared, lease));
        }
        Ok(true)
    }

    /// Renews the lease and sets the count of acquisitions. Returns whether the lock is still held.
    fn keep(&mut self, count: u32) -> Result<bool, Error> {
        let until = backend(&self.backend).keep(self.settings.lease, count)?;
        let kept = self.shared.renewed(until);
        if kept {
            self.shared.state().count = count;
        }
        Ok(kept)
    }
}

fn left(until: Instant) -> Duration {
    until.saturating_duration_since(Instant::now())
}

/// Locks the backend. It stays usable after a panic, since its next request brings it up to date.
fn backend<K>(backend: &Mutex<K>) -> MutexGuard<'_, K> {
    backend.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<K: Backend> Lock for Handle<K> {
    fn acquire(&mut self, limit: Duration) -> Result<bool, Error> {
        let (count, lost) = {
            let state = self.shared.state();
            (state.count, state.is_lost())
        };
        match count {
            0 => self.enter(limit),
            _ if lost => Err(Error::Lost),
            _ if self.keep(count + 1)? => Ok(true),
            _ => Err(Error::Lost),
        }
    }

    fn renew(&mut self) -> Result<bool, Error> {
        let (count, lost) = {
            let state = self.shared.state();
            (state.count, state.is_lost())
        };
        if count == 0 || lost { Ok(false) } else { self.keep(count) }
    }

    fn release(&mut self) -> Result<bool, Error> {
        let (count, lost) = {
            let mut state = self.shared.state();
            let before = (state.count, state.is_lost());
            // From here on, a loss is not reported.
            if before.0 == 1 || before.1 {
                state.count = state.count.saturating_sub(1);
            }
            before
        };
        match count {
            0 => Ok(false),
            // Release it anyway, so that others need not wait for the rest of the lease. A failure
            // is harmless.
            1 if lost => Ok(backend(&self.backend).leave().is_ok_and(|_| false)),
            _ if lost => Ok(false),
            1 => backend(&self.backend).leave(),
            _ => self.keep(count - 1),
        }
    }

    fn remaining(&self) -> Duration {
        let state = self.shared.state();
        match state.count == 0 || state.lost {
            true => Duration::ZERO,
            false => left(state.until),
        }
    }

    fn fence(&self) -> Option<u64> {
        let state = self.shared.state();
        state.fence.filter(|_| state.count > 0)
    }

    fn on_lost(&mut self, tell: Box<dyn FnMut() + Send>) {
        let (shared, pause) = (Arc::clone(&self.shared), self.settings.lease / LOOKS);
        spawn(move || watch(&shared, pause, tell));
    }
}

impl<K: Backend> Drop for Handle<K> {
    fn drop(&mut self) {
        let held = {
            let mut state = self.shared.state();
            state.closed = true;
            self.shared.changed.notify_all();
            std::mem::take(&mut state.count) > 0
        };
        if held {
            // Only `release` reports errors. If this fails, the lease expires.
            let _ = backend(&self.backend).leave();
        }
    }
}

/// Renews the lease whenever a quarter of it is over, until the handle is gone.
fn renew<K: Backend>(kept: &Mutex<K>, shared: &Shared, lease: Duration) {
    let mut state = shared.state();
    while !state.closed {
        let (idle, pause) = (state.count == 0 || state.is_lost(), state.lease / LOOKS);
        if idle || left(state.until) > state.lease * 3 / 4 {
            state = shared.wait(state, pause);
            continue;
        }
        let turn = state.turn;
        drop(state);
        let renewed = {
            let mut backend = backend(kept);
            // While this waited for the backend, the owner may have given the lock back.
            let (count, now) = {
                let state = shared.state();
                (state.count, state.turn)
            };
            (count > 0 && now == turn).then(|| {
                let renewed = backend.keep(lease, count);
                renewed.map(|until| shared.renewed(until))
            })
        };
        state = shared.state();
        if matches!(renewed, Some(Err(_))) {
            // Retry soon. If no renewal succeeds, the lease expires by our clock.
            state = shared.wait(state, PAUSE.min(pause));
        }
    }
}

/// Reports each loss once, until the handle is dropped.
fn watch(shared: &Shared, pause: Duration, mut tell: Box<dyn FnMut() + Send>) {
    let (mut told, mut state) = (0, shared.state());
    while !state.closed {
        if state.count > 0 && state.is_lost() && told != state.turn {
            (told, state.lost) = (state.turn, true);
            drop(state);
            tell();
            state = shared.state();
            continue;
        }
        let held = state.count > 0 && !state.is_lost();
        let limit = if held { left(state.until).min(pause) } else { pause };
        state = shared.wait(state, limit);
    }
}
