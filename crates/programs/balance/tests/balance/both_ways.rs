//! What must hold whether the relay or hyper has the request.

use crate::support::{
    BY_HYPER, NEVER, Server, Whole, body, free, get_with, header, raw, read_head, start, until,
};
use hyper::Request;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use underpin_balance::Balance;

const WAYS: [&str; 2] = ["", BY_HYPER];
const GET: &[u8] = b"GET / HTTP/1.1\r\nHost: test\r\n\r\n";
const FINE: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";

async fn before(servers: &[SocketAddr], settings: &[&str]) -> (Balance, SocketAddr) {
    let (at, settings) = (free(), settings.join("\n"));
    let servers: Vec<String> = servers.iter().map(ToString::to_string).collect();
    (start(&format!("[[http]]\nlisten = \"{at}\"\nservers = {servers:?}\n{settings}")).await, at)
}

/// A balancer whose server the test plays.
struct Played {
    balance: Balance,
    at: SocketAddr,
    listener: TcpListener,
}

impl Played {
    async fn start(settings: &[&str]) -> Played {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let (balance, at) = before(&[listener.local_addr().expect("bound")], settings).await;
        Played { balance, at, listener }
    }

    /// The server's side of a new connection, behind its request.
    async fn asked(&self) -> TcpStream {
        let accepted = tokio::time::timeout(NEVER, self.listener.accept()).await;
        let (mut server, _) = accepted.expect("the server is asked").expect("a connection");
        read_head(&mut server).await.expect("a request");
        server
    }

    /// The client's and the server's side of a request.
    async fn ask(&self) -> (TcpStream, TcpStream) {
        let mut client = TcpStream::connect(self.at).await.expect("somebody listens");
        client.write_all(GET).await.expect("it is open");
        (client, self.asked().await)
    }

    /// Sends an endless answer, which the balancer has to give up.
    async fn flood(&self, mut server: TcpStream) {
        server.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.expect("it is open");
        let flooding = async { while server.write_all(&[b'x'; 65_536]).await.is_ok() {} };
        tokio::time::timeout(NEVER, flooding).await.expect("the server is let go");
        let service = &self.balance.registry().services()[0];
        until("the request's end", || service.view()[0].in_flight == 0).await;
    }
}

