//! A session's identity in the lock table, and the locks that outlast its transactions.

use crate::client::holder::Holder;
use crate::client::node::Client;
use crate::lock::name_point;
use crate::message::{Reply, Request, SessionId};
use crate::{Error, Result};
use handle::Later;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// What a session and its transactions share.
#[derive(Clone)]
pub struct Owner {
    pub client: Arc<Client>,
    number: u64,
    pub label: u64,
    /// The newest timestamp that its commits and locks have shown.
    pub seen: Arc<AtomicU64>,
}

impl Owner {
    pub fn new(client: Arc<Client>) -> Owner {
        Owner { number: client.new_session(), client, label: 0, seen: Arc::default() }
    }

    pub fn id(&self) -> SessionId {
        (self.client.id, self.number)
    }

    pub fn new_holder(&self) -> Holder {
        Holder::new(&self.client, self.number, self.label)
    }

    pub async fn name_holder(&self, name: &[u8]) -> Result<Option<u64>> {
        match self.client.call(Request::NameHolder(name_point(name))).await? {
            Reply::Number(label) => Ok(label),
            other => Err(other.into_error()),
        }
    }
}

/// A lock on a name. Dropping it releases it in the background.
pub struct NamedLock {
    pub(crate) holder: Arc<Holder>,
    pub(crate) catalog_version: u64,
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
