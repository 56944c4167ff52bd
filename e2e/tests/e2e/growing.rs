//! Clients with redis-py and the SDK keep a steady pace while one node becomes three, then five, and three
//! again, with a node killed on the way: nothing is lost, and all fits one order.
//!
//! It prints how long requests took in each phase; `UNDERPIN_GROWTH_SECONDS` says how long the quiet ones last.

use crate::serial;
use std::fs;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant, SystemTime};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place::{self, Folder, number};
use underpin_e2e::process::Process;
use underpin_e2e::resp::{self, Conn, Reply};
use underpin_e2e::wait;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/growth/clients.py");
const SHARDS: &str = "12";

/// Seconds since 1970.
fn now() -> f64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("it is later").as_secs_f64()
}

/// Waits until every shard has so many copies, on nodes that take some.
pub(crate) fn spread(cluster: &Servers, at: usize, copies: usize, without: &[i64]) {
    wait::until(&format!("{copies} copies of each shard"), Duration::from_secs(60), || {
        let listed = resp::ask(cluster.address(at), &["UNDERPIN.SHARD", "LIST"]).ok()?;
        let settled = |shard: &Reply| {
            let nodes = shard.field("nodes").map_or(&[][..], Reply::items);
            let nodes: Vec<i64> = nodes.iter().filter_map(Reply::number).collect();
            nodes.len() == copies && !nodes.iter().any(|node| without.contains(node))
        };
        (!listed.items().is_empty() && listed.items().iter().all(settled)).then_some(())
    });
}

/// For so long one shard after the other is told to have a copy on another of five nodes.
pub(crate) fn move_shards(cluster: &Servers, time: Duration) {
    let (until, mut moved) = (Instant::now() + time, 0);
    while Instant::now() < until {
        let listed = resp::reply(cluster.address(1), &["UNDERPIN.SHARD", "LIST"]);
        let shard = &listed.items()[moved % listed.items().len()];
        let nodes = shard.field("nodes").expect("its nodes").items();
        let nodes: Vec<i64> = nodes.iter().filter_map(Reply::number).collect();
        let new = (1..=5).find(|node| !nodes.contains(node));
        let numbers = shard.field("shard").and_then(Reply::number).into_iter();
        let numbers = numbers.chain(nodes.into_iter().skip(1)).chain(new);
        let mut words = vec!["UNDERPIN.SHARD".to_owned(), "MOVE".to_owned()];
        words.extend(numbers.map(|number| number.to_string()));
        Conn::open(cluster.address(1), wait::READY).expect("a node").accepted(&words);
        moved += 1;
        thread::sleep(Duration::from_secs(1));
    }
}

/// Latencies of the requests that were due in a phase: the middle one, and one in a hundred is slower than the other.
fn slowness(requests: &[(f64, f64)], from: f64, until: f64) -> (usize, f64, f64) {
    let of = requests.iter().filter(|(due, _)| (from..until).contains(due));
    let mut took: Vec<f64> = of.map(|(_, took)| *took).collect();
    took.sort_by(f64::total_cmp);
    let at = |share: usize| took.get(took.len() * share / 100).copied().unwrap_or_default();
    (took.len(), at(50), at(99))
}

/// Clients with redis-py that keep a steady pace, and what they felt in each phase.
pub(crate) struct Pace {
    folder: Folder,
    python: Process,
    marks: Vec<(&'static str, f64)>,
}

impl Pace {
    /// They begin to work in a bucket, at any of these nodes.
    pub(crate) fn start(bucket: &str, nodes: &[SocketAddr]) -> Pace {
        let folder = Folder::new("pace");
        let mut command = Command::new(place::python());
        command.arg(SCRIPT).arg(folder.join("requests")).arg(bucket);
        command.args(nodes.iter().map(ToString::to_string));
        let python = Process::start_reading(&mut command, &folder.join("log"), Stdio::piped());
        let ready = || python.out().contains("ready").then_some(());
        wait::until("redis-py's clients", wait::READY, ready);
        Pace { folder, python, marks: Vec::new() }
    }

    /// A phase begins.
    pub(crate) fn mark(&mut self, phase: &'static str) {
        self.marks.push((phase, now()));
    }

    /// They stop, find that all is there, and say how long it took.
    pub(crate) fn end(mut self) {
        self.mark("");
        self.python.end_input();
        let status = self.python.wait(Duration::from_secs(60));
        println!("{}", self.python.out());
        assert!(status.success(), "{}{}", self.python.out(), self.python.log());
        let text = fs::read_to_string(self.folder.join("requests")).expect("what they did");
        let requests: Vec<(f64, f64)> = text
            .lines()
            .filter_map(|line| line.split_once(' '))
            .map(|(due, took)| (due.parse().expect("a time"), took.parse().expect("a time")))
            .collect();
        println!("{:38} {:>7} {:>8} {:>9} {:>9}", "", "s", "requests", "p50 ms", "p99 ms");
        for pair in self.marks.windows(2) {
            let ((phase, from), (_, until)) = (pair[0], pair[1]);
            let (count, middle, slow) = slowness(&requests, from, until);
            println!("{phase:38} {:7.1} {count:8} {middle:9.1} {slow:9.1}", until - from);
        }
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_whoever_works_while_nodes_come_and_go_notices_little() {
    let quiet = Duration::from_secs(number("UNDERPIN_GROWTH_SECONDS", 1));
    let mut cluster = Servers::start_of(1, 5);
    let all: Vec<_> = (0..5).map(|node| cluster.address(node)).collect();
    let words = ["UNDERPIN.BUCKET", "CREATE", "growth", "SHARDS", SHARDS];
    let made = resp::reply(cluster.address(0), &words);
    let bucket = made.number().unwrap_or_else(|| panic!("{made:?}")).to_string();
    let mut pace = Pace::start(&bucket, &all);
    let sdk = serial::Clients::start(&bucket, &all, 4, Duration::from_millis(50));

    pace.mark("one node");
    thread::sleep(quiet);
    pace.mark("one becomes three");
    cluster.join(0);
    cluster.join(0);
    spread(&cluster, 0, 3, &[]);
    pace.mark("three nodes");
    thread::sleep(quiet);
    pace.mark("three become five");
    cluster.join(1);
    cluster.join(1);
    thread::sleep(quiet);
    cluster::caught_up(&cluster);
    pace.mark("five nodes");
    thread::sleep(quiet);
    pace.mark("five nodes, a shard moves each second");
    move_shards(&cluster, quiet);
    pace.mark("one is killed, and comes back");
    cluster.kill(2);
    thread::sleep(Duration::from_secs(1));
    cluster.start(2);
    cluster::caught_up(&cluster);
    pace.mark("five become three");
    cluster.tell(1, &["node", "drain", "1"]);
    cluster.tell(1, &["node", "drain", "4"]);
    spread(&cluster, 1, 3, &[1, 4]);
    pace.mark("three nodes again");
    thread::sleep(quiet);
    pace.end();
    let judged = sdk.judge();
    assert!(judged > 100, "only {judged} transactions");
}
