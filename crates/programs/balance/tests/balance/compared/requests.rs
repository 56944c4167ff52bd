//! Pipelines of mutated requests, to servers that say what they got.

use super::heard::{self, Heard};
use super::mutate::{chunks, lines, mutated, one};
use super::{BODY_MAX, Ways, seeds};
use crate::support::Server;
use base::Random;
use std::sync::atomic::Ordering::Relaxed;

const METHODS: [&str; 8] = ["GET", "GET", "POST", "PUT", "HEAD", "DELETE", "OPTIONS", "PATCH"];
const TARGETS: [&str; 5] = ["/", "/a/b", "/a?b=%20c&d", "/a//../b;c", "/?"];
const HOSTS: [&str; 5] = ["test", "TEST:80", "[::1]:80", "a.b.test", "www.other"];
const BODIES: [&str; 3] = ["", "hello", "GET /smuggled HTTP/1.1\r\nHost: test\r\n\r\n"];
const USUAL: [&str; 9] = [
    "Accept: */*",
    "Connection: keep-alive",
    "Cookie: a=b; c=d",
    "X-Empty:",
    "X-Forwarded-For: 192.0.2.9",
    "X-Forwarded-Host: b",
    "X-Forwarded-Proto: https",
    "X-Wide:   a  \t b \t",
    "x_lower: \u{e9}",
];
const ODD: [&str; 10] = [
    "Connection: close",
    "Connection: Cookie, Host, Content-Length",
    "Content-Length: 5",
    "Content-Length: 201",
    "Expect: 100-continue",
    "Host: second",
    "Keep-Alive: 3",
    "Proxy-Authorization: Basic YTpi",
    "TE: trailers",
    "Transfer-Encoding: gzip, chunked",
];

fn request(random: &mut Random) -> Vec<u8> {
    let [method, target, host, body] =
        [&METHODS[..], &TARGETS, &HOSTS, &BODIES].map(|all| one(random, all));
    let head =
        format!("{method} {target} HTTP/1.1\r\nHost: {host}\r\n{}", lines(random, &USUAL, 4));
    let rest = match random.below(12) {
        0 => format!("Transfer-Encoding: chunked\r\n\r\n{}", chunks(random, body)),
        1..6 => format!("Content-Length: {}\r\n\r\n{body}", body.len()),
        _ => "\r\n".to_owned(),
    };
    match random.below(8) {
        0 => format!("{head}{}{rest}", lines(random, &ODD, 2)).into_bytes(),
        1..5 => mutated(random, head + &rest),
        _ => (head + &rest).into_bytes(),
    }
}

/// The servers' answers, and the status of the refusal behind them. Whether hyper goes on after that
/// depends on how much of the refused body had come.
fn outcome(mut bytes: &[u8]) -> (Vec<Heard>, Option<u16>) {
    let mut served = Vec::new();
    loop {
        match heard::next(&mut bytes, true) {
            Some(answer) if answer.status == 200 => served.push(answer),
            refusal => return (served, refusal.map(|refusal| refusal.status)),
        }
    }
}

#[tokio::test]
async fn servers_get_the_same_requests_from_the_relay_as_from_hyper() {
    let server = Server::start_mirror("first").await;
    let ways = Ways::to(server.address).await;
    let (mut served, mut answered) = (0, 0);
    for seed in seeds() {
        let mut random = Random::new(seed);
        let mut bytes: Vec<u8> = (0..=random.below(4)).flat_map(|_| request(&mut random)).collect();
        // The one difference that is meant: only the relay accepts a raw quote in a query.
        bytes.retain(|byte| *byte != b'"');
        // This completes any body that is allowed, and is refused wherever else it stands.
        bytes.extend(b"\0\r\n\r\n".repeat(BODY_MAX / 4));
        let (ours, theirs) =
            (ways.relay.talk(&bytes, seed).await, ways.hyper.talk(&bytes, seed).await);
        let case = format!("seed {seed}: {}", bytes.escape_ascii());
        assert_eq!(outcome(&ours), outcome(&theirs), "{case}");
        served += outcome(&ours).0.len();
        answered += String::from_utf8_lossy(&[ours, theirs].concat()).matches("\nx-got:").count();
        let seen = server.seen.load(Relaxed) + ways.other.seen.load(Relaxed);
        assert_eq!(seen, answered, "a server got a request that nobody was answered for; {case}");
    }
    let (cases, relayed) = (seeds().count(), ways.relayed());
    println!(
        "{cases} pipelines: {served} requests reached a server, {relayed} or more by the relay"
    );
    assert!(cases < 100 || relayed * 3 > served.max(cases), "the relay had too small a share");
}
