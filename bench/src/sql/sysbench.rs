//! sysbench on one table of many shards, beside three Galera nodes and one MySQL.

use super::client::execute;
use super::options::Sysbench as Options;
use super::shards;
use super::subject::{self, Comparison, DATABASE, Subject};
use super::workloads::Workload;
use crate::options::Timed;
use crate::services::Rounds;
use crate::{closed_loop, machine, run};
use std::collections::BTreeMap;
use std::io;
use std::process::Command;
use underpin_e2e::sql::SqlServers;

#[derive(Clone, Copy)]
struct Speed {
    transactions_per_second: f64,
    server_us: f64,
    /// The part of that in the busiest thread.
    thread_us: f64,
}

/// Measures, and writes the table.
pub fn run(options: &Options) -> io::Result<()> {
    let Options { timed, rows, shards: parts, nodes, only, has_galera, caches, .. } = options;
    let folder = run::folder(&timed.out, &timed.name)?;
    let comparison = Comparison::start(*nodes as u16, *caches, *has_galera)?;
    let Comparison { ours, subjects, .. } = &comparison;
    load(ours, subjects, options)?;
    let line = |&workload: &Workload| -> io::Result<String> {
        let turn = |who: usize| measure(&subjects[who], workload, options);
        let cells = cells(&subject::in_turns(timed.rounds, subjects.len(), turn)?);
        let form = if workload.as_text { "text" } else { "prepared" };
        let (script, clients) = (workload.script, clients(workload, options));
        let line = format!("| `{script}` | {form} | {clients} | {cells} |\n");
        eprint!("{line}");
        Ok(line)
    };
    let lines = || only.iter().map(line).collect::<io::Result<String>>();
    let lines = match only.iter().any(|it| it.writes_everywhere()) {
        true => shards::expect_writes(ours, lines)?,
        false => lines()?,
    };
    let galera = match has_galera {
        true => " Galera has three nodes, and its reads may be stale, which is its default.",
        false => "",
    };
    let rows_part = caches.rows_mib.map_or_else(String::new, |mib| {
        format!(", of which Underpin gives {mib} MiB to `sql.row_cache_bytes`,")
    });
    let page = format!(
        "# SQL\n\nsysbench, with its clients spread over the nodes, runs on one table of \
         {rows} rows with uniform keys. Nodes of Underpin: {nodes}. MySQL 8.4 is one \
         server.{galera} Each node has {} MiB of cache{rows_part} and has read every row before. All flush \
         their logs at commit. Underpin and MySQL write a binlog.\n\nShards with equal parts of the \
         table's rows in Underpin: {parts}. Shards \
         of SQL at the end, including those of the secondary index and the binlog: {}.\n\nCells \
         show transactions per second, as the median [lowest–highest] of {} rounds. The servers' \
         processor time for each transaction includes the work that they put off. The last column \
         is the part of it in Underpin's busiest thread.\n\n\
         | workload | statements | clients | Underpin | MySQL | Galera | to MySQL | to Galera | µs \
         | µs over MySQL's | busiest thread, µs |\n|{}\n{lines}\n",
        caches.mib,
        shards::list(ours)?.len(),
        timed.rounds,
        " --- |".repeat(11)
    );
    run::publish(&folder, page)
}

/// Read-write transactions a second, beside one MySQL.
pub fn headline(timed: &Timed) -> io::Result<Rounds> {
    let options =
        Options { timed: timed.clone(), ..Options::parse(&[]).map_err(io::Error::other)? };
    let comparison = Comparison::start(options.nodes as u16, options.caches, false)?;
    let Comparison { ours, subjects, .. } = &comparison;
    load(ours, subjects, &options)?;
    closed_loop::in_turns(timed.rounds, |ours| {
        let subject = &subjects[usize::from(!ours)];
        let speed = measure(subject, Workload::READ_WRITE, &options)?;
        Ok(speed.transactions_per_second)
    })
}

