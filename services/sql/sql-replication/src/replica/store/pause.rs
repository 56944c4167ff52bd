//! A restored replica leaves its source alone until it is [resumed](kit::paused) or started.
//!
//! Its configuration stays as the backup has it. Meanwhile no role runs, no write is forwarded, and
//! nothing promotes it by itself.

use super::state::CONFIG;
use kit::paused::Work;

/// What a restore pauses.
pub const FOLLOWING: Work = Work {
    name: "sql-replica",
    what: "replication from the SQL source",
    bucket: "_sql_replica",
    piece: |key, _| (key == CONFIG.as_bytes()).then_some(&[]),
};
