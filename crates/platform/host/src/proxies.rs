//! The proxies in front of each of a node's listeners.

use handle::Pending;
use kit::proxy::Proxies;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::net::TcpStream;

/// The listeners that have proxies, by the names of their settings, such as `tls.mysql`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ByListener(pub BTreeMap<String, Arc<Proxies>>);

/// Those of a port that the node's thread serves.
#[derive(Debug)]
pub(crate) struct OfGateway(pub Arc<Proxies>);

impl ByListener {
    /// Those of the port without TLS that has this name.
    pub(crate) fn plain(&self, name: &str) -> Arc<Proxies> {
        self.0.get(&format!("listen.{name}")).cloned().unwrap_or_default()
    }

    /// The same for the port with TLS.
    pub(crate) fn tls(&self, name: &str) -> Arc<Proxies> {
        self.0.get(&format!("tls.{name}")).cloned().unwrap_or_default()
    }
}

impl runtime::Proxies for OfGateway {
    fn includes(&self, peer: IpAddr) -> bool {
        self.0.protocol_from.contains(peer)
    }

    fn client_of<'a>(
        &'a self,
        stream: &'a mut TcpStream,
        peer: SocketAddr,
    ) -> Pending<'a, io::Result<Option<SocketAddr>>> {
        Box::pin(self.0.client_of(stream, peer))
    }
}
