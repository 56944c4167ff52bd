//! An ordered bucket grows from one shard to thirty over five nodes, which are killed now and then, while clients
//! with redis-py and the SDK keep a steady pace in it: nothing is lost, scans are whole, and all fits one order.
//!
//! It prints how long requests took while shards moved, and how long in quiet.

use crate::growing::{Pace, move_shards, spread};
use crate::serial;
use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place::number;
use underpin_e2e::resp::{self, Conn, Outcome, Reply};
use underpin_e2e::wait;

const SHARDS: usize = 30;
/// A shard with more is split.
const SPLIT_BYTES: usize = 128 << 10;
const VALUE_BYTES: usize = 8 << 10;
/// Between two writes that make the bucket grow.
const PAUSE: Duration = Duration::from_millis(10);

/// Writes until the bucket has as many shards as it is to have: keys that lie among those of the others.
fn fill(cluster: &mut Servers, bucket: &str) -> BTreeSet<String> {
    let mut there = BTreeSet::new();
    let (value, mut written) = ("v".repeat(VALUE_BYTES), 0_usize);
    let mut kills = [100, 250, 400].into_iter().peekable();
    let mut at = 0;
    loop {
        let mut conn = wait::until("a node", wait::READY, || {
            at += 1;
            let node = at % cluster.addresses().len();
            let mut conn = Conn::open(cluster.address(node), Duration::from_secs(10)).ok()?;
            conn.call(&["SELECT", bucket]).ok().filter(|reply| reply.text() == "OK")?;
            Some(conn)
        });
        loop {
            // The first letter is one of many, and so is the shard.
            let letter = char::from(b'a' + (written * 7 % 26) as u8);
            let key = format!("{letter}:{:05}", written * 7919 % 100_000);
            if !matches!(conn.once(&["SET", &key, &value]), Outcome::Done(_)) {
                break;
            }
            written += 1;
            there.insert(key);
            if written.is_multiple_of(10) {
                scans_whole(&mut conn, &there);
            }
            thread::sleep(PAUSE);
            if written.is_multiple_of(20) && shards(cluster, at) >= SHARDS {
                return there;
            }
            if kills.next_if(|kill| *kill <= written).is_some() {
                let node = cluster::leader_of(cluster, "meta");
                cluster.kill(node);
                thread::sleep(Duration::from_secs(1));
                cluster.start(node);
                break;
            }
        }
        assert!(written < 40 * SHARDS * SPLIT_BYTES / VALUE_BYTES, "it is not split");
    }
}

/// Whether a SCAN came to its end; then it has found all that was written, once and in order.
fn scans_whole(conn: &mut Conn, written: &BTreeSet<String>) -> bool {
    let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
    loop {
        let words = ["SCAN", &cursor, "COUNT", "100", "MATCH", "?:*"];
        let Outcome::Done(page) = conn.once(&words) else { return false };
        found.extend(page.items()[1].items().iter().map(Reply::text));
        cursor = page.items()[0].text();
        if cursor == "0" {
            assert!(found.is_sorted_by(|one, next| one < next), "{found:?}");
            assert_eq!(written.iter().find(|key| found.binary_search(key).is_err()), None);
            return true;
        }
    }
}

/// For so long a shard is split each second, at one of these keys.
fn split_shards(cluster: &Servers, written: &BTreeSet<String>, time: Duration) {
    let mut keys = written.iter().cycle().step_by(37);
    for _ in 0..time.as_secs() {
        let key = keys.next().expect("they go round").clone();
        let listed = resp::reply(cluster.address(0), &["UNDERPIN.SHARD", "LIST"]);
        let start = |shard: &&Reply| shard.field("from").map(Reply::text).filter(|it| *it < key);
        let shard =
            listed.items().iter().max_by_key(start).and_then(|it| it.field("shard")?.number());
        // One that is being split already refuses.
        let words = ["UNDERPIN.SHARD", "SPLIT", &shard.expect("one has it").to_string(), &key];
        resp::reply(cluster.address(0), &words);
        thread::sleep(Duration::from_secs(1));
    }
}

/// How many shards there are, as any node knows it.
fn shards(cluster: &Servers, at: usize) -> usize {
    let node = at % cluster.addresses().len();
    let listed = resp::ask(cluster.address(node), &["UNDERPIN.SHARD", "LIST"]);
    listed.map_or(0, |listed| listed.items().len())
}

#[test]
#[ignore = "deep tier"]
fn deep_whoever_works_in_a_bucket_that_is_split_notices_little() {
    let quiet = Duration::from_secs(number("UNDERPIN_GROWTH_SECONDS", 1));
    let mut cluster = Servers::start(5);
    cluster::registered(&cluster);
    let split = SPLIT_BYTES.to_string();
    let words = ["UNDERPIN.BUCKET", "CREATE", "ordered", "ORDERED", "SPLIT", &split];
    let made = wait::until("a bucket", wait::READY, || {
        resp::ask(cluster.address(0), &words).ok()?.number()
    });
    let bucket = made.to_string();
    let mut pace = Pace::start(&bucket, &cluster.addresses());
    let sdk = serial::Clients::start(&bucket, &cluster.addresses(), 4, Duration::from_millis(50));

    pace.mark("one shard");
    thread::sleep(quiet);
    pace.mark("one becomes thirty, nodes are killed");
    let written = fill(&mut cluster, &bucket);
    cluster::caught_up(&cluster);
    spread(&cluster, 0, 3, &[]);
    pace.mark("thirty shards");
    thread::sleep(quiet);
    pace.mark("a shard moves each second");
    move_shards(&cluster, quiet);
    pace.mark("a shard is split each second");
    split_shards(&cluster, &written, quiet);
    pace.end();
    let mut conn = Conn::open(cluster.address(0), wait::READY).unwrap();
    conn.accepted(&["SELECT", &bucket]);
    wait::until("a scan", wait::READY, || scans_whole(&mut conn, &written).then_some(()));
    let judged = sdk.judge();
    assert!(judged > 50, "only {judged} transactions");
    assert!(shards(&cluster, 0) >= SHARDS);
}
