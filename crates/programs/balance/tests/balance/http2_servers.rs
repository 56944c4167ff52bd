//! Servers that speak HTTP/2: their GOAWAY, their stream limit, and paused streams.

use crate::support::{HEAD, Stage, hear, soon};
use bytes::Bytes;
use h2::server::{Builder, SendResponse};
use h2::{Reason, RecvStream};
use hyper::{Request, Response};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

const HTTP2: &str = "protocol = \"http2\"\ntimeout = { connect = \"60s\" }";
const GET: &str = "GET / HTTP/1.1\r\nHost: test\r\n\r\n";
const POST: &str = "POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 5\r\n\r\nhello";

type Stream = (Request<RecvStream>, SendResponse<Bytes>);

/// The streams of one connection to the server.
struct Streams(UnboundedReceiver<Stream>);

impl Streams {
    async fn accept(stage: &Stage, limit: u32) -> Streams {
        let stream = stage.accept().await;
        let handshake = Builder::new().max_concurrent_streams(limit).handshake(stream).await;
        let (mut connection, (sender, streams)) = (handshake.expect("HTTP/2"), unbounded_channel());
        tokio::spawn(async move {
            while let Some(Ok(stream)) = connection.accept().await {
                drop(sender.send(stream));
            }
        });
        Streams(streams)
    }

    async fn next(&mut self) -> Stream {
        soon("a stream", self.0.recv()).await.expect("the connection is open")
    }

    /// Answers the next request with its own body.
    async fn echo(&mut self) {
        let (mut request, mut respond) = self.next().await;
        let mut send = respond.send_response(Response::new(()), false).expect("an open stream");
        while let Some(data) = request.body_mut().data().await {
            send.send_data(data.expect("a body"), false).expect("an open stream");
        }
        send.send_data("!".into(), true).expect("an open stream");
    }
}

/// Plays a server that reads a whole request, and then says that it has processed no stream.
async fn go_away(mut server: TcpStream) {
    const PING: u8 = 6;
    const END_STREAM: u8 = 1;
    server.read_exact(&mut [0; 24]).await.expect("the preface");
    server.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await.expect("it takes SETTINGS");
    loop {
        let mut head = [0; 9];
        server.read_exact(&mut head).await.expect("a frame");
        let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
        server.read_exact(&mut payload).await.expect("its payload");
        if head[3] == PING {
            head[4] = 1;
            server.write_all(&[&head[..], &payload].concat()).await.expect("it takes a pong");
        } else if head[3] == 0 && head[4] & END_STREAM != 0 {
            break;
        }
    }
    server.write_all(&[&[0, 0, 8, 7][..], &[0; 13]].concat()).await.expect("it takes GOAWAY");
    tokio::spawn(async move { server.read_to_end(&mut Vec::new()).await });
}

#[tokio::test]
async fn a_post_that_the_server_did_not_process_is_sent_again_with_its_body() {
    let stage = Stage::start(HTTP2, "").await;
    let mut client = stage.client(POST).await;
    soon("the first request", go_away(stage.accept().await)).await;
    let mut refusing = Streams::accept(&stage, 10).await;
    refusing.next().await.1.send_reset(Reason::REFUSED_STREAM);
    Streams::accept(&stage, 10).await.echo().await;
    let response = hear(&mut client, "!").await;
    assert!(response.starts_with("HTTP/1.1 200") && response.contains("hello"), "{response}");
}

#[tokio::test]
async fn a_post_that_the_server_may_have_processed_is_not_sent_again() {
    let stage = Stage::start(HTTP2, "").await;
    let mut client = stage.client(POST).await;
    Streams::accept(&stage, 10).await.next().await.1.send_reset(Reason::INTERNAL_ERROR);
    assert!(hear(&mut client, HEAD).await.starts_with("HTTP/1.1 502"));
}

#[tokio::test]
async fn a_request_beyond_the_servers_stream_limit_gets_another_connection() {
    let stage = Stage::start(HTTP2, "").await;
    let _waiting = stage.client(GET).await;
    let mut full = Streams::accept(&stage, 1).await;
    let _held = full.next().await;
    let mut client = stage.client(POST).await;
    Streams::accept(&stage, 1).await.echo().await;
    assert!(hear(&mut client, "!").await.contains("hello"));
}

