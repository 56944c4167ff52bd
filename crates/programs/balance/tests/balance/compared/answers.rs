//! A pipeline of plain requests to a server whose last answer is mutated. One more request, to another
//! server, shows whether the client's connection is still in step.

use super::heard::{self, Heard};
use super::mutate::{chunks, lines, mutated, one};
use super::{Way, Ways, seeds, send};
use crate::support::read_head;
use base::Random;
use std::sync::Arc;
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use underpin_balance::config;
use underpin_balance::registry::Registration;

const STATUSES: [&str; 8] =
    ["200 OK", "200 OK", "200 Fine", "204 No Content", "304 Same", "404 ", "503 Busy", "999 Odd"];
const INTERIM: [&str; 5] =
    ["", "", "", "HTTP/1.1 100 Continue\r\n\r\n", "HTTP/1.1 103 Hints\r\nLink: a\r\n\r\n"];
const BODIES: [&str; 3] = ["", "hello", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"];
const USUAL: [&str; 10] = [
    "Connection: close",
    "Connection: keep-alive",
    "Connection: X-Hop, Date, Content-Length",
    "Date: today",
    "Keep-Alive: timeout=5",
    "Set-Cookie: a=b",
    "Set-Cookie:  c=\u{e9} \t",
    "TE: trailers",
    "Trailer: X-Sum",
    "X-Hop:",
];
const ODD: [&str; 6] = [
    "Content-Length: 5",
    "Content-Length: 5, 5",
    "Content-Length: 18446744073709551615",
    "Transfer-Encoding: chunked",
    "Transfer-Encoding: gzip, chunked",
    "Transfer-Encoding: identity",
];

/// A request's method, and what the server says to it.
type Exchange = (&'static str, Vec<u8>);

fn exchange(random: &mut Random, is_last: bool) -> Exchange {
    let method = one(random, &["GET", "GET", "POST", "HEAD"]);
    let [interim, status, body] = [&INTERIM[..], &STATUSES, &BODIES].map(|all| one(random, all));
    let mut head = format!("{interim}HTTP/1.1 {status}\r\n{}", lines(random, &USUAL, 3));
    if is_last && random.chance(1, 3) {
        head += &lines(random, &ODD, 2);
    }
    let (framing, body) = match random.below(5) {
        0 if is_last => (String::new(), body.to_owned()),
        0..3 => ("Transfer-Encoding: chunked\r\n".to_owned(), chunks(random, body)),
        _ => (format!("Content-Length: {}\r\n", body.len()), body.to_owned()),
    };
    let has_body = is_last || !(method == "HEAD" || ["204", "304"].contains(&&status[..3]));
    if is_last && body.len() > 3 && random.chance(1, 4) {
        // Most changes of a head end the answer before its body is looked at.
        return (
            method,
            [format!("{head}{framing}\r\n").into_bytes(), mutated(random, body)].concat(),
        );
    }
    let answer = format!("{head}{framing}\r\n{}", if has_body { &body } else { "" });
    (method, if is_last { mutated(random, answer) } else { answer.into_bytes() })
}

/// Gives each request the answer that its path names, and closes after the last.
async fn serve(stream: TcpStream, script: Arc<[Exchange]>, seed: u64) {
    stream.set_nodelay(true).expect("a socket");
    let mut stream = BufReader::new(stream);
    while let Some(head) = read_head(&mut stream).await {
        let at: usize =
            head.split(['/', ' ']).nth(2).and_then(|at| at.parse().ok()).expect("a path");
        send(&mut stream, &script[at].1, seed).await;
        if at + 1 == script.len() {
            return;
        }
    }
}

/// The answers that reach the client whole.
async fn outcome(
    way: &Way,
    listener: &TcpListener,
    script: &Arc<[Exchange]>,
    seed: u64,
) -> Vec<Heard> {
    let mut requests = String::new();
    for (at, (method, _)) in script.iter().enumerate() {
        requests += &format!("{method} /{at} HTTP/1.1\r\nHost: test\r\n\r\n");
    }
    requests += "GET / HTTP/1.1\r\nHost: an.other\r\nConnection: close\r\n\r\n";
    let mut connections = JoinSet::new();
    let mut talk = std::pin::pin!(way.talk(requests.as_bytes(), seed));
    let bytes = loop {
        tokio::select! {
            bytes = &mut talk => break bytes,
            Ok((stream, _)) = listener.accept() => connections.spawn(serve(stream, Arc::clone(script), seed)),
        };
    };
    let mut rest = &bytes[..];
    let methods = script.iter().map(|(method, _)| *method).chain(["GET"]);
    let mut all: Vec<Heard> =
        methods.map_while(|method| heard::next(&mut rest, method == "HEAD")).collect();
    // A head that is wrong and also breaks off may be refused for either reason.
    all.iter_mut().filter(|answer| answer.status == 502).for_each(|answer| answer.body.clear());
    all
}

#[tokio::test]
async fn clients_get_the_same_answers_from_the_relay_as_from_hyper() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let ways = Ways::to(address).await;
    let (mut asked, mut passed, mut refused, mut broken) = (0, 0, 0, 0);
    for seed in seeds() {
        let mut random = Random::new(seed);
        let last = random.below(3) as usize;
        let script: Arc<[Exchange]> =
            (0..=last).map(|at| exchange(&mut random, at == last)).collect();
        for name in ["relay", "hyper"] {
            // A server that has changed keeps no connection of the case before.
            let server = config::Server {
                tags: vec![seed.to_string()],
                ..config::Server::at(&address.to_string())
            };
            ways.balance
                .registry()
                .register(name, Registration { server, lease: None, ttl: None, instance: None });
        }
        let ours = outcome(&ways.relay, &listener, &script, seed).await;
        let theirs = outcome(&ways.hyper, &listener, &script, seed).await;
        let (method, answer) = &script[last];
        let case = format!("seed {seed}: {method}, {}", answer.escape_ascii());
        assert_eq!(ours, theirs, "{case}");
        assert!(ours.len() == last || ours.len() == last + 2, "a good answer is lost; {case}");
        asked += script.len();
        match ours.get(last).map(|answer| answer.status) {
            None => broken += 1,
            Some(502) => refused += 1,
            Some(_) => passed += 1,
        }
    }
    println!(
        "{asked} answers; of the mutated {passed} passed, {refused} were refused, {broken} broke off"
    );
    assert_eq!(ways.relayed(), asked, "every answer was the relay's");
    assert!(passed.min(refused).min(broken) >= seeds().count() / 100, "the cases are one-sided");
}
