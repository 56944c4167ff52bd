//! The handle itself.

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

/// A bucket of a cluster, and the world around it. It is cheap to clone, and any number of tasks may
/// call it at once, each on a connection of its own. Its reads are strong.
#[derive(Clone)]
pub struct Cluster {
    pool: Arc<Pool>,
    timeout: Duration,
}

impl Cluster {
    /// A handle in this world; it connects with its first call.
    ///
    /// # Panics
    ///
    /// If the world has no endpoint.
    pub fn new(world: Arc<dyn World>, settings: Settings) -> Cluster {
        Cluster { timeout: settings.timeout, pool: Arc::new(Pool::new(world, settings)) }
    }

    /// A handle on the bucket of this name or number. It has connections of its own, so keep it.
    #[must_use]
    pub fn bucket(&self, name: &str) -> Cluster {
        let (bucket, timeout) = (Some(name.to_owned()), self.timeout);
        let settings = Settings { bucket, timeout, ..self.pool.settings.clone() };
        Cluster::new(Arc::clone(&self.pool.world), settings)
    }

    /// The same handle, whose calls may take so long.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Cluster {
        Cluster { pool: Arc::clone(&self.pool), timeout }
    }

    /// The value of a key, if it has one.
    pub async fn get(&self, key: impl Word) -> Result<Option<Bytes>, Error> {
        Ok(steps::string(&self.call(&Command::read(["GET"]).word(key)).await?))
    }

    /// The strings of a range in order, each as it was at some moment of the call. All of one moment are
    /// what [`Transaction::range`] reads.
    pub async fn range(&self, range: &Range) -> Result<Vec<(Bytes, Bytes)>, Error> {
        self.transact(|transaction| transaction::unguarded(transaction, range)).await
    }

    /// Watches keys. No change after this has returned is left out, so watch first and then read what
    /// there is. The first changes may be older than that read.
    pub async fn watch(&self, keys: Watched) -> Result<Watch, Error> {
        Watch::begin(Arc::clone(&self.pool), self.timeout, keys).await
    }

    /// Watches keys from the [version](Watch::version) on that an earlier watch had come to.
    pub fn watch_after(&self, keys: Watched, version: &str) -> Watch {
        Watch::after(Arc::clone(&self.pool), self.timeout, keys, version.to_owned())
    }

    /// Carries out `work`: it reads, decides, and says what to write. The writes take effect together, and
    /// only if nothing that was read has changed since. If something has, `work` runs again, until the
    /// timeout; so it should do nothing else. A try that is going to be repeated may read things that were
    /// never true together; what is returned, an error too, rests on reads that were.
    ///
    /// # Errors
    ///
    /// What `work` returns; `CONFLICT` if others were faster all the time; [`Error::Unknown`] if nobody can
    /// say whether the writes took effect, or will. Work that leaves a key by which it knows itself, and
    /// reads that first, can then simply be run again.
    pub async fn transact<T, F>(&self, work: impl FnMut(Transaction) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        transaction::run(&self.pool, self.timeout, work).await
    }

    /// Carries out any command (`LOCK.ACQUIRE`, `XADD`, `TIME`) but those that change their connection.
    pub async fn call(&self, command: &Command) -> Result<Value, Error> {
        command.check_shareable()?;
        self.pool.call(command, self.timeout).await
    }

    /// The time since some fixed moment. It never goes back, and means nothing in another process.
    pub fn now(&self) -> Duration {
        self.pool.world.now()
    }

    /// Ends after so long.
    pub async fn sleep(&self, time: Duration) {
        self.pool.world.sleep(time).await;
    }

    /// What `work` comes to within so long; after that it is dropped.
    pub async fn within<T>(&self, time: Duration, work: impl Future<Output = T>) -> Option<T> {
        until(&*self.pool.world, self.now().saturating_add(time), work).await
    }

    /// Runs `work` beside its caller.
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
