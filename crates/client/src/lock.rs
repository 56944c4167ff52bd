//! Locks that several programs share, with a queue and a fence.
//!
//! A lock is held for a lease, which a thread in the background renews. Whoever is stopped for longer (a
//! pause of the process or of its machine, a cut network) loses it: [`Lock::is_lost`] says so from the
//! moment at which another one may have it, whether the cluster can be reached or not. A program that
//! writes elsewhere meanwhile can't be kept from it by any lease, so let the write carry the
//! [fence](Lock::fence): `LOCK.FENCED name fence SET …` is refused once the lock went on.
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
    /// How long the lock stays held after the holder was last heard of. Default 10 s: longer than an
    /// election, and than most pauses.
    pub lease: Duration,
    /// How long to stand in line for it. Default: not at all.
    pub wait: Duration,
    /// Together with others who share it. Default: alone.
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

/// What the thread that renews the lease and the holder both know.
#[derive(Debug)]
struct Expiry {
    /// Until then nobody else has the lock.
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
    /// Stands in line for the lock `name`; `None` if it was not its turn in time.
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

    /// The number of this grant: later ones have higher ones, for ever.
    pub fn fence(&self) -> u64 {
        self.fence
    }

    /// Whether another one may have the lock by now.
    pub fn is_lost(&self) -> bool {
        self.expiry.is_lost()
    }

    /// For how long nobody else can have it, even if this program stopped now.
    pub fn remaining(&self) -> Duration {
        match self.is_lost() {
            true => Duration::ZERO,
            false => self.expiry.until().saturating_duration_since(Instant::now()),
        }
    }

    /// Gives the lock back. `false`: it had been lost before.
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
        // Whoever wants to know how it went calls `release`; otherwise the lease ends it.
        let _ = self.give_back();
    }
}

/// Renews the lease three times in its time, until the sender goes.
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
                // It is tried again, and lost by the clock if it never works.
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
