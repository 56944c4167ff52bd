//! The entry to the library.

use crate::catalog::CHANGES_NOTICED;
use crate::lent_ids::SpareIds;
use crate::queue::Queues;
use crate::quota::Meters;
use crate::sequences::Beginnings;
use crate::{Catalog, Groups, Partition, Result, Topic, TopicType};
use handle::Pending;
use handle::db::Database;
use std::sync::Arc;

/// The topics and groups of a cluster. It checks no permissions, and it is cheap to clone.
#[derive(Clone, Debug)]
pub struct Topics(pub(crate) Arc<Shared>);

#[derive(Debug)]
pub(crate) struct Shared {
    db: Database,
    catalog: Catalog,
    groups: Groups,
    pub decoder: schemas::Decoder,
    pub meters: Meters,
    pub beginnings: Beginnings,
    pub spare_ids: SpareIds,
    /// Held while a partition creates or configures its topic's logs, so that the other partitions
    /// don't all do the same.
    pub provisioning: tokio::sync::Mutex<()>,
}

impl Topics {
    /// The topics in a database. Nothing is read before the first call.
    pub fn new(db: &Database) -> Topics {
        let (catalog, groups) = (Catalog::new(db.clone()), Groups::new(db.clone()));
        let decoder = schemas::Decoder::new(db.clone());
        let (meters, beginnings, spare_ids, provisioning) = Default::default();
        Topics(Arc::new(Shared {
            db: db.clone(),
            catalog,
            groups,
            decoder,
            meters,
            beginnings,
            spare_ids,
            provisioning,
        }))
    }

    /// The database.
    pub fn database(&self) -> &Database {
        &self.0.db
    }

    /// Which topics exist.
    pub fn catalog(&self) -> &Catalog {
        &self.0.catalog
    }

    /// The consumer groups and their offsets.
    pub fn groups(&self) -> &Groups {
        &self.0.groups
    }

    /// Changes a topic's configuration, or adds partitions, and returns when the change holds on
    /// all nodes. `change` may run several times.
    pub fn update<'a>(
        &'a self,
        name: &'a str,
        change: &'a (dyn Fn(&mut Topic) -> Result<()> + Sync),
    ) -> Pending<'a, Result<Arc<Topic>>> {
        Box::pin(async move {
            self.check_update(name, change).await?;
            let topic = self.0.catalog.update(name, change).await?;
            self.0.db.sleep(CHANGES_NOTICED).await;
            Ok(topic)
        })
    }

    /// Checks that a topic could be changed so.
    pub fn check_update<'a>(
        &'a self,
        name: &'a str,
        change: &'a (dyn Fn(&mut Topic) -> Result<()> + Sync),
    ) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            let before = self.0.catalog.get(name).await?;
            let mut after = Topic::clone(&before);
            change(&mut after)?;
            after.config.check(&before.config)?;
            if after.partitions > before.partitions && after.config.topic_type() == TopicType::Fifo
            {
                Queues::new(self).check_drained(&before).await?;
            }
            Ok(())
        })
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
        Ok(self.0.db.time().await?.as_millis() as u64)
    }
}
