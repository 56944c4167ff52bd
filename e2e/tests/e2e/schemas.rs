//! The schema registry. The checks with Confluent's client are in `e2e/schemas/clients.py`.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::{http, place, resp, wait};

#[test]
fn confluents_client_works_unchanged() {
    let servers = Servers::start(3);
    let nodes: Vec<String> = (0..3).map(|node| format!("http://{}", servers.http(node))).collect();
    let output = Command::new(place::python())
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/schemas/clients.py"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("UNDERPIN_BIN", place::underpin())
        .env("UNDERPIN_ENDPOINT", servers.address(0).to_string())
        .env("UNDERPIN_HTTP", nodes.join(","))
        .output()
        .expect("Python runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn ids_keep_their_meaning_across_failovers_and_a_restore() {
    const CLIENTS: usize = 20;
    const SCHEMAS: usize = 12;
    let mut servers = Servers::start(3);
    let (nodes, done) = ([0, 1, 2].map(|node| servers.http(node)), &AtomicUsize::new(0));
    let register_all = |client: usize| -> Vec<(usize, u64)> {
        let one = |step: usize| {
            let (size, mut node) = ((client + step) % SCHEMAS, client);
            let schema = json!({"type": "fixed", "name": "F", "size": size}).to_string();
            let path = format!("/subjects/s{}-{size}/versions", client % 3);
            let id = wait::until("a registration", wait::READY * 4, || {
                node += 1;
                call(nodes[node % 3], "POST", &path, "", &json!({"schema": schema}))?["id"].as_u64()
            });
            done.fetch_add(1, Ordering::Relaxed);
            (size, id)
        };
        (0..SCHEMAS).map(one).collect()
    };
    let seen: Vec<(usize, u64)> = std::thread::scope(|scope| {
        let clients: Vec<_> =
            (0..CLIENTS).map(|it| scope.spawn(move || register_all(it))).collect();
        // Each node is killed once, so the registry's leader is among them.
        for node in 0..3 {
            let progressed = || (done.load(Ordering::Relaxed) > 3 + node * 40).then_some(());
            wait::until("progress", wait::READY * 4, progressed);
            servers.kill(node);
            Cluster::start(&mut servers, node);
        }
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    });
    let ids: BTreeMap<usize, u64> = seen.iter().copied().collect();
    assert!(seen.iter().all(|(size, id)| ids[size] == *id), "a schema has two ids: {seen:?}");

    underpin_e2e::cluster::ready(&servers);
    let backup = servers.home(0).join("schemas.backup");
    let backup = backup.to_str().unwrap();
    servers.tell(0, &["backup", backup, "--without-tree"]);
    let restored = Servers::start(1);
    resp::reply(restored.address(0), &["FLUSHALL"]);
    restored.tell(0, &["restore", backup, "--without-tree"]);
    for node in nodes.into_iter().chain([restored.http(0)]) {
        for (size, id) in &ids {
            let path = format!("/schemas/ids/{id}/schema");
            let read = || call(node, "GET", &path, "", &json!({}))?["size"].as_u64();
            assert_eq!(wait::until("a schema", wait::READY, read), *size as u64);
        }
    }
}

#[test]
fn permissions_name_subjects() {
    let servers = Servers::start(1);
    let rules = ["ACL", "SETUSER", "shop", "on", ">secret", "%S~schemas:read:shop-*"];
    assert_eq!(resp::reply(servers.address(0), &rules).text(), "OK");
    let ask = |login, method, path: &str, schema: &str| {
        call(servers.http(0), method, path, login, &json!({"schema": schema})).unwrap()
    };
    ask("", "POST", "/subjects/shop-1/versions", r#""int""#);
    ask("", "POST", "/subjects/bank-1/versions", r#""long""#);
    let shop = "Authorization: Bearer shop:secret\r\n";
    let listed = || (ask(shop, "GET", "/subjects", "") == json!(["shop-1"])).then_some(());
    wait::until("the user", wait::READY, listed);
    assert_eq!(ask(shop, "GET", "/schemas/ids/1", "")["schema"], r#""int""#);
    for (method, path) in [
        ("GET", "/schemas/ids/2"),
        ("POST", "/subjects/shop-1/versions"),
        ("DELETE", "/subjects/shop-1"),
        ("PUT", "/config"),
    ] {
        assert_eq!(ask(shop, method, path, r#""int""#)["error_code"], 40301, "{method} {path}");
    }
}

fn call(node: SocketAddr, method: &str, path: &str, header: &str, body: &Value) -> Option<Value> {
    let answer = http::send_with(node, method, path, header, &body.to_string()).ok()?;
    serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
}
