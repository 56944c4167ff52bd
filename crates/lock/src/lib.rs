//! Locks that several programs share, in whatever a team has already: a database, Redis, ZooKeeper, or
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
//! All of them keep a lock for a *lease*: whoever was not heard of for so long has lost it. The owner
//! counts the lease by its own clock from before it asked, so [`Lock::remaining`] ends before anybody
//! else can have the lock, whether the server can be reached or not. Between a look at it and the write
//! that it is to protect a program can still stand still for longer than the lease. Against that only the
//! place that is written to can help, by refusing a [fence](Lock::fence) older than the newest that it
//! saw.
//!
//! | module | where the lock lies | fence | who waits |
//! | --- | --- | --- | --- |
//! | [`sql`] | a row in MariaDB or PostgreSQL | yes | stands in line in the database |
//! | [`redis`] | a key | no | hears of a release, and all try |
//! | [`redlock`] | a key on most of several servers | no | the same, with random pauses |
//! | [`zookeeper`] | a node that lives as long as its session | yes | watches the one before it |
//! | [`underpin`] | the cluster's own | yes | stands in line in the cluster |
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

/// Where a server of Redis' protocol is.
pub use client::Options;
pub use error::Error;
pub use handle::{Handle, Settings};

use std::time::{Duration, Instant};

/// A lock as one owner sees it. Who owns this value is the owner: it may acquire again what it has, and
/// releases it as often.
pub trait Lock: Send {
    /// Takes the lock, and waits for it no longer than `limit`. `false`: others had it for so long.
    fn acquire(&mut self, limit: Duration) -> Result<bool, Error>;

    /// Takes the lock if it is free.
    fn try_acquire(&mut self) -> Result<bool, Error> {
        self.acquire(Duration::ZERO)
    }

    /// Has the lease begin again. `false`: the lock is lost.
    fn renew(&mut self) -> Result<bool, Error>;

    /// Gives the lock back, or one of several acquisitions. `false`: it had been lost, or was never had.
    /// After an error it is not had any more; others may have it when its lease is over.
    fn release(&mut self) -> Result<bool, Error>;

    /// For how long nobody else can have it, even if this program stopped now. Nothing, if it is lost.
    fn remaining(&self) -> Duration;

    /// The number of this acquisition, where the server gives one: later ones have higher ones.
    fn fence(&self) -> Option<u64>;

    /// Has this called when the lock is lost, at the latest when [`Lock::remaining`] comes to its end.
    fn on_lost(&mut self, tell: Box<dyn FnMut() + Send>);
}

/// What a kind of server knows of one lock and one owner. [`Handle`] makes a [`Lock`] of it: it counts
/// acquisitions and the lease, renews, and tells of a loss.
pub trait Backend: Send + Sized + 'static {
    /// Takes the lock for the first time, and waits for it until `deadline`. What is left of an earlier
    /// attempt of the same owner is its own.
    fn take(&mut self, lease: Duration, deadline: Instant) -> Result<Option<Grant>, Error>;

    /// Has the lease begin again for an owner that acquired the lock `count` times: until when it lasts, or
    /// `None` if the lock is lost.
    fn keep(&mut self, lease: Duration, count: u32) -> Result<Option<Instant>, Error>;

    /// Gives the lock back. `false`: it had been lost.
    fn leave(&mut self) -> Result<bool, Error>;

    /// The lock.
    fn lock(self, settings: Settings) -> Handle<Self> {
        Handle::new(self, settings)
    }
}

/// The lock is had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Until then nobody else has it.
    pub until: Instant,
    /// Its number, where there is one.
    pub fence: Option<u64>,
}

/// A name that no other owner has.
fn owner() -> String {
    use std::hash::{BuildHasher, Hasher, RandomState};
    let random = || RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", random(), random())
}

/// When a lease ends that was asked for at `asked`: the server's clock and ours may run apart a little.
fn end(asked: Instant, lease: Duration) -> Instant {
    asked + lease - lease / 100
}
