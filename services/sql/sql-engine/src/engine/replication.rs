//! The parts of replication that a node's sessions share.

pub use sql_replication::ElectedTask;

use super::Engine;
use crate::settings::FENCE_COMMAND;
use sql_replication::Identity;
use sql_replication::changefeed::Changefeeds;
use sql_replication::replica::{self, Coordinates, Replica};
use sql_store::{Isolation, Store};
use sql_types::Result;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// This node's handles on the cluster's replica and changefeeds.
pub struct Replication {
    pub replica: Arc<Replica>,
    pub changefeeds: Arc<Changefeeds>,
    identity: OnceCell<Identity>,
}

impl Replication {
    pub fn new(context: &kit::Context, store: &Store) -> Replication {
        let fence_command = context.settings().list(FENCE_COMMAND);
        Replication {
            replica: Replica::new(context, store.clone(), fence_command),
            changefeeds: Changefeeds::new(context, store.clone()),
            identity: OnceCell::new(),
        }
    }

    /// Takes up the work that a restore has brought.
    pub fn wake(&self) {
        self.replica.wake();
        self.changefeeds.wake();
    }
}

impl Engine {
    /// The UUID and the id by which replicas know this cluster.
    pub async fn identity(&self) -> Result<Identity> {
        // A restore replaces the identity of a cluster that has no catalog yet.
        if self.catalog.current().version == 0 {
            return Identity::load(&self.store).await;
        }
        self.replication.identity.get_or_try_init(|| Identity::load(&self.store)).await.cloned()
    }

    /// The GTIDs of this cluster and those that it has applied.
    pub async fn executed(&self) -> Result<Coordinates> {
        let identity = self.identity().await?;
        replica::executed(&self.store.begin(Isolation::RepeatableRead), &identity).await
    }
}
