//! The parts of replication that a node's sessions share.

use crate::settings::FENCE_COMMAND;
use replication::Identity;
use replication::changefeed::Changefeeds;
use replication::replica::Replica;
use sql_store::Store;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// This node's handles on the cluster's replica and changefeeds.
pub struct Replication {
    pub replica: Arc<Replica>,
    pub changefeeds: Arc<Changefeeds>,
    pub(super) identity: OnceCell<Identity>,
}

impl Replication {
    pub fn new(context: &kit::Context, store: &Store) -> Replication {
        let fence_command = context.settings().list(FENCE_COMMAND).to_vec();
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
