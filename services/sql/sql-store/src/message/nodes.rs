//! The calls that every node answers, whether or not it runs the manager.

use crate::Mode;
use crate::layout::{Field, HolderId, fields, variants};
use crate::lock::spilled::Outline;
use crate::lock::{Locks, Target};
use crate::message::Claim;
use bytes::Bytes;
use futures_util::future::join_all;
use handle::peers::Peers;
use std::time::Duration;

pub const SERVICE: &str = "sql-store-node";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum NodeRequest {
    /// Answered with the number of the node's client.
    Identify,
    /// The manager of this epoch takes over. Answered with a [`Report`].
    Report { epoch: u64 },
    /// Answered with a spilled lock of a holder for each target that conflicts with any.
    Conflicts { holder: HolderId, targets: Vec<Target>, mode: Mode, backward: bool },
}

/// What a node holds.
pub struct Report {
    pub client: u64,
    pub holders: Vec<Reported>,
    /// By the numbers of those holders.
    pub outlines: Vec<(u64, Outline)>,
}

pub struct Reported {
    pub claim: Claim,
    pub age: Duration,
    pub locks: Locks,
    /// The counters that it has changed, each with the value that it left.
    pub counters: Vec<(Bytes, u64)>,
    /// If its commit may have been sent, a timestamp that was applied before then.
    pub commit_since: Option<u64>,
}

variants!(NodeRequest: 0 Identify, 1 Report { epoch }, 3 Conflicts { holder, targets, mode, backward });
fields!(Report: client, holders; outlines: Vec<(u64, Outline)>);
fields!(Reported: claim, age, locks, counters, commit_since);

/// The answer of one node.
pub async fn ask<T: Field>(
    peers: &Peers,
    node: u64,
    request: NodeRequest,
    timeout: Duration,
) -> Option<T> {
    T::decode(peers.named(SERVICE).call(node, request.encode(), timeout).await.ok()?).ok()
}

/// The answer of each node. A node that seems to be dead gets a quarter of the time.
pub async fn ask_all<T: Field>(
    peers: &Peers,
    request: NodeRequest,
    timeout: Duration,
) -> Vec<(u64, Option<T>)> {
    let (peers, request) = (peers.named(SERVICE), request.encode());
    let nodes = peers.nodes().await;
    let timeout = |alive| if alive { timeout } else { timeout / 4 };
    let calls = nodes.iter().map(|it| peers.call(it.id, request.clone(), timeout(it.alive)));
    let answers = join_all(Vec::from_iter(calls)).await.into_iter();
    let answers = answers.map(|answer| T::decode(answer.ok()?).ok());
    nodes.iter().map(|node| node.id).zip(answers).collect()
}
