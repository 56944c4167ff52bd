//! Distributed locks, with a queue of waiters and a fencing token.
//!
//! A lock is held for a lease, which a background thread renews. A holder loses the lock if it is
//! paused or partitioned from the cluster for longer than that. [`Lock::is_lost`] is true as soon
//! as another owner could have the lock, whether or not the cluster is reachable. No lease can stop
//! a paused holder from writing afterwards, so send the [fencing token](Lock::fence) with each
//! write: `LOCK.FENCED name fence SET …` is refused once the lock has passed on.
//!
//! ```no_run
//! use std::time::Duration;
//! use underpin_client::{Lock, LockOptions, Options};
//!
//! let options = Options::new(["127.0.0.1:6379"]);
//! let wait = LockOptions { wait: Duration::from_secs(60), ..LockOptions::default() };
//! if let Some(lock) = Lock::acquire(&options, "reports", &wait)? {
//!     println!("mine, with fence {}", lock.fence());
//!     lock.release()?;
//! }
//! # Ok::<(), underpin_client::Error>(())
//! ```

use crate::{Claim, Options};
use resp_client::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

/// How a lock is acquired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockOptions {
    /// How long the lock stays held after its last renewal. Default 10 s, which is longer than an
    /// election and than most pauses.
    pub lease: Duration,
    /// How long to wait in the lock's queue. Default: zero.
    pub wait: Duration,
    /// Whether to take the lock in shared mode. Default: exclusive.
    pub shared: bool,
}

impl Default for LockOptions {
    fn default() -> LockOptions {
        LockOptions { lease: Duration::from_secs(10), wait: Duration::ZERO, shared: false }
    }
}

/// A lock that this program holds. It is released when this is dropped.
#[derive(Debug)]
pub struct Lock {
    claim: Claim,
    fence: u64,
    expiry: Arc<Expiry>,
    renewal: Option<(Sender<()>, JoinHandle<()>)>,
}

/// The state that the holder shares with the renewing thread.
#[derive(Debug)]
struct Expiry {
    /// No other owner can have the lock before this time.
    until: Mutex<Instant>,
    lost: AtomicBool,
}

impl Expiry {
    fn until(&self) -> Instant {
        *self.until.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn renewed(&self, until: Instant) {
        *self.until.lock().unwrap_or_else(PoisonError::into_inner) = until;
    }

    fn is_lost(&self) -> bool {
        self.lost.load(Ordering::Relaxed) || Instant::now() >= self.until()
    }
}

impl Lock {
    /// Acquires the lock `name`. Returns `None` if it was not granted within [`LockOptions::wait`].
    pub fn acquire(
        options: &Options,
        name: &str,
        how: &LockOptions,
    ) -> Result<Option<Lock>, Error> {
        let mut claim = Claim::new(options, name, how.lease);
        if how.shared {
            claim = claim.shared();
        }
        let Some(grant) = claim.acquire(how.wait)? else { return Ok(None) };
        let expiry =
            Arc::new(Expiry { until: Mutex::new(grant.until), lost: AtomicBool::new(false) });
        let renewal =
            Some(spawn_renewal(claim.on_new_connection(how.lease / 3), how.lease, &expiry));
        Ok(Some(Lock { claim, fence: grant.fence, expiry, renewal }))
    }

    /// The fencing token of this grant. Every later grant has a higher one.
    pub fn fence(&self) -> u64 {
        self.fence
    }

    /// Whether another owner may have the lock by now.
    pub fn is_lost(&self) -> bool {
        self.expiry.is_lost()
    }

    /// How long the lock is certain to stay held without another renewal.
    pub fn remaining(&self) -> Duration {
        match self.is_lost() {
            true => Duration::ZERO,
            false => self.expiry.until().saturating_duration_since(Instant::now()),
        }
    }

    /// Releases the lock. Returns `false` if it had already been lost.
    pub fn release(mut self) -> Result<bool, Error> {
        self.give_back()
    }

    fn give_back(&mut self) -> Result<bool, Error> {
        let Some((stop, thread)) = self.renewal.take() else { return Ok(false) };
        drop(stop);
        let _ = thread.join();
        self.claim.release()
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Only `release` reports errors. If this fails, the lease expires.
        let _ = self.give_back();
    }
}

/// Starts a thread that renews the lease after each third of it, until the sender is dropped.
fn spawn_renewal(
    mut claim: Claim,
    lease: Duration,
    expiry: &Arc<Expiry>,
) -> (Sender<()>, JoinHandle<()>) {
    let (stop, stopped) = channel();
    let expiry = Arc::clone(expiry);
    let thread = spawn(move || {
        while stopped.recv_timeout(lease / 3) == Err(RecvTimeoutError::Timeout) {
            match claim.renew() {
                Ok(Some(until)) => expiry.renewed(until),
                Ok(None) => expiry.lost.store(true, Ordering::Relaxed),
                // The next round retries. If no renewal succeeds, the lease expires by our clock.
                Err(_) => {}
            }
            if expiry.is_lost() {
                expiry.lost.store(true, Ordering::Relaxed);
                return;
            }
        }
    });
    (stop, thread)
}
