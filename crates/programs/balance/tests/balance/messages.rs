//! The parts of a message that must survive the proxy: cookies, methods, bodies, trailers and
//! interim responses.

use crate::support::{BY_HYPER, HEAD, OK, Stage, header, hear, say, soon};
use hyper::Request;
use std::future::poll_fn;

const HINTS: &str = "HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n";

#[tokio::test]
async fn the_cookies_of_an_http2_client_reach_an_http1_server_in_one_line() {
    let stage = Stage::start("", "").await;
    let request = Request::get("http://test/").header("cookie", "a=1").header("cookie", "b=2");
    let mut client = stage.http2_client().await;
    let _sent = client.send_request(request.body(()).expect("a request"), true).expect("a stream");
    let head = hear(&mut stage.accept().await, HEAD).await;
    assert_eq!((header(&head, "cookie"), head.matches("cookie").count()), (Some("a=1; b=2"), 1));
}

#[tokio::test]
async fn an_upgrade_keeps_its_method_and_its_body() {
    let stage = Stage::start("", "").await;
    let request = "POST /attach HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\n\
                   Upgrade: other, tcp\r\nContent-Length: 2\r\n\r\n{}";
    let (mut client, mut server) = (stage.client(request).await, stage.accept().await);
    assert!(hear(&mut server, "{}").await.starts_with("POST /attach "));
    say(&mut server, "HTTP/1.1 101 Yes\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nout").await;
    assert_eq!(header(&hear(&mut client, "\r\n\r\nout").await, "upgrade"), Some("tcp"));
    say(&mut client, "in\n").await;
    assert_eq!(hear(&mut server, "\n").await, "in\n");
}

#[tokio::test]
async fn a_get_keeps_its_chunked_body_and_its_trailers() {
    let stage = Stage::start("", "").await;
    let request = "GET / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\
                   Trailer: x-sum\r\n\r\n3\r\nabc\r\n0\r\nx-sum: 6\r\n\r\n";
    let (_client, mut server) = (stage.client(request).await, stage.accept().await);
    assert_eq!(header(&hear(&mut server, HEAD).await, "transfer-encoding"), Some("chunked"));
    assert_eq!(hear(&mut server, HEAD).await, "3\r\nabc\r\n0\r\nx-sum: 6\r\n\r\n");
}

#[tokio::test]
async fn an_http1_client_gets_early_hints_at_once_and_trailers_at_the_end() {
    for (way, te) in [("", ""), (BY_HYPER, "TE: trailers\r\n")] {
        let stage = Stage::start("", way).await;
        let request = format!("GET / HTTP/1.1\r\nHost: test\r\n{te}\r\n");
        let (mut client, mut server) = (stage.client(&request).await, stage.accept().await);
        for _ in 0..2 {
            hear(&mut server, HEAD).await;
            say(&mut server, HINTS).await;
            let hints = hear(&mut client, HEAD).await;
            assert!(hints.starts_with("HTTP/1.1 103"), "{way}: {hints}");
            assert_eq!(header(&hints, "link"), Some("</a.css>"));
            let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: x-sum\r\n\r\n";
            let body = "3\r\nabc\r\n0\r\nx-sum: 6\r\n\r\n";
            say(&mut server, &format!("{head}{body}")).await;
            assert_eq!(header(&hear(&mut client, HEAD).await, "trailer"), Some("x-sum"));
            assert_eq!(hear(&mut client, HEAD).await, body, "{way}");
            say(&mut client, &request).await;
        }
    }
}

#[tokio::test]
async fn an_http2_client_gets_early_hints() {
    let stage = Stage::start("", "").await;
    let request = Request::get("http://test/").body(()).expect("a request");
    let mut client = stage.http2_client().await;
    let (mut response, _) = client.send_request(request, true).expect("a stream");
    let mut server = stage.accept().await;
    hear(&mut server, HEAD).await;
    say(&mut server, HINTS).await;
    let hints = soon("the hints", poll_fn(|cx| response.poll_informational(cx))).await;
    let hints = hints.expect("an interim response").expect("no error");
    assert_eq!(hints.status(), 103);
    assert_eq!(hints.headers()["link"], "</a.css>");
    say(&mut server, OK).await;
    assert_eq!(soon("the response", response).await.expect("a response").status(), 200);
}

#[tokio::test]
async fn an_http10_client_gets_no_interim_response_and_its_server_gets_a_host() {
    let stage = Stage::start("", "").await;
    let mut client = stage.client("GET / HTTP/1.0\r\n\r\n").await;
    let mut server = stage.accept().await;
    assert!(header(&hear(&mut server, HEAD).await, "host").is_some());
    say(&mut server, &format!("{HINTS}{OK}")).await;
    assert!(hear(&mut client, HEAD).await.starts_with("HTTP/1.0 200"));
}