/// Splits Underpin's shards, fills the table in each subject, and warms the caches.
fn load(ours: &SqlServers, subjects: &[Subject], options: &Options) -> io::Result<()> {
    shards::split(ours, &borders(options));
    // Point selects never read the secondary index.
    let only_reads = !options.only.iter().any(|it| it.writes());
    for subject in subjects {
        let mut prepare = sysbench(Workload::READ_WRITE, &subject.ports[..1], options.rows);
        output(prepare.args(only_reads.then_some("--create_secondary=off")).arg("prepare"))?;
        subject.catch_up()?;
    }
    for subject in subjects {
        subject.settle();
        warm(subject, options.rows, !only_reads)?;
    }
    Ok(())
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

/// Reads every row by its key on every node, which brings it into the node's caches. Underpin caches
/// ranges apart from rows, so for workloads that may read `ranges` it is read in a range too.
pub fn warm(subject: &Subject, rows: usize, ranges: bool) -> io::Result<()> {
    for node in 0..subject.ports.len() {
        let mut conn = subject.connect(node)?;
        for first in (1..=rows).step_by(1_000) {
            let ids = Vec::from_iter((first..first + 1_000).map(|id| id.to_string())).join(",");
            execute(&mut conn, &format!("SELECT MAX(c) FROM sbtest1 WHERE id IN ({ids})"))?;
            if ranges {
                let range = format!("BETWEEN {first} AND {}", first + 999);
                execute(&mut conn, &format!("SELECT MAX(c) FROM sbtest1 WHERE id {range}"))?;
            }
        }
    }
    Ok(())
}

fn cells(rounds: &[Vec<Speed>]) -> String {
    let count = rounds.first().map_or(0, Vec::len);
    let spread = |of: &dyn Fn(&[Speed]) -> f64| subject::spread(rounds, of);
    let rate = |round: &[Speed], who: usize| round[who].transactions_per_second;
    let cell = |who, of: &dyn Fn(usize) -> String| if who < count { of(who) } else { "–".into() };
    let rates = [0, 1, 2].map(|it| cell(it, &|who| format!("{:.0}", spread(&|it| rate(it, who)))));
    let ratio = |who| spread(&|it| rate(it, 0) / rate(it, who)).to_string();
    let ratios = [1, 2].map(|who| cell(who, &ratio));
    let costs = (0..count).map(|who| format!("{:.0}", spread(&|it| it[who].server_us).median));
    let (over, thread) =
        (spread(&|it| it[0].server_us / it[1].server_us), spread(&|it| it[0].thread_us));
    let (rates, ratios) = (rates.join(" | "), ratios.join(" | "));
    let costs = Vec::from_iter(costs).join(", ");
    format!("{rates} | {ratios} | {costs} | {over} | {:.0}", thread.median)
}

fn clients(workload: Workload, options: &Options) -> usize {
    if workload.is_alone { 1 } else { options.connections }
}

/// Runs a workload for a second to warm the caches, and then for the measured time. The work that
/// the first second has put off is counted too.
fn measure(subject: &Subject, workload: Workload, options: &Options) -> io::Result<Speed> {
    let run = |seconds: usize| {
        let limits =
            [format!("--threads={}", clients(workload, options)), format!("--time={seconds}")];
        output(sysbench(workload, &subject.ports, options.rows).args(limits).arg("run"))
    };
    run(1)?;
    let threads =
        || BTreeMap::from_iter(subject.processes.iter().flat_map(|it| machine::cpu_by_thread(*it)));
    let (before, threads_before) = (machine::cpu_seconds(&subject.processes), threads());
    let report = run(options.timed.seconds)?;
    if workload.writes() {
        subject.settle();
    }
    let cpu = machine::cpu_seconds(&subject.processes) - before;
    let used = threads()
        .into_iter()
        .map(|(id, (_, ns))| ns - threads_before.get(&id).map_or(0, |it| it.1));
    let busiest = used.fold(0, u64::max) as f64 / 1e9;
    let (count, transactions_per_second) = transactions(&report)
        .ok_or_else(|| io::Error::other(format!("sysbench reported no transactions: {report}")))?;
    Ok(Speed {
        transactions_per_second,
        server_us: cpu * 1e6 / count,
        thread_us: busiest * 1e6 / count,
    })
}

/// The count and the rate in a line such as `transactions: 300 (99.50 per sec.)`.
fn transactions(report: &str) -> Option<(f64, f64)> {
    let mut words = report.split_once("transactions:")?.1.split_whitespace();
    Some((words.next()?.parse().ok()?, words.next()?.strip_prefix('(')?.parse().ok()?))
}

/// The command for a workload on a table of so many rows. It lacks the last word, such as `run`.
pub fn sysbench(workload: Workload, ports: &[u16], rows: usize) -> Command {
    let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(",");
    let mut command = Command::new("sysbench");
    command.args([
        workload.script,
        "--mysql-host=127.0.0.1",
        "--mysql-user=root",
        "--rand-type=uniform",
    ]);
    command.args([format!("--mysql-port={ports}"), format!("--mysql-db={DATABASE}")]);
    command.args(["--tables=1", &format!("--table-size={rows}")]);
    command.args(workload.as_text.then_some("--db-ps-mode=disable"));
    command
}

/// Runs a command that must succeed, and returns all that it has printed.
pub fn output(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match output.status.success() {
        true => Ok(text),
        false => Err(io::Error::other(format!("{command:?} failed: {text}"))),
    }
}
