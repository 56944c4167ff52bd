//! What the nodes need to elect the one that runs events.

use super::replication::ElectedTask;
use crate::restore::EVENTS_BUCKET;
use handle::db::{Database, Error};
use sql_query::store_error;

const MARK: &str = "used";

pub struct Events {
    pub task: ElectedTask,
    /// Whether the node serves a backup, and so neither runs events nor disables them.
    pub are_frozen: bool,
    db: Database,
}

impl Events {
    pub fn new(context: &kit::Context) -> Events {
        let are_frozen = context.settings().is_set(crate::settings::SERVES_BACKUP);
        Events {
            task: ElectedTask::new("sql-events", context),
            are_frozen,
            db: context.database().clone(),
        }
    }

    /// Call this before an event is stored.
    pub async fn mark(&self) -> sql_types::Result<()> {
        let unavailable =
            |error: Error| store_error(sql_store::Error::Unavailable(error.to_string()));
        self.db.set(&EVENTS_BUCKET, MARK, "1").await.map(drop).map_err(unavailable)
    }

    pub async fn is_marked(&self) -> Result<bool, Error> {
        Ok(self.db.get(&EVENTS_BUCKET, MARK).await?.is_some())
    }
}
