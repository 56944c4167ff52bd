//! Whole clusters, started and stopped as a user would.

use crate::support::{Folder, script};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

const UNDERPIN: &str = env!("CARGO_BIN_EXE_underpin");

/// A running process of ours; killed if the test forgets it.
struct Running(Child);

impl Running {
    fn terminate(mut self) -> Option<i32> {
        let id = self.0.id().to_string();
        assert!(
            Command::new("sh")
                .args(["-c", &format!("kill -TERM {id}")])
                .status()
                .unwrap()
                .success()
        );
        self.0.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Starts `dev` on free ports and waits for its JSON.
fn dev(arguments: &[&str]) -> (Running, Value) {
    let mut child = Command::new(UNDERPIN)
        .args(["dev", "--json", "--resp-port", "0", "--http-port", "0", "--log", "warn"])
        .args(["--zookeeper-port", "0"])
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let running = Running(child);
    (running, serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line:?}")))
}

fn endpoints(ready: &Value) -> String {
    addresses(ready, "resp")
}

fn addresses(ready: &Value, of: &str) -> String {
    let nodes = ready["nodes"].as_array().unwrap();
    let addresses: Vec<_> = nodes.iter().map(|node| node[of].as_str().unwrap()).collect();
    addresses.join(",")
}

fn underpin(endpoints: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(UNDERPIN);
    command
        .args(arguments)
        .env("UNDERPIN_ENDPOINT", endpoints)
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[test]
fn the_commands_for_keys_and_ids_work_on_a_dev_cluster_which_leaves_nothing_behind() {
    let (running, ready) = dev(&[]);
    assert_eq!(ready["nodes"].as_array().unwrap().len(), 3);
    script("kv.txt", &[("UNDERPIN_ENDPOINT", &endpoints(&ready))]);
    script("id.txt", &[("UNDERPIN_ENDPOINT", &endpoints(&ready))]);
    let data = ready["data"].as_str().unwrap().to_owned();
    assert!(Path::new(&data).join("n1").exists());
    assert_eq!(running.terminate(), Some(0));
    assert!(!Path::new(&data).exists(), "{data} is still there");
}

#[test]
fn a_second_start_on_the_same_folder_goes_on_with_what_is_there() {
    let folder = Folder::new("dev-data");
    let data = folder.0.join("data").display().to_string();
    let (running, ready) = dev(&["--data", &data]);
    assert!(underpin(&endpoints(&ready), &["kv", "put", "hello", "world"]).status.success());
    assert_eq!(running.terminate(), Some(0));

    let (running, ready) = dev(&["--data", &data]);
    assert_eq!(stdout(&underpin(&endpoints(&ready), &["kv", "get", "hello"])), "world");
    assert_eq!(running.terminate(), Some(0));

    let other =
        Command::new(UNDERPIN).args(["dev", "--data", &data, "--nodes", "5"]).output().unwrap();
    assert_eq!(other.status.code(), Some(5), "{other:?}");
}

#[test]
fn a_password_keeps_strangers_out() {
    let (running, ready) = dev(&["--password", "sesame", "--nodes", "1"]);
    let endpoints = endpoints(&ready);
    assert_eq!(underpin(&endpoints, &["kv", "get", "hello"]).status.code(), Some(4));
    let folder = Folder::new("password");
    let file = folder.0.join("password");
    std::fs::write(&file, "sesame\n").unwrap();
    let with = ["kv", "get", "hello", "--password-file", file.to_str().unwrap()];
    assert_eq!(underpin(&endpoints, &with).status.code(), Some(1), "let in, and no such key");
    assert_eq!(running.terminate(), Some(0));
}

#[test]
fn a_backup_brings_everything_back_in_another_cluster() {
    let ((one, here), (other, there)) = (dev(&[]), dev(&["--nodes", "1"]));
    let (zookeeper, other_zookeeper) =
        (addresses(&here, "zookeeper"), addresses(&there, "zookeeper"));
    let variables = [
        ("UNDERPIN_ENDPOINT", &*endpoints(&here)),
        ("UNDERPIN_ZOOKEEPER", &*zookeeper),
        ("OTHER", &*format!("--endpoint {}", endpoints(&there))),
        ("OTHER_TREE", &*format!("--zookeeper {other_zookeeper}")),
    ];
    script("backup.txt", &variables);
    assert_eq!((one.terminate(), other.terminate()), (Some(0), Some(0)));
}

/// Keys work on a terminal, also after a shell had it for itself, as it has after Ctrl-Z.
#[test]
fn single_keys_come_back_when_a_shell_has_had_the_terminal() {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&terminal).unwrap();
    unlockpt(&terminal).unwrap();
    let name = ptsname(&terminal, Vec::new()).unwrap().into_string().unwrap();
    let inside = File::options().read(true).write(true).open(name).unwrap();
    let before = tcgetattr(&inside).unwrap();
    let mut command = Command::new("setsid");
    command.args(["--ctty", "--wait", UNDERPIN, "dev", "--nodes", "1"]);
    command.args(["--resp-port", "0", "--http-port", "0", "--zookeeper-port", "0"]);
    let stdio = || Stdio::from(inside.try_clone().unwrap());
    let child = command.stdin(stdio()).stdout(stdio()).stderr(stdio()).spawn().unwrap();
    let mut running = Running(child);
    let mut terminal = File::from(terminal);
    let mut until = |key: &str, expected: &str| {
        terminal.write_all(key.as_bytes()).unwrap();
        let mut seen = String::new();
        while !seen.contains(expected) {
            let mut bytes = [0; 4096];
            let count = terminal.read(&mut bytes).unwrap();
            seen.push_str(&String::from_utf8_lossy(&bytes[..count]));
        }
    };
    until("", "q quit");
    until("l", "logs are on");
    until("L", "logs are off");
    tcsetattr(&inside, OptionalActions::Now, &before).unwrap();
    std::thread::sleep(Duration::from_millis(500));
    until("?", "k kill the leader");
    until("q", "temporary data removed");
    assert_eq!(running.0.wait().unwrap().code(), Some(0));
    assert!(tcgetattr(&inside).unwrap().local_modes.contains(LocalModes::ICANON), "set back");
}

/// Three servers of separate processes in one folder, each node with ports of its own.
struct Servers {
    folder: Folder,
    /// Each node's ports: Redis clients, peers, HTTP, ZooKeeper's clients.
    ports: Vec<[u16; 4]>,
    /// Keeps other tests away from these ports, also while no server listens on them.
    _claim: TcpListener,
}

/// Returns the first of twelve free ports, and a listener on the port before them that claims them.
///
/// Higher ports belong to other tests, or to the system's outgoing connections.
fn claim_ports() -> (u16, TcpListener) {
    let listen = |port: u16| TcpListener::bind(("127.0.0.1", port)).ok();
    let claimed = (12_000..17_000_u16).step_by(13).find_map(|port| {
        let claim = listen(port)?;
        (1..=12).all(|offset| listen(port + offset).is_some()).then_some((port + 1, claim))
    });
    claimed.expect("thirteen free ports in a row")
}

impl Servers {
    fn new(name: &str) -> Servers {
        let folder = Folder::new(name);
        let (first, claim) = claim_ports();
        let ports = (0..3).map(|n| [0, 1, 2, 3].map(|m| first + 4 * n + m)).collect();
        let servers = Servers { folder, ports, _claim: claim };
        assert!(servers.run(1, &["init", "--nodes", "3"]).status.success());
        servers
    }

    fn command(&self, node: usize) -> Command {
        let [resp, peer, http, zookeeper] = self.ports[node - 1];
        let mut command = Command::new(UNDERPIN);
        let peers: Vec<_> = self
            .ports
            .iter()
            .enumerate()
            .map(|(n, ports)| format!("{}=127.0.0.1:{}", n + 1, ports[1]))
            .collect();
        command
            .current_dir(&self.folder.0)
            .env("UNDERPIN_LISTEN__RESP", format!("127.0.0.1:{resp}"))
            .env("UNDERPIN_LISTEN__PEER", format!("127.0.0.1:{peer}"))
            .env("UNDERPIN_LISTEN__HTTP", format!("127.0.0.1:{http}"))
            .env("UNDERPIN_LISTEN__ZOOKEEPER", format!("127.0.0.1:{zookeeper}"))
            .env("UNDERPIN_CLUSTER__PEERS", peers.join(","))
            .env("UNDERPIN_LOGGING__LEVEL", "warn")
            .env("UNDERPIN_ENDPOINT", self.endpoints())
            .stdin(Stdio::null());
        command
    }

    fn endpoints(&self) -> String {
        let addresses: Vec<_> =
            self.ports.iter().map(|ports| format!("127.0.0.1:{}", ports[0])).collect();
        addresses.join(",")
    }

    fn run(&self, node: usize, arguments: &[&str]) -> Output {
        self.command(node).args(arguments).output().unwrap()
    }

    /// Runs a command with the node's configuration.
    fn configured(&self, node: usize, arguments: &[&str]) -> Output {
        self.command(node)
            .args(arguments)
            .args(["--config", &format!("underpin-{node}.toml")])
            .output()
            .unwrap()
    }

    fn serve(&self, node: usize) -> Running {
        let config = format!("underpin-{node}.toml");
        Running(self.command(node).args(["server", "--config", &config]).spawn().unwrap())
    }

    /// Repeats a command until it succeeds.
    fn until(&self, arguments: &[&str], expected: impl Fn(&str) -> bool) {
        let limit = Instant::now() + Duration::from_secs(30);
        loop {
            let output = self.run(1, arguments);
            if output.status.success() && expected(&stdout(&output)) {
                return;
            }
            assert!(Instant::now() < limit, "{arguments:?}: {output:?}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until the cluster knows each node's data directory.
    fn until_all_are_known(&self) {
        self.until(&["status", "-o", "json"], |status| {
            let status: Value = serde_json::from_str(status).unwrap();
            let nodes = status["nodes"].as_array().unwrap();
            let known = |node: &Value| node["incarnation"] != "0000000000000000";
            nodes.len() == 3 && nodes.iter().all(known)
        });
    }

    /// Waits until every shard has three voters.
    fn until_all_vote(&self) {
        self.until(&["status", "-o", "json"], |status| {
            let status: Value = serde_json::from_str(status).unwrap();
            let shards = status["shards"].as_array().unwrap();
            shards.iter().all(|shard| {
                let replicas = shard["replicas"].as_array().unwrap();
                let voters = replicas.iter().filter(|replica| replica["part"] == "voter").count();
                replicas.is_empty() || (replicas.len() == 3 && voters == 3)
            })
        });
    }
}

#[test]
fn a_damaged_node_is_rebuilt_under_a_new_incarnation() {
    let servers = Servers::new("rebuild");
    let refused = servers.configured(1, &["server"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("underpin format"), "{refused:?}");

    for node in 1..=3 {
        let formatted = servers.configured(node, &["format"]);
        assert!(formatted.status.success(), "{formatted:?}");
    }
    assert_eq!(servers.configured(1, &["format"]).status.code(), Some(5), "never twice");

    let (one, two, three) = (servers.serve(1), servers.serve(2), servers.serve(3));
    servers.until(&["kv", "put", "hello", "world"], |_| true);
    servers.until_all_are_known();
    let held = servers.configured(3, &["node", "rebuild"]);
    assert_eq!(held.status.code(), Some(5), "a server runs on it: {held:?}");

    assert_eq!(three.terminate(), Some(0), "SIGTERM is a graceful end");
    let identity = servers.folder.0.join("data/n3/identity");
    let before = std::fs::read_to_string(&identity).unwrap();
    let rebuilt = servers.configured(3, &["node", "rebuild"]);
    assert!(rebuilt.status.success(), "{rebuilt:?}");
    assert_ne!(std::fs::read_to_string(&identity).unwrap(), before);
    let again = servers.configured(3, &["node", "replace"]);
    assert!(again.status.success(), "telling the cluster again does no harm: {again:?}");

    let three = servers.serve(3);
    let third = format!("127.0.0.1:{}", servers.ports[2][0]);
    servers.until(&["kv", "get", "hello", "--endpoint", &third], |value| value == "world");
    // Once it has caught up it is a voter again.
    servers.until_all_vote();
    for running in [one, two, three] {
        assert_eq!(running.terminate(), Some(0));
    }
}

/// The third founder never started, and its directory is lost.
#[test]
fn a_founder_that_never_started_is_replaced() {
    let servers = Servers::new("founder");
    for node in 1..=2 {
        assert!(servers.configured(node, &["format"]).status.success());
    }
    let (one, two) = (servers.serve(1), servers.serve(2));
    servers.until(&["kv", "put", "hello", "world"], |_| true);
    let replaced = servers.configured(3, &["node", "replace"]);
    assert!(replaced.status.success(), "{replaced:?}");
    let three = servers.serve(3);
    let third = format!("127.0.0.1:{}", servers.ports[2][0]);
    servers.until(&["kv", "get", "hello", "--endpoint", &third], |value| value == "world");
    servers.until_all_vote();
    for running in [one, two, three] {
        assert_eq!(running.terminate(), Some(0));
    }
}

/// The third node's directory is lost, and somebody formats it again instead of replacing it.
#[test]
fn one_command_puts_a_second_format_right() {
    let servers = Servers::new("formatted");
    for node in 1..=3 {
        assert!(servers.configured(node, &["format"]).status.success());
    }
    let running = [1, 2, 3].map(|node| servers.serve(node));
    servers.until(&["kv", "put", "hello", "world"], |_| true);
    servers.until_all_are_known();
    let there = servers.configured(3, &["node", "replace"]);
    let advice = String::from_utf8_lossy(&there.stderr).into_owned();
    assert!(there.status.code() == Some(5) && advice.contains("underpin server"), "{advice}");

    let [one, two, three] = running;
    assert_eq!(three.terminate(), Some(0));
    std::fs::remove_dir_all(servers.folder.0.join("data/n3")).unwrap();
    assert!(servers.configured(3, &["format"]).status.success());
    let replaced = servers.configured(3, &["node", "replace"]);
    assert!(replaced.status.success(), "{replaced:?}");
    let three = servers.serve(3);
    let third = format!("127.0.0.1:{}", servers.ports[2][0]);
    servers.until(&["kv", "get", "hello", "--endpoint", &third], |value| value == "world");

    // Two of three are gone: nothing is done any more, and everything says so by its exit code.
    let http = format!("127.0.0.1:{}", servers.ports[0][2]);
    servers.until(&["health", "--http", &http], |said| said == "ready");
    assert_eq!((two.terminate(), three.terminate()), (Some(0), Some(0)));
    // The leases that the last one has hold for a moment.
    let mut status = servers.run(1, &["status"]);
    let limit = Instant::now() + Duration::from_secs(10);
    while status.status.success() && Instant::now() < limit {
        status = servers.run(1, &["status"]);
    }
    assert_eq!(status.status.code(), Some(3), "{status:?}");
    let said = String::from_utf8_lossy(&status.stderr).into_owned();
    assert!(said.contains("no quorum") && said.contains("n1 sees 1 of 3 nodes"), "{said}");
    let get = servers.run(1, &["kv", "get", "hello"]);
    assert_eq!(get.status.code(), Some(3), "{get:?}");
    let health = servers.run(1, &["health", "--http", &http]);
    assert_eq!(health.status.code(), Some(3), "{health:?}");
    assert_eq!(String::from_utf8_lossy(&health.stderr).lines().count(), 1, "{health:?}");
    drop(one);
}
