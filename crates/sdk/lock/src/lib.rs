//! Distributed locks on a server that you already have: a SQL database, Redis, ZooKeeper or
//! Underpin.
//!
//! ```no_run
//! use std::time::Duration;
//! use underpin_lock::{Backend, Lock, Options, Settings, redis::Redis};
//!
//! let server = Options::new(["127.0.0.1:6379"]);
//! let mut lock = Redis::new(&server, "reports").lock(Settings::default());
//! if lock.acquire(Duration::from_secs(60))? {
//!     println!("mine for {:?} at least", lock.remaining());
//!     lock.release()?;
//! }
//! # Ok::<(), underpin_lock::Error>(())
//! ```
//!
//! Every lock is held for a *lease*, and is lost if that is not renewed in time. The owner counts
//! the lease on its own clock, from before it sent the request. So [`Lock::remaining`] reaches zero
//! before anybody else can have the lock, whether or not the server is reachable. A program can
//! still pause for longer than the lease between checking it and writing. Only the system that is
//! written to can prevent harm then, by refusing a [fencing token](Lock::fence) that is older than
//! the newest it has seen.
//!
//! | module | where the lock is stored | fencing token | how owners wait |
//! | --- | --- | --- | --- |
//! | [`sql`] | a row in MariaDB or PostgreSQL | yes | in a queue in the database |
//! | [`redis`] | a key | no | all retry when a release is published |
//! | [`redlock`] | a key on a majority of several servers | no | the same, with random pauses |
//! | [`zookeeper`] | an ephemeral node | yes | each watches its predecessor |
//! | [`underpin`] | a native lock of the cluster | yes | in a queue in the cluster |
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | what all locks share | `handle.rs` |
//! | the lock for each kind of server | `sql/`, `redis.rs`, `zookeeper.rs` |

mod error;
mod handle;
pub mod redis;
pub mod redlock;
pub mod sql;
pub mod underpin;
pub mod zookeeper;

/// The options for connecting to Redis or Underpin.
pub use client::Options;
pub use error::Error;
pub use handle::{Handle, Settings};

use std::time::{Duration, Instant};

/// A reentrant lock. This value is the owner: it may acquire the lock again while holding it, and
/// must release it equally often.
pub trait Lock: Send {
    /// Acquires the lock, waiting at most `limit`. Returns `false` if others held it for all that
    /// time.
    fn acquire(&mut self, limit: Duration) -> Result<bool, Error>;

    /// Takes the lock if it is free.
    fn try_acquire(&mut self) -> Result<bool, Error> {
        self.acquire(Duration::ZERO)
    }

    /// Renews the lease. Returns `false` if the lock is lost.
    fn renew(&mut self) -> Result<bool, Error>;

    /// Releases one acquisition. Returns `false` if the lock was lost or not held. If releasing the
    /// last acquisition fails, the lock no longer counts as held, and others can take it when its
    /// lease expires.
    fn release(&mut self) -> Result<bool, Error>;

    /// How long the lock is certain to stay held without another renewal. It is zero if the lock is
    /// lost.
    fn remaining(&self) -> Duration;

    /// The fencing token of this acquisition, if the server gives one. Later acquisitions have
    /// higher ones.
    fn fence(&self) -> Option<u64>;

    /// Registers a callback for the loss of the lock. It is called at the latest when
    /// [`Lock::remaining`] reaches zero.
    fn on_lost(&mut self, tell: Box<dyn FnMut() + Send>);
}

/// The requests of one owner for one lock, on one kind of server. [`Handle`] turns it into a
/// [`Lock`]: it counts acquisitions, tracks and renews the lease, and reports a loss.
pub trait Backend: Send + Sized + 'static {
    /// Acquires a lock that this owner does not hold, waiting until `deadline`. It takes over what
    /// an earlier attempt of the same owner has left on the server.
    fn take(&mut self, lease: Duration, deadline: Instant) -> Result<Option<Grant>, Error>;

    /// Renews the lease of an owner that has acquired the lock `count` times. Returns when the
    /// lease expires, or `None` if the lock is lost.
    fn keep(&mut self, lease: Duration, count: u32) -> Result<Option<Instant>, Error>;

    /// Releases the lock. Returns `false` if it had been lost.
    fn leave(&mut self) -> Result<bool, Error>;

    /// Wraps this backend in a [`Handle`].
    fn lock(self, settings: Settings) -> Handle<Self> {
        Handle::new(self, settings)
    }
}

/// A successful acquisition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// No other owner can have the lock before this time.
    pub until: Instant,
    /// The fencing token, if the server gives one.
    pub fence: Option<u64>,
}

/// A name that no other owner has.
fn owner() -> String {
    use std::hash::{BuildHasher, Hasher, RandomState};
    let random = || RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", random(), random())
}

/// When a lease that was requested at `asked` expires, less 1 % for clock drift.
fn end(asked: Instant, lease: Duration) -> Instant {
    asked + lease - lease / 100
}
