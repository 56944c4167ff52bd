//! Elected roles at planned stops and failures, and what `underpin status` says about services.

use mysql::Conn;
use mysql::prelude::Queryable;
use serde_json::Value;
use std::net::TcpStream;
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::metrics::Metrics;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{http, wait};

fn report(nodes: &SqlServers, node: usize) -> Option<Value> {
    let answer = http::get(nodes.servers.http(node), "/v1/availability").ok()?;
    serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
}

/// The node that manages SQL's transactions, as `node` sees it.
fn manager(nodes: &SqlServers, node: usize) -> usize {
    wait::until("a manager", wait::READY, || {
        let roles = report(nodes, node)?["roles"].as_array()?.clone();
        Some(roles.iter().find(|it| it["role"] == "sql")?["node"].as_u64()? as usize - 1)
    })
}

fn await_sql(nodes: &SqlServers, node: usize, health: &str) -> Value {
    wait::until(&format!("SQL to be {health}"), wait::READY, || {
        let services = report(nodes, node)?["services"].as_array()?.clone();
        services.into_iter().find(|it| it["service"] == "sql" && it["health"] == health)
    })
}

fn set(nodes: &SqlServers, node: usize, value: u32) {
    let statements = format!("UPDATE shop.t SET v = {value}; SELECT v FROM shop.t");
    let read = wait::until("a write", wait::READY, || nodes.try_query(node, &statements).ok());
    assert_eq!(read.trim(), value.to_string());
}

#[test]
fn a_kill_of_the_manager_keeps_what_is_committed_and_rolls_back_the_rest() {
    let mut nodes = SqlServers::start(3);
    nodes.query(0, "CREATE DATABASE shop; CREATE TABLE shop.t (v INT PRIMARY KEY)");
    let killed = manager(&nodes, 0);
    let port = usize::from(nodes.ports.start) + killed;
    let url = format!("mysql://root@127.0.0.1:{port}/shop?prefer_socket=false");
    let mut conn = Conn::new(&*url).unwrap();
    for statement in ["INSERT INTO t VALUES (1)", "BEGIN", "UPDATE t SET v = 2"] {
        conn.query_drop(statement).unwrap();
    }
    nodes.servers.kill(killed);
    let other = (killed + 1) % 3;
    let read = || nodes.try_query(other, "SELECT v FROM shop.t FOR UPDATE").ok();
    assert_eq!(wait::until("a locking read", wait::READY, read).trim(), "1");
    set(&nodes, other, 3);
}

#[test]
#[ignore = "deep tier"]
fn deep_the_manager_moves_at_a_stop_and_a_freeze_and_status_shows_the_outages_of_sql() {
    let mut nodes = SqlServers::start(3);
    nodes.query(0, "CREATE DATABASE shop; CREATE TABLE shop.t AS SELECT 0 AS v");
    await_sql(&nodes, 0, "up");
    let status = nodes.servers.tell(0, &["status", "--details"]);
    assert!(status.contains("SERVICE  HEALTH") && status.contains("ROLE  NODE"), "{status}");

    let stopped = manager(&nodes, 0);
    nodes.servers.process(stopped).unwrap().signal("TERM");
    let (exit, said) = nodes.servers.end_of(stopped);
    assert!(exit.success(), "{said}");
    set(&nodes, (stopped + 1) % 3, 1);
    nodes.servers.start(stopped);
    cluster::ready(&nodes.servers);

    let frozen = manager(&nodes, stopped);
    let other = (frozen + 1) % 3;
    nodes.servers.freeze(frozen);
    set(&nodes, other, 2);
    nodes.servers.thaw(frozen);
    set(&nodes, frozen, 3);
    wait::until("the nodes to agree on one holder", wait::READY, || {
        let held = |node| {
            let metrics = Metrics::of(nodes.servers.http(node)).ok()?;
            Some(metrics.labelled("underpin_monitor_role_held", "role", "sql"))
        };
        ((0..3).map(held).sum::<Option<f64>>()? == 1.0).then_some(())
    });

    await_sql(&nodes, 0, "up");
    let killed_ms = wait::until("a report", wait::READY, || report(&nodes, 0)?["now_ms"].as_u64());
    (1..3).for_each(|node| nodes.servers.kill(node));
    assert_eq!(await_sql(&nodes, 0, "down")["failing"][0]["node"], 1);
    let refusal = wait::until("the node to send its clients away", wait::READY, || {
        nodes.try_query(0, "SELECT 1").err().filter(|error| error.contains("08S01"))
    });
    assert!(refusal.contains("1297"), "{refusal}");
    (1..3).for_each(|node| nodes.servers.start(node));
    set(&nodes, 0, 4);
    // It may be joined with that of the freeze, so the number of outages need not rise.
    wait::until("the outage in the report", wait::READY, || {
        let newest = &await_sql(&nodes, 0, "up")["outages"][0];
        (newest["start_ms"].as_u64()? + newest["duration_ms"].as_u64()? > killed_ms).then_some(())
    });
}

#[test]
fn a_stopping_node_finishes_open_transactions_and_refuses_new_ones() {
    let mut nodes = SqlServers::start_with(3, "[limits]\ndrain_s = 3600\n");
    nodes.query(0, "CREATE DATABASE shop; CREATE TABLE shop.t (v INT PRIMARY KEY)");
    let address = ("127.0.0.1", nodes.ports.start);
    let url = format!("mysql://root@127.0.0.1:{}/shop?prefer_socket=false", address.1);
    let [mut busy, mut idle] = [(); 2].map(|()| Conn::new(&*url).unwrap());
    busy.query_drop("XA START 'x'").unwrap();
    busy.query_drop("INSERT INTO t VALUES (1)").unwrap();

    nodes.servers.process(0).unwrap().signal("TERM");
    let refusal = wait::until("a refusal", wait::READY, || idle.query_drop("DO 1").err());
    // It finds its connection closed, unless it has come in the same instant as the stop.
    assert!(refusal.is_connectivity_error() || refusal.to_string().contains("1053"), "{refusal}");
    assert!(TcpStream::connect(address).is_err());
    let verdict = http::get(nodes.servers.http(2), "/v1/nodes/2/safe-to-stop").unwrap();
    assert!(verdict.starts_with("HTTP/1.1 409"), "{verdict}");
    for statement in ["INSERT INTO t VALUES (2)", "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'"] {
        busy.query_drop(statement).unwrap();
    }
    let (exit, said) = nodes.servers.end_of(0);
    assert!(exit.success() && !said.contains("stopping although clients"), "{said}");
    let sum = || nodes.try_query(1, "SELECT SUM(v) FROM shop.t").ok();
    assert_eq!(wait::until("a read", wait::READY, sum).trim(), "3");
}
