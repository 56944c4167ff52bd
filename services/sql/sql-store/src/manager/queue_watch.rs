//! Tells the node that delivers messages which [queues](crate::layout::queue) have got some.

use super::driver::Manager;
use crate::layout::queue::list;
use bytes::Bytes;
use handle::db::{Database, Error};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Tells the manager's node which queues get messages.
#[derive(Clone)]
pub struct QueueWatch {
    manager: Arc<Manager>,
    began_at: u64,
}

impl QueueWatch {
    pub(crate) fn new(manager: Arc<Manager>) -> QueueWatch {
        manager.filled.add_unknown();
        QueueWatch { began_at: manager.published(), manager }
    }

    /// The newest timestamp that has been published.
    pub fn published(&self) -> u64 {
        self.manager.published()
    }

    /// That timestamp when the watch began. No earlier watch has read a later message.
    pub fn began_at(&self) -> u64 {
        self.began_at
    }

    /// Runs `work` for as long as this node's manager does.
    pub async fn during(&self, work: impl Future<Output = ()>) {
        self.manager.stop.or(work).await;
    }

    /// Waits for queues that have got messages. The first answer names all that have any. Names
    /// are lost if the future is dropped.
    pub async fn next(&self, db: &Database) -> Result<BTreeSet<Bytes>, Error> {
        loop {
            let (mut names, is_incomplete) = self.manager.filled.take();
            if is_incomplete {
                names.extend(list(db).await.inspect_err(|_| self.manager.filled.add_unknown())?);
            }
            if !names.is_empty() {
                return Ok(names);
            }
            self.manager.filled.changed.notified().await;
        }
    }
}
