//! RocketMQ's official clients, half messages and queues. Most checks are in `e2e/rocketmq`.

mod delayed;

use participant::{Coordinator, Error, HalfMessage};
use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::database::{Database, Kind};
use underpin_e2e::files::succeed;
use underpin_e2e::process::Process;
use underpin_e2e::{place, resp, wait};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Three nodes that check half messages soon, with their gRPC and Kafka ports.
struct Brokers {
    servers: Servers,
    first_port: u16,
}

impl Brokers {
    fn start(checks: u32) -> Brokers {
        let (servers, first_port) = (Servers::formatted(3), place::ports(9));
        for (node, port) in (0..3).zip(first_port..) {
            let file = servers.home(node).join("underpin.toml");
            let mut listen = String::from("[listen]\n");
            for (name, port) in [("grpc", port), ("kafka", port + 3), ("mysql", port + 6)] {
                listen += &format!("{name} = '127.0.0.1:{port}'\n");
            }
            let config = fs::read_to_string(&file).unwrap().replace("[listen]\n", &listen);
            fs::write(file, config).unwrap();
        }
        let servers = servers
            .set("coordinator.allowed_hosts=127.0.0.1")
            .set("limits.drain_s=3600")
            .set("rocketmq.check_after_ms=1000")
            .set("rocketmq.check_interval_ms=1000")
            .set("rocketmq.attempts=3")
            .set(&format!("rocketmq.checks={checks}"));
        Brokers { servers: servers.started(), first_port }
    }

    fn command(&self, program: impl AsRef<std::ffi::OsStr>, script: &str) -> Command {
        let list = |address: &dyn Fn(u16) -> String| [0, 1, 2].map(address).join(",");
        let local = |port: u16| format!("127.0.0.1:{}", self.first_port + port);
        let mut command = Command::new(program);
        command
            .arg(format!("{ROOT}/e2e/rocketmq/{script}"))
            // Both clients write logs below the home directory.
            .env("HOME", self.servers.home(0))
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("PYTHONPATH", format!("{ROOT}/sdk/python/src"))
            .env("UNDERPIN_BIN", place::underpin())
            .env("UNDERPIN_ENDPOINT", self.servers.address(0).to_string())
            .env(
                "UNDERPIN_HTTP",
                list(&|node| format!("http://{}", self.servers.http(node.into()))),
            )
            .env("UNDERPIN_GRPC", list(&local))
            .env("UNDERPIN_KAFKA", local(3))
            .env("UNDERPIN_MYSQL", (self.first_port + 6).to_string());
        command
    }
}

#[test]
fn pythons_client_works_unchanged() {
    let brokers = Brokers::start(3);
    succeed(&mut brokers.command(place::python(), "clients.py"));
}

#[test]
fn an_idle_producer_does_not_delay_a_planned_stop() {
    let brokers = Brokers::start(3);
    let node = brokers.servers.process(0).unwrap().id().to_string();
    succeed(brokers.command(place::python(), "stop.py").arg(node));
}

#[test]
fn the_command_line_acknowledges_only_what_it_has_printed_unchanged() {
    let servers = Servers::start(1);
    servers.tell(0, &["topic", "create", "work"]);
    servers.tell(0, &["message", "send", "work", "a\tb\nc"]);
    assert_eq!(servers.tell(0, &["message", "receive", "work", "readers"]), "a\tb\nc\n");

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut receive = Command::new(place::underpin());
    receive.args(["message", "receive", "work", "gone"]).stdout(writer);
    receive.env("UNDERPIN_ENDPOINT", servers.address(0).to_string()).status().unwrap();
    let groups = servers.tell(0, &["message", "groups", "work"]);
    let line = groups.lines().find(|line| line.starts_with("gone")).unwrap();
    assert_eq!(Vec::from_iter(line.split_whitespace()), ["gone", "0", "1", "0"], "{groups}");
}

#[test]
#[ignore = "deep tier"]
fn deep_nodes_client_works_unchanged() {
    let brokers = Brokers::start(1_000);
    for kind in ["normal", "fifo", "delay", "transaction"] {
        brokers.servers.tell(0, &["topic", "create", kind, "--type", kind]);
    }
    succeed(&mut brokers.command("node", "clients.cjs"));
}

#[test]
fn the_rust_sdk_sends_half_messages_and_they_survive_a_backup() {
    let servers = Servers::formatted(1).set("coordinator.allowed_hosts=127.0.0.1").started();
    servers.tell(0, &["topic", "create", "orders", "--type", "transaction"]);
    let client = Coordinator::new([format!("http://{}", servers.http(0))]);
    let send = |gid: &str, url: &str, local: Result<(), Error>| {
        let half = HalfMessage { topic: "orders".into(), body: gid.into(), ..Default::default() };
        client.half_message(gid, &half, url, |_| local)
    };
    let own = format!("http://{}/", servers.http(0));
    assert!(matches!(send("own", &own, Ok(())), Err(Error::Invalid(_))));
    assert!(send("refused", "", Err(Error::Failure("no stock".into()))).is_err());
    assert!(matches!(send("refused", "", Ok(())), Err(Error::Failure(_))));
    send("before", "", Ok(())).unwrap();
    let receive = |topic| ["message", "receive", topic, "workers", "--wait-ms", "30000"];
    assert_eq!(servers.tell(0, &receive("orders")).trim(), "before");
    servers.tell(0, &["topic", "create", "open", "--type", "transaction"]);
    let id = servers.tell(0, &["message", "send", "open", "after"]);

    let backup = servers.home(0).join("messages.backup");
    servers.tell(0, &["backup", backup.to_str().unwrap(), "--without-tree"]);
    let restored = Servers::start(1);
    resp::reply(restored.address(0), &["FLUSHALL"]);
    restored.tell(0, &["restore", backup.to_str().unwrap(), "--without-tree"]);
    restored.tell(0, &["message", "commit", "open", id.trim()]);
    assert_eq!(restored.tell(0, &receive("open")).trim(), "after");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_message_is_delivered_exactly_if_its_row_was_committed() {
    orders(80);
}

#[test]
#[ignore = "deep tier"]
fn deep_ten_thousand_orders_survive_the_deaths_of_producers_and_nodes() {
    orders(10_000);
}

fn orders(count: u32) {
    let (mut brokers, database) = (Brokers::start(1_000), Database::start(Kind::Postgres));
    let mut command = brokers.command(place::python(), "orders.py");
    command.arg(count.to_string()).env("UNDERPIN_POSTGRES_URL", database.url());
    let servers = &mut brokers.servers;
    let mut orders =
        Process::start_reading(&mut command, &servers.home(0).join("orders"), Stdio::piped());
    let has_said = |orders: &mut Process, word: &str| {
        assert!(orders.ended().is_none(), "{}", orders.log());
        orders.out().contains(word)
    };
    wait::until("the topic", wait::READY * 4, || has_said(&mut orders, "ready").then_some(()));
    let mut kills = 0;
    // Kills follow the orders and not the clock, so a slow machine gets no more of them.
    while kills < 3 || !has_said(&mut orders, "produced") {
        wait::until("more orders", wait::READY * 10, || {
            let has_advanced = orders.out().matches("progress").count() > 2 * kills;
            (has_advanced || has_said(&mut orders, "produced")).then_some(())
        });
        servers.kill(kills % 3);
        Cluster::start(servers, kills % 3);
        cluster::ready(servers);
        kills += 1;
    }
    orders.end_input();
    assert!(orders.wait(Duration::from_secs(900)).success(), "{}", orders.log());
    println!("{kills} nodes killed: {}", orders.out().replace("progress\n", ""));
}
