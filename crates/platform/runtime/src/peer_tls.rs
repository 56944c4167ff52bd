//! What a node needs to speak TLS with others.

use rustls::{ClientConfig, ServerConfig};
use std::sync::{Arc, Mutex};

/// TLS between nodes.
#[derive(Clone, Debug)]
pub struct PeerTls {
    /// Links without it are refused. Otherwise they are for nodes that don't speak it yet: it is tried
    /// first.
    pub required: bool,
    /// What links are made with from now on; whoever started the node may replace it.
    pub keys: Arc<Mutex<PeerKeys>>,
}

impl PeerTls {
    /// As they are now.
    pub(crate) fn keys(&self) -> PeerKeys {
        self.keys.lock().expect("nobody panics with the keys").clone()
    }
}

/// This node's certificate, and whose it takes. Names in certificates need not fit: that the other side is
/// the node that it says is proved by the cluster's secret, for this very connection.
#[derive(Clone, Debug)]
pub struct PeerKeys {
    /// For the links that it dials.
    pub dials: Arc<ClientConfig>,
    /// For those that others do.
    pub accepts: Arc<ServerConfig>,
}
