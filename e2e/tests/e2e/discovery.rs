//! Clients in Sentinel or Cluster mode find a live node, and another one when theirs fails.

use std::cell::RefCell;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use underpin_e2e::cluster::{self, Cluster, Servers, Setup};
use underpin_e2e::files::succeed;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::redis::Redis;
use underpin_e2e::resp::{self, Conn, Reply};
use underpin_e2e::wait;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/discovery");
const CLUSTER_MODE: &str = "[redis]\ncluster_mode = \"on\"\n";
/// The user of the guide to deployments.
const APPLICATION_USER: &str = "shop on >secret ~shop:* +@all -@admin -@dangerous";
pub const LOGIN: [&str; 3] = ["AUTH", "shop", "secret"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Kill,
    Freeze,
    Stop,
}

pub const FAULTS: [Fault; 3] = [Fault::Kill, Fault::Freeze, Fault::Stop];

/// Three nodes, and the addresses that their clients are given.
pub struct Stage {
    pub servers: Servers,
    addresses: Vec<SocketAddr>,
    /// The ports that are only Sentinels, without TLS.
    pub sentinels: Vec<SocketAddr>,
    ca: Option<PathBuf>,
    folder: Folder,
}

impl Stage {
    pub fn start(has_tls: bool) -> Stage {
        Stage::start_with(has_tls, CLUSTER_MODE, &[])
    }

    /// The same with other settings, and with a Sentinel port for each node if these are not empty.
    pub fn start_with(has_tls: bool, settings: &str, sentinel_ports: &[u16]) -> Stage {
        let sentinels =
            Vec::from_iter(sentinel_ports.iter().map(|it| SocketAddr::from(([127, 0, 0, 1], *it))));
        let (folder, tls_addresses) = (Folder::new("discovery"), RefCell::new(Vec::new()));
        let mut create = Command::new(place::underpin());
        create.args(["cert", "create", "127.0.0.1", "--directory"]).arg(folder.path());
        assert!(create.output().unwrap().status.success());
        let prepare = |home: &Path| {
            let address = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
            let [certificate, key] =
                ["pem", "key"].map(|it| folder.join(&format!("127.0.0.1.{it}")));
            let tls = format!(
                "[tls]\nresp = \"{address}\"\ncertificate = {certificate:?}\nkey = {key:?}\n"
            );
            let file = home.join("underpin.toml");
            let sentinel = sentinels.get(tls_addresses.borrow().len());
            let sentinel = sentinel.map(|it| format!("sentinel = \"{it}\"\n")).unwrap_or_default();
            let text = fs::read_to_string(&file).unwrap();
            fs::write(&file, text.replace("[listen]\n", &format!("[listen]\n{sentinel}")) + &tls)
                .unwrap();
            tls_addresses.borrow_mut().push(address);
        };
        let setup = Setup { settings, prepare: &prepare, ..Setup::default() };
        let servers = Servers::start_with(3, &setup);
        let addresses = if has_tls { tls_addresses.take() } else { servers.addresses() };
        let user =
            Vec::from_iter(["ACL", "SETUSER"].into_iter().chain(APPLICATION_USER.split(' ')));
        resp::ask_patiently(servers.address(0), &user);
        for address in servers.addresses() {
            let logs_in = || (resp::reply(address, &LOGIN).text() == "OK").then_some(());
            wait::until("the application's user", wait::READY, logs_in);
        }
        Stage { servers, addresses, sentinels, ca: has_tls.then(|| folder.join("ca.pem")), folder }
    }

    /// Starts a program, whose first word is `python` or another interpreter.
    fn run(&self, line: &str, log: &str) -> Process {
        let (program, words) = line.split_once(' ').unwrap();
        let mut command =
            Command::new(if program == "python" { place::python() } else { program.into() });
        command.args(words.split(' ')).current_dir(SCRIPTS).env("PYTHONDONTWRITEBYTECODE", "1");
        let nodes = Vec::from_iter(self.addresses.iter().map(ToString::to_string)).join(",");
        command.env("UNDERPIN_NODES", nodes).envs(self.ca.iter().map(|ca| ("UNDERPIN_CA", ca)));
        Process::start(&mut command, &self.folder.join(log))
    }

