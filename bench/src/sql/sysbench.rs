//! sysbench on one table of many shards and three nodes, beside three Galera nodes and one MySQL.

use super::client::execute;
use super::options::Sysbench as Options;
use super::shards;
use super::subject::{self, Comparison, DATABASE, Subject};
use crate::{machine, run};
use std::io;
use std::process::Command;

const WORKLOADS: [&str; 4] =
    ["oltp_point_select", "oltp_read_write", "oltp_update_non_index", "oltp_insert"];

#[derive(Clone, Copy)]
struct Speed {
    transactions_per_second: f64,
    server_us: f64,
}

/// Measures, and writes the table.
pub fn run(options: &Options) -> io::Result<()> {
    let Options { timed, rows, shards: parts, connections } = options;
    let (folder, comparison) = (run::folder(&timed.out, &timed.name)?, Comparison::start()?);
    let Comparison { ours, subjects, .. } = &comparison;
    shards::split(ours, &borders(options));
    for subject in subjects {
        output(sysbench("oltp_read_write", &subject.ports[..1], options).arg("prepare"))?;
        subject.catch_up()?;
        warm(subject, *rows)?;
    }
    let line = |workload: &str| -> io::Result<String> {
        let turn = |who: usize| measure(&subjects[who], workload, options);
        let line =
            format!("| `{workload}` | {} |\n", cells(&subject::in_turns(timed.rounds, turn)?));
        eprint!("{line}");
        Ok(line)
    };
    let lines: String = shards::expect_writes(ours, || WORKLOADS.into_iter().map(line).collect())?;
    let page = format!(
        "# SQL\n\nsysbench with {connections} connections, spread over the nodes, on one table of \
         {rows} rows with uniform keys. Underpin and Galera have three nodes, and MySQL 8.4 is one \
         server. Each node has 512 MiB of cache and has read every row before. All flush their \
         logs at commit. Underpin and MySQL write a binlog. Galera's reads may be stale, which is \
         its default.\n\nShards with equal parts of the table's rows in Underpin: {parts}. Shards \
         of SQL at the end, including those of the secondary index and the binlog: {}.\n\nCells \
         show transactions per second, as the median [lowest–highest] of {} rounds. The last \
         column is the servers' processor time for each transaction.\n\n\
         | workload | Underpin | Galera | MySQL | to Galera | to MySQL | µs |\n|{}\n{lines}\n",
        shards::list(ours)?.len(),
        timed.rounds,
        " --- |".repeat(7)
    );
    run::publish(&folder, page)
}

/// The keys that divide the rows evenly, and part them from the index and from all other data.
fn borders(&Options { rows, shards: parts, .. }: &Options) -> Vec<Vec<u8>> {
    let first_row = |part: usize| shards::row_key(1, (part * rows / parts + 1) as u64);
    let mut keys = Vec::from_iter((1..parts).map(first_row));
    if parts > 1 {
        keys.extend([shards::index_key(1, 1), shards::RECORDS.into()]);
    }
    keys
}

/// Reads every row by its key on every node, which brings it into the node's caches.
fn warm(subject: &Subject, rows: usize) -> io::Result<()> {
    for node in 0..subject.ports.len() {
        let mut conn = subject.connect(node)?;
        for first in (1..=rows).step_by(1_000) {
            let ids = Vec::from_iter((first..first + 1_000).map(|id| id.to_string())).join(",");
            execute(&mut conn, &format!("SELECT MAX(c) FROM sbtest1 WHERE id IN ({ids})"))?;
        }
    }
    Ok(())
}

fn cells(rounds: &[Vec<Speed>]) -> String {
    let spread = |of: &dyn Fn(&[Speed]) -> f64| subject::spread(rounds, of);
    let rate = |round: &[Speed], who: usize| round[who].transactions_per_second;
    let rates = [0, 1, 2].map(|who| format!("{:.0}", spread(&|it| rate(it, who))));
    let ratios = [1, 2].map(|who| spread(&|it| rate(it, 0) / rate(it, who)).to_string());
    let costs = [0, 1, 2].map(|who| format!("{:.0}", spread(&|it| it[who].server_us).median));
    format!("{} | {} | {}", rates.join(" | "), ratios.join(" | "), costs.join(", "))
}

/// Runs a workload for a second to warm the caches, and then for the measured time.
fn measure(subject: &Subject, workload: &str, options: &Options) -> io::Result<Speed> {
    let run = |seconds: usize| {
        let limits = [format!("--threads={}", options.connections), format!("--time={seconds}")];
        output(sysbench(workload, &subject.ports, options).args(limits).arg("run"))
    };
    run(1)?;
    let before = machine::cpu_seconds(&subject.processes);
    let report = run(options.timed.seconds)?;
    let cpu = machine::cpu_seconds(&subject.processes) - before;
    let (count, transactions_per_second) = transactions(&report)
        .ok_or_else(|| io::Error::other(format!("sysbench reported no transactions: {report}")))?;
    Ok(Speed { transactions_per_second, server_us: cpu * 1e6 / count })
}

/// The count and the rate in a line such as `transactions: 300 (99.50 per sec.)`.
fn transactions(report: &str) -> Option<(f64, f64)> {
    let mut words = report.split_once("transactions:")?.1.split_whitespace();
    Some((words.next()?.parse().ok()?, words.next()?.strip_prefix('(')?.parse().ok()?))
}

fn sysbench(workload: &str, ports: &[u16], options: &Options) -> Command {
    let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(",");
    let mut command = Command::new("sysbench");
    command.args([workload, "--mysql-host=127.0.0.1", "--mysql-user=root", "--rand-type=uniform"]);
    command.args([format!("--mysql-port={ports}"), format!("--mysql-db={DATABASE}")]);
    command.args(["--tables=1", &format!("--table-size={}", options.rows)]);
    command
}

fn output(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match output.status.success() {
        true => Ok(text),
        false => Err(io::Error::other(format!("{command:?} failed: {text}"))),
    }
}
