//! A real Prometheus reads a cluster, and understands the rules and the dashboard that come with it.

use serde_json::Value;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

/// A server that reads these nodes every second.
struct Prometheus {
    address: SocketAddr,
    _process: Process,
    _folder: Folder,
}

impl Prometheus {
    fn start(rules: &Path, nodes: &[String]) -> Prometheus {
        let folder = Folder::new("prometheus");
        let config = format!(
            "global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\nrule_files: [{rules:?}]\n\
             scrape_configs: [{{ job_name: any, static_configs: [{{ targets: {nodes:?} }}] }}]\n"
        );
        fs::write(folder.join("prometheus.yml"), config).unwrap();
        let address = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
        let mut command = Command::new("prometheus");
        command.current_dir(folder.path()).args(["--config.file=prometheus.yml"]);
        command.args(["--storage.tsdb.path=data", &format!("--web.listen-address={address}")]);
        let process = Process::start(&mut command, &folder.join("log"));
        Prometheus { address, _process: process, _folder: folder }
    }

    /// What it answers under this path, once it does.
    fn get(&self, path: &str) -> Option<Value> {
        let mut stream = TcpStream::connect(self.address).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
        write!(stream, "GET /api/v1/{path} HTTP/1.0\r\nHost: {}\r\n\r\n", self.address).ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        let told: Value = serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()?;
        assert_ne!(told["status"], "error", "{path}: {told}");
        Some(told["data"].clone())
    }

    /// Waits until a query finds something.
    fn finds(&self, query: &str) {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        wait::until(&format!("an answer to {query}"), wait::READY, || {
            let found = self.get(&format!("query?query={encoded}"))?;
            found["result"].as_array().is_some_and(|result| !result.is_empty()).then_some(())
        });
    }
}

fn packaging(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging").join(name).canonicalize().unwrap()
}

/// The names of our metrics in a text.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("underpin_"))
}

#[test]
fn prometheus_finds_what_rules_and_dashboard_ask_for() {
    let mut servers = Servers::start(3);
    let nodes: Vec<String> = (0..3).map(|node| servers.http(node).to_string()).collect();
    let rules = packaging("prometheus/underpin.rules.yml");
    let prometheus = Prometheus::start(&rules, &nodes);

    let dashboard = fs::read_to_string(packaging("grafana/underpin.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
    let queries: Vec<&str> = targets.map(|target| target["expr"].as_str().unwrap()).collect();
    for query in &queries {
        prometheus.finds(&query.replace("$__rate_interval", "10s").replace("$node", ".*"));
    }

    let rules = wait::until("the rules", wait::READY, || {
        let rules = prometheus.get("rules")?["groups"][0]["rules"].as_array()?.clone();
        rules.iter().all(|rule| rule["health"] != "unknown").then_some(rules)
    });
    for rule in &rules {
        assert_eq!(rule["health"], "ok", "{rule}");
        names(rule["query"].as_str().unwrap()).for_each(|name| prometheus.finds(name));
    }

    let alerts = || {
        let alerts = prometheus.get("alerts")?["alerts"].as_array()?.clone();
        Some(alerts.iter().map(|alert| alert["labels"].clone()).collect::<Vec<_>>())
    };
    // The disk of a machine that runs tests may really be slow.
    wait::until("no alert", wait::READY, || {
        alerts()?.iter().all(|alert| alert["alertname"] == "UnderpinDiskSlow").then_some(())
    });
    servers.kill(2);
    wait::until("an alert", wait::READY, || {
        let alerts = alerts()?;
        alerts
            .iter()
            .any(|alert| alert["alertname"] == "UnderpinNodeDown" && alert["peer"] == "n3")
            .then_some(())
    });
    println!("{} queries and {} rules find their metrics", queries.len(), rules.len());
}
