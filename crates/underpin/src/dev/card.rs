//! The card that `dev` prints once the cluster is ready: what runs where, and one command to copy
//! for each address.

use super::listen::Listen;
use serde_json::{Value, json};
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Everything that the card says.
#[derive(Clone, Debug)]
pub struct Card {
    /// How long it took to become ready.
    pub ready: Duration,
    /// Where each node is reached.
    pub nodes: Vec<Addresses>,
    /// Where the data is.
    pub data: PathBuf,
    /// Whether it stays after the end.
    pub kept: bool,
    /// Who can reach it, and with which password.
    pub listen: Listen,
    /// Ports that are not the usual ones, and why.
    pub notes: Vec<String>,
    /// The leader and its term.
    pub leader: Option<(u64, u64)>,
    /// Whether keys are read from the terminal.
    pub keys: bool,
}

/// Where this machine reaches a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// The node.
    pub node: u64,
    /// By Redis clients.
    pub resp: SocketAddr,
    /// By ZooKeeper's clients.
    pub zookeeper: SocketAddr,
    /// By HTTP.
    pub http: SocketAddr,
    /// By the clients of services.
    pub services: Vec<(kit::Listener, SocketAddr)>,
}

impl Addresses {
    /// The address of the listener with this name.
    pub fn of(&self, name: &str) -> SocketAddr {
        let built_in = [("resp", self.resp), ("zookeeper", self.zookeeper), ("http", self.http)];
        let services = self.services.iter().map(|(listener, at)| (listener.name, *at));
        let found = services.chain(built_in).find(|(listener, _)| *listener == name);
        found.unwrap_or_else(|| panic!("no listener is called {name}")).1
    }
}

/// What each key does.
pub const KEYS: &str = "k kill the leader   h heal   l logs   ? help   q quit";

impl Card {
    /// As text.
    pub fn text(&self) -> String {
        let mut out = self.head();
        self.facts(&mut out);
        self.addresses(&mut out);
        for note in &self.notes {
            line(&mut out, &format!("  note  {note}"));
        }
        if !self.notes.is_empty() {
            line(&mut out, "");
        }
        if let Some((node, term)) = self.leader {
            line(&mut out, &format!("  Leader n{node} · term {term}"));
        }
        if self.keys {
            line(&mut out, &format!("  {KEYS}"));
        }
        out
    }

    fn head(&self) -> String {
        let nodes = match self.nodes.len() {
            1 => "1 node".to_owned(),
            count => format!("{count} nodes in one process"),
        };
        let left = format!("underpin {} · dev cluster · {nodes}", env!("CARGO_PKG_VERSION"));
        format!("{left:72} ready in {:.2} s\n\n", self.ready.as_secs_f64())
    }

    fn facts(&self, out: &mut String) {
        let data = match self.kept {
            true => format!("{}   (kept on exit)", self.data.display()),
            false => {
                "temporary, deleted on exit   keep it:  underpin dev --data ./underpin-data".into()
            }
        };
        let password = if self.has_password() { "with a password" } else { "no password" };
        let reach = if self.listen.is_exposed() { "open to other hosts" } else { "loopback only" };
        let http = self.listen.public(self.nodes[0].http);
        line(out, &format!("  Data     {data}"));
        line(
            out,
            &format!(
                "  Safety   synced to disk before it is acknowledged · no TLS, {password}, {reach}"
            ),
        );
        if let Some(password) = self.generated_password() {
            line(
                out,
                &format!("  Password {password}   choose one:  --password, or UNDERPIN_PASSWORD"),
            );
        }
        line(out, &format!("  Page     http://{http}   Health  /readyz   Metrics  /metrics"));
        line(out, "");
    }

    fn addresses(&self, out: &mut String) {
        let tries = ["set hello world", "get hello", "incr visits"];
        let shown = self.generated_password().unwrap_or("PASSWORD");
        let password = if self.has_password() { format!(" -a {shown}") } else { String::new() };
        let public = |listener: SocketAddr| self.listen.public(listener).to_string();
        let host = match self.listen.public(self.nodes[0].resp).host {
            host if host == "127.0.0.1" => String::new(),
            host => format!(" -h {host}"),
        };
        line(out, "  Node   Redis clients       Try");
        for (n, Addresses { node, resp, .. }) in self.nodes.iter().enumerate() {
            let (port, try_it) = (resp.port(), tries[n % tries.len()]);
            let (node, resp) = (format!("n{node}"), public(*resp));
            line(
                out,
                &format!("  {node:6} {resp:19} redis-cli{host} -p {port}{password} {try_it}"),
            );
        }
        line(out, "");
        let zookeeper: Vec<_> = self.nodes.iter().map(|node| public(node.zookeeper)).collect();
        line(out, &format!("  ZooKeeper clients   {}", zookeeper.join(",")));
        for (place, (listener, _)) in self.nodes[0].services.iter().enumerate() {
            let all: Vec<_> = self.nodes.iter().map(|it| public(it.services[place].1)).collect();
            let clients = format!("{} clients", listener.protocol);
            line(out, &format!("  {clients:19} {}", all.join(",")));
        }
        line(out, "");
        let endpoints: Vec<_> = self.nodes.iter().map(|node| public(node.resp)).collect();
        line(out, &format!("  export UNDERPIN_ENDPOINT={}", endpoints.join(",")));
        line(out, &format!("  export UNDERPIN_ZOOKEEPER={}", zookeeper.join(",")));
        if self.has_password() {
            line(out, &format!("  export UNDERPIN_PASSWORD={shown}"));
        }
        if self.nodes[0].services.iter().any(|(listener, _)| listener.name == "s3") {
            let (id, secret) = host::services::DEV_KEY;
            let secret = if self.has_password() { shown } else { secret };
            line(out, &format!("  export AWS_ACCESS_KEY_ID={id} AWS_SECRET_ACCESS_KEY={secret}"));
        }
        line(out, "  underpin status             underpin kv put hello world");
        line(out, "");
    }

