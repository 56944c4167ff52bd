//! The life of a request to `/v1/sql`.

use serde_json::{Value, json};
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use underpin_e2e::cluster::Servers;
use underpin_e2e::process::signal;
use underpin_e2e::{http, place, wait};

const SCRIPT: &str = "SELECT SLEEP(600); INSERT INTO shop.t VALUES (1)";

fn body(answer: &str) -> Value {
    let json = answer.split_once("\r\n\r\n").and_then(|(_, it)| serde_json::from_str(it).ok());
    json.unwrap_or_else(|| panic!("{answer}"))
}

fn rows(node: SocketAddr, sql: &str) -> Value {
    let answer = http::send(node, "POST", "/v1/sql", &json!({"sql": sql}).to_string());
    let mut answer = body(&answer.expect("an answer"));
    assert!(answer["error"].is_null(), "{answer}");
    answer["results"][0]["rows"].take()
}

/// Sends the script, and returns its connection and its only line among the running requests.
fn begin(node: SocketAddr) -> (TcpStream, String) {
    let (mut client, json) =
        (TcpStream::connect(node).unwrap(), json!({"sql": SCRIPT}).to_string());
    let head = "POST /v1/sql HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json";
    write!(client, "{head}\r\nContent-Length: {}\r\n\r\n{json}", json.len()).unwrap();
    (client, running_script(node))
}

/// Waits until the script runs, and returns the id of its line.
fn running_script(node: SocketAddr) -> String {
    wait::until("the statement", wait::READY, || {
        let all = body(&http::get(node, "/v1/requests").ok()?)["requests"].take();
        let line = all.as_array()?.iter().find(|it| it["text"] == "SELECT SLEEP(600)")?;
        assert!(!all.to_string().contains("/v1/sql"), "{all}");
        line["id"].as_str().map(str::to_owned)
    })
}

fn shell(servers: &Servers, words: &[&str]) -> Command {
    let mut command = Command::new(place::underpin());
    command.arg("sql").args(words).args(["--endpoint", &servers.address(0).to_string()]);
    command
}

#[test]
fn statements_are_one_line_and_end_with_their_request() {
    let servers = Servers::start(1);
    let node = servers.http(0);
    rows(node, "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY)");
    let assert_ended = || {
        let sessions = || rows(node, "SHOW PROCESSLIST").as_array().map(Vec::len);
        wait::until("the session's end", wait::READY, || sessions().filter(|count| *count == 1));
        assert_eq!(rows(node, "TABLE shop.t"), json!([]));
    };
    let (_client, id) = begin(node);
    servers.tell(0, &["top", "--kill", &id]);
    assert_ended();
    drop(begin(node));
    assert_ended();

    // Other commands give up after 5 seconds.
    let slow = shell(&servers, &["DO SLEEP(6)"]).output().unwrap();
    assert!(slow.status.success(), "{}", String::from_utf8_lossy(&slow.stderr));

    let mut command = shell(&servers, &[SCRIPT, "--timeout=1s"]);
    wait::until("a statement that times out", wait::READY, || {
        let said = String::from_utf8(command.output().unwrap().stderr).unwrap();
        said.contains("cancelled, because it took longer than --timeout").then_some(())
    });
    assert_ended();

    let mut interrupted = shell(&servers, &[SCRIPT]).spawn().unwrap();
    running_script(node);
    signal(interrupted.id(), "INT");
    assert!(!interrupted.wait().unwrap().success());
    assert_ended();
}

#[test]
#[ignore = "deep tier"]
fn deep_a_statement_without_a_time_limit_fails_when_its_node_freezes_or_dies() {
    let servers = Servers::start(1);
    for name in ["STOP", "KILL"] {
        let waiting = shell(&servers, &[SCRIPT]).stderr(Stdio::piped()).spawn().unwrap();
        running_script(servers.http(0));
        signal(servers.ids()[0], name);
        let said = String::from_utf8(waiting.wait_with_output().unwrap().stderr).unwrap();
        assert!(said.contains("no answer from"), "{said}");
        if name == "STOP" {
            signal(servers.ids()[0], "CONT");
            let sessions = || rows(servers.http(0), "SHOW PROCESSLIST").as_array().map(Vec::len);
            wait::until("the session's end", wait::READY, || sessions().filter(|it| *it == 1));
        }
    }
}
