//! A server connection that speaks for one client is never lent to another.

use crate::support::{HEAD, OK, Server, Stage, free, get, hear, say, soon, start, until};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};

fn request(path: &str, headers: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: test\r\n{headers}\r\n")
}

/// Answers the next request on `server`, and returns its head once `client` has the response.
async fn serve(server: &mut TcpStream, client: &mut TcpStream) -> String {
    let head = hear(server, HEAD).await;
    say(server, OK).await;
    hear(client, HEAD).await;
    head
}

#[tokio::test]
async fn an_authenticated_connection_stays_with_its_client_and_ends_with_it() {
    for scheme in ["NTLM", "negotiate"] {
        let stage = Stage::start("", "").await;
        let credentials = format!("Authorization: {scheme} YQ==\r\n");
        let mut alice = stage.client(&request("/login", &credentials)).await;
        let mut alices = stage.accept().await;
        serve(&mut alices, &mut alice).await;
        // Bob's requests go through the plain relay and through hyper, which have a pool each.
        for more in ["", "TE: trailers\r\n"] {
            let mut bob = stage.client(&request("/bob", more)).await;
            assert!(serve(&mut stage.accept().await, &mut bob).await.starts_with("GET /bob "));
        }
        say(&mut alice, &request("/again", "")).await;
        assert!(serve(&mut alices, &mut alice).await.starts_with("GET /again "));
        drop(alice);
        assert!(soon("the connection's end", alices.read_u8()).await.is_err());
    }
}

#[tokio::test]
async fn an_authenticated_client_stays_with_its_server() {
    let (a, b, at) = (Server::start("a").await, Server::start("b").await, free());
    let servers = [a.address, b.address].map(|it| it.to_string());
    let _balance = start(&format!("[[http]]\nlisten = \"{at}\"\nservers = {servers:?}")).await;
    let mut client = TcpStream::connect(at).await.expect("somebody listens");
    for credentials in ["Authorization: NTLM YQ==\r\n", "Authorization: NTLM Yg==\r\n", "", ""] {
        say(&mut client, &request("/", credentials)).await;
        hear(&mut client, HEAD).await;
        assert_eq!(client.read_u8().await.expect("a body"), b'a');
    }
    assert_eq!(get(at, "/").await, "b");
}

#[tokio::test]
async fn each_http_client_has_server_connections_with_its_own_proxy_header() {
    let stage = Stage::start("proxy-protocol = 1", "").await;
    let mut open = Vec::new();
    for _ in 0..2 {
        let (mut client, mut server) =
            (stage.client(&request("/", "")).await, stage.accept().await);
        let from = client.local_addr().expect("it is connected").port();
        let expected = format!("PROXY TCP4 127.0.0.1 127.0.0.1 {from} {}\r\n", stage.at.port());
        assert_eq!(hear(&mut server, "\r\n").await, expected);
        serve(&mut server, &mut client).await;
        say(&mut client, &request("/again", "")).await;
        assert!(serve(&mut server, &mut client).await.starts_with("GET /again "));
        open.push((client, server));
    }
}

#[tokio::test]
async fn health_checks_begin_with_the_proxy_header() {
    for (version, start_of_header) in
        [(1, "PROXY TCP4 127.0.0.1 "), (2, "\r\n\r\n\0\r\nQUIT\n\x20")]
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let balance = start(&format!(
            "[service.web]\nservers = [\"{}\"]\nproxy-protocol = {version}\n\
             check = {{ http = \"/up\", timeout = \"60s\" }}",
            listener.local_addr().expect("it is bound")
        ))
        .await;
        let (mut server, _) = soon("a check", listener.accept()).await.expect("a connection");
        let heard = hear(&mut server, "GET /up ").await;
        assert!(heard.starts_with(start_of_header), "{heard:?}");
        hear(&mut server, HEAD).await;
        say(&mut server, OK).await;
        let web = balance.registry().service("web").expect("configured");
        until("the check's result", || web.view()[0].remark.contains("200")).await;
    }
}
