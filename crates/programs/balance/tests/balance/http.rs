//! The reverse proxy.

use crate::support::{Server, body, free, get, get_with, header, raw, read, start};
use bytes::Bytes;
use hyper::client::conn::http2;
use hyper::{Request, StatusCode, Version};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test]
async fn requests_go_round_by_weight() {
    let (a, b, at) = (Server::start("a").await, Server::start("b").await, free());
    let (first, second) = (a.address, b.address);
    let _balance = start(&format!(
        "[[http]]\nlisten = \"{at}\"\n\
         servers = [{{ address = \"{first}\", weight = 2 }}, \"{second}\"]"
    ))
    .await;
    let mut answers = String::new();
    for _ in 0..6 {
        answers.push_str(&get(at, "/").await);
    }
    assert_eq!(answers, "abaaba");
}

#[tokio::test]
async fn servers_learn_who_asks_and_not_what_the_connection_said() {
    let (a, at) = (Server::start("a").await, free());
    let _balance =
        start(&format!("[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]", a.address)).await;
    let headers = "X-Forwarded-For: 192.0.2.7\r\nConnection: X-Hop\r\nX-Hop: 1\r\nAccept: x/y\r\n";
    let seen = get_with(at, "/headers", headers).await;
    for expected in
        ["\"192.0.2.7, 127.0.0.1\"", "\"x-forwarded-proto\": \"http\"", "\"host\": \"test\"", "x/y"]
    {
        assert!(seen.contains(expected), "{expected} is not in {seen}");
    }
    assert!(!seen.contains("x-hop"), "{seen}");
}

#[tokio::test]
async fn bodies_pass_both_ways_with_length_and_in_chunks() {
    let (a, at) = (Server::start("a").await, free());
    let _balance =
        start(&format!("[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]", a.address)).await;
    let post = "POST /echo HTTP/1.1\r\nHost: test\r\nConnection: close\r\n";
    let text = "x".repeat(200_000);
    let length = format!("{post}Content-Length: {}\r\n\r\n{text}", text.len());
    assert_eq!(body(&raw(at, length.as_bytes()).await), text);
    let chunks =
        format!("{post}Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n");
    assert_eq!(body(&raw(at, chunks.as_bytes()).await), "abcde");
}

#[tokio::test]
async fn a_dead_server_is_passed_over_and_left_out() {
    let (a, at, dead) = (Server::start("a").await, free(), free());
    let balance = start(&format!(
        "[service.web]\nservers = [\"{dead}\", \"{}\"]\neject = {{ failures = 2 }}\n\
         [[http]]\nlisten = \"{at}\"\nservice = \"web\"",
        a.address
    ))
    .await;
    for _ in 0..10 {
        assert_eq!(get(at, "/").await, "a");
    }
    let web = balance.registry().service("web").expect("configured");
    assert!(web.view()[0].ejected);
    assert_eq!(web.counts.retries.load(Relaxed), 2);
}

#[tokio::test]
async fn a_busy_server_sends_only_repeatable_requests_elsewhere() {
    let (a, b, at) = (Server::start("a").await, Server::start("b").await, free());
    let _balance = start(&format!(
        "[[http]]\nlisten = \"{at}\"\nservers = [\"{}\", \"{}\"]",
        a.address, b.address
    ))
    .await;
    let answer = get_with(at, "/busy", "").await;
    assert!(answer.starts_with("HTTP/1.1 503"), "{answer}");
    assert_eq!((a.seen.load(Relaxed), b.seen.load(Relaxed)), (1, 1), "both were asked");
    let post =
        "POST /busy HTTP/1.1\r\nHost: test\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx";
    raw(at, post.as_bytes()).await;
    assert_eq!(a.seen.load(Relaxed) + b.seen.load(Relaxed), 3, "only one got the body");
}

#[tokio::test]
async fn a_server_without_an_answer_costs_the_time_that_it_has() {
    let (a, at) = (Server::start("a").await, free());
    let _balance = start(&format!(
        "[service.web]\nservers = [\"{}\"]\ntimeout = {{ answer = \"100ms\" }}\n\
         [[http]]\nlisten = \"{at}\"\nservice = \"web\"",
        a.address
    ))
    .await;
    let began = Instant::now();
    let answer = get_with(at, "/slow", "").await;
    assert!(answer.starts_with("HTTP/1.1 504"), "{answer}");
    assert!(began.elapsed() < Duration::from_millis(500));
}

