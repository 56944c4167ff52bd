//! What is wrong is refused quickly, and takes no memory. Our own clients send it to our own balancer.

use crate::support::{Server, free, get, raw, start};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test]
async fn requests_that_can_be_read_in_two_ways_reach_no_server() {
    let (a, at) = (Server::start("a").await, free());
    let _balance =
        start(&format!("[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]", a.address)).await;
    for bad in [
        "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "Content-Length: 4\r\nContent-Length: 5\r\n\r\nabcde",
        "Transfer-Encoding: xchunked\r\n\r\n0\r\n\r\n",
        "Transfer-Encoding : chunked\r\n\r\n0\r\n\r\n",
        "X: a\r\n folded: b\r\n\r\n",
        "X: a\nY: b\r\n\r\n",
        "\r\n",
        "Host: a\r\nHost: b\r\n\r\n",
    ] {
        let host = if bad.starts_with("Host") || bad == "\r\n" { "" } else { "Host: test\r\n" };
        let answer = raw(at, format!("POST / HTTP/1.1\r\n{host}{bad}").as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 400"), "{bad:?}: {answer:?}");
    }
    assert_eq!(a.seen.load(Relaxed), 0);
    assert_eq!(get(at, "/").await, "a");
}

#[tokio::test]
async fn a_head_beyond_its_size_is_refused_before_it_ends() {
    let (a, at) = (Server::start("a").await, free());
    let _balance =
        start(&format!("[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]", a.address)).await;
    let head = format!("GET / HTTP/1.1\r\nHost: test\r\nX: {}\r\n\r\n", "x".repeat(20_000));
    let answer = raw(at, head.as_bytes()).await;
    assert!(answer.starts_with("HTTP/1.1 431"), "{answer}");
    let endless = format!("GET / HTTP/1.1\r\nHost: test\r\nX: {}", "x".repeat(1_000_000));
    let began = Instant::now();
    let answer = raw(at, endless.as_bytes()).await;
    assert!(began.elapsed() < Duration::from_secs(1), "took {:?}", began.elapsed());
    assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{answer}");
    assert_eq!(a.seen.load(Relaxed), 0);
}

#[tokio::test]
async fn a_body_beyond_its_size_is_refused_with_and_without_a_length() {
    let (a, at) = (Server::start("a").await, free());
    let _balance = start(&format!(
        "[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]\nbody-max = 10",
        a.address
    ))
    .await;
    let post = "POST /echo HTTP/1.1\r\nHost: test\r\nConnection: close\r\n";
    let answer = raw(at, format!("{post}Content-Length: 11\r\n\r\n12345678901").as_bytes()).await;
    assert!(answer.starts_with("HTTP/1.1 413"), "{answer}");
    let chunks = format!("{post}Transfer-Encoding: chunked\r\n\r\nb\r\n12345678901\r\n0\r\n\r\n");
    let answer = raw(at, chunks.as_bytes()).await;
    assert!(!answer.starts_with("HTTP/1.1 200"), "{answer}");
}

#[tokio::test]
async fn slow_clients_lose_their_connection_and_nobody_else_notices() {
    let (a, at) = (Server::start("a").await, free());
    let _balance = start(&format!(
        "[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]\nhead-timeout = \"300ms\"",
        a.address
    ))
    .await;
    let mut slow = Vec::new();
    for beginning in ["", "GET / HT", "GET / HTTP/1.1\r\nHost: te"] {
        for _ in 0..20 {
            let mut stream = TcpStream::connect(at).await.expect("somebody listens");
            stream.write_all(beginning.as_bytes()).await.expect("it is open");
            slow.push(stream);
        }
    }
    assert_eq!(get(at, "/").await, "a");
    for mut stream in slow {
        let mut rest = Vec::new();
        let closed = tokio::time::timeout(Duration::from_secs(2), stream.read_to_end(&mut rest));
        assert!(closed.await.is_ok(), "a slow client kept its connection");
    }
}

#[tokio::test]
async fn connections_beyond_the_limit_are_closed_at_once() {
    let (a, at) = (Server::start("a").await, free());
    let _balance = start(&format!(
        "[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]\nconnections = 2",
        a.address
    ))
    .await;
    let mut held = Vec::new();
    for _ in 0..2 {
        let mut stream = TcpStream::connect(at).await.expect("somebody listens");
        stream.write_all(b"GET / HTTP/1.1\r\nHost: test\r\n\r\n").await.expect("it is open");
        assert_eq!(stream.read_u8().await.expect("an answer"), b'H');
        held.push(stream);
    }
    assert_eq!(get(at, "/").await, "");
    drop(held);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(get(at, "/").await, "a");
}
