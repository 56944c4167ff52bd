//! A client that writes its whole body before it reads still gets a response that came early.

use crate::support::{HEAD, Stage, hear, say, soon};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

const LENGTH: usize = 20_000_000;
const TOO_LARGE: &str = "HTTP/1.1 413 Too Large\r\nContent-Length: 5\r\n\r\nlarge";

/// Sends a large body and only then reads, as Python's `http.client` does.
async fn upload(stage: &Stage) -> TcpStream {
    let head = format!("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: {LENGTH}\r\n\r\n");
    let mut client = stage.client(&head).await;
    soon("the upload", client.write_all(&vec![b'x'; LENGTH])).await.expect("no broken pipe");
    client
}

#[tokio::test]
async fn a_servers_refusal_arrives_whether_or_not_the_server_closes() {
    for closes in [true, false] {
        let stage = Stage::start("", "").await;
        let refuse = async {
            let mut server = stage.accept().await;
            hear(&mut server, HEAD).await;
            say(&mut server, TOO_LARGE).await;
            (!closes).then_some(server)
        };
        let (mut client, _server) = tokio::join!(upload(&stage), refuse);
        assert!(hear(&mut client, "\r\n\r\nlarge").await.starts_with("HTTP/1.1 413"));
    }
}

#[tokio::test]
async fn our_own_refusal_arrives() {
    let stage = Stage::start("", "body-max = \"1MB\"").await;
    assert!(hear(&mut upload(&stage).await, HEAD).await.starts_with("HTTP/1.1 413"));
}

#[tokio::test]
async fn a_body_that_stops_gets_408() {
    let stage = Stage::start("timeout = { idle = \"100ms\" }", "").await;
    let mut client = stage.client("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nx").await;
    assert!(hear(&mut client, HEAD).await.starts_with("HTTP/1.1 408"));
}
