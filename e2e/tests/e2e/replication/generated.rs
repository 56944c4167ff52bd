//! Generated scripts of definitions, writes and settings. None may leave a replica different from
//! its source without an error. `UNDERPIN_SCRIPTS` says how many run, and `UNDERPIN_SEED` which.

use super::servers::{Client, MySql, Underpin};
use std::net::SocketAddr;
use underpin_e2e::place;

/// Prints how many scripts stop the replica, and why.
fn run(underpin: &Underpin, ends: [SocketAddr; 2], scripts: u64, stops_percent_max: u32) {
    for server in ends {
        let mut client = Client::connect(server);
        if !client.value("SELECT VERSION()").contains("Underpin") {
            client.run("SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 0");
        }
    }
    let mut command = underpin.nodes.client(place::python());
    command.arg("../replication_scripts/main.py").args(ends.map(|it| it.port().to_string()));
    command.arg(format!("--scripts={scripts}"));
    command.arg("--log").arg(underpin.nodes.servers.process(0).unwrap().log_path());
    command.arg(format!("--seed={}", place::number("UNDERPIN_SEED", 1)));
    command.arg(format!("--stops-percent-max={stops_percent_max}"));
    assert!(command.status().unwrap().success());
}

/// Runs a script that computes the same expressions on MySQL and here.
fn compare_calls(script: &str) {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let servers = [mysql.address, underpin.addresses[0]];
    // This waits until both accept clients.
    drop(servers.map(Client::connect));
    let ports = servers.map(|it| it.port().to_string());
    let mut command = underpin.nodes.client(place::python());
    command.arg(format!("../replication_scripts/{script}")).args(ports);
    command.arg(format!("--seed={}", place::number("UNDERPIN_SEED", 1)));
    assert!(command.status().unwrap().success());
}

/// The calls with which a replica trusts the other server to compute the same values.
#[test]
#[ignore = "deep tier"]
fn deep_each_known_call_has_the_result_that_mysql_gives() {
    compare_calls("known_calls.py");
}

#[test]
#[ignore = "deep tier"]
fn deep_nested_calls_give_the_same_columns_or_fail_their_assertions() {
    compare_calls("nested_calls.py");
}

fn many() -> u64 {
    place::number("UNDERPIN_SCRIPTS", 2000)
}

#[test]
#[ignore = "deep tier"]
fn deep_a_few_generated_scripts_from_mariadb() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    run(&underpin, [maria.address, underpin.addresses[0]], 12, 50);
}

#[test]
#[ignore = "deep tier"]
fn deep_generated_scripts_from_mysql() {
    let (mysql, underpin) = (MySql::start_in_zone(1, "Europe/Berlin"), Underpin::start(1));
    Client::connect(mysql.address).run("SET GLOBAL binlog_row_metadata = MINIMAL");
    run(&underpin, [mysql.address, underpin.addresses[0]], many(), 2);
}

#[test]
#[ignore = "deep tier"]
fn deep_generated_scripts_from_mariadb() {
    let compressed = ["--log-bin-compress", "--log-bin-compress-min-len=200"];
    let (maria, underpin) = (MySql::start_mariadb_with(1, &compressed), Underpin::start(1));
    run(&underpin, [maria.address, underpin.addresses[0]], many(), 56);
}

#[test]
#[ignore = "deep tier"]
fn deep_generated_scripts_to_mysql() {
    let (underpin, mysql) = (Underpin::start(1), MySql::start_in_zone(1, "Asia/Tokyo"));
    run(&underpin, [underpin.addresses[0], mysql.address], many(), 2);
}

#[test]
#[ignore = "deep tier"]
fn deep_an_import_reports_the_generated_columns_that_prevent_a_way_back() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    Client::connect(mysql.address).run(
        "CREATE DATABASE d;\nCREATE TABLE d.t (id INT PRIMARY KEY, f DOUBLE, deleted DATETIME, \
         wave DOUBLE AS (SIN(f)), live BOOL AS (IF(deleted IS NULL, 1, NULL)))",
    );
    let (mut replica, port) = (Client::connect(underpin.addresses[0]), mysql.address.port());
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root'"
    ));
    let rows = replica.rows("CHECK REPLICATION SOURCE").into_iter();
    let names = rows.filter_map(|row| String::from_utf8(row[1].clone()?).ok());
    assert_eq!(Vec::from_iter(names.filter(|name| name.starts_with("d.t"))), ["d.t.wave"]);
}
