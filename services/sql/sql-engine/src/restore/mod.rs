//! How a restore treats SQL's buckets.
//!
//! Rows are stored under the ids of their tables and with the timestamps of their commits. The
//! positions of the replica and of changefeeds refer to those commits. None of this can be mixed
//! with the rows of another cluster, or with those of the same cluster at another time.

pub mod replication;

use self::replication::{CHANGEFEEDS_BUCKET, FENCE, FOLLOWING, REPLICA_BUCKET, link};
use handle::db::Bucket;
use kit::restore::{Rule, Whole};
use sql_store::restore::BUCKET;

/// It has one row once an event has been created. A node that starts reads only that, so a cluster
/// without events elects no scheduler, and no transaction manager for it.
pub(crate) const EVENTS_BUCKET: Bucket = Bucket::system("_sql_events");

/// How the names of tables begin while `restore --only` fills them.
pub const STAGED: &str = "_restoring_";

/// The service's rules for a restore.
pub const RULES: &[Rule] = &[
    Rule::Whole(Whole {
        what: "SQL data",
        flag: "without-sql",
        flag_help: "Leave SQL out: databases, tables, the binlog, replication and changefeeds",
        buckets: &[BUCKET, REPLICA_BUCKET, CHANGEFEEDS_BUCKET, EVENTS_BUCKET],
        link,
        fence: Some(FENCE),
    }),
    Rule::Paused(FOLLOWING),
];
