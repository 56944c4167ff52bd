//! Servers that come, go and fall ill, over HTTP and by checks; DNS that follows.

use crate::support::{Server, body, free, get, raw, start, until};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::net::UdpSocket;

async fn send(at: SocketAddr, method: &str, path: &str, text: &str) -> String {
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{text}",
        text.len()
    );
    raw(at, request.as_bytes()).await
}

#[tokio::test]
async fn a_server_registers_is_drained_and_leaves() {
    let (a, b, at, api) = (Server::start("a").await, Server::start("b").await, free(), free());
    let _balance = start(&format!(
        "api = \"{api}\"\n[service.web]\nservers = [\"{}\"]\n[[http]]\nlisten = \"{at}\"\nservice = \"web\"",
        a.address
    ))
    .await;
    let about = format!("{{\"address\": \"{}\", \"tags\": [\"new\"]}}", b.address);
    let answer = send(api, "PUT", "/v1/services/web/servers/b", &about).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    assert_eq!([get(at, "/").await, get(at, "/").await].concat(), "ab");
    send(api, "PUT", &format!("/v1/services/web/servers/{}/drain", a.address), "").await;
    assert_eq!([get(at, "/").await, get(at, "/").await].concat(), "bb");
    let seen = send(api, "GET", "/v1/services/web", "").await;
    assert!(seen.contains("\"state\":\"drained\""), "{seen}");
    send(api, "DELETE", "/v1/services/web/servers/b", "").await;
    assert!(get(at, "/").await.contains("no server of this service"));
    let metrics = send(api, "GET", "/metrics", "").await;
    let line = "underpin_balance_answers_total{service=\"web\",class=\"2xx\"} 4";
    assert!(metrics.contains(line), "{metrics}");
}

#[tokio::test]
async fn consuls_clients_wait_for_changes() {
    let (api, a) = (free(), Server::start("a").await);
    let _balance = start(&format!("api = \"{api}\"")).await;
    let port = a.address.port();
    let definition =
        format!("{{\"Name\": \"web\", \"ID\": \"w1\", \"Port\": {port}, \"Tags\": [\"x\"]}}");
    let answer = send(api, "PUT", "/v1/agent/service/register", &definition).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    let first = send(api, "GET", "/v1/health/service/web?passing&tag=x", "").await;
    assert!(first.contains(&format!("\"Port\":{port}")), "{first}");
    let index = crate::support::header(&first, "x-consul-index").expect("an index").to_owned();
    let began = Instant::now();
    let waiting = tokio::spawn(async move {
        let path = format!("/v1/health/service/web?passing=true&index={index}&wait=1500ms");
        send(api, "GET", &path, "").await
    });
    tokio::time::sleep(Duration::from_millis(300)).await;
    send(api, "PUT", "/v1/agent/check/fail/service:w1", "").await;
    assert_eq!(body(&waiting.await.expect("no panic")).trim(), "[]");
    let took = began.elapsed();
    assert!(
        (300..1_200).contains(&took.as_millis()),
        "answered by the change, not by time: {took:?}"
    );
}

#[tokio::test]
async fn an_ill_server_is_found_and_comes_back() {
    let (a, at, other) = (Server::start("a").await, free(), free());
    let balance = start(&format!(
        "[service.web]\nservers = [\"{}\", \"{other}\"]\n\
         check = {{ http = \"/\", every = \"100ms\", rise = 1, fall = 1 }}\n\
         [[http]]\nlisten = \"{at}\"\nservice = \"web\"",
        a.address
    ))
    .await;
    let web = balance.registry().service("web").expect("configured");
    let becomes = async |well: bool| {
        for _ in 0..40 {
            if web.view()[1].well == well {
                return true;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        false
    };
    assert!(becomes(false).await, "{:?}", web.view()[1]);
    assert_eq!([get(at, "/").await, get(at, "/").await].concat(), "aa");
    let _b = Server::start_at(other, "b", false).await;
    assert!(becomes(true).await, "{:?}", web.view()[1]);
    assert!([get(at, "/").await, get(at, "/").await].contains(&"b".to_owned()));
}

#[tokio::test]
async fn dns_answers_follow_the_registry() {
    let at = free();
    let balance = start(&format!(
        "[dns]\nlisten = \"{at}\"\n[service.web]\nservers = [\"192.0.2.1:80\", \"192.0.2.2:80\"]"
    ))
    .await;
    // web.service.underpin, A, IN
    let question = b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x03web\x07service\x08underpin\0\0\x01\0\x01";
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let ask = async || {
        socket.send_to(question, at).await.expect("it is sent");
        let mut answer = [0; 512];
        let received = tokio::time::timeout(Duration::from_secs(2), socket.recv(&mut answer)).await;
        let length = received.expect("an answer in time").expect("an answer");
        assert_eq!(answer[..2], question[..2]);
        (answer[7], answer[length - 4..length].to_vec())
    };
    assert_eq!(ask().await.0, 2, "two addresses");
    balance.registry().service("web").expect("there").drain("192.0.2.1:80", true);
    assert_eq!(ask().await, (1, vec![192, 0, 2, 2]));
}

#[tokio::test]
async fn a_server_of_http2_is_checked_in_http2() {
    let server = Server::start_http2("a").await;
    for (path, status, well) in [("/", "HTTP/2 200", true), ("/busy", "HTTP/2 503", false)] {
        let balance = start(&format!(
            "[service.web]\nservers = [\"{}\"]\nprotocol = \"http2\"\n\
             check = {{ http = \"{path}\", timeout = \"20s\" }}",
            server.address
        ))
        .await;
        let web = balance.registry().service("web").expect("configured");
        until(status, || web.view()[0].remark.contains(status)).await;
        assert_eq!(web.view()[0].well, well);
    }
}
