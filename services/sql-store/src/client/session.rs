//! A connection's identity in the lock table, and the locks that outlast its transactions.

use crate::client::Client;
use crate::client::holder::Holder;
use crate::lock::{Target, name_point};
use crate::message::{Reply, Request, SessionId};
use crate::{Error, Isolation, Mode, Result, Transaction, Wait};
use handle::{Later, Pending};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// The locks of one session never conflict with each other. Clones are the same session.
#[derive(Clone)]
pub struct Session {
    pub(crate) client: Arc<Client>,
    number: u64,
    label: u64,
    /// The newest timestamp that its commits and locks have shown.
    pub(crate) seen: Arc<AtomicU64>,
}

/// A lock on a name. Dropping it releases it in the background.
pub struct NamedLock {
    pub(crate) holder: Arc<Holder>,
    catalog_version: u64,
}

impl Session {
    pub(crate) fn new(client: Arc<Client>) -> Session {
        Session { number: client.new_session(), client, label: 0, seen: Arc::default() }
    }

    /// Sets the number that [`Session::name_holder`] reports for this session's locks.
    #[must_use]
    pub fn with_label(self, label: u64) -> Session {
        Session { label, ..self }
    }

    /// Begins a transaction. It sends no request until it reads or locks.
    pub fn begin(&self, isolation: Isolation) -> Transaction {
        Transaction::new(self.clone(), isolation)
    }

    /// Locks a name. Names and keys never conflict. A deadlock fails only this call.
    pub fn lock_name<'a>(
        &'a self,
        name: &'a [u8],
        mode: Mode,
        wait: Wait,
    ) -> Pending<'a, Result<NamedLock>> {
        Box::pin(async move {
            let holder = Arc::new(self.new_holder());
            let granted = holder.lock(&[Target::name(name)], mode, wait.without_skip()).await?;
            Ok(NamedLock { holder, catalog_version: granted.applied.catalog_version })
        })
    }

    /// The label of a session that holds a name.
    pub fn name_holder<'a>(&'a self, name: &'a [u8]) -> Pending<'a, Result<Option<u64>>> {
        Box::pin(async move {
            match self.client.call(Request::NameHolder(name_point(name))).await? {
                Reply::Number(label) => Ok(label),
                other => Err(other.into_error()),
            }
        })
    }

    pub(crate) fn id(&self) -> SessionId {
        (self.client.id, self.number)
    }

    pub(crate) fn new_holder(&self) -> Holder {
        Holder::new(&self.client, self.number, self.label)
    }
}

impl NamedLock {
    /// The version of the catalog when the lock was granted.
    pub fn catalog_version(&self) -> u64 {
        self.catalog_version
    }

    /// The oldest of some locks of one node. If any of them has been lost, this one has.
    pub fn oldest<'a>(locks: impl Iterator<Item = &'a NamedLock>) -> Option<&'a NamedLock> {
        locks.min_by_key(|lock| lock.holder.id)
    }

    /// Whether it is still held. It is lost if this node is silent for long, or misses a takeover.
    pub async fn is_held(&self) -> Result<bool> {
        match self.holder.check().await {
            Ok(_) => Ok(true),
            Err(Error::Aborted(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Releases it, and waits until others can take it.
    pub fn release(self) -> Later<()> {
        Box::pin(async move {
            self.holder.abandon().await;
        })
    }
}

impl Wait {
    pub(crate) fn without_skip(self) -> Wait {
        if self == Wait::Skip { Wait::No } else { self }
    }
}
