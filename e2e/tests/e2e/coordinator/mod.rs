//! Transactions across services: the coordinator, the participants' libraries and the outbox relay.
//! Most checks are in the Python programs of `e2e/coordinator`.

mod rust_sdk;
mod transfers;

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::thread;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::database::{Database, Kind};
use underpin_e2e::files::succeed;
use underpin_e2e::mysql::MySql;
use underpin_e2e::redis::Redis;
use underpin_e2e::{http, place, resp, wait};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

#[test]
fn dtmcli_works_unchanged() {
    let cases =
        ["Sagas", "TwoPhases.test_tcc_confirms_and_cannot_be_aborted_afterwards", "Refusals"];
    let servers = coordinators(3).started();
    let other = servers.address(1).to_string();
    succeed(python("wire.py", &servers, &[]).args(cases).env("UNDERPIN_OTHER_REDIS", other));
}

#[test]
fn an_accepted_saga_is_finished_although_its_coordinator_is_killed() {
    let mut servers = coordinators(3).started();
    let participant = TcpListener::bind("127.0.0.1:0").unwrap();
    let action = format!("http://{}/", participant.local_addr().unwrap());
    wait::until("the saga to be accepted", wait::READY, || {
        submit(&servers, "g", &action, "").starts_with("HTTP/1.1 200").then_some(())
    });
    // The participant answers only after the kill, so the saga cannot end before it.
    servers.kill_all();
    (1..3).for_each(|node| servers.start(node));
    thread::spawn(move || {
        for mut conn in participant.incoming().flatten() {
            let lines = BufReader::new(&conn).lines().map_while(Result::ok);
            lines.take_while(|line| !line.is_empty()).for_each(drop);
            let _ = conn
                .write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
        }
    });
    wait::until("the saga to succeed", wait::READY, || {
        let answer = http::get(servers.http(1), "/api/dtmsvr/query?gid=g").ok()?;
        let found: serde_json::Value =
            serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()?;
        (found["transaction"]["status"] == "succeed").then_some(())
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_dtmcli_works_unchanged_and_operators_can_repair_transactions() {
    let servers = coordinators(3).set("coordinator.stuck_after_ms=1000").started();
    let other = servers.address(1).to_string();
    succeed(python("wire.py", &servers, &[]).env("UNDERPIN_OTHER_REDIS", other));
    succeed(&mut python("tab.py", &servers, &[]));
}

#[test]
#[ignore = "deep tier"]
fn deep_participants_and_the_relay_work_in_both_databases() {
    let servers = coordinators(1).started();
    let mut databases = [Kind::MariaDb, Kind::Postgres].map(Database::start);
    succeed(&mut python("participants.py", &servers, &databases));
    rust_sdk::check(&servers, &databases);
    let redis = Redis::start(&[]);
    let url = format!("redis://{}", redis.address);
    succeed(python("relay.py", &servers, &databases).env("UNDERPIN_REDIS_URL", url));
    transfers::without_faults(&servers, &databases);
    let authorities = databases.each_mut().map(Database::restart_with_tls);
    let names = ["UNDERPIN_MARIADB_CA", "UNDERPIN_POSTGRES_CA"];
    succeed(python("relay_tls.py", &servers, &databases).envs(names.into_iter().zip(authorities)));
}

#[test]
#[ignore = "deep tier"]
fn deep_participants_and_the_relay_work_in_mysql_and_with_other_drivers() {
    let drivers = place::target().join("deep-participant-drivers");
    if !drivers.join("psycopg2").exists() {
        let pins = ["psycopg2-binary==2.9.13", "mysql-connector-python==26.10.0"];
        let mut pip = Command::new(place::python());
        succeed(pip.args(["-m", "pip", "install", "--target"]).arg(&drivers).args(pins));
    }
    let (servers, mysql) = (coordinators(1).started(), MySql::start(1));
    let (postgres, redis) = (Database::start(Kind::Postgres), Redis::start(&[]));
    let run = |sql| MySql::tool("mysql", mysql.address, &["-e", sql]);
    wait::until("MySQL", wait::READY, || run("DO 1").output().ok().filter(|o| o.status.success()));
    let user = "CREATE DATABASE e2e; CREATE USER app IDENTIFIED BY 'pw'; GRANT ALL ON e2e.* TO app";
    succeed(&mut run(user));
    let [url, root] =
        ["app:pw", "root"].map(|user| format!("mysql://{user}@{}/e2e", mysql.address));
    rust_sdk::check_mysql(&servers, &url, &root);
    let path = format!("{}:{}", python_path(), drivers.display());
    succeed(python("more_peers.py", &servers, &[]).env("PYTHONPATH", path).envs([
        ("UNDERPIN_MYSQL_URL", url),
        ("UNDERPIN_MYSQL_ROOT_URL", root),
        ("UNDERPIN_POSTGRES_URL", postgres.url()),
        ("UNDERPIN_REDIS_URL", format!("redis://{}", redis.address)),
    ]));
}

#[test]
fn grpcio_is_both_client_and_participant() {
    let address = format!("127.0.0.1:{}", place::ports(1));
    let servers = coordinators(1).set(&format!("listen.grpc={address}")).started();
    succeed(python("grpc_wire.py", &servers, &[]).env("UNDERPIN_GRPC", address));
}

#[test]
fn a_server_calls_no_host_until_it_is_configured() {
    let servers = Servers::start(1);
    let answer = submit(&servers, "g", &format!("http://{}/", servers.address(0)), "");
    assert!(answer.starts_with("HTTP/1.1 403") && answer.contains("allowed_hosts"), "{answer}");
}

#[test]
fn finished_transactions_expire_and_permissions_name_gids() {
    let servers = coordinators(1).set("coordinator.retention_ms=300").started();
    let rules = ["on", ">secret", "%S~coordinator:run:shop-*"];
    let made = resp::reply(servers.address(0), &[&["ACL", "SETUSER", "shop"], &rules[..]].concat());
    assert_eq!(made.text(), "OK");
    let login = "Authorization: Bearer shop:secret\r\n";
    wait::until("the user", wait::READY, || {
        submit(&servers, "shop-1", "", login).starts_with("HTTP/1.1 200").then_some(())
    });
    assert!(submit(&servers, "bank-1", "", login).contains("coordinator:run:bank-1"));
    let show = http::send_with(servers.http(0), "GET", "/v1/transactions/shop-1", login, "");
    assert!(show.unwrap().starts_with("HTTP/1.1 403"));
    wait::until("the transaction to expire", wait::READY, || {
        let answer = http::get(servers.http(0), "/api/dtmsvr/query?gid=shop-1").ok()?;
        answer.contains(r#""transaction":null"#).then_some(())
    });
}

fn submit(servers: &Servers, gid: &str, action: &str, header: &str) -> String {
    let body = serde_json::json!({
        "gid": gid, "trans_type": "saga", "steps": [{"action": action}], "payloads": [""],
    });
    http::send_with(servers.http(0), "POST", "/api/dtmsvr/submit", header, &body.to_string())
        .unwrap()
}

/// Nodes that may call this machine, and retry soon. They are not started yet.
fn coordinators(count: u16) -> Servers {
    Servers::formatted(count)
        .set("coordinator.allowed_hosts=127.0.0.1")
        .set("coordinator.retry_interval_ms=100")
        .set("coordinator.retry_interval_max_ms=1000")
        .set("coordinator.scan_interval_ms=100")
}

/// A program of `e2e/coordinator`, or one with a relative path from there.
fn python(script: &str, servers: &Servers, databases: &[Database]) -> Command {
    let nodes = (0..servers.addresses().len()).map(|node| format!("http://{}", servers.http(node)));
    let mut command = Command::new(place::python());
    command
        .arg(format!("{ROOT}/e2e/coordinator/{script}"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("PYTHONPATH", python_path())
        .env("UNDERPIN_BIN", place::underpin())
        .env("UNDERPIN_ENDPOINT", servers.address(0).to_string())
        .env("UNDERPIN_HTTP", nodes.collect::<Vec<_>>().join(","));
    let names = ["UNDERPIN_MARIADB_URL", "UNDERPIN_POSTGRES_URL"];
    command.envs(names.into_iter().zip(databases.iter().map(Database::url)));
    command
}

fn python_path() -> String {
    format!("{ROOT}/sdk/python/src:{ROOT}/examples/transfer")
}
