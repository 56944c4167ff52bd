//! The sizes of what services store, for `underpin usage`, the web page and the metrics.
//!
//! A service registers a [meter](crate::Context::meter) when it starts. For data in ranges of a
//! bucket, [`Database::sizes`](handle::db::Database::sizes) has the figures.

use crate::caller::{Caller, Connection};
use handle::Later;
use std::sync::Arc;

/// What every size means. It is shown with the figures.
pub const MEANING: &str = "A size is what one replica stores before the disks' compression: rows \
    with their indexes, keys with their values, a topic's batches, or all versions and parts of \
    objects. Large sizes are estimates, and may lack recent writes.";

/// What is to be measured.
#[derive(Clone, Debug, Default)]
pub struct Question {
    /// Who asks. The answer has only what that user may see. `None` for the node's metrics.
    pub viewer: Option<(Caller, Connection)>,
    /// Of things that lie in databases, only those of this one are wanted.
    pub database: Option<String>,
}

/// One thing with its size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// One of its meter's kinds, such as `topic`.
    pub kind: &'static str,
    /// The database in which it lies, if it is a table.
    pub database: Option<String>,
    /// Its name.
    pub name: String,
    /// Its size, as [`MEANING`] has it. `None` while it is first counted.
    pub bytes: Option<u64>,
}

/// The bytes of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Those that the node may still use.
    pub free: u64,
    /// All of them.
    pub size: u64,
}

/// The bytes of the files that a service keeps on one node, outside the shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OwnFiles {
    /// Those that it still needs.
    pub live: u64,
    /// Those that it has yet to free.
    pub garbage: u64,
    /// How many of both lie outside the data directory.
    pub elsewhere: u64,
}

/// Measures one service's things.
#[derive(Clone)]
pub struct Meter {
    /// The kinds of its items.
    pub kinds: &'static [&'static str],
    pub(crate) measure: Arc<dyn Fn(Question) -> Measurement + Send + Sync>,
}

/// The items, or a text for users that says why there are none.
pub type Measurement = Later<Result<Vec<Item>, String>>;

impl Question {
    /// Whether the answer may have a thing that only some users may see.
    pub fn shows(&self, may_see: impl FnOnce(&Caller) -> bool) -> bool {
        self.viewer.as_ref().is_none_or(|(caller, _)| may_see(caller))
    }
}

impl Item {
    /// A thing that lies in no database.
    pub fn new(kind: &'static str, name: &str, bytes: u64) -> Item {
        Item { kind, database: None, name: name.to_owned(), bytes: Some(bytes) }
    }
}

impl Meter {
    /// Answers a question.
    pub fn measure(&self, question: Question) -> Measurement {
        (self.measure)(question)
    }
}

impl std::fmt::Debug for Meter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Meter").field("kinds", &self.kinds).finish_non_exhaustive()
    }
}
