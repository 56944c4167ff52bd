//! A restored replica leaves its source alone until it is [resumed](kit::paused) or started.
//!
//! Its configuration stays as the backup has it. Meanwhile no role runs, no write is forwarded, and
//! nothing promotes it by itself.

use super::handle::Replica;
use super::state::CONFIG;
use crate::database_error;
use kit::paused::{BUCKET, Work};
use sql_types::Result;

/// What a restore pauses.
pub const FOLLOWING: Work = Work {
    name: "sql-replica",
    what: "replication from the SQL source",
    bucket: "_sql_replica",
    piece: |key, _| (key == CONFIG.as_bytes()).then_some(&[]),
};

impl Replica {
    /// Call it after reading the configuration, which a restore stores after the mark.
    pub(crate) async fn is_paused(&self) -> Result<bool> {
        FOLLOWING.is_paused(&self.db, b"").await.map_err(database_error)
    }

    pub(crate) async fn end_pause(&self) -> Result<()> {
        self.db.delete(&BUCKET, FOLLOWING.mark(b"")).await.map_err(database_error)
    }
}
