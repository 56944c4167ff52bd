//! A real Prometheus reads a cluster, and understands the rules and the dashboard that come with it.

use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::resp::Conn;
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
    // Some metrics exist only with a certificate or an archive.
    let servers = Servers::formatted(3);
    servers.tell(0, &["cert", "create", "db1", "127.0.0.1"]);
    let (settings, port) = (servers.home(0).join("underpin.toml"), place::ports(1));
    let tls = format!(
        "[tls]\ncertificate = 'certs/db1.pem'\nkey = 'certs/db1.key'\nresp = '127.0.0.1:{port}'\n"
    );
    fs::write(&settings, fs::read_to_string(&settings).unwrap() + &tls).unwrap();
    let mut servers = servers.started();
    let nodes: Vec<String> = (0..3).map(|node| servers.http(node).to_string()).collect();
    let rules = packaging("prometheus/underpin.rules.yml");
    let mut conn = Conn::open(servers.address(0), wait::READY).unwrap();
    conn.accepted(&["SET", "k", "v"]);
    for (name, kind) in [("carts", "--leaderless"), ("orders", "--shards=2")] {
        servers.tell(0, &["bucket", "create", name, kind]);
        conn.accepted(&["SELECT", name]);
        ["a", "b", "c"].iter().for_each(|key| drop(conn.accepted(&["SADD", key, "1"])));
    }
    let prometheus = Prometheus::start(&rules, &nodes);
    prometheus.finds("count(underpin_keys{node='n1'} == 3) == 2");
    prometheus.finds("underpin_command_seconds_count{node='n1',group='set'} == 6");
    prometheus.finds("0 < underpin_disk_used_bytes < underpin_disk_size_bytes");
    servers.tell(0, &["archive", "run", "archive", "--once"]);

    let dashboard = fs::read_to_string(packaging("grafana/underpin.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let panels = panels.filter(|panel| panel["type"] != "row");
    let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
    let queries: Vec<&str> = targets.map(|target| target["expr"].as_str().unwrap()).collect();
    // These have no data before topics or files are used. `test_dashboard.py` covers them.
    let needs_use = ["topics_consumer_lag", "topics_queue_backlog", "files_free_bytes"];
    for query in queries.iter().filter(|query| !needs_use.iter().any(|it| query.contains(it))) {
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
    // The disk of a machine that runs tests may really be slow or nearly full.
    wait::until("no alert", wait::READY, || {
        let is_of_disk = |alert: &Value| {
            alert["alertname"] == "UnderpinDiskSlow" || alert["alertname"] == "UnderpinDiskLow"
        };
        alerts()?.iter().all(is_of_disk).then_some(())
    });
    servers.kill(2);
    wait::until("an alert", wait::READY, || {
        let alerts = alerts()?;
        alerts
            .iter()
            .any(|alert| alert["alertname"] == "UnderpinNodeDown" && alert["peer"] == "n3")
            .then_some(())
    });
    (0..2).for_each(|node| servers.kill(node));
    wait::until("an alert without any node", wait::READY, || {
        alerts()?.iter().any(|alert| alert["alertname"] == "UnderpinAllNodesDown").then_some(())
    });
    println!("{} queries and {} rules find their metrics", queries.len(), rules.len());
}

#[test]
fn the_dashboard_and_the_rules_name_only_metrics_that_exist() {
    // Some metrics exist only after a command, or once a peer has been heard.
    let servers = Servers::start(3);
    Conn::open(servers.address(0), wait::READY).unwrap().accepted(&["SET", "k", "v"]);
    let page = wait::until("a peer's clock", wait::READY, || {
        let page = underpin_e2e::http::get(servers.http(0), "/metrics").unwrap();
        page.contains("underpin_peer_clock_offset_seconds").then_some(page)
    });
    let mut exported = BTreeSet::new();
    for (name, kind) in page.lines().filter_map(|it| it.strip_prefix("# TYPE ")?.split_once(' ')) {
        let suffixes = if kind == "histogram" { &["_bucket", "_sum", "_count"][..] } else { &[""] };
        exported.extend(suffixes.iter().map(|suffix| format!("{name}{suffix}")));
    }
    // The archiver exports this one itself.
    exported.insert("underpin_archive_point_timestamp_seconds".to_owned());
    for file in ["grafana/underpin.json", "prometheus/underpin.rules.yml"] {
        let text = fs::read_to_string(packaging(file)).unwrap();
        let unknown = BTreeSet::from_iter(names(&text).filter(|name| !exported.contains(*name)));
        assert!(unknown.is_empty(), "{file} names {unknown:?}");
    }
}

#[test]
fn the_guide_lists_every_alert_with_its_severity() {
    let [rules, guide] = ["prometheus/underpin.rules.yml", "../docs/guide/monitoring.md"]
        .map(|name| fs::read_to_string(packaging(name)).unwrap());
    let defined = BTreeSet::from_iter(rules.split("- alert: ").skip(1).map(|rule| {
        let severity = rule.split_once("severity: ").unwrap().1.split(' ').next().unwrap();
        (rule.lines().next().unwrap(), severity)
    }));
    let rows = guide.lines().filter(|line| line.starts_with("| `Underpin"));
    let listed = BTreeSet::from_iter(rows.map(|row| {
        let mut cells = row.split('|').skip(1).map(|cell| cell.trim_matches([' ', '`']));
        (cells.next().unwrap(), cells.next().unwrap())
    }));
    assert!(!defined.is_empty());
    assert_eq!(listed, defined);
}

#[test]
fn the_alert_rules_pass_their_unit_tests() {
    let tests = packaging("prometheus/underpin.rules.test.yml");
    let output = Command::new("promtool").args(["test", "rules"]).arg(tests).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn the_systemd_unit_lets_a_node_write_the_audit_log_of_the_secure_example() {
    let [example, unit] = ["secure.toml", "deb/underpin@.service"]
        .map(|name| fs::read_to_string(packaging(name)).unwrap());
    let file = example.lines().find_map(|line| line.strip_prefix("file = \"")).unwrap();
    // See systemd.exec(5): with ProtectSystem=strict, only such directories are writable.
    let directory = unit.lines().find_map(|line| line.strip_prefix("LogsDirectory=")).unwrap();
    assert!(file.starts_with(&format!("/var/log/{directory}/")), "{file}");
}

#[test]
fn a_scrape_estimates_the_keys_of_large_buckets_from_a_sample() {
    const KEYS: u64 = 60_000;
    let servers = Servers::start(1);
    let mut conn = Conn::open(servers.address(0), wait::READY).unwrap();
    servers.tell(0, &["bucket", "create", "events", "--ordered"]);
    for bucket in ["0", "events"] {
        conn.accepted(&["SELECT", bucket]);
        for first in (0..KEYS).step_by(1_000) {
            let pairs = (first..first + 1_000).flat_map(|key| [format!("{key:06}"), "v".into()]);
            conn.accepted(&Vec::from_iter(["MSET".to_owned()].into_iter().chain(pairs)));
        }
    }
    let scrape = |name: &str| -> Vec<u64> {
        let page = underpin_e2e::http::get(servers.http(0), "/metrics").unwrap();
        let lines = page.lines().filter(|line| line.starts_with(name));
        lines.map(|line| line.rsplit_once(' ').unwrap().1.parse().unwrap()).collect()
    };
    let large = wait::until("estimates", wait::READY, || {
        let large = Vec::from_iter(scrape("underpin_keys{").into_iter().filter(|keys| *keys > 0));
        (large.len() == 2).then_some(large)
    });
    assert!(large.iter().all(|keys| keys.abs_diff(KEYS) < KEYS / 20), "{large:?}");
}
