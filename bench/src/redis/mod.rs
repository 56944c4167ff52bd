//! One node beside Redis and Valkey, which sync before they acknowledge: the commands of
//! redis-benchmark's own list, a stream, a script, and a sorted set of a million members.
//!
//! The servers take turns at each command, each time freshly started, since machines drift: ratios
//! are taken within a round.

pub mod account;
pub mod cases;
mod large;
mod page;
mod threads;

use crate::options::Redis as Options;
use crate::progress::Progress;
use crate::run;
use crate::servers::valkey;
use crate::zones::Site;
use cases::Case;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{fs, io, thread};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::redis::{Redis, conda_path};
use underpin_e2e::wait;

/// Connections of redis-benchmark.
pub const CONNECTIONS: usize = 64;
/// Requests in flight on each.
const PIPELINES: [usize; 2] = [1, 16];
/// Requests of the single client whose latency is measured.
const SINGLE_REQUESTS: usize = 2_000;
/// A node's disk reserve is complete when it has not grown for this long; it grows every 20 ms.
const RESERVE_QUIET: Duration = Duration::from_millis(500);
/// The commands that are also sent to the leader of three nodes.
const ON_THREE_NODES: [&str; 2] = ["SET", "GET"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Underpin,
    Redis,
    Valkey,
    ThreeNodes,
}

/// The figures of all rounds.
type Figures = BTreeMap<(Row, Subject), Vec<f64>>;

/// What is measured, by the name of a case and the length of its pipelines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Row {
    /// Requests a second.
    Rate(&'static str, usize),
    /// Microseconds of the servers' processor time for each.
    Cpu(&'static str, usize),
    /// A percentile of one client's latency, in milliseconds.
    Latency(&'static str, u8),
    /// Something about the large sorted set.
    Large(large::Fact),
}

/// Measures everything in turn, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    cluster::use_all_memory();
    if let Some(io_threads) = options.io_threads {
        return threads::run(options, io_threads);
    }
    let folder = run::folder(&options.out, &options.name)?;
    let progress = Progress::new((options.rounds * (options.cases.len() + 1)) as u64);
    let mut subjects = vec![Subject::Underpin, Subject::Redis];
    match has_valkey() {
        true => subjects.push(Subject::Valkey),
        false => eprintln!("{}", page::WITHOUT_VALKEY),
    }
    let mut figures = Figures::new();
    let mut note = |subject, found: Vec<(Row, f64)>| {
        for (row, value) in found {
            figures.entry((row, subject)).or_default().push(value);
        }
    };
    for round in 1..=options.rounds {
        for case in &options.cases {
            let cluster = ON_THREE_NODES.contains(&case.name).then_some(Subject::ThreeNodes);
            for subject in subjects.iter().copied().chain(cluster) {
                note(subject, measure(&Server::start(subject), case, options)?);
            }
            progress.step(&format!("round {round}: {}", case.name));
        }
        for &subject in &subjects {
            let server = Server::start(subject);
            let facts = large::measure(server.address(), server.processes()[0], options.members)?;
            note(subject, facts.into_iter().map(|(fact, it)| (Row::Large(fact), it)).collect());
        }
        progress.step(&format!("round {round}: a large sorted set"));
        subjects.reverse();
    }
    progress.end();
    fs::write(folder.join("turns.jsonl"), page::raw(&figures))?;
    let names: Vec<&str> = options.cases.iter().map(|case| case.name).collect();
    run::publish(&folder, page::write(&names, &figures))
}

fn measure(server: &Server, case: &Case, options: &Options) -> io::Result<Vec<(Row, f64)>> {
    let (address, mut found) = (server.address(), Vec::new());
    case.fill(address, 0)?;
    for pipeline in PIPELINES {
        let (measured, cpu_us) =
            case.run_for(options.length, address, pipeline, &server.processes())?;
        found.push((Row::Rate(case.name, pipeline), measured.rate));
        found.push((Row::Cpu(case.name, pipeline), cpu_us));
    }
    case.fill(address, SINGLE_REQUESTS)?;
    let alone = case.run_in(address, 0, [1, 1, SINGLE_REQUESTS])?;
    found.push((Row::Latency(case.name, 50), alone.p50_ms));
    found.push((Row::Latency(case.name, 99), alone.p99_ms));
    Ok(found)
}

/// Whether Valkey is installed, or can be.
fn has_valkey() -> bool {
    let has_micromamba = || Command::new("micromamba").arg("--version").output().is_ok();
    conda_path(valkey::PROGRAM.0, valkey::PROGRAM.1).exists() || has_micromamba()
}

/// Waits until new nodes have written their disk reserves, which would compete with the log's syncs.
fn settled(servers: Servers) -> Servers {
    let file = |node| servers.data(node).join("tables/reserve");
    let files: Vec<PathBuf> = (0..servers.ids().len()).map(file).collect();
    let size = |file: &PathBuf| Some(file.metadata().ok()?.len()).filter(|bytes| *bytes > 0);
    let sizes = || files.iter().map(size).collect::<Option<Vec<u64>>>();
    wait::until("the nodes' disk reserves", wait::READY, || {
        let before = sizes()?;
        thread::sleep(RESERVE_QUIET);
        (sizes()? == before).then_some(())
    });
    servers
}

/// One that runs; dropping it stops it.
enum Server {
    Underpin(Servers),
    Redis(Redis),
}

impl Server {
    fn start(subject: Subject) -> Server {
        let syncing = ["--appendonly", "yes", "--appendfsync", "always"];
        match subject {
            Subject::Underpin => Server::Underpin(settled(Servers::start(1))),
            Subject::ThreeNodes => Server::Underpin(settled(Servers::start(3))),
            Subject::Redis => Server::Redis(Redis::start(&syncing)),
            Subject::Valkey => Server::Redis(valkey::start(&Site::Local, &[])),
        }
    }

    fn address(&self) -> SocketAddr {
        match self {
            Server::Underpin(servers) => servers.addresses()[cluster::leader(servers)],
            Server::Redis(redis) => redis.address,
        }
    }

    fn processes(&self) -> Vec<u32> {
        match self {
            Server::Underpin(servers) => servers.ids(),
            Server::Redis(redis) => vec![redis.process.id()],
        }
    }
}
