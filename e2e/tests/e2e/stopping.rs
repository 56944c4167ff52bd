//! `underpin node safe-to-stop`, the commands that use it, and `underpin replicas`.

use std::process::Command;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::{http, place, resp, wait};

/// Runs a command in a node's folder against all nodes that run: its exit code, and all it printed.
fn run(servers: &Servers, node: usize, line: &str) -> (Option<i32>, String) {
    let running = (0..3).filter(|it| servers.runs(*it)).map(|it| servers.address(it).to_string());
    let mut command = Command::new(place::underpin());
    command.args(line.split(' ')).current_dir(servers.home(node));
    let output = command.env("UNDERPIN_ENDPOINT", running.collect::<Vec<_>>().join(",")).output();
    let output = output.expect("the binary runs");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code(), printed)
}

fn expect(servers: &Servers, node: usize, line: &str, code: i32, words: &str) {
    let (exit, printed) = run(servers, node, line);
    assert!(exit == Some(code) && printed.contains(words), "{line}: {exit:?}\n{printed}");
}

#[test]
#[ignore = "deep tier"]
fn deep_the_last_copy_and_the_quorum_are_protected() {
    let mut servers = Servers::start(3);
    expect(&servers, 0, "bucket create orders --shards 1 --copies 1", 0, "");
    let holder = wait::until("the bucket's leader", wait::READY, || {
        let shards = resp::ask(servers.address(0), &["UNDERPIN.SHARD", "LIST"]).ok()?;
        let is_it = |it: &&resp::Reply| it.field("bucket").is_some_and(|it| it.text() == "orders");
        let leader = shards.items().iter().find(is_it)?.field("leader")?.number()?;
        usize::try_from(leader - 1).ok()
    });
    let other = (holder + 1) % 3;
    let safe = |node: usize, wait: u32| format!("node safe-to-stop {} --wait {wait}", node + 1);
    let route = format!("/v1/nodes/{}/safe-to-stop", holder + 1);
    expect(&servers, 0, &safe(other, 60), 0, "is safe to stop");
    expect(&servers, 0, &safe(holder, 0), 1, "the last copy of data in bucket orders");
    let page = http::get(servers.http(other), &route).unwrap();
    assert!(page.starts_with("HTTP/1.1 409") && page.contains("\"last_copy\""), "{page}");

    servers.kill(holder);
    expect(&servers, holder, "node rebuild --config underpin.toml", 5, "--force");
    expect(&servers, 0, &safe(other, 0), 1, &format!("down or behind: n{}", holder + 1));
    servers.start(holder);

    wait::until("the change", wait::READY, || {
        (run(&servers, 0, "replicas 3 --bucket orders").0 == Some(0)).then_some(())
    });
    expect(&servers, 0, &safe(holder, 60), 0, "is safe to stop");
    let replicas_of_topic = |count: usize| {
        wait::until(&format!("{count} replicas of the topic"), wait::READY, || {
            let shards = resp::ask(servers.address(0), &["UNDERPIN.SHARD", "LIST"]).ok()?;
            let is_it =
                |it: &&resp::Reply| it.field("bucket").is_some_and(|it| it.text() == "_logs");
            let log = shards.items().iter().find(is_it)?;
            let is_done = log.field("moving")?.number() == Some(0);
            (is_done && log.field("nodes")?.items().len() == count).then_some(())
        });
    };
    expect(&servers, 0, "topic create events --partitions 1 --config replication.factor=1", 0, "");
    expect(&servers, 0, "topic produce events first", 0, "");
    replicas_of_topic(1);
    expect(&servers, 0, "topic set events --config replication.factor=-1", 0, "");
    replicas_of_topic(3);
    expect(&servers, 0, "topic consume events", 0, "first");
    expect(&servers, 0, "replicas 2", 2, "1, 3 or 5");
    expect(&servers, 0, "replicas 5", 0, "the cluster has 3 nodes");
    expect(&servers, 0, "bucket create later --ordered", 0, "");
    let (_, shown) = run(&servers, 0, "replicas");
    let words: Vec<&str> = shown.split_whitespace().collect();
    for row in [["(cluster)", "5"], ["orders", "3"], ["later", "5"]] {
        assert!(words.windows(2).any(|it| it == row), "{shown}");
    }
}

#[test]
fn no_other_node_may_stop_until_a_rebuilt_one_has_its_leaderless_keys() {
    const KEYS: i64 = 300;
    let mut servers = Servers::start(3);
    expect(&servers, 0, "bucket create carts --leaderless", 0, "");
    let ask = |servers: &Servers, node: usize, command: &[&str]| {
        let mut connection = resp::Conn::open(servers.address(node), wait::READY).ok()?;
        connection.call(&["SELECT", "carts"]).ok()?;
        connection.call(command).ok()
    };
    for key in 0..KEYS {
        wait::until("a write", wait::READY, || {
            ask(&servers, 0, &["SET", &key.to_string(), "v"]).filter(|it| it.text() == "OK")
        });
    }
    let held = |servers: &Servers, node| ask(servers, node, &["UNDERPIN.BUCKET", "HELD"])?.number();
    wait::until("all copies", wait::READY, || (held(&servers, 0)? == KEYS).then_some(()));
    servers.kill(0);
    expect(&servers, 0, "node rebuild --config underpin.toml --force", 0, "");
    servers.start(0);
    expect(&servers, 1, "node safe-to-stop 2 --wait 120", 0, "is safe to stop");
    assert_eq!(held(&servers, 0), Some(KEYS));
}