#[tokio::test]
async fn a_long_upload_is_not_taken_for_a_silent_server_nor_a_broken_one_for_a_bad_server() {
    let (a, at) = (Server::start("a").await, free());
    let balance = start(&format!(
        "[service.web]\nservers = [\"{}\"]\ntimeout = {{ answer = \"300ms\" }}\n\
         [[http]]\nlisten = \"{at}\"\nservice = \"web\"\nbody-max = 100",
        a.address
    ))
    .await;
    let post = "POST /echo HTTP/1.1\r\nHost: test\r\nConnection: close\r\n";
    let mut stream = TcpStream::connect(at).await.expect("somebody listens");
    let head = format!("{post}Content-Length: 10\r\n\r\n");
    stream.write_all(head.as_bytes()).await.expect("it is open");
    for _ in 0..10 {
        tokio::time::sleep(Duration::from_millis(60)).await;
        stream.write_all(b"x").await.expect("it is open");
    }
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("an answer");
    assert_eq!(body(&answer), "xxxxxxxxxx", "{answer}");
    let long =
        format!("{post}Transfer-Encoding: chunked\r\n\r\n65\r\n{}\r\n0\r\n\r\n", "x".repeat(101));
    for _ in 0..6 {
        let answer = raw(at, long.as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 413"), "{answer}");
    }
    assert!(!balance.registry().service("web").expect("configured").view()[0].ejected);
}

#[tokio::test]
async fn a_cookie_brings_a_browser_back() {
    let (a, b, at) = (Server::start("a").await, Server::start("b").await, free());
    let balance = start(&format!(
        "[service.web]\nservers = [\"{}\", \"{}\"]\nsticky = \"server\"\n\
         [[http]]\nlisten = \"{at}\"\nservice = \"web\"",
        a.address, b.address
    ))
    .await;
    let first = get_with(at, "/", "").await;
    let cookie = header(&first, "set-cookie").expect("a cookie");
    let cookie = format!("Cookie: x=y; {}\r\n", cookie.split(';').next().unwrap_or_default());
    for drained in [false, true] {
        balance.registry().service("web").expect("there").drain(&a.address.to_string(), drained);
        for _ in 0..3 {
            let again = get_with(at, "/", &cookie).await;
            assert_eq!(body(&again), body(&first));
            assert_eq!(header(&again, "set-cookie"), None, "it has one");
        }
    }
}

#[tokio::test]
async fn routes_choose_by_host_and_path() {
    let (a, b, c, at) =
        (Server::start("a").await, Server::start("b").await, Server::start("c").await, free());
    let _balance = start(&format!(
        "[service.a]\nservers = [\"{}\"]\n[service.b]\nservers = [\"{}\"]\n\
         [service.c]\nservers = [\"{}\"]\n\
         [[http]]\nlisten = \"{at}\"\nservice = \"a\"\n\
         [[http.route]]\npath = \"/api\"\nservice = \"b\"\n\
         [[http.route]]\nhost = \"*.example\"\nservice = \"c\"",
        a.address, b.address, c.address
    ))
    .await;
    let ask = async |host: &str, path: &str| {
        let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        body(&raw(at, request.as_bytes()).await).to_owned()
    };
    assert_eq!(ask("test", "/").await, "a");
    assert_eq!(ask("test", "/api/x").await, "b");
    assert_eq!(ask("test", "/apis").await, "a");
    assert_eq!(ask("www.example:80", "/api").await, "c");
}

#[tokio::test]
async fn redirects_name_the_server_and_never_lead_in_a_circle() {
    let at = free();
    let balance = start(&format!(
        "[service.files]\nservers = [{{ address = \"127.0.0.1:1\", public = \"https://f1.example/\" }}]\n\
         [service.us]\nservers = [\"{at}\"]\n\
         [[http]]\nlisten = \"{at}\"\n\
         [[http.route]]\npath = \"/\"\nservice = \"files\"\nanswer = \"redirect\"\n\
         [[http.route]]\npath = \"/us\"\nservice = \"us\"\nanswer = \"permanent-redirect\""
    ))
    .await;
    let answer = get_with(at, "/a/b?c=d", "").await;
    assert!(answer.starts_with("HTTP/1.1 307"), "{answer}");
    assert_eq!(header(&answer, "location"), Some("https://f1.example/a/b?c=d"));
    let request = format!("GET /us HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\n\r\n");
    let answer = raw(at, request.as_bytes()).await;
    assert!(answer.starts_with("HTTP/1.1 508"), "{answer}");
    balance.registry().service("files").expect("there").drain("127.0.0.1:1", true);
    assert!(get_with(at, "/", "").await.starts_with("HTTP/1.1 503"));
}

#[tokio::test]
async fn an_upgraded_connection_passes_bytes_as_they_are() {
    let (a, at) = (Server::start("a").await, free());
    let balance =
        start(&format!("[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]", a.address)).await;
    let mut stream = TcpStream::connect(at).await.expect("somebody listens");
    let request =
        "GET /upgrade HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n";
    stream.write_all(request.as_bytes()).await.expect("it takes the request");
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.expect("a head"));
    }
    let head = String::from_utf8_lossy(&head).into_owned();
    assert!(head.starts_with("HTTP/1.1 101") && header(&head, "upgrade") == Some("echo"), "{head}");
    let in_flight = || balance.registry().services()[0].view()[0].in_flight;
    // Bytes that no HTTP parser would like.
    let bytes = b"\0\nGET\n\x81\x05 Content-Length: x\r\n\r\n";
    for _ in 0..3 {
        stream.write_all(bytes).await.expect("it is open");
        let mut back = vec![0; bytes.len()];
        stream.read_exact(&mut back).await.expect("an echo");
        assert_eq!(back, bytes);
    }
    assert_eq!(in_flight(), 1, "it counts as under way");
    drop(stream);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(in_flight(), 0);
}

