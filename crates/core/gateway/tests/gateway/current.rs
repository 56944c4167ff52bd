//! What Redis 7.4.7, Redis 8.8.0 and Valkey 9.1.0 wrote and answered, replayed here.
//!
//! `e2e/users/record_current.py` records the files in `tests/current`. For each server:
//!
//! - `.commands.txt`: requests, each followed by its reply, with line ends shown as `|`;
//! - `.rdb` and `.dumps.txt`: the same keys as a file and as payloads of DUMP;
//! - `.keys.txt`: requests about those keys, with their replies.

#![allow(clippy::disallowed_methods)] // It reads the recorded replies.

use crate::host::Host;
use base::{Bytes, ConnId};
use state::redis::rdb::file::{File, Part};
use std::collections::BTreeSet;
use std::path::Path;
use underpin_gateway::resp::Options;

const SERVERS: [&str; 3] = ["redis-7.4", "redis-8", "valkey-9"];
const CONN: ConnId = ConnId(1);

fn fixture(server: &str, ending: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/current");
    std::fs::read(folder.join(format!("{server}.{ending}"))).expect("a fixture")
}

fn text(server: &str, ending: &str) -> String {
    String::from_utf8(fixture(server, ending)).expect("a text")
}

fn start() -> Host {
    let mut host = Host::new(Options::default());
    host.open(CONN);
    host
}

fn send(host: &mut Host, words: &[&[u8]]) {
    host.send(CONN, format!("*{}\r\n", words.len()).as_bytes());
    for word in words {
        host.send(CONN, &[format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
    }
}

fn ask(host: &mut Host, words: &[&[u8]]) -> String {
    send(host, words);
    host.work();
    let reply = host.received(CONN).escape_ascii().to_string();
    reply.replace("\\r\\n", "|").replace("\\'", "'").replace("\\\"", "\"")
}

fn ask_line(host: &mut Host, line: &str) -> String {
    ask(host, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
}

fn replay(host: &mut Host, server: &str, ending: &str) {
    let transcript = text(server, ending);
    let lines: Vec<&str> = transcript.lines().collect();
    let mut different = Vec::new();
    for pair in lines.chunks(2) {
        let (theirs, ours) = (pair[1].trim_start(), ask_line(host, pair[0]));
        if theirs != ours {
            different.push(format!("{}\n  {server}: {theirs}\n  here: {ours}", pair[0]));
        }
    }
    assert!(!lines.is_empty() && different.is_empty(), "{}", different.join("\n"));
}

#[test]
fn commands_are_answered_as_current_servers_answer_them() {
    SERVERS.iter().for_each(|server| replay(&mut start(), server, "commands.txt"));
}

#[test]
fn payloads_of_current_servers_are_restored() {
    for server in SERVERS {
        let mut host = start();
        for (key, hex) in text(server, "dumps.txt").lines().filter_map(|it| it.split_once(' ')) {
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("two digits");
            let payload: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
            assert_eq!(ask(&mut host, &[b"RESTORE", key.as_bytes(), b"0", &payload]), "+OK|");
        }
        replay(&mut host, server, "keys.txt");
    }
}

#[test]
fn files_of_current_servers_are_read_and_foreign_keys_are_named() {
    for (server, slice_bytes) in SERVERS.into_iter().flat_map(|it| [(it, 1), (it, usize::MAX)]) {
        let mut file =
            File::open(Bytes::from(fixture(server, "rdb")), slice_bytes).expect("a file");
        let (mut host, mut skipped) = (start(), BTreeSet::new());
        while let Some(part) = file.next_part().expect("a part") {
            match part {
                Part::Key(mut key) => {
                    while file.goes_on() {
                        let Ok(Some(Part::More(more))) = file.next_part() else {
                            panic!("{key:?}")
                        };
                        key.value = key.value.join(more).expect("the same type");
                    }
                    let words = [&b"RESTORE"[..], &key.name, b"0", &key.value.dump()];
                    assert_eq!(ask(&mut host, &words), "+OK|");
                }
                Part::Foreign(key) => {
                    skipped.insert(format!("{} {}", key.name.escape_ascii(), key.kind));
                }
                _ => {}
            }
        }
        replay(&mut host, server, "keys.txt");
        let foreign = ["array array", "ring array", "vectors vectorset"];
        assert!(
            skipped.iter().eq(&foreign[..if server == "redis-8" { 3 } else { 0 }]),
            "{skipped:?}"
        );
    }
}

#[test]
fn a_file_that_is_cut_short_is_refused() {
    for server in SERVERS {
        let whole = Bytes::from(fixture(server, "rdb"));
        for length in 9..whole.len() {
            let mut file = File::open(whole.slice(..length), usize::MAX).expect("a beginning");
            let last =
                std::iter::repeat_with(|| file.next_part()).find(|it| !matches!(it, Ok(Some(_))));
            assert!(matches!(last, Some(Err(_))), "{server}, {length} bytes");
        }
    }
}

#[test]
fn pipelined_draws_differ() {
    let mut host = start();
    for member in 0..1000 {
        for command in
            [format!("SADD s {member}"), format!("HSET h {member} 1"), format!("ZADD z 1 {member}")]
        {
            ask_line(&mut host, &command);
        }
    }
    let script = "EVAL_RO return(redis.call('SRANDMEMBER','s')) 0";
    for line in ["SRANDMEMBER s", "HRANDFIELD h", "ZRANDMEMBER z", script] {
        // The host's clock stands still, as a node's does within one turn.
        let drawn: BTreeSet<String> = (0..100).map(|_| ask_line(&mut host, line)).collect();
        assert!(drawn.len() > 80, "{line}: {} different answers", drawn.len());
    }
}
