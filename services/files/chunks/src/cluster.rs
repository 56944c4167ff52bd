//! What the store needs to know of the cluster.

use bytes::Bytes;
use handle::Later;
use std::time::Duration;

/// The nodes, and a way to call their stores.
pub trait Cluster: Send + Sync + 'static {
    /// This node's number.
    fn node(&self) -> u64;
    /// All nodes that have not been removed, or none while this node does not know them yet.
    fn members(&self) -> Later<Vec<Member>>;
    /// Brings [`Cluster::members`] up to date, if it answers from a cache.
    fn refresh(&self) -> Later<()> {
        Box::pin(std::future::ready(()))
    }
    /// Passes a request to [`Store::serve`](crate::Store::serve) on another node.
    fn call(&self, node: u64, request: Bytes, timeout: Duration) -> Later<Result<Bytes, String>>;
    /// Passes a request to [`Store::serve_unchecked`](crate::Store::serve_unchecked) on another
    /// node. The answer may arrive damaged.
    fn call_unchecked(
        &self,
        node: u64,
        request: Bytes,
        timeout: Duration,
    ) -> Later<Result<Bytes, String>>;
}

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its number.
    pub id: u64,
    /// Its failure domain.
    pub zone: String,
    /// Whether it has been heard from recently.
    pub alive: bool,
    /// Whether its data is to move to other nodes.
    pub draining: bool,
}