    /// The node that clients of this machine are sent to, once all nodes know that all are up.
    pub fn master(&self, is_cluster: bool) -> usize {
        let addresses = self.servers.addresses();
        let told = |address: &SocketAddr| {
            let sentinels = resp::reply(*address, &["SENTINEL", "SENTINELS", "mymaster"]);
            (sentinels.items().len() == addresses.len()).then_some(())?;
            match is_cluster {
                true => resp::reply(*address, &["CLUSTER", "SLOTS"]).items()[0].items()[2].items()
                    [1]
                .number(),
                false => resp::reply(*address, &GET_MASTER).items()[1].number(),
            }
        };
        let ports = Vec::from_iter(
            addresses.iter().map(|it| wait::until("all nodes", wait::READY, || told(it))),
        );
        assert!(ports.iter().all(|port| *port == ports[0]), "the nodes disagree: {ports:?}");
        addresses.iter().position(|it| i64::from(it.port()) == ports[0]).unwrap()
    }

    /// Starts the programs again for each fault, and sees them go on while their node is away.
    pub fn outlive(&mut self, faults: &[Fault], programs: &[&str], helpers: &[&str]) {
        for fault in faults {
            let node = self.master(programs[0].ends_with("cluster"));
            // Jobs that an earlier round has left would count as progress.
            resp::ask_patiently(self.servers.address(node), &["FLUSHALL"]);
            let start = |(at, line): (usize, &&str)| self.run(line, &format!("{fault:?}{at}"));
            let clients = Vec::from_iter(programs.iter().chain(helpers).enumerate().map(start));
            let clients = &clients[..programs.len()];
            go_on(programs, clients);
            let since = Instant::now();
            self.hurt(node, *fault);
            for (program, at) in programs.iter().zip(go_on(programs, clients)) {
                println!("{fault:?}: {:.1} s until {program}", (at - since).as_secs_f64());
            }
            for log in clients.iter().map(Process::log).filter(|_| *fault == Fault::Stop) {
                assert!(!log.contains("node is stopping"), "{log}");
            }
            match fault {
                Fault::Freeze => self.servers.thaw(node),
                Fault::Kill | Fault::Stop => self.servers.start(node),
            }
            cluster::ready(&self.servers);
        }
    }

    fn hurt(&mut self, node: usize, fault: Fault) {
        match fault {
            Fault::Kill => self.servers.kill(node),
            Fault::Freeze => self.servers.freeze(node),
            Fault::Stop => {
                self.servers.process(node).unwrap().signal("TERM");
                assert!(self.servers.end_of(node).0.success());
            }
        }
    }
}

pub const GET_MASTER: [&str; 3] = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"];

/// Waits until each client has done more than it can have had under way. Returns when that was.
fn go_on(programs: &[&str], clients: &[Process]) -> Vec<Instant> {
    let done = |client: &Process| client.out().lines().filter(|line| *line == "done").count();
    let goals = Vec::from_iter(clients.iter().map(|client| done(client) + 10));
    let mut reached = vec![None; clients.len()];
    // Celery needs most of a minute to leave a frozen node.
    wait::within(3 * wait::READY, || {
        for ((client, goal), at) in clients.iter().zip(&goals).zip(&mut reached) {
            *at = at.or_else(|| (done(client) >= *goal).then(Instant::now));
        }
        reached.iter().all(Option::is_some).then_some(())
    });
    let stuck = |at: usize| panic!("{} does not go on:\n{}", programs[at], clients[at].log());
    reached.into_iter().enumerate().map(|(at, when)| when.unwrap_or_else(|| stuck(at))).collect()
}

