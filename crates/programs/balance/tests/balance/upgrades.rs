//! Requests that become something else, between all versions of HTTP.

use crate::support::{Server, Whole, free, header, raw, start};
use hyper::client::conn::http2;
use hyper::ext::Protocol;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::net::SocketAddr;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// A balancer before a server of each version.
async fn both() -> ([SocketAddr; 2], impl Sized) {
    let (one, two, at) =
        (Server::start("1").await, Server::start_http2("2").await, [free(), free()]);
    let balance = start(&format!(
        "[service.one]\nservers = [\"{}\"]\n[service.two]\nservers = [\"{}\"]\nprotocol = \"http2\"\n\
         [[http]]\nlisten = \"{}\"\nservice = \"one\"\n[[http]]\nlisten = \"{}\"\nservice = \"two\"",
        one.address, two.address, at[0], at[1]
    ))
    .await;
    (at, (one, two, balance))
}

async fn echoes(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    for text in ["hello", "GET / HTTP/1.1\r\n"] {
        stream.write_all(text.as_bytes()).await.expect("it is open");
        let mut back = vec![0; text.len()];
        stream.read_exact(&mut back).await.expect("an echo");
        assert_eq!(back, text.as_bytes());
    }
}

#[tokio::test]
async fn http1_clients_open_websockets_at_servers_of_both_versions() {
    let (at, _servers) = both().await;
    for at in at {
        let mut stream = TcpStream::connect(at).await.expect("somebody listens");
        let request = "GET /upgrade HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                       Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
        stream.write_all(request.as_bytes()).await.expect("it takes the request");
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.expect("a head"));
        }
        let head = String::from_utf8_lossy(&head).into_owned();
        assert!(head.starts_with("HTTP/1.1 101"), "{head}");
        assert_eq!(header(&head, "upgrade"), Some("websocket"));
        assert_eq!(header(&head, "sec-websocket-accept"), Some("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="));
        echoes(stream).await;
    }
}

#[tokio::test]
async fn http2_clients_open_websockets_at_servers_of_both_versions() {
    let (at, _servers) = both().await;
    for at in at {
        let stream = TcpStream::connect(at).await.expect("somebody listens");
        let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
            .handshake(TokioIo::new(stream))
            .await
            .expect("HTTP/2");
        tokio::spawn(connection);
        let ask = |path: &str| {
            let request = Request::builder().method(Method::CONNECT).uri(format!("http://a{path}"));
            let request = request.extension(Protocol::from_static("websocket"));
            request.body(Whole("".into())).expect("a request")
        };
        let mut response = sender.send_request(ask("/upgrade")).await.expect("an answer");
        assert_eq!(response.status(), StatusCode::OK);
        let upgraded = hyper::upgrade::on(&mut response).await.expect("a stream");
        echoes(TokioIo::new(upgraded)).await;
    }
    // A server that answers as to any other request has not agreed.
    let stream = TcpStream::connect(at[0]).await.expect("somebody listens");
    let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
        .handshake(TokioIo::new(stream))
        .await
        .expect("HTTP/2");
    tokio::spawn(connection);
    let request = Request::builder().method(Method::CONNECT).uri("http://a/plain");
    let request = request.extension(Protocol::from_static("websocket")).body(Whole("".into()));
    let response = sender.send_request(request.expect("a request")).await.expect("an answer");
    assert_eq!(response.status(), StatusCode::BAD_GATEWAY);
}

#[tokio::test]
async fn a_plain_connect_is_refused() {
    let (at, _servers) = both().await;
    let request = "CONNECT a.test:443 HTTP/1.1\r\nHost: a.test:443\r\n\r\nGET / HTTP/1.1\r\n\r\n";
    let answer = raw(at[0], request.as_bytes()).await;
    assert!(answer.starts_with("HTTP/1.1 405"), "{answer}");
    assert_eq!(answer.matches("HTTP/1.1 ").count(), 1, "what follows is not answered: {answer}");
}
