//! The methods of the async client.

use crate::command::Command;
use crate::error::Error;
use crate::pool::{Pool, Settings};
use crate::steps;
use crate::transaction::{self, Transaction};
use crate::watch::{Watch, Watched};
use bytes::Bytes;
use handle::{Range, Task, Word, World, until};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use wire::resp::Value;

/// An async client for one bucket of a cluster. It is cheap to clone, and any number of tasks may
/// call it at once, each on its own connection. Its reads are strong.
#[derive(Clone)]
pub struct Cluster {
    pool: Arc<Pool>,
    timeout: Duration,
}

impl Cluster {
    /// Creates a client that runs in `world`. It connects on its first call.
    ///
    /// # Panics
    ///
    /// If the world has no endpoint.
    pub fn new(world: Arc<dyn World>, settings: Settings) -> Cluster {
        Cluster { timeout: settings.timeout, pool: Arc::new(Pool::new(world, settings)) }
    }

    /// Returns a client for the bucket with this name or number. It has its own connections, so
    /// reuse it.
    #[must_use]
    pub fn bucket(&self, name: &str) -> Cluster {
        let (bucket, timeout) = (Some(name.to_owned()), self.timeout);
        let settings = Settings { bucket, timeout, ..self.pool.settings.clone() };
        Cluster::new(Arc::clone(&self.pool.world), settings)
    }

    /// Returns a client with the same connections and another timeout.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Cluster {
        Cluster { pool: Arc::clone(&self.pool), timeout }
    }

    /// The value of a key, if it has one.
    pub async fn get(&self, key: impl Word) -> Result<Option<Bytes>, Error> {
        Ok(steps::string(&self.call(&Command::read(["GET"]).word(key)).await?))
    }

    /// The string keys of a range with their values, in order. Each is read at some moment during
    /// the call. For a consistent snapshot, use [`Transaction::range`].
    pub async fn range(&self, range: &Range) -> Result<Vec<(Bytes, Bytes)>, Error> {
        self.transact(|transaction| transaction::unguarded(transaction, range)).await
    }

    /// Watches keys. Every change after this call returns is reported, so watch first and then read
    /// the current state. The first changes may be older than that read.
    pub async fn watch(&self, keys: Watched) -> Result<Watch, Error> {
        Watch::begin(Arc::clone(&self.pool), self.timeout, keys).await
    }

    /// Watches keys after the [version](Watch::version) that an earlier watch has reached.
    pub fn watch_after(&self, keys: Watched, version: &str) -> Watch {
        Watch::after(Arc::clone(&self.pool), self.timeout, keys, version.to_owned())
    }

    /// Runs `work` as a transaction. Its writes commit atomically, and only if nothing that it read
    /// has changed since. Otherwise `work` runs again, until the timeout, so it should have no
    /// other side effects. An attempt that will be retried may see inconsistent reads, but the
    /// returned value or error always comes from consistent ones.
    ///
    /// # Errors
    ///
    /// The error that `work` returns, `CONFLICT` if the attempts conflicted until the timeout, or
    /// [`Error::Unknown`] if it is unknown whether the writes were or will be committed. To make a
    /// retry safe in that case, let `work` write a unique key, and check for that key first.
    pub async fn transact<T, F>(&self, work: impl FnMut(Transaction) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        transaction::run(&self.pool, self.timeout, work).await
    }

    /// Executes any command, such as `LOCK.ACQUIRE`, `XADD` or `TIME`, except those that change the
    /// state of their connection.
    pub async fn call(&self, command: &Command) -> Result<Value, Error> {
        command.check_shareable()?;
        self.pool.call(command, self.timeout).await
    }

    /// The time since some fixed moment. It never goes back, and means nothing in another process.
    pub fn now(&self) -> Duration {
        self.pool.world.now()
    }

    /// Sleeps for `time`.
    pub async fn sleep(&self, time: Duration) {
        self.pool.world.sleep(time).await;
    }

    /// Runs `work` for at most `time`. If it has not finished by then, it is dropped and the result
    /// is `None`.
    pub async fn within<T>(&self, time: Duration, work: impl Future<Output = T>) -> Option<T> {
        until(&*self.pool.world, self.now().saturating_add(time), work).await
    }

    /// Runs `work` as a concurrent task.
    pub fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Task<T> {
        Task::spawn(&*self.pool.world, work)
    }

    /// A random number, not fit for secrets.
    pub fn random(&self) -> u64 {
        self.pool.world.random()
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("bucket", &self.pool.settings.bucket)
            .finish_non_exhaustive()
    }
}
