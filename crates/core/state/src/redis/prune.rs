//! Removes the rows of the expiry index whose keys have been renewed or deleted.
//!
//! `SET` does not read what it overwrites, so it cannot remove the key's former row in the index.
//! Such a stale row would stay until its own deadline, which may be weeks away.

use super::{Call, CommandResult};
use crate::changes::{RowKey, Space};
use crate::keyspace::{Answer, row};

/// The name of the internal command with which the leader does that.
pub(crate) const PRUNE: &str = "\0prune";

/// The internal command [`PRUNE`], whose arguments are rows of the index.
pub(super) fn prune(on: &mut Call) -> CommandResult {
    for index in &on.args[1..] {
        let Ok((end, bucket, key)) = row::of_expiry_index(index) else { continue };
        if on
            .executor
            .look(&row::place(bucket, &key))
            .is_none_or(|it| it.expires_at_ms != Some(end))
        {
            on.executor.put_other(RowKey { space: Space::SHARD, key: index.clone() }, None);
        }
    }
    Ok(Answer::Done)
}
