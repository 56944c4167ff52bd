//! The calls of 0.2, by which a node writes its own batches.

use super::{BranchStep, Claim, CommitRequest, Reply, Request};
use crate::Snapshot;
use crate::layout::{fields, variants};
use bytes::Bytes;

/// The manager learns so much of each written key, for the nodes' caches of ranges.
const PREFIX_BYTES: usize = 64;

/// What the manager learns about a written key.
#[derive(Clone, Debug)]
pub struct Written {
    hash: u64,
    prefix: Bytes,
}

/// A commit without its rows and events.
#[derive(Clone, Debug)]
pub struct Intent {
    pub claim: Claim,
    pub requires: Vec<Claim>,
    pub event_bytes: u64,
    pub changes_catalog: bool,
    pub branch: Option<BranchStep>,
}

/// Asks for a timestamp for commits that their node writes. Sending it again gets the same one.
#[derive(Clone, Debug)]
pub struct BatchRequest {
    /// The number of the client, and that of its batch.
    pub sender: (u64, u64),
    /// How often one of its commits has been fenced before.
    pub failures: u64,
    pub commits: Vec<Intent>,
    /// The rows of all commits, in order.
    pub written: Vec<Written>,
    /// The queues that get messages.
    pub queues: Vec<Bytes>,
}

/// Whether a commit may be part of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Admitted,
    /// A commit of its session is under way, which may be an earlier attempt of its own.
    Postponed,
    /// A lock that it requires is lost.
    Lost,
    /// Its holder is gone, so it has lost its locks or has committed before.
    Unknown,
}

/// The permission to write one batch.
#[derive(Clone, Debug)]
pub struct Grant {
    pub epoch: u64,
    pub timestamp: u64,
    /// The version that the key of its slot must have.
    pub version: u64,
    pub time_ms: u64,
    /// What it must record in its slot.
    pub counters: Vec<(Bytes, u64)>,
    /// For each written row, or for none.
    pub newest: Vec<Newest>,
}

/// What the manager knows about the newest version of a key.
#[derive(Clone, Debug)]
pub enum Newest {
    Unknown,
    Version(Bytes),
    /// No later version exists.
    WrittenAt(u64),
}

fields!(Written: hash, prefix);
fields!(Intent: claim, requires, event_bytes, changes_catalog, branch);
fields!(BatchRequest: sender, failures, commits, written, queues);
fields!(Grant: epoch, timestamp, version, time_ms, counters, newest);
variants!(Admission: 0 Admitted, 1 Postponed, 2 Lost, 3 Unknown);
variants!(Newest: 0 Unknown, 1 Version(version), 2 WrittenAt(timestamp));

impl Written {
    pub fn of(key: &Bytes) -> Written {
        let prefix = key.slice(..key.len().min(PREFIX_BYTES));
        Written { hash: xxhash_rust::xxh3::xxh3_64(key), prefix }
    }
}

impl Intent {
    pub fn of(request: &CommitRequest, event_bytes: u64) -> Intent {
        let CommitRequest { claim, changes_catalog, .. } = *request;
        let (requires, branch) = (request.requires.clone(), request.branch.clone());
        Intent { claim, requires, event_bytes, changes_catalog, branch }
    }
}

/// Whether a node that sends this request on its own would read the shards without the tail.
pub fn ignores_tail(request: &Request) -> bool {
    matches!(
        request,
        Request::SnapshotWithKeys { .. } | Request::Lock(_) | Request::FindWriter { .. }
    )
}

/// The manager's answer to a request that only a node of 0.2 needs.
pub fn answer(request: &Request, applied: Snapshot) -> Reply {
    match request {
        Request::SnapshotWithKeys { since } => {
            let is_same = *since == applied.timestamp;
            let (written, prefixes) = (is_same.then(Vec::new), is_same.then(Vec::new));
            Reply::ChangesWithKeys { applied, written, prefixes }
        }
        Request::Versions(_) => Reply::Versions(Vec::new()),
        _ => Reply::failed("the manager writes all commits"),
    }
}
