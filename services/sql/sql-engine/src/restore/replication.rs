//! What a restore needs of replication.

pub use sql_replication::changefeed::is_interim_name;
pub use sql_replication::replica::{FOLLOWING, documents};

use handle::db::Bucket;
use kit::restore::{Fence, Link};
use sql_replication::{Identity, changefeed, replica, source};
use sql_store::restore::{self, is_bookkeeping, rewrite, skip_feed};

pub(crate) const REPLICA_BUCKET: Bucket = replica::BUCKET;
pub(crate) const CHANGEFEEDS_BUCKET: Bucket = changefeed::BUCKET;

/// The store's fence, after which the binlog goes on under a new identity.
pub(crate) const FENCE: Fence = Fence {
    raise: |cluster, backup| {
        let mut rows = (restore::FENCE.raise)(cluster, backup)?;
        // The original cluster may have used the positions and GTIDs that follow the backup.
        if !backup.is_empty() {
            skip_feed(&mut rows, source::offset_after_restore)?;
        }
        rows.extend(rewrite(backup, Identity::KEY, Identity::after_restore)?);
        Ok(rows)
    },
    ..restore::FENCE
};

/// Reading `server_uuid` creates the identity.
pub(crate) fn link(key: &[u8]) -> Link {
    if is_bookkeeping(key, Identity::KEY) { Link::Bookkeeping } else { Link::Linked }
}
