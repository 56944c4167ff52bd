//! How a restore treats SQL's buckets.
//!
//! Rows are stored under the ids of their tables and with the timestamps of their commits. The
//! positions of the replica and of changefeeds refer to those commits. None of this can be mixed
//! with the rows of another cluster, or with those of the same cluster at another time.

use handle::db::Bucket;
use kit::restore::{Fence, Link, Rule, Whole};
use replication::{Identity, changefeed, replica, source};
use sql_store::restore::{BUCKET, FENCE, is_bookkeeping, rewrite, skip_feed};

/// It has one row once an event has been created. A node that starts reads only that, so a cluster
/// without events elects no scheduler, and no transaction manager for it.
pub const EVENTS_BUCKET: Bucket = Bucket::system("_sql_events");

/// How the names of tables begin while `restore --only` fills them.
pub const STAGED: &str = "_restoring_";

pub const RULES: &[Rule] = &[Rule::Whole(Whole {
    what: "SQL data",
    flag: "without-sql",
    flag_help: "Leave SQL out: databases, tables, the binlog, replication and changefeeds",
    buckets: &[BUCKET, replica::BUCKET, changefeed::BUCKET, EVENTS_BUCKET],
    // Reading `server_uuid` creates the identity.
    link: |key| if is_bookkeeping(key, Identity::KEY) { Link::Bookkeeping } else { Link::Linked },
    fence: Some(Fence {
        raise: |cluster, backup| {
            let mut rows = (FENCE.raise)(cluster, backup)?;
            // The original cluster may have used the positions and GTIDs that follow the backup.
            if !backup.is_empty() {
                skip_feed(&mut rows, source::offset_after_restore)?;
            }
            rows.extend(rewrite(backup, Identity::KEY, Identity::after_restore)?);
            Ok(rows)
        },
        ..FENCE
    }),
})];
