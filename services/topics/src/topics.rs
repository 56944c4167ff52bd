//! The entry to the library.

use crate::{Catalog, Groups, Partition, Result, Topic};
use handle::db::Database;
use std::sync::Arc;

/// The topics and groups of a cluster. It checks no permissions, and it is cheap to clone.
#[derive(Clone, Debug)]
pub struct Topics {
    db: Database,
    catalog: Catalog,
    groups: Groups,
    pub(crate) decoder: schemas::Decoder,
    /// Held while missing logs are created, so that a topic's partitions don't all do that at once.
    pub(crate) repairing: Arc<tokio::sync::Mutex<()>>,
}

impl Topics {
    /// The topics in a database. Nothing is read before the first call.
    pub fn new(db: &Database) -> Topics {
        let (catalog, groups) = (Catalog::new(db.clone()), Groups::new(db.clone()));
        let decoder = schemas::Decoder::new(db.clone());
        Topics { db: db.clone(), catalog, groups, decoder, repairing: Arc::default() }
    }

    /// The database.
    pub fn database(&self) -> &Database {
        &self.db
    }

    /// Which topics exist.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The consumer groups and their offsets.
    pub fn groups(&self) -> &Groups {
        &self.groups
    }

    /// A partition of a topic.
    pub fn partition(&self, topic: &Arc<Topic>, index: u32) -> Result<Partition> {
        Partition::new(self, topic, index)
    }

    /// All partitions of a topic.
    pub fn partitions(&self, topic: &Arc<Topic>) -> Vec<Partition> {
        (0..topic.partitions).filter_map(|index| self.partition(topic, index).ok()).collect()
    }

    /// The cluster's time in milliseconds since the Unix epoch.
    pub async fn now_ms(&self) -> Result<u64> {
        Ok(self.db.time().await?.as_millis() as u64)
    }
}
