//! The settings that `underpin init` writes for one node.

use super::layout::Node;
use super::{Args, CERTIFICATES, KEY, PASSWORD, SECRET};
use crate::config::{quoted, template};
use crate::services::listeners;
use std::collections::BTreeMap;

/// TOML values by the full names of their settings.
type Settings = BTreeMap<String, String>;

/// The file of one of the nodes, which are numbered from 1.
pub fn file(id: usize, nodes: &[Node], args: &Args, cluster: &str) -> String {
    let node = &nodes[id - 1];
    let peer = |(node, id): (&Node, u64)| format!("{id} = \"{}\"", node.address("listen.peer"));
    let peers: Vec<_> = nodes.iter().zip(1..).map(peer).collect();
    // A file's paths are relative to it, and what is said here is not.
    let said = args.data.as_ref().map(|data| std::path::absolute(data).unwrap_or(data.clone()));
    let mut data = said.unwrap_or_else(|| "data".into());
    if nodes.len() > 1 {
        data.push(format!("n{id}"));
    }
    let mut settings = Settings::from([
        ("node.id".to_owned(), id.to_string()),
        ("cluster.peers".to_owned(), format!("{{ {} }}", peers.join(", "))),
    ]);
    set(&mut settings, "node.data", data.display());
    set(&mut settings, "audit.file", data.join("audit.log").display());
    set(&mut settings, "audit.rotate_bytes", "128 MiB");
    set(&mut settings, "audit.key_writes", "off");
    set(&mut settings, "cluster.id", cluster);
    set(&mut settings, "cluster.secret_file", SECRET);
    set(&mut settings, "secrets.key_file", KEY);
    // These are the defaults. Written out, they tell `config check` that no older one is expected.
    set(&mut settings, "auth.metrics", "login");
    set(&mut settings, "sql.account_hosts", "enforce");
    bind(&mut settings, node, args);
    if node.is_remote() {
        advertise(&mut settings, node, args);
    }
    if args.needs_password(node) {
        require_logins(&mut settings, node, args);
    }
    if args.uses_tls() {
        use_certificate(&mut settings, node);
    }
    template(&settings.iter().map(|(name, value)| (name.as_str(), value.clone())).collect())
}

fn set(settings: &mut Settings, name: &str, text: impl ToString) {
    settings.insert(name.to_owned(), quoted(&text.to_string()));
}

fn bind(settings: &mut Settings, node: &Node, args: &Args) {
    let everywhere = if node.host.contains(':') { "[::]" } else { "0.0.0.0" };
    for (name, port) in &node.ports {
        let is_open = match name.as_str() {
            "listen.resp" => !args.uses_tls(),
            "listen.zookeeper" => !args.uses_tls() && args.opens("zookeeper"),
            "listen.http" => !args.uses_tls() && args.opens("http"),
            _ => true,
        };
        let address = match (node.is_remote(), is_open) {
            (false, _) => node.address(name).to_string(),
            (true, true) => format!("{everywhere}:{port}"),
            (true, false) => format!("127.0.0.1:{port}"),
        };
        set(settings, name, address);
    }
}

fn advertise(settings: &mut Settings, node: &Node, args: &Args) {
    let section = if args.uses_tls() { "tls" } else { "listen" };
    set(settings, "listen.resp_advertised", node.address(&format!("{section}.resp")));
    for listener in listeners().iter().filter(|listener| args.opens(listener.name)) {
        let name = format!("{section}.{}", listener.name);
        set(settings, &format!("{name}_advertised"), node.address(&name));
    }
}

fn require_logins(settings: &mut Settings, node: &Node, args: &Args) {
    set(settings, "auth.password_file", PASSWORD);
    set(settings, "auth.login", "required");
    if node.is_remote() && (args.uses_tls() || args.opens("http")) {
        set(settings, "listen.http_open_to", "anyone");
    }
}

fn use_certificate(settings: &mut Settings, node: &Node) {
    for section in ["tls", "peer_tls"] {
        let host = &node.host;
        set(settings, &format!("{section}.certificate"), format!("{CERTIFICATES}/{host}.pem"));
        set(settings, &format!("{section}.key"), format!("{CERTIFICATES}/{host}.key"));
    }
    set(settings, "peer_tls.ca", format!("{CERTIFICATES}/ca.pem"));
    set(settings, "peer_tls.mode", "require");
}
