//! A cluster of the previous release is upgraded node by node while clients commit SQL transactions.

use super::servers::{Client, Underpin};
use super::{BY_GTID, LEDGER};
use mysql::prelude::Queryable;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::{env, thread};
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

#[derive(Default)]
struct Load {
    commits: AtomicUsize,
    is_over: AtomicBool,
}

/// Books through one node until the load is over, and returns the ids that were acknowledged.
fn book(address: SocketAddr, load: &Load) -> Vec<u64> {
    let (mut client, mut ids) = (Client::connect(address), Vec::new());
    let attempt = |Client(conn): &mut Client| -> mysql::Result<u64> {
        conn.query_drop("BEGIN")?;
        conn.query_drop("INSERT INTO shop.ledger (amount) VALUES (1)")?;
        let id = conn.last_insert_id();
        conn.query_drop("UPDATE shop.total SET amount = amount + 1")?;
        conn.query_drop("COMMIT").map(|()| id)
    };
    while !load.is_over.load(Relaxed) {
        match attempt(&mut client) {
            Ok(id) => {
                ids.push(id);
                load.commits.fetch_add(1, Relaxed);
            }
            Err(_) => client = Client::connect(address),
        }
    }
    ids
}

#[test]
#[ignore = "needs the previous release: cargo xtask upgrade"]
fn tables_branches_and_the_binlog_outlive_an_upgrade_under_load() {
    let old = env::var_os("UNDERPIN_OLD_BIN").map(PathBuf::from).expect("UNDERPIN_OLD_BIN");
    let mut underpin = Underpin::of(SqlServers::start_build(3, &old));
    let large = Vec::from_iter((0..80).map(|id| format!("({id}, 0, REPEAT('x', 10000))")));
    underpin.client(0).run(&format!(
        "{LEDGER};\nCREATE TABLE shop.large (id INT PRIMARY KEY, n INT, filler TEXT, KEY (n));
        INSERT INTO shop.large VALUES {};\nCREATE TABLE shop.branches (id INT PRIMARY KEY);
        XA START 'open';\nINSERT INTO shop.branches VALUES (1);\nXA END 'open';\nXA PREPARE 'open'",
        large.join(",")
    ));
    let gtids = underpin.client(1).value("SELECT @@gtid_executed");
    let load = Arc::new(Load::default());
    let writers = Vec::from_iter(underpin.addresses.iter().map(|&address| {
        let load = Arc::clone(&load);
        thread::spawn(move || book(address, &load))
    }));
    let await_commits = || {
        let wanted = load.commits.load(Relaxed) + 30;
        wait::until("commits", wait::READY, || (load.commits.load(Relaxed) > wanted).then_some(()));
    };
    for node in 0..3 {
        await_commits();
        let servers = &mut underpin.nodes.servers;
        servers.process(node).expect("it runs").signal("TERM");
        servers.end_of(node);
        await_commits();
        servers.binaries.remove(&node);
        Cluster::start(servers, node);
        cluster::ready(servers);
        underpin.client(node).run("UPDATE shop.large SET n = n + 1");
    }
    await_commits();
    load.is_over.store(true, Relaxed);
    let acknowledged = Vec::from_iter(writers.into_iter().flat_map(|it| it.join().unwrap()));

    let mut source = underpin.client(0);
    let stored: Vec<u64> = source.0.query("SELECT id FROM shop.ledger ORDER BY id").unwrap();
    assert!(acknowledged.iter().all(|id| stored.binary_search(id).is_ok()), "a commit is lost");
    assert_eq!(source.value("SELECT amount FROM shop.total"), stored.len().to_string());
    assert_eq!(source.value("SELECT COUNT(*) FROM shop.large WHERE n = 3"), "80");
    assert_eq!(source.value("SELECT COUNT(*) FROM shop.branches"), "0");
    source.run("XA COMMIT 'open'");
    assert_eq!(source.value("SELECT COUNT(*) FROM shop.branches"), "1");
    let (server, _) = gtids.split_once(':').unwrap();
    let executed = source.value("SELECT @@gtid_executed");
    let last = executed.strip_prefix(&format!("{server}:1-")).and_then(|it| it.parse().ok());
    assert!(last > Some(stored.len()), "{executed} after {gtids}");
    // The whole binlog gives a new replica the same rows.
    source.book(1);
    let follower = Underpin::start(1);
    let mut replica = follower.client(0);
    replica.follow(underpin.addresses[0], BY_GTID);
    replica.catch_up(&mut source);
}
