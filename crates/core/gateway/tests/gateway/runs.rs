//! Which commands of a pipeline share a request, and that each still gets its own reply.

use crate::host::Host;
use api::leader::Leader;
use api::{Call, Gateway};
use base::{ConnId, Failure, NotDone};
use state::kv::{Answer, Bucket, Op};
use underpin_gateway::resp::Options;

const CONN: ConnId = ConnId(1);

/// Sends the commands in one piece, on a connection that is known for small answers.
fn sent(commands: &str) -> Host {
    let mut host = Host::new(Options::default());
    host.open(CONN);
    host.send(CONN, "GET none\r\n".repeat(100).as_bytes());
    host.work();
    host.received(CONN);
    host.resp.take_joined();
    host.send(CONN, format!("{}\r\n", commands.replace("; ", "\r\n")).as_bytes());
    host
}

/// The number of operations in each request that waits.
fn lengths(host: &Host) -> Vec<usize> {
    let length = |call: &Call| if let Call::Kv(batch) = call { batch.ops.len() } else { 0 };
    host.waiting.iter().map(|request| length(&request.call)).collect()
}

fn replies(mut host: Host) -> String {
    host.work();
    String::from_utf8_lossy(&host.received(CONN)).replace("\r\n", "|")
}

#[test]
fn small_reads_or_writes_share_a_request() {
    for (commands, expected) in [
        ("GET a; HGET h f; TTL a; GET a", &[4][..]),
        (&["GET a"; 20].join("; "), &[16, 4]),
        ("SET a 1; SETEX b 9 1; INCR c; DEL a; DEL b; EXPIRE c 9; EXPIRE d 9", &[3, 2, 2]),
        ("SET a 1; SET b 1; SET a 2; SET c 1", &[2, 2]),
        ("SET a 1; RPUSH q x; RPUSH q y; SET b 1", &[1, 1, 1, 1]),
        ("GET a; SELECT 1; GET a; GET b", &[1, 2]),
        ("GET a; LRANGE l 0 -1; GET b", &[1, 1, 1]),
        (&format!("GET a; GET {}; GET c", "x".repeat(3_000)), &[1, 1, 1]),
    ] {
        let mut host = sent(commands);
        assert_eq!(lengths(&host), expected, "{commands}");
        let joined = expected.iter().sum::<usize>() - expected.len();
        assert_eq!(host.resp.take_joined(), joined as u64);
    }
}

#[test]
fn an_error_concerns_only_its_own_command() {
    let mut host = sent("SET a x; HSET h f y");
    host.work();
    host.send(CONN, b"GET a\r\nGET h\r\nHGET h f\r\nPING\r\nHGET a f\r\nGET b\r\n");
    assert_eq!(lengths(&host), [3, 2]);
    let error = "-WRONGTYPE Operation against a key holding the wrong kind of value";
    assert_eq!(replies(host), format!("+OK|:1|$1|x|{error}|$1|y|+PONG|{error}|$-1|"));
}

#[test]
fn a_write_of_a_run_fails_alone() {
    let mut host = sent("SET text x");
    host.work();
    host.send(CONN, b"SET a 1\r\nINCR text\r\nSETNX b 2\r\nINCR c\r\nMGET a b c text\r\n");
    assert_eq!(lengths(&host)[0], 4);
    let error = "-ERR value is not an integer or out of range";
    assert_eq!(replies(host), format!("+OK|+OK|{error}|:1|:1|*4|$1|1|$1|2|$1|1|$1|x|"));
}

#[test]
fn every_command_of_a_failed_run_is_told() {
    let mut host = sent("GET a; GET b; GET c; PING");
    host.failure = Some(Failure::NotDone(NotDone::NoQuorum));
    let replies = replies(host);
    let replies: Vec<&str> = replies.split_terminator('|').collect();
    assert!(replies[0].starts_with('-'), "{replies:?}");
    assert_eq!(replies[1..], [replies[0], replies[0], "+PONG"]);
}

/// A leader that has only the key `hot` in memory, and a client that waits for the list `awaited`.
struct Near;

impl Leader for Near {
    fn read(&mut self, _: ConnId, _: Bucket, op: &Op) -> Option<Answer> {
        (*op == Op::Get("hot".into())).then(|| Answer::Bytes("near".into()))
    }

    fn is_unawaited(&self, _: Bucket, key: &[u8]) -> bool {
        key != b"awaited"
    }
}

fn send_to_leader(host: &mut Host, commands: &str) {
    let (bytes, mut out) = (format!("{}\r\n", commands.replace("; ", "\r\n")), Vec::new());
    host.resp.receive_with(host.now, CONN, (bytes.as_bytes(), None), &mut Near, &mut out);
    host.take(out);
}

#[test]
fn commands_on_elements_share_a_request_unless_somebody_may_wait_for_them() {
    assert_eq!(lengths(&sent("HSET h f 1; SADD s x; HDEL h f; SREM s x; SPOP s")), [2, 2, 1]);
    for (commands, expected) in [
        ("RPUSH q x; ZADD z 1 a; HSET h f 1; LPOP q; ZPOPMIN z", &[3, 2][..]),
        ("RPUSH q x; RPUSH awaited x; RPUSH awaited y", &[1, 1, 1]),
        ("LPOP q; LPOP q 1000; LPOP q", &[1, 1, 1]),
    ] {
        let mut host = sent("PING");
        send_to_leader(&mut host, commands);
        assert_eq!(lengths(&host), expected, "{commands}");
    }
}

#[test]
fn a_read_is_answered_at_once_only_if_nothing_is_open_before_it() {
    let mut host = sent("PING");
    send_to_leader(&mut host, "GET hot; GET cold; GET hot");
    assert_eq!(lengths(&host), [2]);
    host.work();
    send_to_leader(&mut host, "SET hot written; GET hot");
    assert_eq!(replies(host), "+PONG|$4|near|$-1|$-1|+OK|$7|written|");

    let mut host = sent("SET hot written");
    host.failure = Some(Failure::Unknown);
    host.work();
    send_to_leader(&mut host, "GET hot");
    assert_eq!(lengths(&host), [1], "the write may still take effect");
}
