//! How `restore --only` brings one thing of a service back into a cluster that is in use.
//!
//! The ids in a service's rows belong to one cluster at one time, so no row is stored as it is. The
//! service finds the thing by its name, and writes it through its own interface as any client would.
//! These functions run in the command's process.

use crate::cli::Session;
use crate::cli::report::{Exit, Failed};
use base::Bytes;
use handle::db::Bucket;
use std::net::SocketAddr;
use std::sync::Arc;

/// A kind of thing that can be restored alone.
#[derive(Debug)]
pub struct Kind {
    /// What precedes the colon in `--only`, such as `topic`.
    pub name: &'static str,
    /// The forms of what follows it, for the help.
    pub forms: &'static str,
    /// The system buckets that hold such things.
    pub buckets: &'static [Bucket],
    /// The [kind of blocks](crate::backup::Backup::block_kind) that hold the rest of them.
    pub block_kind: Option<u8>,
    /// Checks a request against the cluster, and returns what carries it out.
    pub begin: Begin,
}

/// Prepares the restore of one thing.
pub type Begin = fn(Request) -> Result<Method, Failed>;

/// What is to be restored, and where to.
#[expect(missing_debug_implementations, reason = "a session has no description")]
pub struct Request {
    /// Its name in the backup.
    pub name: String,
    /// Its name in the cluster.
    pub new_name: String,
    /// Whether it replaces what has that name.
    pub overwrites: bool,
    /// The cluster.
    pub cluster: Arc<dyn Session>,
}

/// How a thing is found in a backup. Either way, the result is a line that says what was restored.
#[expect(missing_debug_implementations, reason = "it holds functions")]
pub enum Method {
    /// The service reads the rows and blocks.
    Read(Box<dyn Reader>),
    /// The buckets are restored into a temporary node, and the service copies from there.
    Copy(CopyFrom),
}

/// Copies a thing from a temporary node.
pub type CopyFrom = Box<dyn FnOnce(&TemporaryNode) -> Result<String, Failed>>;

/// Takes a backup's rows in any order, and then its blocks.
pub trait Reader {
    /// Takes a row of one of the buckets.
    fn row(&mut self, key: &[u8], value: Bytes) -> Result<(), Failed>;

    /// Whether it needs a series of an archive. It may get the blocks of others all the same.
    fn wants(&self, _series: &[u8]) -> bool {
        false
    }

    /// Takes a block.
    fn block(&mut self, _block: Bytes) -> Result<(), Failed> {
        Ok(())
    }

    /// Writes what is not written yet.
    fn finish(self: Box<Self>) -> Result<String, Failed>;
}

/// A node in the command's own process, which listens on loopback.
#[expect(missing_debug_implementations, reason = "it holds a password")]
pub struct TemporaryNode {
    /// Its addresses, by the names of their listeners. That for Redis clients is `resp`.
    pub listeners: Vec<(&'static str, SocketAddr)>,
    /// The password of its user `default`.
    pub password: String,
}

impl Request {
    /// The failure if the backup has nothing of that name. `what` is `topic`, for example.
    pub fn missing(&self, what: &str) -> Failed {
        Failed::new(Exit::No, format!("there is no {what} `{}` to restore", self.name))
            .help("check the name, or choose an earlier time or another backup")
    }

    /// The failure if the cluster has something of the new name.
    pub fn taken(&self, what: &str) -> Failed {
        Failed::new(Exit::Conflict, format!("the cluster has a {what} `{}`", self.new_name))
            .help("choose another name with --as, or replace it with --overwrite")
    }
}

impl TemporaryNode {
    /// The address of one of its listeners.
    pub fn address(&self, listener: &str) -> SocketAddr {
        let found = self.listeners.iter().find(|(name, _)| *name == listener);
        found.expect("a temporary node opens every listener").1
    }
}