const SENTINEL_CLIENTS: [&str; 2] =
    ["python with_redis_py.py sentinel", "node with_node.js sentinel"];
const CLUSTER_CLIENTS: [&str; 2] = ["python with_redis_py.py cluster", "node with_node.js cluster"];

#[test]
fn redis_py_and_ioredis_outlive_their_node_in_both_modes() {
    let mut stage = Stage::start(true);
    stage.outlive(&[Fault::Stop], &SENTINEL_CLIENTS, &[]);
    stage.outlive(&[Fault::Kill], &CLUSTER_CLIENTS, &[]);
}

#[test]
#[ignore = "deep tier"]
fn deep_redis_py_and_ioredis_outlive_every_fault_in_both_modes() {
    for has_tls in [false, true] {
        let mut stage = Stage::start(has_tls);
        stage.outlive(&FAULTS, &SENTINEL_CLIENTS, &[]);
        stage.outlive(&FAULTS, &CLUSTER_CLIENTS, &[]);
    }
}

/// A Python that has valkey-glide, which is installed on first use.
fn glide() -> String {
    let folder = place::target().join("deep-valkey-glide-2.5.3");
    if !folder.join("installed").exists() {
        succeed(Command::new("python3").args(["-m", "venv"]).arg(&folder));
        succeed(Command::new(folder.join("bin/pip")).args(["install", "valkey-glide==2.5.3"]));
        fs::write(folder.join("installed"), "").unwrap();
    }
    format!("{} with_glide.py", folder.join("bin/python").display())
}

#[test]
#[ignore = "deep tier"]
fn deep_predis_ioredis_go_redis_and_glide_outlive_their_node_as_the_applications_user() {
    let gitea = underpin_e2e::redis::from_conda("gitea", "1.25.5");
    let gitea = format!("python with_gitea.py {} {}", gitea.display(), place::ports(1));
    let (mut stage, faults) = (Stage::start(false), [Fault::Kill, Fault::Stop]);
    stage.outlive(&faults, &["php with_predis.php", "node with_node.js shop", &gitea], &[]);
    stage.outlive(&faults, &[&format!("{} cluster", glide())], &[]);
}

#[test]
#[ignore = "deep tier"]
fn deep_standalone_glide_takes_one_address_or_all_if_all_see_replicas() {
    let program = format!("{} standalone", glide());
    let mut stage = Stage::start_with(false, "[redis]\nreplicas_shown_to = \"all\"\n", &[]);
    let master = stage.master(false);
    let client = [stage.run(&program, "all")];
    go_on(&[&program], &client);
    // It keeps its primary for good, so it waits for that node.
    for fault in [Fault::Kill, Fault::Stop] {
        stage.hurt(master, fault);
        stage.servers.start(master);
        go_on(&[&program], &client);
    }

    let mut stage = Stage::start(false);
    stage.addresses = vec![stage.addresses[(stage.master(false) + 1) % 3]];
    resp::reply(stage.addresses[0], &["SENTINEL", "REPLICAS", "mymaster"]);
    go_on(&[&program], &[stage.run(&program, "one")]);
}

#[test]
fn no_client_publishes_an_event_of_sentinel() {
    let servers = Servers::start(1);
    let [mut direct, mut by_pattern, mut publisher] =
        [(); 3].map(|()| Conn::open(servers.address(0), wait::READY).unwrap());
    direct.accepted(&["SUBSCRIBE", "+switch-master"]);
    direct.accepted(&["SUBSCRIBE", "+15550100"]);
    by_pattern.accepted(&["PSUBSCRIBE", "*"]);
    let forged = "mymaster a 1 127.0.0.1 7777";
    for channel in ["+switch-master", "+sdown"] {
        let refusal = resp::reply(servers.address(0), &["PUBLISH", channel, forged]);
        assert!(format!("{refusal:?}").contains("only the server"), "{refusal:?}");
        let script = "return redis.pcall('publish', ARGV[1], ARGV[2])";
        assert_eq!(publisher.call(&["EVAL", script, "0", channel, forged]).unwrap(), refusal);
    }
    let script = "redis.pcall('publish', '+switch-master', ARGV[1]) \
                  return redis.call('publish', '+15550100', 'hello')";
    publisher.accepted(&["EVAL", script, "0", forged]);
    for subscriber in [&mut direct, &mut by_pattern] {
        assert_eq!(subscriber.receive().unwrap().items().last().unwrap().text(), "hello");
    }
}

