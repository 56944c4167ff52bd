//! The listener that is only a Sentinel. The Redis gateway serves its clients, and knows them by the
//! address that they connect to.

use kit::{Connection, Listener, StreamHandler};
use std::net::SocketAddr;
use std::sync::Arc;
use wire::visitor::Visitor;

/// Its declaration.
pub const SENTINEL: Listener = Listener {
    name: "sentinel",
    protocol: "Sentinel",
    default_port: 26379,
    refusal: b"-ERR max number of clients reached\r\n",
    when_closed: b"",
    serves_over_limit: false,
};

/// Hands the clients that connect to `local` without TLS to the gateway with this number.
pub(super) fn handler(node: runtime::Cluster, gateway: usize, local: SocketAddr) -> StreamHandler {
    Arc::new(move |stream, Connection { address, is_address_known, .. }| {
        let (node, visitor) = (node.clone(), Visitor { is_address_known, ..Visitor::at(address) });
        Box::pin(async move {
            if let Err(error) = node.serve_stream(gateway, visitor, local, stream).await {
                tracing::debug!(%address, %error, "a Sentinel client's connection was closed");
            }
        })
    })
}
