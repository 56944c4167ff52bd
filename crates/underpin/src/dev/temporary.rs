//! A node that lives as long as one command needs it, such as `restore --only sql:…`.

use super::Args;
use super::cluster::Cluster;
use super::ports::ServicePorts;
use crate::cli::Done;
use crate::format::draw_secret;
use kit::extract::TemporaryNode;
use kit::settings::{Given, Origin};
use std::net::Ipv4Addr;

/// Starts an empty node on free loopback ports, with a random password and its data in `TMPDIR`.
pub fn with_temporary_node(work: &mut dyn FnMut(&TemporaryNode) -> Done) -> Done {
    let (password, listeners) = (draw_secret()?, crate::services::listeners());
    let args = Args {
        data: None,
        nodes: Some(1),
        init: None,
        database: None,
        listen: Ipv4Addr::LOCALHOST.into(),
        advertise: None,
        resp_port: 0,
        zookeeper_port: 0,
        http_port: 0,
        service_ports: ServicePorts(listeners.into_iter().map(|it| (it, 0)).collect()),
        password: Some(password.clone()),
        json: false,
        control: false,
        log: tracing::Level::ERROR,
        command: Vec::new(),
    };
    let mut settings = crate::config::services::unconfigured();
    let name = format!("{}.{}", sql::SERVICE.name, sql::SERVES_BACKUP);
    settings.insert(name, Given { value: Some("yes".into()), origin: Origin::Flag });
    let mut cluster = Cluster::start_with(&args, settings)?;
    let done = cluster.await_ready().and_then(|()| {
        let node = cluster.addresses().remove(0);
        let services = node.services.iter().map(|(listener, address)| (listener.name, *address));
        work(&TemporaryNode {
            listeners: services.chain([("resp", node.resp)]).collect(),
            password,
        })
    });
    cluster.stop();
    done
}