#[tokio::test]
async fn paused_downloads_do_not_stall_other_clients() {
    let stage = Stage::start(HTTP2, "send-timeout = \"1h\"").await;
    let (mut paused, mut server) = (Vec::new(), None);
    let large = Bytes::from(vec![b'x'; 8 << 20]);
    for _ in 0..8 {
        // This client grants 64 KiB and no more, so the rest has to wait at the balancer.
        let mut client = stage.http2_client().await;
        let request = Request::get("http://test/").body(()).expect("a request");
        let (response, _) = client.send_request(request, true).expect("a stream");
        if server.is_none() {
            server = Some(Streams::accept(&stage, 100).await);
        }
        let (_, mut respond) = server.as_mut().expect("accepted").next().await;
        let mut send = respond.send_response(Response::new(()), false).expect("an open stream");
        send.send_data(large.clone(), true).expect("an open stream");
        paused.push((client, soon("a head", response).await));
    }
    let mut client = stage.client("GET / HTTP/1.0\r\n\r\n").await;
    let (_, mut respond) = server.as_mut().expect("accepted").next().await;
    let mut send = respond.send_response(Response::new(()), false).expect("an open stream");
    send.send_data(large.clone(), true).expect("an open stream");
    hear(&mut client, HEAD).await;
    let length = soon("the download", client.read_to_end(&mut Vec::new())).await;
    assert_eq!(length.expect("a body"), large.len());
}

#[tokio::test]
async fn early_hints_and_trailers_pass_from_an_http2_server() {
    let stage = Stage::start(HTTP2, "").await;
    let mut client = stage.client("GET / HTTP/1.1\r\nHost: test\r\nTE: trailers\r\n\r\n").await;
    let (_, mut respond) = Streams::accept(&stage, 10).await.next().await;
    let hints = Response::builder().status(103).header("link", "</a.css>").body(());
    respond.send_informational(hints.expect("a response")).expect("an open stream");
    assert!(hear(&mut client, HEAD).await.contains("link: </a.css>"));
    let head = Response::builder().header("trailer", "x-sum").body(()).expect("a response");
    let trailers = [("x-sum".parse().expect("a name"), 6.into())].into_iter().collect();
    let mut send = respond.send_response(head, false).expect("an open stream");
    send.send_trailers(trailers).expect("an open stream");
    assert!(hear(&mut client, "0\r\nx-sum: 6\r\n\r\n").await.starts_with("HTTP/1.1 200"));
}

/// The server speaks a hundred times within the idle timeout. The balancer runs on this thread, so
/// a machine that stalls delays both. A round in which it stalled proves nothing, and is repeated.
#[tokio::test]
async fn a_stream_on_which_only_the_server_speaks_is_not_idle() {
    const IDLE: Duration = Duration::from_secs(1);
    let timeouts = "protocol = \"http2\"\ntimeout = { connect = \"60s\", idle = \"1s\" }";
    let round = async || {
        let stage = Stage::start(timeouts, "").await;
        let open = "POST / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\r\n";
        let (began, mut client) = (Instant::now(), stage.client(open).await);
        let (mut request, mut respond) = Streams::accept(&stage, 10).await.0.recv().await?;
        let mut send = respond.send_response(Response::new(()), false).ok()?;
        let (mut spoke, mut is_open) = (began, true);
        while is_open && began.elapsed() < IDLE * 3 / 2 {
            tokio::time::sleep(IDLE / 100).await;
            is_open = send.send_data("tick".into(), false).is_ok();
            if std::mem::replace(&mut spoke, Instant::now()).elapsed() > IDLE / 4 {
                return None;
            }
        }
        let _ = client.write_all(b"4\r\nlate\r\n").await;
        let late = request.body_mut().data().await.and_then(Result::ok);
        (spoke.elapsed() < IDLE / 4).then_some(late)
    };
    let late = soon("a round without a stall", async {
        loop {
            if let Some(late) = round().await {
                return late;
            }
        }
    });
    assert_eq!(late.await, Some("late".into()));
}
