//! Chains of servers under load, while the cluster in the middle loses nodes and splits shards.

use super::servers::{Client, MySql, PATIENCE, Underpin, output};
use super::{BY_GTID, STATEMENTS, WORKLOAD, mariadb};
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::place::Folder;
use underpin_e2e::process::Process;
use underpin_e2e::wait;

const TABLES: usize = 2;

#[test]
#[ignore = "deep tier"]
fn deep_mysql_to_underpin_to_mysql_under_sysbench_with_kills_and_splits() {
    let (first, last) = (MySql::start(1), MySql::start(2));
    run_chain(first.address, last.address);
}

/// MariaDB's default format logs most of sysbench's work as statements.
#[test]
#[ignore = "deep tier"]
fn deep_a_node_that_wakes_from_a_pause_does_not_stop_its_successor() {
    let (mysql, cluster) = (MySql::start(1), Underpin::start(3));
    let mut source = Client::connect(mysql.address);
    source.run(super::LEDGER);
    cluster.client(0).follow(mysql.address, super::BY_GTID);
    // The receiver runs on one of them.
    for node in 0..3 {
        let paused = cluster.nodes.servers.process(node).unwrap();
        cluster.client(node).catch_up(&mut source);
        paused.signal("STOP");
        source.book(1);
        wait::until("SQL without that node", PATIENCE, || {
            let ask = "SELECT COUNT(*) FROM shop.ledger";
            let count = cluster.nodes.try_query((node + 1) % 3, ask).ok()?;
            (count.trim() == source.value(ask)).then_some(())
        });
        paused.signal("CONT");
        wait::until("that node", PATIENCE, || cluster.nodes.try_query(node, "DO 1").ok());
        source.book(1);
    }
    cluster.client(0).catch_up(&mut source);
}

#[test]
#[ignore = "deep tier"]
fn deep_mariadb_to_underpin_to_underpin_under_sysbench_with_kills_and_splits() {
    let (first, last) = (mariadb(), Underpin::start(1));
    Client::connect(first.address).run("SET GLOBAL binlog_format = MIXED");
    run_chain(first.address, last.addresses[0]);
}

fn run_chain(first: SocketAddr, last: SocketAddr) {
    let (mut middle, folder) = (Underpin::start(3), Folder::new("sysbench"));
    let [mut source, mut end] = [first, last].map(Client::connect);
    middle.client(0).follow(first, BY_GTID);
    middle.client(0).run("CREATE CHANGEFEED ledger FOR shop.ledger");
    end.follow(middle.addresses[1], BY_GTID);
    source.run("CREATE DATABASE sbtest CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci");
    output(sysbench(first).arg("prepare"));
    let options = ["--threads=4", "--rate=100", "--time=0", "run"];
    source.run("SET binlog_format = ROW");
    source.run(WORKLOAD);
    source.run(STATEMENTS);
    for (round, node) in [0, 1, 2, 0, 1, 2].into_iter().enumerate() {
        let other = (node + 1) % 3;
        let mut load = Process::start(sysbench(first).args(options), &folder.join("log"));
        middle.nodes.split_sql_shard(other, round);
        source.book(30);
        source.run(&format!("ALTER TABLE sbtest.sbtest1 ADD extra{round} INT DEFAULT {round}"));
        source.run(&format!("CREATE INDEX again{round} ON sbtest.sbtest2 (k)"));
        middle.nodes.servers.kill(node);
        source.book(30);
        source.run(&format!("DROP INDEX again{round} ON sbtest.sbtest2"));
        // The load pauses while the replica catches up, which a slow machine would otherwise never do.
        assert_eq!(load.ended(), None, "{}", load.log());
        load.kill();
        source.book(1);
        middle.client(other).await_total(&mut source);
        middle.nodes.servers.start(node);
        cluster::ready(&middle.nodes.servers);
    }
    // The load's last commit may still be under way.
    source.run("FLUSH TABLES WITH READ LOCK;\nUNLOCK TABLES");
    source.book(1);
    let mut ours = middle.client(0);
    for replica in [&mut ours, &mut end] {
        replica.catch_up(&mut source);
        for table in 1..=TABLES {
            let all = format!("SELECT * FROM sbtest.sbtest{table} ORDER BY id");
            assert!(replica.rows(&all) == source.rows(&all), "sbtest{table} differs");
        }
    }
    assert_eq!(ours.rows("CHECK TABLE sbtest.sbtest2")[0][3].as_deref(), Some(&b"OK"[..]));
    let shards = wait::until("the splits", PATIENCE, || {
        Some(middle.nodes.sql_shards(0).len()).filter(|count| *count > 3)
    });
    ours.await_changefeeds();
    let ids = Vec::from_iter(
        middle.topic_values("ledger").iter().map(|it| it["after"]["id"].to_string()),
    );
    let stored = source.rows("SELECT id FROM shop.ledger ORDER BY id").concat();
    assert!(ids.iter().map(|id| Some(id.clone().into_bytes())).eq(stored), "{ids:?}");
    let status = ours.status();
    println!("{shards} shards, at {}:{}", status["Source_Log_File"], status["Exec_Source_Log_Pos"]);
}

fn sysbench(server: SocketAddr) -> Command {
    let mut command = Command::new("sysbench");
    command.args(["oltp_write_only", "--mysql-host=127.0.0.1", "--mysql-user=root"]);
    command.args([format!("--mysql-port={}", server.port()), format!("--tables={TABLES}")]);
    // A change of a definition may make MySQL refuse a running transaction.
    command.args(["--table-size=5000", "--mysql-ignore-errors=1213,1020,1205,1412,1615"]);
    command
}
