//! Transactions of the SDK by fifty clients on ten hot keys and a range, while nodes are killed: as if one
//! had happened after the other. `UNDERPIN_SERIAL_SECONDS` makes it last longer; the simulator and `cargo
//! xtask chaos --workload serial` do the same with WATCH, MULTI and scripts.

use client::{Client, Command, Error, Options, Transaction};
use sim::check::serial::{self, End};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place::number;

const CLIENTS: u64 = 50;
const HOT: u64 = 10;
const RANGE: u64 = 6;
/// How long the same keys are hot, so that lists stay short.
const ERA: Duration = Duration::from_millis(500);
const KILL_EVERY: Duration = Duration::from_secs(2);

fn hot(era: u64, key: u64) -> String {
    format!("era{era}:hot{key}")
}

fn in_range(era: u64, key: u64) -> String {
    format!("era{era}:range:{key}")
}

/// A list lies in a string, each number with a comma.
fn list(text: &[u8]) -> Vec<u64> {
    let text = std::str::from_utf8(text).expect("numbers");
    text.split_terminator(',').map(|number| number.parse().expect("a number")).collect()
}

type Reads = Vec<(String, Vec<u64>)>;

fn read_hot(transaction: &mut Transaction<'_>, key: String) -> Result<(String, Vec<u64>), Error> {
    let value = transaction.get(key.clone())?;
    Ok((key, list(&value.unwrap_or_default())))
}

/// All keys that could be there: one that is not is an empty list.
fn read_range(transaction: &mut Transaction<'_>, era: u64) -> Result<Reads, Error> {
    let there: BTreeMap<_, _> =
        transaction.range(format!("era{era}:range:"))?.into_iter().collect();
    let read = |key: String| {
        let value = there.get(key.as_bytes()).map(|value| list(value)).unwrap_or_default();
        (key, value)
    };
    Ok((0..RANGE).map(|key| read(in_range(era, key))).collect())
}

/// What one client does.
struct Work {
    client: u64,
    clients: u64,
    /// Between two transactions.
    pause: Duration,
    started: Instant,
    over: Arc<AtomicBool>,
}

impl Work {
    fn until_over(&self, options: Options) -> Vec<serial::Transaction> {
        let Work { client, clients, started, .. } = *self;
        let (mut connection, mut done, mut state) = (Client::new(options), Vec::new(), client);
        let mut draw = |bound: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % bound
        };
        let now = || started.elapsed().as_nanos() as u64;
        while !self.over.load(Ordering::Relaxed) {
            thread::sleep(self.pause);
            let id = (done.len() as u64 + 1) * clients + client;
            let (began, era) = (now(), now() / ERA.as_nanos() as u64);
            let (first, count, ranged) = (draw(HOT), draw(3), draw(2) == 0);
            let appended = match ranged {
                true => in_range(era, draw(RANGE)),
                false => hot(era, draw(HOT)),
            };
            let mut reads = Vec::new();
            let result = connection.transact(|transaction| {
                reads.clear();
                for key in first..first + count {
                    reads.push(read_hot(transaction, hot(era, key % HOT))?);
                }
                if ranged {
                    reads.extend(read_range(transaction, era)?);
                }
                let number = format!("{id},");
                transaction.write(Command::write(["APPEND", &appended, &number]));
                Ok(())
            });
            let end = match result {
                Ok(()) => End::Done(now()),
                Err(Error::Unknown { .. }) => End::Unknown,
                Err(Error::NotDone { .. }) => End::Aborted,
                Err(Error::Refused { code, .. }) if code == "CONFLICT" => End::Aborted,
                Err(error) => panic!("{error}"),
            };
            done.push(serial::Transaction { id, began, end, reads, appends: vec![appended] });
        }
        done
    }
}

/// Clients under way, and what they are judged by.
pub(crate) struct Clients {
    options: Options,
    started: Instant,
    over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Vec<serial::Transaction>>>,
}

impl Clients {
    /// So many begin in a bucket, at any of these nodes.
    pub fn start(bucket: &str, addresses: &[SocketAddr], clients: u64, pause: Duration) -> Clients {
        let options = Options { made: Some(bucket.to_owned()), ..options(addresses) };
        let (started, over) = (Instant::now(), Arc::new(AtomicBool::new(false)));
        let start = |client| {
            let (options, over) = (options.clone(), Arc::clone(&over));
            let work = Work { client, clients, pause, started, over };
            thread::spawn(move || work.until_over(options))
        };
        let threads = (0..clients).map(start).collect();
        Clients { options, started, over, threads }
    }

    /// They end, and it is told whether all that they saw fits one order. How many transactions there were.
    pub fn judge(self) -> u64 {
        let Clients { options, started, over, threads } = self;
        over.store(true, Ordering::Relaxed);
        let clients = threads.into_iter();
        let mut all: Vec<serial::Transaction> =
            clients.flat_map(|client| client.join().expect("a client")).collect();
        let mut last = Client::new(options);
        // Whoever looks in the end sees everything that was answered.
        for era in 0..=started.elapsed().as_nanos() as u64 / ERA.as_nanos() as u64 {
            let began = started.elapsed().as_nanos() as u64;
            let look = |transaction: &mut Transaction<'_>| {
                let mut reads = read_range(transaction, era)?;
                for key in 0..HOT {
                    reads.push(read_hot(transaction, hot(era, key))?);
                }
                Ok(reads)
            };
            let reads = last.transact(look).unwrap();
            let end = End::Done(started.elapsed().as_nanos() as u64);
            let id = u64::MAX - era;
            all.push(serial::Transaction { id, began, end, reads, appends: vec![] });
        }
        let of = |end: fn(&End) -> bool| all.iter().filter(|it| end(&it.end)).count();
        println!(
            "{} transactions, {} given up, {} unknown",
            of(|end| matches!(end, End::Done(_))),
            of(|end| *end == End::Aborted),
            of(|end| *end == End::Unknown),
        );
        serial::check(&all).unwrap_or_else(|wrong| panic!("{wrong}"))
    }
}

fn options(addresses: &[SocketAddr]) -> Options {
    Options {
        timeout: Duration::from_secs(20),
        rounds_max: 1_000,
        ..Options::new(addresses.iter().map(ToString::to_string))
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_transactions_of_fifty_clients_are_serializable_while_nodes_are_killed() {
    let mut cluster = Servers::start(3);
    let clients = Clients::start("0", &cluster.addresses(), CLIENTS, Duration::ZERO);
    let until = Instant::now() + Duration::from_secs(number("UNDERPIN_SERIAL_SECONDS", 8));
    while Instant::now() + KILL_EVERY < until {
        thread::sleep(KILL_EVERY / 2);
        let leader = cluster::leader(&cluster);
        cluster.kill(leader);
        thread::sleep(KILL_EVERY / 2);
        cluster.start(leader);
    }
    let judged = clients.judge();
    assert!(judged > 100, "only {judged} transactions");
}
