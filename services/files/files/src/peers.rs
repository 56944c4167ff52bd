//! Runs the chunk store on this node's disks and its calls to other nodes.

use bytes::Bytes;
use chunks::{Cluster, Member, Options, Store};
use handle::Later;
use kit::{Context, Node, Peers};
use std::sync::Arc;
use std::time::Duration;

/// The calls that read fragments. The name's ending turns off the checksum on their answers.
const FRAGMENTS: &str = "files.fragments.unchecked";

/// Starts this node's store, and answers the other nodes' calls with it.
pub fn start_store(context: &Context, options: Options) -> Result<Store, String> {
    let (links, disks) = (Links(context.peers()), crate::disks::configured(context)?);
    // A standby repairs and collects its blobs too.
    let db = context.for_maintenance().database().clone();
    let store = Store::start(db, Arc::new(links), disks, options);
    let promoted = store.clone();
    context.at_reopening(move |_| {
        let store = promoted.clone();
        async move { store.promote().await.map_err(|error| error.to_string()) }
    });
    let stopping = store.clone();
    context.before_stop(move || {
        let store = stopping.clone();
        async move { store.seal_disks().await }
    });
    let served = store.clone();
    context.peers().serve(move |_, request| {
        let store = served.clone();
        async move { store.serve(request).await }
    });
    let served = store.clone();
    context.peers().named(FRAGMENTS).serve(move |_, request| {
        let store = served.clone();
        async move { store.serve_unchecked(request).await }
    });
    Ok(store)
}

struct Links(Peers);

impl Cluster for Links {
    fn node(&self) -> u64 {
        self.0.node()
    }

    fn members(&self) -> Later<Vec<Member>> {
        let (own, nodes) = (self.0.node(), self.0.nodes());
        let member = |Node { id, zone, alive, draining, .. }: &Node| Member {
            id: *id,
            zone: zone.clone(),
            alive: *alive,
            draining: *draining,
        };
        Box::pin(async move {
            match &*nodes.await {
                // Until a starting node has read the cluster's map, it lists only itself, without
                // listeners. Taking that for a cluster of one would acknowledge single copies.
                [only] if only.listeners.is_empty() && only.tls_listeners.is_empty() => Vec::new(),
                // A node that has just joined may still be reading a map from before its time.
                nodes if !nodes.iter().any(|node| node.id == own) => Vec::new(),
                nodes => nodes.iter().map(member).collect(),
            }
        })
    }

    fn refresh(&self) -> Later<()> {
        let nodes = self.0.current_nodes();
        Box::pin(async { drop(nodes.await) })
    }

    fn call(&self, node: u64, request: Bytes, timeout: Duration) -> Later<Result<Bytes, String>> {
        let answer = self.0.call(node, request, timeout);
        Box::pin(async { answer.await.map_err(|error| error.to_string()) })
    }

    fn call_unchecked(
        &self,
        node: u64,
        request: Bytes,
        timeout: Duration,
    ) -> Later<Result<Bytes, String>> {
        Links(self.0.named(FRAGMENTS)).call(node, request, timeout)
    }
}
