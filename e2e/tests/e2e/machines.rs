//! Several nodes in one process. Each loopback address stands for a machine.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::{Command, Output};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::resp::{self, Conn, Reply};
use underpin_e2e::writers::{self, Writers};
use underpin_e2e::{cluster, wait};

const SHARDS: usize = 8;

/// A formatted cluster, with one process for each machine.
struct Machines {
    processes: Vec<Option<Process>>,
    /// The numbers of each machine's nodes.
    nodes: Vec<Vec<usize>>,
    /// Where Redis clients reach each node.
    addresses: Vec<SocketAddr>,
    folder: Folder,
}

impl Machines {
    /// `counts` says how many nodes each machine has.
    fn formatted(counts: &[u8]) -> Machines {
        let most = u16::from(*counts.iter().max().expect("a machine"));
        let first_port = place::ports(4 * most);
        let (mut nodes, mut addresses) = (Vec::new(), Vec::new());
        for (count, host) in counts.iter().zip(1..) {
            let first = addresses.len() + 1;
            let ports = (first_port..).take(usize::from(*count));
            addresses.extend(ports.map(|port| SocketAddr::from(([127, 0, 0, host], port))));
            nodes.push((first..=addresses.len()).collect());
        }
        let processes = counts.iter().map(|_| None).collect();
        let machines = Machines { processes, nodes, addresses, folder: Folder::new("machines") };
        let mut hosts: Vec<String> =
            machines.addresses.iter().map(|it| it.ip().to_string()).collect();
        let mut init = machines.underpin(&["init"]);
        if counts.iter().all(|count| u16::from(*count) == most) {
            hosts.dedup();
            init.args(["--nodes-per-host", &most.to_string()]);
        }
        for (name, at) in ["resp", "zookeeper", "peer", "http"].into_iter().zip(0..) {
            init.args([format!("--{name}-port"), (first_port + at * most).to_string()]);
        }
        succeed(init.args(["--hosts", &hosts.join(",")]));
        for machine in 0..counts.len() {
            succeed(&mut machines.command(&["format"], machine));
        }
        machines
    }

    fn started(counts: &[u8]) -> Machines {
        let mut machines = Machines::formatted(counts);
        (0..counts.len()).for_each(|machine| machines.start(machine));
        machines.addresses.iter().for_each(|address| drop(ask(*address, &["SET", "ready", "1"])));
        machines
    }

    fn underpin(&self, words: &[&str]) -> Command {
        let mut command = Command::new(place::underpin());
        command.args(words).current_dir(self.folder.path());
        command.env("UNDERPIN_ENDPOINT", self.addresses[0].to_string());
        command
    }

    /// A command with the configuration files of a machine.
    fn command(&self, words: &[&str], machine: usize) -> Command {
        let mut command = self.underpin(words);
        command.arg("--config");
        command.args(self.nodes[machine].iter().map(|node| format!("underpin-{node}.toml")));
        command
    }

    fn start(&mut self, machine: usize) {
        let mut command = self.command(&["server"], machine);
        command.args(["--set", "storage.memory_bytes=512 MiB"]);
        let log = self.folder.join(&format!("log{machine}"));
        self.processes[machine] = Some(Process::start(&mut command, &log));
    }

    fn await_zones(&self, expected: &[&str]) {
        for address in &self.addresses {
            wait::until(&format!("the zones {expected:?} at {address}"), wait::READY, || {
                let status = cluster::status(*address)?;
                let zones = status["nodes"].as_array()?.iter().map(|node| node["zone"].as_str());
                zones.eq(expected.iter().map(|zone| Some(*zone))).then_some(())
            });
        }
    }

    fn create_bucket(&self) {
        let words = ["UNDERPIN.BUCKET", "CREATE", "orders", "SHARDS", &SHARDS.to_string()];
        wait::until("the bucket", wait::READY, || {
            drop(resp::ask(self.addresses[0], &words));
            (self.replicas().len() == SHARDS).then_some(())
        });
    }

    /// For each shard of the bucket, the machine of each of its replicas.
    fn replicas(&self) -> Vec<Vec<usize>> {
        let machine = |node: &Reply| {
            let node = node.number().expect("a node") as usize;
            self.nodes.iter().position(|nodes| nodes.contains(&node)).expect("a known node")
        };
        let listed = ask(self.addresses[0], &["UNDERPIN.SHARD", "LIST"]);
        let is_ours =
            |shard: &&Reply| shard.field("bucket").is_some_and(|it| it.text() == "orders");
        let shards = listed.items().iter().filter(is_ours);
        shards
            .map(|it| it.field("nodes").expect("nodes").items().iter().map(machine).collect())
            .collect()
    }

    fn is_spread(&self) -> bool {
        self.replicas().iter().all(|machines| BTreeSet::from_iter(machines).len() == 3)
    }
}

fn succeed(command: &mut Command) -> String {
    let Output { status, stdout, stderr } = command.output().expect("the binary runs");
    assert!(status.success(), "{command:?} failed:\n{}", String::from_utf8_lossy(&stderr));
    String::from_utf8_lossy(&stdout).into_owned()
}

fn connect(address: SocketAddr) -> Conn {
    wait::until("a connection", wait::READY, || Conn::open(address, wait::READY).ok())
}

