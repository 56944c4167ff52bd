//! How a restore treats a service's rows in a cluster that has rows of its own.
//!
//! Without a [`Rule`], every row of a system bucket is data. It makes the cluster count as not
//! empty, and `restore --merge` replaces it by the backup's row with the same key. That is wrong
//! for rows that idle clients leave behind, for counters, and for rows that refer to each other.
//! A service declares rules for such buckets. Their functions run in the command's process.

use crate::backup::Row;
use crate::cli::Session;
use crate::cli::report::Failed;
use base::Bytes;
use base::codec::DecodeError;
use handle::db::Bucket;
use std::time::Duration;

/// The key that the first bucket of a [`Whole`] has while it is being restored. The service must
/// give out no number while this key exists.
///
/// If a [`Mixed`] bucket gives this key the role [`Role::Local`], it is the prefix of marks instead.
/// A [unit](Conflicts::unit)'s name follows it while that unit is only partly restored.
pub const UNFINISHED: &str = "~restore";

/// What a service tells its clients while [`UNFINISHED`] exists.
pub const UNFINISHED_MESSAGE: &str = "a restore has not finished; wait for it, or repeat an \
                                      interrupted one with `underpin restore --merge`";

/// How some of a service's buckets are restored.
#[derive(Debug)]
pub enum Rule {
    /// The rows of the backup and of the cluster can be mixed.
    Mixed(Mixed),
    /// They cannot.
    Whole(Whole),
    /// Some mixed rows outlive what they belong to.
    Leftovers(Leftovers),
    /// Some rows set off work that acts on other systems, and is restored paused.
    Paused(crate::paused::Work),
}

/// Things with random ids, such as topics, whose rows are purged some time after their deletion.
///
/// A restore that brings one back must not take those rows for newer state. If it finds any in a
/// bucket with [`Conflicts`], it has them purged, and compares again. The catalog's rule must come
/// first among the service's, and a purge must end with a row in the catalog.
#[derive(Debug)]
pub struct Leftovers {
    /// What they are, for messages: `some topics`, for example.
    pub what: &'static str,
    /// The bucket that says which of them exist.
    pub catalog: Bucket,
    /// For how long nodes may go on using one that a restore has replaced. It waits for that.
    pub cached_for: Duration,
    /// The id of the thing that this key and value of the catalog define.
    pub defines: fn(&[u8], Bytes) -> Option<u128>,
    /// The id of the thing to which another key belongs, given the name of its bucket.
    pub owner: fn(&str, &[u8]) -> Option<u128>,
    /// Purges those of these things that do not exist. No purge of them may go on afterwards, and
    /// no deletion that has timed out may take effect. For that, a restore first calls it with none.
    pub purge: fn(&dyn Session, &[u128]) -> Result<(), Failed>,
}

/// A bucket whose keys mean the same in every cluster.
#[derive(Debug)]
pub struct Mixed {
    /// The bucket.
    pub bucket: Bucket,
    /// What the row with this key is.
    pub role: fn(&[u8]) -> Role,
    /// What to do about rows that the cluster has in another state. Without it, they are replaced.
    pub conflicts: Option<Conflicts>,
}

/// What a row of a [`Mixed`] bucket is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A user has stored it, so a cluster that has it is not empty.
    Data,
    /// It is restored like data, but an empty cluster may have it.
    Auxiliary,
    /// An empty cluster may have it, and it is restored only if the cluster does not.
    IfAbsent,
    /// It refers to something that no backup has, so it is not restored.
    Local,
}

/// How a backup's rows are compared with the cluster's, before anything is written.
#[derive(Clone, Copy, Debug)]
pub struct Conflicts {
    /// What the cluster may keep, for the warning: `queues`, for example.
    pub what: &'static str,
    /// Names the unit of rows that are only valid together, if this key belongs to one. If the
    /// cluster has a row of a unit that the backup lacks or has with another value, no row of that
    /// unit is restored.
    pub unit: fn(&[u8]) -> Option<&[u8]>,
    /// Decides about a key whose two values differ.
    pub choose: fn(&Difference) -> Choice,
}

/// A key with two values.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The key.
    pub key: Bytes,
    /// Its value in the backup.
    pub backup: Bytes,
    /// Its value in the cluster.
    pub cluster: Bytes,
}

/// What becomes of a [`Difference`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    /// The backup's value is stored, unless the cluster keeps the row's unit.
    Replace,
    /// The cluster's value stays.
    Keep,
    /// This value is stored. It is the cluster's, with what the backup adds to it.
    Combine(Bytes),
    /// The restore fails with this message.
    Refuse(String),
}

/// Buckets whose rows are linked by numbers that one cluster gave out, such as the ids of tables.
/// A restore refuses if both the backup and the cluster have such rows.
#[derive(Debug)]
pub struct Whole {
    /// What they hold, for messages: `schemas`, for example.
    pub what: &'static str,
    /// The flag of `backup` and `restore` that leaves them out.
    pub flag: &'static str,
    /// The flag's help.
    pub flag_help: &'static str,
    /// The buckets. All rows of those after the first are [linked](Link::Linked).
    pub buckets: &'static [Bucket],
    /// What the row with this key in the first bucket is.
    pub link: fn(&[u8]) -> Link,
    /// How to stop a process that has the first bucket's state in memory.
    pub fence: Option<Fence>,
}

/// What a row of a [`Whole`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// It has a number of its cluster, or depends on a row that has one.
    Linked,
    /// Data without such a number. It replaces the cluster's row with the same key.
    Independent,
    /// An empty cluster may have it. It is restored only with linked rows, in the transaction that
    /// deletes [`UNFINISHED`], so there must be few of these.
    Bookkeeping,
}

/// Rows that make a running service notice a restore. They are written before the first linked
/// row, if the cluster has any of them, and again after the last.
#[derive(Clone, Copy, Debug)]
pub struct Fence {
    /// Their keys.
    pub keys: &'static [&'static str],
    /// Computes them.
    pub raise: Raise,
    /// How long the service may go on before it notices.
    pub takes: Duration,
}

/// Computes a [`Fence`] from the cluster's rows with its keys, and from the backup's
/// [bookkeeping](Link::Bookkeeping), which is empty the first time.
pub type Raise = fn(&[Row], &[Row]) -> Result<Vec<Row>, DecodeError>;
