//! Asks all nodes to free the space of deleted rows, as OPTIMIZE TABLE does.

use bytes::Bytes;
use futures_util::future::join_all;
use kit::Context;
use std::time::Duration;

const SERVICE: &str = "sql-purge";
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Answers the other nodes.
pub(crate) fn serve(context: &Context) {
    let own = context.clone();
    context.peers().named(SERVICE).serve(move |_, _| {
        let context = own.clone();
        async move {
            context.purge().await;
            Bytes::new()
        }
    });
}

/// A node that does not answer purges by itself once that is worth it.
pub async fn request(context: &Context) {
    let peers = context.peers().named(SERVICE);
    let nodes = peers.nodes().await;
    let alive = nodes.iter().filter(|node| node.alive);
    join_all(Vec::from_iter(alive.map(|node| peers.call(node.id, Bytes::new(), CALL_TIMEOUT))))
        .await;
}