fn ask(address: SocketAddr, words: &[&str]) -> Reply {
    connect(address).repeated(words)
}

/// Checks that every key of the bucket has the value `old`, and sets it to `new`.
fn rewrite(address: SocketAddr, old: Option<&str>, new: &str) {
    let mut conn = connect(address);
    wait::until("the bucket at this node", wait::READY, || {
        (conn.call(&["SELECT", "orders"]).ok()?.text() == "OK").then_some(())
    });
    for key in (0..8 * SHARDS).map(|key| format!("key:{key}")) {
        if let Some(old) = old {
            assert_eq!(conn.repeated(&["GET", &key]).text(), old, "{key}");
        }
        assert_eq!(conn.repeated(&["SET", &key, new]).text(), "OK");
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_the_cluster_survives_the_loss_of_a_process_with_all_its_nodes() {
    let mut machines = Machines::started(&[2, 2, 2]);
    let zones = ["127.0.0.1", "127.0.0.1", "127.0.0.2", "127.0.0.2", "127.0.0.3", "127.0.0.3"];
    machines.await_zones(&zones);
    machines.create_bucket();
    assert!(machines.is_spread(), "{:?}", machines.replicas());
    rewrite(machines.addresses[0], None, "first");
    let load = Writers::start(&machines.addresses, 6);
    load.everyone(5);

    machines.processes[0].take().expect("it runs").kill();
    rewrite(machines.addresses[2], Some("first"), "after kill -9");
    load.everyone(5);
    machines.start(0);
    rewrite(machines.addresses[1], Some("after kill -9"), "after the restart");

    let mut stopped = machines.processes[1].take().expect("it runs");
    stopped.signal("TERM");
    assert!(stopped.wait(wait::READY).success());
    for node in ["n3", "n4"] {
        assert!(stopped.said().contains(&format!("stopped node={node}")), "{}", stopped.said());
    }
    rewrite(machines.addresses[0], Some("after the restart"), "after SIGTERM");
    load.everyone(5);
    assert_eq!(writers::verify(machines.addresses[4], &load.finish()), [] as [String; 0]);
}

#[test]
#[ignore = "deep tier"]
fn deep_single_nodes_beside_a_large_machine_are_failure_domains_too() {
    let machines = Machines::started(&[3, 1, 1]);
    machines.create_bucket();
    machines.await_zones(&["127.0.0.1", "127.0.0.1", "127.0.0.1", "127.0.0.2", "127.0.0.3"]);
    wait::until("a replica of every shard on every machine", wait::READY, || {
        machines.is_spread().then_some(())
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_one_machine_holds_all_replicas_and_keeps_its_data_and_assigned_zones_over_a_kill() {
    let mut machines = Machines::started(&[3]);
    machines.await_zones(&["127.0.0.1"; 3]);
    machines.create_bucket();
    assert_eq!(machines.replicas(), [[0; 3]; SHARDS]);
    rewrite(machines.addresses[0], None, "first");
    succeed(&mut machines.underpin(&["node", "zone", "rack-a", "2"]));
    machines.processes[0].take().expect("it runs").kill();
    machines.start(0);
    rewrite(machines.addresses[1], Some("first"), "second");
    // When the cleared zone is back, the process has also looked at the assigned one.
    succeed(&mut machines.underpin(&["node", "zone", "", "3"]));
    machines.await_zones(&["127.0.0.1", "rack-a", "127.0.0.1"]);
    let mut process = machines.processes[0].take().expect("it runs");
    process.signal("INT");
    assert!(process.wait(wait::READY).success());
}

#[test]
fn a_removed_node_stops_alone() {
    let mut machines = Machines::started(&[4]);
    machines.await_zones(&["127.0.0.1"; 4]);
    succeed(&mut machines.underpin(&["node", "remove", "4"]));
    let process = machines.processes[0].as_mut().expect("it runs");
    wait::until("n4 to stop", wait::READY, || {
        process.said().contains("the other nodes go on").then_some(())
    });
    assert_eq!(ask(machines.addresses[0], &["SET", "key", "value"]).text(), "OK");
    assert_eq!(process.ended(), None);
}

#[test]
fn no_node_runs_if_one_cannot_start() {
    let mut machines = Machines::formatted(&[3]);
    std::fs::remove_dir_all(machines.folder.join("data/n2")).expect("its data");
    machines.start(0);
    let mut process = machines.processes[0].take().expect("it was started");
    assert!(!process.wait(wait::READY).success());
    assert!(process.said().contains("data directory data/n2"), "{}", process.said());
}

#[test]
fn the_nodes_of_a_machine_divide_its_memory() {
    let machines = Machines::formatted(&[4]);
    let sizes = |command: &mut Command| {
        let shown = succeed(command);
        ["memory_bytes = ", "row_cache_bytes = "].map(|key| {
            let value = shown.lines().find_map(|line| line.strip_prefix(key)).expect(key);
            value.parse::<u64>().expect("a number")
        })
    };
    let alone = ["config", "show", "--config", "underpin-1.toml", "--set", "cluster.peers=1=db1:1"];
    let [whole, _] = sizes(&mut machines.underpin(&alone));
    assert_eq!(sizes(&mut machines.command(&["config", "show"], 0)), [whole / 4, whole / 4 / 8]);
}
