//! `underpin bench`: users measure their own cluster.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `workloads` | the requests, and the temporary data that they use |
//! | `load` | sending requests at the peak rate or on a schedule |
//! | `staleness` | how old the answers of each consistency level are |
//! | `report`, `plot` | tables, JSON, and the chart of latency against throughput |

mod load;
mod plot;
mod report;
mod staleness;
mod workloads;

use kit::cli::Session;
use kit::cli::report::{Exit, Failed, print, put, say};
use load::Curve;
use serde_json::json;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use workloads::Workload;

/// The flags of the command.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// What to measure [default: everything]
    #[arg(value_enum, value_name = "WORKLOAD")]
    workloads: Vec<Kind>,
    /// How long each step lasts
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// How many requests may be in flight, each on its own connection
    #[arg(long, value_name = "N", default_value_t = 32)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1024))]
    clients: u16,
    /// Send this many requests a second, and never the peak load. Commas separate several steps
    #[arg(long, value_name = "N", value_delimiter = ',')]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: Vec<u32>,
    /// The size of each value, message, file and row
    #[arg(long, value_name = "BYTES", default_value = "100", value_parser = size)]
    size: usize,
    /// The database or bucket for the temporary keys of the workload `keys`
    #[arg(long, value_name = "BUCKET", default_value = DATABASE)]
    bucket: String,
    /// The output format
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
}

/// The database that applications are least likely to use.
const DATABASE: &str = "15";
const SIZE_MAX: u64 = 512 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    Keys,
    Locks,
    Ids,
    Topics,
    Files,
    Sql,
    Staleness,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Table,
    Json,
}

fn size(text: &str) -> Result<usize, String> {
    let bytes = kit::cli::units::parse_size(text).filter(|bytes| *bytes <= SIZE_MAX);
    bytes.map(|bytes| bytes as usize).ok_or_else(|| "expected a size of at most 512KiB".into())
}

/// The cluster to measure.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "it holds a password")]
pub struct Target {
    /// How to reach its Redis listeners.
    pub redis: client::Options,
    /// Its HTTP listener.
    pub http: Arc<dyn Session>,
    /// Setting this ends the measurement early. The temporary data is still deleted.
    pub interrupted: Arc<AtomicBool>,
}

/// What all parts of one run share.
struct Run<'a> {
    args: &'a Args,
    target: &'a Target,
    /// The beginning of every temporary name. No other run has it.
    name: String,
}

impl Run<'_> {
    fn step_time(&self) -> Duration {
        Duration::from_secs(self.args.seconds)
    }

    fn is_interrupted(&self) -> bool {
        self.target.interrupted.load(Relaxed)
    }
}

/// Measures and prints. A workload that fails does not stop the others.
pub fn run(args: &Args, target: &Target) -> Result<(), Failed> {
    let ping = client::Command::read(["PING"]);
    client::Client::new(target.redis.clone()).call(&ping).map_err(Failed::call)?;
    let name = format!("bench{:012x}", RandomState::new().hash_one(0) >> 16);
    let run = Run { args, target, name };
    let (mut curves, mut levels, mut failure) = (Vec::new(), Vec::new(), None);
    let all = <Kind as clap::ValueEnum>::value_variants().iter();
    for kind in all.filter(|kind| args.workloads.is_empty() || args.workloads.contains(kind)) {
        let result = match workloads::of(*kind, &run) {
            _ if run.is_interrupted() => break,
            Some(workload) => measure(&run, &*workload, &mut curves),
            None => staleness::measure(&run).map(|measured| levels = measured),
        };
        if let Some(earlier) = result.err().and_then(|failed| failure.replace(failed)) {
            print(&earlier);
        }
    }
    match args.output {
        Output::Table if levels.is_empty() => {}
        Output::Table => put(report::staleness_text(&levels).trim_end())?,
        Output::Json => {
            let operations: Vec<_> = curves.iter().map(report::curve_json).collect();
            let levels: Vec<_> = levels.iter().map(report::staleness_json).collect();
            put(&json!({"operations": operations, "staleness": levels}).to_string())?;
        }
    }
    let interrupted = || Failed::new(Exit::No, "interrupted; the temporary data was deleted");
    failure.or_else(|| run.is_interrupted().then(interrupted)).map_or(Ok(()), Err)
}

fn measure(run: &Run, workload: &dyn Workload, curves: &mut Vec<Curve>) -> Result<(), Failed> {
    let measured = workload.prepare().and_then(|()| {
        for operation in workload.operations() {
            say(&format!("measuring {operation}"));
            let clients = (0..run.args.clients.into()).map(|it| workload.client(operation, it));
            let Some(curve) = load::curve(run, operation, clients.collect())? else { break };
            if run.args.output == Output::Table {
                put(&report::curve_text(&curve))?;
            }
            curves.push(curve);
        }
        Ok(())
    });
    let left = format!("delete what is named {}… by hand", run.name);
    let cleaned = workload.clean_up().map_err(|failed| failed.help(left));
    measured.and(cleaned)
}
