//! `underpin multicast`: compares direct sending, flooding and Plumtree on a simulated cluster.

use algorithms::multicast::simulate::{DETECTION_NS, Method, Scenario, Series, simulate};
use base::time::{MILLISECOND, SECOND};
use clap::{CommandFactory, value_parser};
use kit::cli::Command;
use kit::cli::report::{Exit, Failed, put};
use kit::cli::table::Table;

pub(crate) const COMMAND: Command = Command {
    grammar: Args::command,
    connects: false,
    run: |matches, _| run(&crate::parse(matches)?),
};

/// Nodes times messages. Every simulated node retains every message, so this bounds the memory.
const DELIVERIES_MAX: u64 = 1_000_000;
const METHODS: [(Method, &str); 3] =
    [(Method::Direct, "direct"), (Method::Flooding, "flooding"), (Method::Tree, "tree")];

/// Compare three ways to send a message to all nodes: directly, by flooding, and over a tree
///
/// Simulates a cluster whose links take 10 to 50 ms and whose nodes send 1 Gbit/s. One node
/// publishes a series of messages, and a second series just after some nodes have failed. Nothing
/// is sent anywhere.
#[derive(Debug, clap::Parser)]
#[command(name = "multicast")]
pub struct Args {
    /// How many nodes there are
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(2..=200_000))]
    nodes: u64,
    /// How many messages are in each series; there are 20 a second
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(1..=1_000))]
    messages: u64,
    /// The size of a message in bytes
    #[arg(long, default_value_t = 4_096, value_parser = value_parser!(u32).range(..=1 << 20))]
    size: u32,
    /// The percentage of the nodes that fail at once
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u64).range(..=99))]
    fail: u64,
    /// The seed for the delays and for which nodes fail
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Runs the command.
pub fn run(args: &Args) -> Result<(), Failed> {
    let &Args { nodes, messages, size, fail, seed } = args;
    if nodes * messages > DELIVERIES_MAX {
        let what = format!("{nodes} nodes times {messages} messages exceeds {DELIVERIES_MAX}");
        let most = DELIVERIES_MAX / nodes;
        return Err(Failed::new(Exit::Usage, what).help(format!("use --messages {most} or fewer")));
    }
    let scenario =
        Scenario { nodes, messages, payload_bytes: size as usize, fail_percent: fail, seed };
    let results = METHODS.map(|(method, _)| simulate(method, scenario));
    put(&format!("{nodes} nodes, {messages} messages of {size} bytes. Counts are per message.\n"))?;
    put(table(results.map(|it| it[0]), messages).text().trim_end())?;
    if fail > 0 {
        let seconds = DETECTION_NS / SECOND;
        put(&format!("\n{fail} % fail at once, and leave the member list {seconds} s later.\n"))?;
        put(table(results.map(|it| it[1]), messages).text().trim_end())?;
    }
    Ok(())
}

fn table(results: [Series; 3], messages: u64) -> Table {
    let headings =
        ["method", "missed", "payloads", "redundant", "control", "publisher sends", "slowest"];
    let mut table = Table::new(headings);
    for ((_, name), series) in METHODS.into_iter().zip(results) {
        let redundant = series.payloads.saturating_sub(series.delivered) as f64;
        table.row([
            name.to_owned(),
            format!("{:.1}", (series.expected - series.delivered) as f64 / messages as f64),
            (series.payloads / messages).to_string(),
            format!("{:.1} %", 100.0 * redundant / series.payloads.max(1) as f64),
            (series.control / messages).to_string(),
            format!("{:.1} kB", (series.publisher_bytes / messages) as f64 / 1_000.0),
            format!("{} ms", series.slowest_ns / MILLISECOND),
        ]);
    }
    table
}
