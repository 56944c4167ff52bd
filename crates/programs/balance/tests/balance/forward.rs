//! The proxy that clients are set to use. It only ever leads to servers of these tests.

use crate::support::{Server, body, free, raw, start};
use std::sync::atomic::Ordering::Relaxed;

#[tokio::test]
async fn whole_urls_and_tunnels_lead_to_what_is_open() {
    let (a, at) = (Server::start("a").await, free());
    let (address, port) = (a.address, a.address.port());
    let _balance = start(&format!(
        "[[forward]]\nlisten = \"{at}\"\nports = [{port}]\ninside = [\"127.0.0.1\"]"
    ))
    .await;
    let request =
        format!("GET http://{address}/ HTTP/1.1\r\nHost: other\r\nConnection: close\r\n\r\n");
    assert_eq!(body(&raw(at, request.as_bytes()).await), "a");
    let tunnel = format!(
        "CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n\r\n\
         GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n"
    );
    let answer = raw(at, tunnel.as_bytes()).await;
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("\r\n\r\na"), "{answer}");
}

#[tokio::test]
async fn this_machine_is_closed_unless_it_is_listed() {
    let (a, at) = (Server::start("a").await, free());
    let (address, port) = (a.address, a.address.port());
    let _balance = start(&format!("[[forward]]\nlisten = \"{at}\"\nports = [{port}]")).await;
    for request in [
        format!("GET http://{address}/ HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"),
        format!("CONNECT {address} HTTP/1.1\r\nHost: a\r\n\r\n"),
    ] {
        let answer = raw(at, request.as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
    }
    assert_eq!(a.seen.load(Relaxed), 0);
}
