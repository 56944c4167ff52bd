//! Changes under load: nothing breaks but what was under way on a server that died.

use crate::support::{Server, free, read, start};
use hyper::client::conn::http1;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use underpin_balance::Balance;
use underpin_balance::config::Config;

/// As many changes by default as take a few seconds.
const CHANGES: usize = 300;
/// Who sends just before its server dies may not see it yet.
const UNSEEN: Duration = Duration::from_millis(20);

/// When servers were killed.
type Kills = Arc<Mutex<Vec<Instant>>>;

/// What the clients saw.
#[derive(Default)]
struct Seen {
    good: AtomicUsize,
    /// Requests that a killed server took with it.
    lost: AtomicUsize,
}

/// Asks on one connection until `stop`. Only a server's death is an excuse for no answer.
async fn ask(at: SocketAddr, method: Method, stop: Arc<AtomicBool>, kills: Kills, seen: Arc<Seen>) {
    let stream = TcpStream::connect(at).await.expect("somebody listens");
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("HTTP");
    tokio::spawn(connection);
    while !stop.load(Relaxed) {
        let body = crate::support::Whole("hello".into());
        let request = Request::builder().method(&method).uri("/echo").header("host", "test");
        let began = Instant::now();
        sender.ready().await.expect("the connection is never cut");
        let sent = sender.send_request(request.body(body).expect("a request"));
        let mut response = sent.await.expect("an answer");
        let body = read(response.body_mut()).await;
        if response.status() == StatusCode::OK && body == b"hello" {
            seen.good.fetch_add(1, Relaxed);
            continue;
        }
        let kills = kills.lock().expect("no panic").clone();
        let excused = kills.iter().any(|&kill| kill + UNSEEN >= began);
        let (status, why) = (response.status(), String::from_utf8_lossy(&body).into_owned());
        assert!(excused, "{method}: {status} {why}, and no server had died");
        seen.lost.fetch_add(1, Relaxed);
    }
}

/// A connection that stopped to speak HTTP, and says what it is told.
async fn socket(at: SocketAddr) -> TcpStream {
    let mut socket = TcpStream::connect(at).await.expect("somebody listens");
    let upgrade =
        b"GET /upgrade HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n";
    socket.write_all(upgrade).await.expect("it takes the request");
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(socket.read_u8().await.expect("a head"));
    }
    socket
}

/// `UNDERPIN_BALANCE_CHANGES=1000` for another number of them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_come_and_go_and_die_and_nothing_else_breaks() {
    let changes = std::env::var("UNDERPIN_BALANCE_CHANGES").ok();
    let changes = changes.map_or(CHANGES, |text| text.parse().expect("a number of changes"));
    let (stays, at) = (Server::start("stays").await, free());
    // Besides the one that stays: each with whether it is drained.
    let mut others: Vec<(Server, bool)> = vec![(Server::start("other").await, false)];
    let text = |n: usize, others: &[(Server, bool)]| {
        let algorithm = ["round-robin", "least-connections", "maglev", "peak-ewma"][n / 7 % 4];
        let others = others.iter().enumerate().map(|(at, (server, drain))| {
            let weight = 1 + (n + at) % 5;
            format!(", {{ address = \"{}\", weight = {weight}, drain = {drain} }}", server.address)
        });
        format!(
            "[service.web]\nalgorithm = \"{algorithm}\"\nservers = [\"{}\"{}]\n\
             [[http]]\nlisten = \"{at}\"\nservice = \"web\"\nhead-timeout = \"{}s\"",
            stays.address,
            others.collect::<String>(),
            20 + n % 10
        )
    };
    let mut balance =
        start(&format!("[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]", stays.address)).await;
    let mut sockets = vec![socket(at).await, socket(at).await, socket(at).await];
    let apply = async |balance: &mut Balance, text: String| {
        let config = Config::parse(&text).unwrap_or_else(|problem| panic!("{problem}"));
        balance.apply(config).await.expect("nothing is in the way");
    };
    apply(&mut balance, text(0, &others)).await;
    let (stop, kills, seen) = (Arc::new(AtomicBool::new(false)), Kills::default(), Arc::default());
    let clients: Vec<_> = (0..8)
        .map(|n| {
            let method = if n % 4 == 0 { Method::POST } else { Method::PUT };
            let (stop, kills) = (Arc::clone(&stop), Arc::clone(&kills));
            tokio::spawn(ask(at, method, stop, kills, Arc::clone(&seen)))
        })
        .collect();
    for n in 1..=changes {
        match n % 4 {
            // One more.
            1 | 2 => others.push((Server::start("other").await, false)),
            // The oldest is drained, or killed while it is asked; the change after tells of it.
            3 => others[0].1 = true,
            _ if n % 8 == 0 => {
                let killed = others.pop();
                kills.lock().expect("no panic").push(Instant::now());
                drop(killed);
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            _ => {}
        }
        apply(&mut balance, text(n, &others)).await;
        // Who was drained may leave when it has answered everything.
        let web = balance.registry().service("web").expect("configured");
        if others.len() > 4 || (others[0].1 && n % 4 == 0) {
            let id = others[0].0.address.to_string();
            others[0].1 = true;
            apply(&mut balance, text(n, &others)).await;
            let busy = || web.view().iter().any(|it| it.server.about.id == id && it.in_flight > 0);
            while busy() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            others.remove(0);
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    stop.store(true, Relaxed);
    for client in clients {
        client.await.expect("every request was answered");
    }
    let (good, lost) = (seen.good.load(Relaxed), seen.lost.load(Relaxed));
    let kills = kills.lock().expect("no panic").len();
    println!("{changes} changes, {kills} servers killed: {good} answers, {lost} requests lost");
    assert!(good > changes, "only {good} requests");
    assert!(lost <= kills * 8, "{lost} lost requests by {kills} deaths");
    for socket in &mut sockets {
        socket.write_all(b"still there").await.expect("the upgraded connection lives");
        let mut echo = [0; 11];
        socket.read_exact(&mut echo).await.expect("an echo");
        assert_eq!(&echo, b"still there");
    }
}

#[tokio::test]
async fn a_wrong_change_changes_nothing() {
    let (a, at) = (Server::start("a").await, free());
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let taken = taken.local_addr().map(|address| (taken, address)).expect("it is bound");
    let good = format!("[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]\n", a.address);
    let mut balance = start(&good).await;
    let bad = format!("[[http]]\nlisten = \"{}\"\nservers = [\"127.0.0.1:1\"]", taken.1);
    let problem = balance.apply(Config::parse(&bad).expect("it can be read")).await;
    assert!(problem.expect_err("the port is taken").contains("cannot listen at"));
    assert_eq!(crate::support::get(at, "/").await, "a");
}

#[tokio::test]
async fn stopping_waits_for_answers_that_are_under_way() {
    let (a, at) = (Server::start("a").await, free());
    let balance =
        start(&format!("[[http]]\nlisten = \"{at}\"\nservers = [\"{}\"]", a.address)).await;
    let slow = tokio::spawn(async move { crate::support::get(at, "/slow").await });
    tokio::time::sleep(Duration::from_millis(200)).await;
    balance.stop(Duration::from_secs(5)).await;
    assert_eq!(slow.await.expect("no panic"), "a");
    assert!(TcpStream::connect(at).await.is_err(), "nobody listens any more");
}
