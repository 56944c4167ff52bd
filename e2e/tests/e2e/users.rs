//! Who may come in, and do what: users, rules, TLS and the audit log, as real clients see them.

use serde_json::json;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::cluster::{Cluster, Dev, Servers};
use underpin_e2e::redis::Redis;
use underpin_e2e::{place, wait};

/// Runs a script of `e2e/users`.
fn run(script: &str, words: &[String]) {
    let mut python = Command::new(place::python());
    python.arg("-B").arg(format!("{}/users/{script}", env!("CARGO_MANIFEST_DIR")));
    python.env("AWS_EC2_METADATA_DISABLED", "true");
    let output = python.args(words).output().expect("python runs");
    let said = String::from_utf8_lossy(&output.stdout);
    let wrong = String::from_utf8_lossy(&output.stderr);
    println!("{said}");
    assert!(output.status.success(), "{said}{wrong}");
}

/// A node, as `Node` in `clients.py` reads it.
pub fn node(servers: &Servers, node: usize) -> String {
    let told = json!({
        "resp": servers.address(node).port(),
        "http": servers.http(node).port(),
        "zookeeper": servers.zookeeper(node).port(),
        "home": servers.home(node).to_str(),
        "process": servers.process(node).expect("it runs").id(),
        "binary": place::underpin().to_str(),
    });
    told.to_string()
}

/// The only node, started again with more settings.
fn restarted(mut servers: Servers, settings: &[&str]) -> Servers {
    servers.kill(0);
    let mut servers = settings.iter().fold(servers, |servers, setting| servers.set(setting));
    Cluster::start(&mut servers, 0);
    wait::until("the node's listeners", wait::READY, || {
        servers.process(0)?.said().contains("is up").then_some(())
    });
    servers
}

#[test]
fn every_role_is_answered_as_its_rules_say_on_every_listener() {
    let (servers, redis) = (Servers::start(1), Redis::start(&[]));
    run("matrix.py", &[node(&servers, 0), redis.address.port().to_string()]);
}

#[test]
fn commands_are_in_the_categories_that_redis_has_them_in() {
    let (servers, redis) = (Servers::start(1), Redis::start(&[]));
    run("categories.py", &[node(&servers, 0), redis.address.port().to_string()]);
}

#[test]
fn no_right_is_gained_and_a_revoked_one_ends_what_is_running() {
    let servers = Servers::start(3);
    underpin_e2e::cluster::registered(&servers);
    run("rights.py", &[0, 1, 2].map(|at| node(&servers, at)));
}

#[test]
fn hidden_keys_change_no_byte_of_an_answer() {
    let servers = Servers::start(1);
    run("hidden.py", &[node(&servers, 0)]);
}

#[test]
fn only_a_right_login_is_accepted_and_the_audit_log_tells_of_it() {
    let servers = Servers::formatted(1).set("audit.file=audit.log").started();
    run("logins.py", &[node(&servers, 0), "optional".into()]);
    let exposed = format!("listen.http=0.0.0.0:{}", servers.http(0).port());
    let servers = restarted(servers, &[&exposed, "listen.http_open_to=anyone"]);
    run("logins.py", &[node(&servers, 0), "exposed".into()]);
    let resp = format!("listen.resp=0.0.0.0:{}", servers.address(0).port());
    let tree = format!("listen.zookeeper=0.0.0.0:{}", servers.zookeeper(0).port());
    let servers = restarted(servers, &[&resp, &tree, "auth.login=required", "zookeeper.words=all"]);
    run("logins.py", &[node(&servers, 0), "required".into()]);
    let loopback = format!("listen.zookeeper={}", servers.zookeeper(0));
    let servers = restarted(servers, &[&loopback, "auth.login=optional", "auth.password=sesame"]);
    run("logins.py", &[node(&servers, 0), "configured".into()]);
    let open = ["listen.zookeeper_open_to=anyone", "auth.ids=open", "auth.metrics=open"];
    run("logins.py", &[node(&restarted(servers, &open), 0), "opened".into()]);
}

#[test]
fn tls_takes_good_certificates_alone_and_outlasts_a_flood() {
    let (servers, first) = (Servers::formatted(1), place::ports(3));
    servers.tell(0, &["cert", "create", "localhost", "127.0.0.1"]);
    let path = servers.home(0).join("underpin.toml");
    let mut settings = fs::read_to_string(&path).expect("its configuration")
        + "[audit]\nfile = 'audit.log'\n[tls]\ncertificate = 'certs/localhost.pem'\n\
           key = 'certs/localhost.key'\nclient_ca = 'certs/ca.pem'\nclient_user = 'common-name'\n";
    for (listener, port) in ["resp", "http", "zookeeper"].into_iter().zip(first..) {
        settings.push_str(&format!("{listener} = '127.0.0.1:{port}'\n"));
    }
    fs::write(path, settings).expect("its configuration");
    let servers = servers.started();
    run("tls.py", &[node(&servers, 0), first.to_string()]);
}

#[test]
fn a_level_and_a_token_travel_between_http_and_redis_clients() {
    let servers = Servers::start(3);
    // Until all know each other's versions, a token says only that it may have seen anything.
    underpin_e2e::cluster::registered(&servers);
    underpin_e2e::cluster::caught_up(&servers);
    run("levels.py", &[0, 1, 2].map(|at| node(&servers, at)));
}

#[test]
fn redis_py_knows_users_and_all_nodes_know_the_same() {
    let dev = Dev::start();
    let words = |at: &SocketAddr| [at.ip().to_string(), at.port().to_string()];
    run("listeners.py", &dev.addresses().iter().take(2).flat_map(words).collect::<Vec<_>>());
}

/// Runs a script on all protocols of the second node of a new cluster.
fn run_on_every_protocol(script: &str) {
    let dev = Dev::start();
    run(script, &[dev.card()["nodes"][1].to_string(), place::underpin().display().to_string()]);
}

#[test]
fn no_login_of_a_deleted_user_gets_the_rights_of_its_successor() {
    run_on_every_protocol("incarnations.py");
}

#[test]
fn a_quota_holds_over_all_protocols_together() {
    run_on_every_protocol("quotas.py");
}
