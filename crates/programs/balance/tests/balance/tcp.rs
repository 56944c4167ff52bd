//! Connections passed on byte for byte, TLS, and the PROXY protocol before them.

use crate::support::{Server, free, get, raw, start};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

#[tokio::test]
async fn connections_go_round_and_past_the_dead() {
    let (a, b, dead, at) = (Server::start("a").await, Server::start("b").await, free(), free());
    let _balance = start(&format!(
        "[[tcp]]\nlisten = \"{at}\"\nservers = [\"{}\", \"{dead}\", \"{}\"]",
        a.address, b.address
    ))
    .await;
    let mut answers = String::new();
    for _ in 0..6 {
        answers.push_str(&get(at, "/").await);
    }
    assert!(answers.contains('a') && answers.contains('b') && answers.len() == 6, "{answers}");
}

#[tokio::test]
async fn the_client_is_told_to_a_server_that_wants_it_and_read_from_a_balancer_before_us() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (server, at) = (listener.local_addr().expect("it is bound"), free());
    let _balance = start(&format!(
        "[service.mail]\nservers = [\"{server}\"]\nproxy-protocol = 1\n\
         [[tcp]]\nlisten = \"{at}\"\nservice = \"mail\"\nproxy-protocol = true"
    ))
    .await;
    let told = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let mut bytes = [0; 64];
        let mut length = 0;
        while !bytes[..length].ends_with(b"hello") {
            length += stream.read(&mut bytes[length..]).await.expect("it is open");
        }
        stream.write_all(b"bye").await.expect("it is open");
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    });
    let answer = raw(at, b"PROXY TCP4 192.0.2.9 192.0.2.1 555 25\r\nhello").await;
    assert_eq!(answer, "bye");
    let told = told.await.expect("no panic");
    assert!(told.starts_with("PROXY TCP4 192.0.2.9 127.0.0.1 555 "), "{told}");
    assert!(told.ends_with("\r\nhello"), "{told}");
}

/// A certificate for localhost, made by openssl.
fn certificate(folder: &std::path::Path) {
    let made = Command::new("openssl")
        .args([
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
            "-nodes",
        ])
        .args(["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-days", "30"])
        .args(["-keyout", "key.pem", "-out", "cert.pem"])
        .current_dir(folder)
        .stderr(Stdio::null())
        .status();
    assert!(made.expect("openssl is installed").success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_ends_at_the_balancer_for_http_and_for_tcp() {
    let folder = std::env::temp_dir().join(format!("underpin-balance-tls-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("a folder");
    certificate(&folder);
    let (a, http, tcp) = (Server::start("a").await, free(), free());
    let place = folder.display();
    let tls =
        format!("tls = [{{ certificate = \"{place}/cert.pem\", key = \"{place}/key.pem\" }}]");
    let _balance = start(&format!(
        "[service.a]\nservers = [\"{}\"]\n[[http]]\nlisten = \"{http}\"\nservice = \"a\"\n{tls}\n\
         [[tcp]]\nlisten = \"{tcp}\"\nservice = \"a\"\n{tls}",
        a.address
    ))
    .await;
    let fetch = |address: SocketAddr, version: &str| {
        let port = address.port();
        let output = Command::new("curl")
            .args(["-s", "--max-time", "5", "--cacert", &format!("{place}/cert.pem"), version])
            .args(["-w", " %{http_version}", &format!("https://localhost:{port}/")])
            .args(["--resolve", &format!("localhost:{port}:127.0.0.1")])
            .output()
            .expect("curl is installed");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    assert_eq!(fetch(http, "--http2"), "a 2");
    assert_eq!(fetch(http, "--http1.1"), "a 1.1");
    assert_eq!(fetch(tcp, "--http1.1"), "a 1.1");
    std::fs::remove_dir_all(&folder).expect("it is ours");
}