#[test]
fn cluster_and_info_answer_as_redis_does() {
    let servers = Servers::start_with(1, &Setup { settings: CLUSTER_MODE, ..Setup::default() });
    let bus = place::ports(1).to_string();
    let redis = Redis::start(&["--cluster-enabled", "yes", "--cluster-port", &bus]);
    let [mut ours, mut theirs] =
        [servers.address(0), redis.address].map(|it| Conn::open(it, wait::READY).unwrap());
    for key in ["", "123456789", "{user}.a", "a{}b{c}", "a{{b}}", "a{b", "}{é}"] {
        let words = ["CLUSTER", "KEYSLOT", key];
        assert_eq!(ours.accepted(&words), theirs.accepted(&words), "{key}");
    }
    theirs.accepted(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    let fields = |conn: &mut Conn| {
        let shard = conn.accepted(&["CLUSTER", "SHARDS"]).items()[0].clone();
        let names =
            shard.field("nodes").unwrap().items()[0].items().iter().step_by(2).map(Reply::text);
        let line = conn.accepted(&["CLUSTER", "NODES"]).text();
        let words = line.split(' ').enumerate().filter(|(at, _)| [2, 3, 7, 8].contains(at));
        let names = names.filter(|name| name != "hostname").chain(words.map(|it| it.1.to_owned()));
        (shard.field("slots").cloned(), Vec::from_iter(names))
    };
    assert_eq!(fields(&mut ours), fields(&mut theirs));

    let mut dot_net = Conn::open(servers.address(0), wait::READY).unwrap();
    dot_net.accepted(&["CLIENT", "SETINFO", "lib-name", "SE.Redis"]);
    let standalone = Reply::Error("ERR This instance has cluster support disabled".into());
    assert_eq!(dot_net.call(&["CLUSTER", "NODES"]).unwrap(), standalone);

    // INFO does not wait long for a count, so a busy machine may need several databases.
    let shows_first_key = |database: u8| {
        for line in ["INFO keyspace", &format!("SELECT {database}"), "SET first 1"] {
            ours.accepted(&Vec::from_iter(line.split(' ')));
        }
        ours.accepted(&["INFO", "keyspace"]).text().contains(&format!("db{database}:keys=1,"))
    };
    assert!((4..10).any(shows_first_key));
    for line in ["SELECT 3", "SET a 1", "SET b 1 EX 3600", "SET c 1 PX 1"] {
        ours.accepted(&Vec::from_iter(line.split(' ')));
    }
    let info = wait::until("the keys in INFO", wait::READY, || {
        let info = ours.accepted(&["INFO"]).text();
        (info.contains("db3:keys=2,expires=1,avg_ttl=3") && info.contains("expired_keys:1\r"))
            .then_some(info)
    });
    assert!(info.contains("cluster_enabled:0"), "plain clients must not take it for a cluster");
    let redis_info = theirs.accepted(&["INFO"]).text();
    let numbers = [
        "used_cpu_user",
        "used_cpu_sys",
        "total_net_input_bytes",
        "total_net_output_bytes",
        "instantaneous_ops_per_sec",
    ];
    for (name, text) in numbers.iter().flat_map(|name| [(name, &info), (name, &redis_info)]) {
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        assert!(value.is_some_and(|it| it.parse::<f64>().is_ok()), "{name} in {text}");
    }
}
