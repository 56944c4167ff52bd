//! One node with all listeners, for the Python programs in `e2e/isolation`.

use crate::cluster::{Cluster, Servers};
use crate::place;
use std::process::Command;

const LISTENERS: [&str; 5] = ["mysql", "kafka", "s3", "grpc", "thrift"];

/// A running node.
pub struct Node {
    servers: Servers,
    first_port: u16,
}

impl Node {
    /// Starts it with these settings. With `panics`, tests can make its tasks panic.
    pub fn start(settings: &[&str], panics: bool) -> Node {
        let (mut servers, first_port) = (Servers::formatted(1), place::ports(5));
        for (name, port) in LISTENERS.iter().zip(first_port..) {
            servers = servers.set(&format!("listen.{name}=127.0.0.1:{port}"));
        }
        for setting in ["files.reserve_bytes=0"].iter().chain(settings) {
            servers = servers.set(setting);
        }
        if panics {
            std::fs::create_dir(servers.home(0).join("panics")).expect("a new folder");
            servers.flags.push("--test-panics=panics".into());
        }
        Node { servers: servers.started(), first_port }
    }

    /// Python in `e2e/isolation`, with the node's addresses in its environment.
    pub fn python(&self) -> Command {
        let (servers, mut python) = (&self.servers, Command::new(place::python()));
        python.arg("-B").current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/isolation"));
        for (name, port) in LISTENERS.iter().zip(self.first_port..) {
            python.env(format!("NODE_{}", name.to_uppercase()), format!("127.0.0.1:{port}"));
        }
        python
            .env("NODE_REDIS", servers.addresses()[0].to_string())
            .env("NODE_ZOOKEEPER", servers.zookeeper(0).to_string())
            .env("NODE_HTTP", servers.http(0).to_string())
            .env("NODE_PID", servers.ids()[0].to_string())
            .env("NODE_HOME", servers.home(0))
            .env("NODE_BINARY", place::underpin())
            .env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/rpc"))
            .env("AWS_EC2_METADATA_DISABLED", "true");
        python
    }
}