#[tokio::test]
async fn a_head_that_drips_has_no_more_time_than_any_other() {
    for way in WAYS {
        let played = Played::start(&[way, "head-timeout = \"500ms\""]).await;
        let (mut used, mut server) = played.ask().await;
        server.write_all(FINE).await.expect("it is open");
        read_head(&mut used).await.expect("an answer");
        let drip = async |mut client: TcpStream| {
            let mut piece = &b"GET / HTTP/1.1\r\nX: "[..];
            while client.write_all(piece).await.is_ok() {
                piece = b"x";
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let new = TcpStream::connect(played.at).await.expect("somebody listens");
        let both = async { tokio::join!(drip(used), drip(new)) };
        tokio::time::timeout(NEVER, both).await.expect("both lose their connection");
    }
}

#[tokio::test]
async fn an_answer_may_take_longer_than_the_client_has_for_anything() {
    for way in WAYS {
        let played =
            Played::start(&[way, "head-timeout = \"500ms\"\nsend-timeout = \"50ms\""]).await;
        let (mut client, mut server) = played.ask().await;
        for pause_ms in [0, 600, 0] {
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            server.write_all(FINE).await.expect("it is open");
            assert!(read_head(&mut client).await.expect("an answer").starts_with("HTTP/1.1 200"));
            client.write_all(GET).await.expect("it is open");
            read_head(&mut server).await.expect("the next request");
        }
    }
}

#[tokio::test]
async fn a_busy_servers_answer_stands_if_no_other_gives_one() {
    let (a, b) = (Server::start("a").await, Server::start("b").await);
    for way in WAYS {
        for (servers, last) in
            [(&[a.address][..], "a"), (&[a.address, b.address], "b"), (&[a.address, free()], "a")]
        {
            let (_balance, at) = before(servers, &[way]).await;
            let answer = get_with(at, "/busy", "").await;
            assert!(answer.starts_with("HTTP/1.1 503") && body(&answer) == last, "{way}: {answer}");
        }
    }
}

#[tokio::test]
async fn answers_that_cannot_be_passed_on_as_they_are_meant_are_refused() {
    for way in WAYS {
        let played = Played::start(&[way]).await;
        for answer in [
            "200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n",
            "200 OK\r\nTransfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n",
            "099 Early\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
        ] {
            let (mut client, mut server) = played.ask().await;
            server.write_all(format!("HTTP/1.1 {answer}").as_bytes()).await.expect("it is open");
            let head = read_head(&mut client).await.expect("an answer");
            assert!(head.starts_with("HTTP/1.1 502"), "{way}: {answer:?} became {head}");
        }
    }
}

#[tokio::test]
async fn a_kept_connection_that_closes_under_a_request_costs_no_answer() {
    for way in WAYS {
        let played = Played::start(&[way]).await;
        let (mut client, mut server) = played.ask().await;
        server.write_all(FINE).await.expect("it is open");
        read_head(&mut client).await.expect("an answer");
        client.write_all(GET).await.expect("it is open");
        read_head(&mut server).await.expect("the next request");
        drop(server);
        played.asked().await.write_all(FINE).await.expect("it is open");
        assert!(read_head(&mut client).await.expect("an answer").starts_with("HTTP/1.1 200"));
    }
}

#[tokio::test]
async fn a_client_that_never_reads_does_not_hold_its_server() {
    for way in WAYS {
        let played = Played::start(&[way, "send-timeout = \"100ms\""]).await;
        let (_client, server) = played.ask().await;
        played.flood(server).await;
    }
}

#[tokio::test]
async fn a_stream_that_gets_no_window_does_not_hold_its_server() {
    let played = Played::start(&["send-timeout = \"100ms\""]).await;
    let stream = TokioIo::new(TcpStream::connect(played.at).await.expect("somebody listens"));
    let mut builder = http2::Builder::new(TokioExecutor::new());
    let greeted = builder.initial_stream_window_size(1_000).handshake(stream).await;
    let (mut sender, connection) = greeted.expect("HTTP/2");
    tokio::spawn(connection);
    let get = || Request::get("http://test/").body(Whole("".into())).expect("a request");
    let _unread = sender.send_request(get());
    played.flood(played.asked().await).await;
    // The connection lives on, and a server's pause is not held against the client.
    let next = sender.send_request(get());
    let mut server = played.asked().await;
    server.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na").await.expect("it is open");
    tokio::time::sleep(Duration::from_millis(250)).await;
    server.write_all(b"b").await.expect("it is open");
    assert_eq!(crate::support::read(next.await.expect("an answer").body_mut()).await, b"ab");
}

#[tokio::test]
async fn a_balancer_that_stops_says_so_in_the_last_answer() {
    for way in WAYS {
        let played = Played::start(&[way]).await;
        let (mut client, mut server) = played.ask().await;
        let stopped = tokio::spawn(played.balance.stop(NEVER));
        tokio::time::sleep(Duration::from_millis(20)).await;
        server.write_all(FINE).await.expect("it is open");
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.expect("an answer");
        assert_eq!(header(&answer, "connection"), Some("close"), "{way}: {answer}");
        stopped.await.expect("it stops");
    }
}

#[tokio::test]
async fn a_host_beyond_ascii_is_refused() {
    let a = Server::start("a").await;
    for way in WAYS {
        let (_balance, at) = before(&[a.address], &[way]).await;
        let request = "GET / HTTP/1.1\r\nHost: \u{e9}.example\r\nConnection: close\r\n\r\n";
        let answer = raw(at, request.as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 400") && answer.contains("ASCII"), "{way}: {answer}");
    }
    assert_eq!(a.seen.load(Relaxed), 0);
}
