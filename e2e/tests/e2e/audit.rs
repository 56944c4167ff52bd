//! The audit log and the delay of failed logins on every protocol. The clients are in `e2e/users`.

use serde_json::{Map, Value};
use std::process::Command;
use underpin_e2e::cluster::{self, Servers};
use underpin_e2e::files::succeed;
use underpin_e2e::resp::{Conn, Reply};
use underpin_e2e::{place, wait};

/// The digest of `super:test`.
const SUPER: &str = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

fn run(service_writes: &str, tests: &str) {
    let (mut servers, mut ports) = (Servers::formatted(1), Map::new());
    for (name, port) in ["mysql", "kafka", "s3", "grpc", "thrift"].iter().zip(place::ports(5)..) {
        servers = servers.set(&format!("listen.{name}=127.0.0.1:{port}"));
        ports.insert((*name).into(), port.into());
    }
    let servers = servers
        .set("audit.file=audit.log")
        .set(&format!("audit.service_writes={service_writes}"))
        .set(&format!("auth.zookeeper_super={SUPER}"))
        .started();
    let mut pytest = Command::new(place::python());
    pytest.args(place::PYTEST);
    pytest.args(["test_audit.py", "-k", tests]).envs([
        ("UNDERPIN_NODE", crate::users::node(&servers, 0)),
        ("UNDERPIN_PORTS", Value::from(ports).to_string()),
        ("UNDERPIN_SERVICE_WRITES", service_writes.into()),
        ("AWS_EC2_METADATA_DISABLED", "true".into()),
        // RocketMQ's client writes its log below this folder.
        ("HOME", servers.home(0).display().to_string()),
    ]);
    succeed(pytest.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/users")));
}

#[test]
fn every_protocol_audits_its_logins_and_slows_down_guesses() {
    run("off", "test_logins");
}

#[test]
fn the_audit_log_has_changes_of_definitions_and_no_passwords() {
    run("off", "not test_logins");
}

#[test]
fn the_audit_log_has_the_services_writes_if_the_setting_asks() {
    run("on", "test_changes");
}

#[test]
fn what_a_script_may_not_call_is_in_both_logs() {
    let servers = Servers::formatted(3).set("audit.file=audit.log").started();
    let node = (cluster::leader(&servers) + 1) % 3;
    let [mut admin, mut app] =
        [(); 2].map(|()| Conn::open(servers.address(node), wait::READY).unwrap());
    admin.repeated(&["ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@all", "-del"]);
    app.accepted(&["AUTH", "app", "secret"]);
    let caught = "redis.pcall('GET', 'salaries') return 1";
    assert_eq!(app.repeated(&["EVAL", caught, "0"]).number(), Some(1));
    for line in ["MULTI", "EVAL|redis.call('DEL', 'app:1')|0", "EXEC"] {
        app.accepted(&Vec::from_iter(line.split('|')));
    }
    let entries = admin.accepted(&["ACL", "LOG"]);
    let fields =
        |it: &Reply| ["reason", "context", "object"].map(|name| it.field(name).unwrap().text());
    let entries = Vec::from_iter(entries.items().iter().map(fields));
    assert_eq!(entries, [["command", "lua", "del"], ["key", "lua", "salaries"]]);
    let lines = [
        r#""command":"get","bucket":"0","about":["salaries"],"allowed":false"#,
        r#""command":"del","bucket":"0","about":[],"allowed":false"#,
    ];
    wait::until("the refusals in the audit log", wait::READY, || {
        let log = std::fs::read_to_string(servers.home(node).join("audit.log")).ok()?;
        lines.iter().all(|line| log.contains(line)).then_some(())
    });
}
