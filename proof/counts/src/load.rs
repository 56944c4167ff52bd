//! What clients do in each case.

use crate::allocations;
use crate::cluster::Cluster;
use base::Random;

/// Connections, all to the leader.
const CONNECTIONS: u64 = 64;
/// Keys or members, all of which are there before anything is counted.
const KEYS: u64 = 4_096;
/// Bytes of a value.
const VALUE_BYTES: usize = 100;
/// Rounds without requests, before those that are counted.
const QUIET_ROUNDS: u64 = 1_000;
/// Rounds in which the shards of a new bucket elect their leaders.
const ELECTION_ROUNDS: u64 = 60_000;
/// Requests that are counted.
pub const REQUESTS: u64 = 8_192;

const SET: &str = "SET key:# VALUE";
const SCRIPT: &str = "return redis.call('INCR', KEYS[1])";

/// A case.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// Its name.
    pub name: &'static str,
    /// A request. `#` stands for a key's number, `VALUE` and `SCRIPT` for those constants.
    words: &'static str,
    pipeline: usize,
    /// Of the bucket, if the keys are not in database 0.
    shards: Option<usize>,
}

const fn case(name: &'static str, words: &'static str, pipeline: usize) -> Case {
    Case { name, words, pipeline, shards: None }
}

/// All cases: 64 connections, values of 100 bytes.
pub const CASES: [Case; 12] = [
    case("set", SET, 1),
    case("set-16", SET, 16),
    case("setex-16", "SET key:# VALUE EX 3600", 16),
    case("get", "GET key:#", 1),
    case("get-16", "GET key:#", 16),
    case("incr-16", "INCR counter:#", 16),
    case("lpush-16", "LPUSH list VALUE", 16),
    case("hset-16", "HSET hash field:# VALUE", 16),
    case("zadd-16", "ZINCRBY scores # member:#", 16),
    case("xadd-16", "XADD stream * field VALUE", 16),
    case("eval-16", "EVAL SCRIPT 1 counter:#", 16),
    Case { shards: Some(100), ..case("shards-16", SET, 16) },
];

/// Runs a case; only what happens in [`counted`] is of interest. Returns its allocations.
pub fn run(case: Case) -> u64 {
    let mut cluster = Cluster::start();
    (0..CONNECTIONS).for_each(|conn| cluster.open(conn));
    if let Some(shards) = case.shards {
        let create = format!("UNDERPIN.BUCKET CREATE many SHARDS {shards}");
        (0..ELECTION_ROUNDS / 4).for_each(|_| cluster.round());
        serve(&mut cluster, 1, &[request(&create, 0)]);
        (0..ELECTION_ROUNDS).for_each(|_| cluster.round());
        serve(&mut cluster, 1, &vec![request("SELECT many", 0); CONNECTIONS as usize]);
    }
    let fill = if case.words.starts_with("GET") { SET } else { case.words };
    serve(&mut cluster, 16, &pipelines(fill, 16, 0..KEYS));
    // Followers apply what they have, and nobody works for the cases before.
    (0..QUIET_ROUNDS).for_each(|_| cluster.round());
    let mut random = Random::new(1);
    let mut some = |requests: u64| {
        pipelines(case.words, case.pipeline, (0..requests).map(|_| random.below(KEYS)))
    };
    serve(&mut cluster, case.pipeline, &some(REQUESTS / 4));
    let requests = some(REQUESTS);
    let before = allocations::so_far();
    counted(&mut cluster, case, &requests);
    allocations::so_far() - before
}

/// What callgrind counts.
#[inline(never)]
fn counted(cluster: &mut Cluster, case: Case, requests: &[Vec<u8>]) {
    serve(cluster, case.pipeline, requests);
}

/// Every connection has one pipeline of `length` requests under way, until all are answered.
fn serve(cluster: &mut Cluster, length: usize, pipelines: &[Vec<u8>]) {
    let mut owed = [0; CONNECTIONS as usize];
    let mut next = pipelines.iter();
    while next.len() > 0 || owed.iter().any(|owed| *owed > 0) {
        for (conn, owed) in owed.iter_mut().enumerate().filter(|(_, owed)| **owed == 0) {
            let Some(pipeline) = next.next() else { break };
            *owed = length;
            cluster.send(conn as u64, pipeline);
        }
        cluster.round();
        cluster.take(|conn, output| {
            let owed = &mut owed[conn as usize];
            *owed = owed.checked_sub(count_replies(output)).expect("no answer unasked");
        });
    }
}

/// How many replies these are. Each must be a status, a number or a string.
fn count_replies(mut output: &[u8]) -> usize {
    let mut count = 0;
    while let Some(end) = output.iter().position(|byte| *byte == b'\r') {
        let digits = output[1..end].iter().map(|digit| usize::from(digit.wrapping_sub(b'0')));
        let content = match output[..2] {
            [b'+' | b':', _] => 0,
            [b'$', b'0'..=b'9'] => digits.fold(0, |length, digit| 10 * length + digit) + 2,
            _ => panic!("{}", String::from_utf8_lossy(output)),
        };
        (output, count) = (&output[end + 2 + content..], count + 1);
    }
    count
}

/// Requests for these keys, a pipeline in each piece.
fn pipelines(words: &str, length: usize, keys: impl Iterator<Item = u64>) -> Vec<Vec<u8>> {
    let requests: Vec<Vec<u8>> = keys.map(|key| request(words, key)).collect();
    requests.chunks(length).map(<[Vec<u8>]>::concat).collect()
}

fn request(words: &str, key: u64) -> Vec<u8> {
    let mut request = format!("*{}\r\n", words.split(' ').count());
    for word in words.split(' ') {
        let word = match word {
            "VALUE" => "x".repeat(VALUE_BYTES),
            "SCRIPT" => SCRIPT.to_owned(),
            word => word.replace('#', &format!("{key:012}")),
        };
        request += &format!("${}\r\n{word}\r\n", word.len());
    }
    request.into_bytes()
}
