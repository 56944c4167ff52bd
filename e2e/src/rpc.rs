//! Clusters with the gRPC and Thrift listeners open.

use crate::cluster::{Servers, Setup};
use crate::place;
use std::cell::Cell;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

/// Running servers, and where each one listens for RPC clients.
pub struct RpcServers {
    /// The processes.
    pub servers: Servers,
    /// The gRPC address of each node.
    pub grpc: Vec<SocketAddr>,
    /// The Thrift address of each node.
    pub thrift: Vec<SocketAddr>,
}

impl RpcServers {
    /// Starts `count` nodes and waits until they serve.
    pub fn start(count: u16) -> RpcServers {
        RpcServers::start_with(count, "")
    }

    /// The same, with more sections in each node's configuration.
    pub fn start_with(count: u16, settings: &str) -> RpcServers {
        let addresses = || -> Vec<SocketAddr> {
            let first = place::ports(count);
            (first..first + count).map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect()
        };
        let (grpc, thrift, next) = (addresses(), addresses(), Cell::new(0));
        let prepare = |home: &Path| {
            let (path, node) = (home.join("underpin.toml"), next.replace(next.get() + 1));
            let listen =
                format!("[listen]\ngrpc = \"{}\"\nthrift = \"{}\"", grpc[node], thrift[node]);
            let config = fs::read_to_string(&path).expect("a node's configuration");
            fs::write(path, config.replace("[listen]", &listen)).expect("a node's configuration");
        };
        let setup = Setup { settings, prepare: &prepare, ..Setup::default() };
        RpcServers { servers: Servers::start_with(count, &setup), grpc, thrift }
    }
}