#[tokio::test]
async fn http2_clients_reach_http1_and_http2_servers() {
    let (a, b, at, both) =
        (Server::start("a").await, Server::start_http2("b").await, free(), free());
    let _balance = start(&format!(
        "[service.a]\nservers = [\"{}\"]\n[service.b]\nservers = [\"{}\"]\nprotocol = \"http2\"\n\
         [[http]]\nlisten = \"{at}\"\nservice = \"a\"\n[[http]]\nlisten = \"{both}\"\nservice = \"b\"",
        a.address, b.address
    ))
    .await;
    for (address, name) in [(at, "a"), (both, "b")] {
        let stream = TcpStream::connect(address).await.expect("somebody listens");
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .handshake(TokioIo::new(stream))
            .await
            .expect("HTTP/2 without having asked");
        tokio::spawn(connection);
        let asked = (0..50).map(|_| {
            let mut sender = sender.clone();
            async move {
                let body = crate::support::Whole(Bytes::from_static(b"hello"));
                let request = Request::post("http://test/echo").body(body).expect("a request");
                let mut response = sender.send_request(request).await.expect("an answer");
                assert_eq!(
                    (response.status(), response.version()),
                    (StatusCode::OK, Version::HTTP_2)
                );
                assert_eq!(read(response.body_mut()).await, b"hello");
            }
        });
        let asked: Vec<_> = asked.map(tokio::spawn).collect();
        for asked in asked {
            asked.await.unwrap_or_else(|_| panic!("a request to {name} failed"));
        }
    }
}

#[tokio::test]
async fn a_client_that_asks_too_often_is_slowed_down() {
    let (a, at) = (Server::start("a").await, free());
    let _balance = start(&format!(
        "[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]\nlimit = {{ per-second = 1, burst = 3 }}",
        a.address
    ))
    .await;
    let mut refused = 0;
    for _ in 0..6 {
        let answer = get_with(at, "/", "").await;
        if answer.starts_with("HTTP/1.1 429") {
            assert_eq!(header(&answer, "retry-after"), Some("1"));
            refused += 1;
        }
    }
    assert_eq!(refused, 3);
}
