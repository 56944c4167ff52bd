//! The same random requests to a real ZooKeeper and to a cluster, and the answers compared: headers,
//! results, stats, events and the ends of connections. `cargo xtask tree --requests N --seed S` brings
//! the ZooKeeper.
//!
//! Of the cluster's nodes every client is connected to another one.

#![allow(clippy::print_stdout)]

mod generate;
mod pair;
mod show;

use e2e::cluster::Servers;
use e2e::zookeeper::Server;
use generate::{Generator, OPERATIONS};
use pair::{Difference, Pair, Side};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use wire::zookeeper::op;

const CLIENTS: usize = 4;
const NODES: u16 = 3;
/// Whoever says `super:secret` may do everything.
const SUPER: &str = "super:lK75jTNcA+U9vtVEw5vB51mj/w4=";

/// Below `/b` there is not room for everything.
const QUOTA: [(&str, &str); 4] = [
    ("/b", ""),
    ("/zookeeper/quota/b", ""),
    (
        "/zookeeper/quota/b/zookeeper_limits",
        "count=5,bytes=5=;byteHardLimit=3000;countHardLimit=60",
    ),
    ("/zookeeper/quota/b/zookeeper_stats", "count=0,bytes=0"),
];

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let (mut requests, mut seed) = (20_000, 1);
    for pair in words.chunks(2) {
        match (pair[0].as_str(), pair.get(1).and_then(|value| value.parse().ok())) {
            ("--requests", Some(value)) => requests = value,
            ("--seed", Some(value)) => seed = value,
            _ => {
                println!("{pair:?}: there are --requests N and --seed S");
                return ExitCode::from(2);
            }
        }
    }
    let mut all = Counts::new();
    for seed in seed.. {
        let left = requests - all.values().flatten().sum::<u64>();
        if left == 0 {
            break;
        }
        match compare(left.min(REQUESTS_MAX), seed) {
            Ok(counts) => counts.into_iter().for_each(|(code, more)| {
                let sum = all.entry(code).or_default();
                (sum[0], sum[1]) = (sum[0] + more[0], sum[1] + more[1]);
            }),
            Err(difference) => {
                println!("seed {seed}, {difference}");
                return ExitCode::FAILURE;
            }
        }
    }
    report(requests, &all)
}

/// So many go to the same servers, and for so long. After a minute ours would delete containers and nodes
/// whose time has come, and ZooKeeper at a moment of its own.
const REQUESTS_MAX: u64 = 10_000;
const TIME_MAX: Duration = Duration::from_secs(45);

/// How often each operation was done, and refused.
type Counts = BTreeMap<i32, [u64; 2]>;

/// Sends so many requests to both, as far as there is time, or says where they differ.
fn compare(requests: u64, seed: u64) -> Result<Counts, Difference> {
    let begun = Instant::now();
    let theirs = Server::start(SUPER);
    let ours = Servers::formatted(NODES)
        .set(&format!("auth.zookeeper_super={SUPER}"))
        .set("zookeeper.quotas=enforced")
        .started();
    let addresses = (0..NODES.into()).map(|node| ours.zookeeper(node)).collect();
    let mut pair = Pair::new([vec![theirs.address], addresses].map(Side::new));
    let mut generator = Generator::new(seed);
    let mut counts = Counts::new();
    // One who only watches knows which nodes there are.
    let watcher = pair.connect(None)?;
    let mut paths = BTreeSet::new();
    pair.ask(watcher, op::ADD_WATCH, &generate::watch_all(0))?;
    let conn = pair.connect(None)?;
    for (path, data) in QUOTA {
        pair.ask(conn, op::CREATE, &generate::create(0, path, data))?;
    }
    let mut clients = vec![(conn, pair.newest_session())];
    for xid in (1..=requests).take_while(|xid| *xid == 1 || begun.elapsed() < TIME_MAX) {
        while clients.len() < CLIENTS {
            clients.push((pair.connect(None)?, pair.newest_session()));
        }
        if xid % 20 == 1 {
            generator.paths = paths.iter().cloned().collect();
        }
        let place = generator.below(CLIENTS as u64) as usize;
        let (conn, session) = clients[place];
        let code = generator.operation();
        let frame = generator.request(xid as i32, code);
        let asked = pair.ask(conn, code, &frame);
        let outcome = asked.map_err(|difference| {
            format!("request {xid}, operation {code}: {}\n{difference}", frame.escape_ascii())
        })?;
        counts.entry(code).or_default()[usize::from(outcome.error != 0)] += 1;
        for (to, what, path) in outcome.events {
            match what {
                1 if to == watcher => drop(paths.insert(path)),
                2 if to == watcher => drop(paths.remove(&path)),
                _ => {}
            }
        }
        if outcome.ended.contains(&conn) {
            clients.remove(place);
            if code != op::CLOSE || !outcome.answered {
                // The session lives on: somebody comes back to it.
                clients.push((pair.connect(Some(session))?, session));
            }
        }
    }
    Ok(counts)
}

fn report(requests: u64, counts: &Counts) -> ExitCode {
    println!("operation    done refused");
    for (code, _) in OPERATIONS {
        let [done, refused] = counts.get(&code).copied().unwrap_or_default();
        println!("{code:>9} {done:>7} {refused:>7}");
    }
    let done: u64 = counts.values().map(|[done, _]| done).sum();
    println!("{requests} requests, {done} of them done: no difference that is not explained");
    // Servers that refuse everything would agree too.
    if done * 2 > requests { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
