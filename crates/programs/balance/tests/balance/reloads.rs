//! What a reload does to connections that are open.

use crate::support::{BY_HYPER, HEAD, Server, Whole, free, hear, read, say, soon, start};
use hyper::Request;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use underpin_balance::config::Config;

async fn ask(client: &mut TcpStream) -> char {
    say(client, "GET / HTTP/1.1\r\nHost: test\r\n\r\n").await;
    hear(client, HEAD).await;
    client.read_u8().await.expect("a body").into()
}

#[tokio::test]
async fn open_connections_follow_the_new_routes_and_end_with_their_listener() {
    let (a, b) = (Server::start("a").await, Server::start("b").await);
    for way in ["", BY_HYPER] {
        let at = free();
        let text = |service: &str| {
            format!(
                "[service.a]\nservers = [\"{}\"]\n[service.b]\nservers = [\"{}\"]\n\
                 [[http]]\nlisten = \"{at}\"\nservice = \"{service}\"\n\
                 head-timeout = \"1h\"\n{way}",
                a.address, b.address
            )
        };
        let mut balance = start(&text("a")).await;
        let mut http1 = TcpStream::connect(at).await.expect("somebody listens");
        let stream = TokioIo::new(TcpStream::connect(at).await.expect("somebody listens"));
        let handshake = http2::handshake(TokioExecutor::new(), stream).await;
        let (mut http2, connection) = handshake.expect("HTTP/2");
        let connection = tokio::spawn(connection);
        for service in ["a", "b", "a"] {
            balance.apply(Config::parse(&text(service)).expect("valid")).await.expect("applied");
            assert_eq!(ask(&mut http1).await.to_string(), service, "{way}");
            let request = Request::get("http://test/").body(Whole("".into())).expect("a request");
            let mut response = http2.send_request(request).await.expect("a response");
            assert_eq!(read(response.body_mut()).await, service.as_bytes());
        }
        balance.apply(Config::default()).await.expect("applied");
        assert!(soon("the end of HTTP/1.1", http1.read_u8()).await.is_err());
        drop(soon("the end of HTTP/2", connection).await);
    }
}