    fn has_password(&self) -> bool {
        self.listen.password.is_some()
    }

    /// The only password that is ever shown.
    fn generated_password(&self) -> Option<&str> {
        self.listen.password.as_deref().filter(|_| self.listen.is_generated)
    }

    /// As one object.
    pub fn json(&self) -> Value {
        let nodes: Vec<_> = self
            .nodes
            .iter()
            .map(|Addresses { node, resp, zookeeper, http, services }| {
                let mut json = json!({
                    "node": node,
                    "resp": resp.to_string(),
                    "zookeeper": zookeeper.to_string(),
                    "http": http.to_string(),
                });
                for (listener, address) in services {
                    json[listener.name] = address.to_string().into();
                }
                json
            })
            .collect();
        json!({
            "version": env!("CARGO_PKG_VERSION"),
            "process": std::process::id(),
            "ready_ms": self.ready.as_millis() as u64,
            "data": self.data.display().to_string(),
            "kept": self.kept,
            "password": self.has_password(),
            "generated_password": self.generated_password(),
            "advertised": self.listen.public(self.nodes[0].resp).host,
            "nodes": nodes,
            "leader": self.leader.map(|(node, _)| node),
            "term": self.leader.map(|(_, term)| term),
            "notes": self.notes,
        })
    }
}

fn line(out: &mut String, text: &str) {
    writeln!(out, "{text}").expect("a String takes everything");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn card() -> Card {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        Card {
            ready: Duration::from_millis(421),
            nodes: (1..=3)
                .map(|n| Addresses {
                    node: n.into(),
                    resp: at(6378 + n),
                    zookeeper: at(2180 + n),
                    http: at(7479 + n),
                    services: vec![(kit::GRPC, at(8080 + n))],
                })
                .collect(),
            data: "/tmp/underpin-dev-1".into(),
            kept: false,
            listen: Listen { ip: at(0).ip(), advertised: None, password: None, is_generated: false },
            notes: vec!["port 6379 is in use by redis-server (process 812), so n1 listens on 6399   (change: --resp-port)".into()],
            leader: Some((2, 1)),
            keys: true,
        }
    }

    #[test]
    fn the_card_reads_like_this() {
        let expected = "\
underpin 0.5.0 · dev cluster · 3 nodes in one process                    ready in 0.42 s

  Data     temporary, deleted on exit   keep it:  underpin dev --data ./underpin-data
  Safety   synced to disk before it is acknowledged · no TLS, no password, loopback only
  Page     http://127.0.0.1:7480   Health  /readyz   Metrics  /metrics

  Node   Redis clients       Try
  n1     127.0.0.1:6379      redis-cli -p 6379 set hello world
  n2     127.0.0.1:6380      redis-cli -p 6380 get hello
  n3     127.0.0.1:6381      redis-cli -p 6381 incr visits

  ZooKeeper clients   127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183
  gRPC clients        127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083

  export UNDERPIN_ENDPOINT=127.0.0.1:6379,127.0.0.1:6380,127.0.0.1:6381
  export UNDERPIN_ZOOKEEPER=127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183
  underpin status             underpin kv put hello world

  note  port 6379 is in use by redis-server (process 812), so n1 listens on 6399   (change: --resp-port)

  Leader n2 · term 1
  k kill the leader   h heal   l logs   ? help   q quit
";
        assert_eq!(card().text(), expected);
    }

    #[test]
    fn with_a_password_the_commands_say_so_and_no_word_shows_it() {
        let listen = Listen { password: Some("sesame".into()), ..card().listen };
        let text = Card { listen, kept: true, keys: false, ..card() }.text();
        assert!(!text.contains("sesame"));
        assert!(text.contains("redis-cli -p 6379 -a PASSWORD set hello world"));
        assert!(text.contains("export UNDERPIN_PASSWORD=PASSWORD"));
        assert!(text.contains("/tmp/underpin-dev-1   (kept on exit)"));
        assert!(!text.contains("k kill"));
    }

    #[test]
    fn as_json_it_is_one_object() {
        let json = card().json();
        assert_eq!(json["nodes"][2]["resp"], "127.0.0.1:6381");
        assert_eq!(json["nodes"][1]["grpc"], "127.0.0.1:8082");
        assert_eq!(json["leader"], 2);
    }
}
