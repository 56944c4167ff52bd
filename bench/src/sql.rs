//! sysbench on three nodes, beside three Galera nodes and beside one MySQL.

use crate::options::Timed as Options;
use crate::servers::galera::Galera;
use crate::spread::Spread;
use crate::{machine, run};
use std::fmt::Write as _;
use std::io;
use std::process::Command;
use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

const WORKLOADS: [&str; 4] =
    ["oltp_point_select", "oltp_read_write", "oltp_update_non_index", "oltp_insert"];
const TABLES: usize = 4;
const ROWS: usize = 25_000;
const CONNECTIONS: usize = 24;
/// Gives Underpin as much cache as the benchmarks give MySQL and Galera.
pub const CACHE: &str = "\n[storage]\nrow_cache_bytes = \"512 MiB\"\n";

/// One system: where it takes clients, and its processes.
struct Subject {
    ports: Vec<u16>,
    processes: Vec<u32>,
}

#[derive(Clone, Copy, Default)]
struct Speed {
    transactions_per_second: f64,
    server_us: f64,
}

/// Measures, and writes the table.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let (ours, galera, mysql) =
        (SqlServers::start_with(3, CACHE), Galera::start(), MySql::start(1));
    let subjects = [
        Subject { ports: ours.ports.clone().collect(), processes: ours.servers.ids() },
        Subject {
            ports: galera.ports.clone(),
            processes: galera.processes.iter().map(|it| it.id()).collect(),
        },
        Subject { ports: vec![mysql.address.port()], processes: vec![mysql.process.id()] },
    ];
    let cache = "SET GLOBAL innodb_buffer_pool_size = 536870912";
    let tune = || MySql::tool("mysql", mysql.address, &["-e", cache]).output().ok();
    wait::until("MySQL", wait::READY, || tune().filter(|it| it.status.success()));
    for subject in &subjects {
        query(subject.ports[0], "CREATE DATABASE sbtest")?;
        output(sysbench("oltp_read_write", &subject.ports[..1]).arg("prepare"))?;
    }
    subjects.iter().flat_map(|subject| &subject.ports).try_for_each(|port| warm(*port))?;
    let mut page = format!(
        "# SQL\n\nsysbench with {CONNECTIONS} connections, spread over the nodes, on {TABLES} tables \
         of {ROWS} rows with uniform keys. Underpin and Galera have three nodes, and MySQL 8.4 is one \
         server. Each node has 512 MiB of cache and has read every row before. All flush their \
         logs at commit. Underpin and MySQL write a binlog. Galera's reads \
         may be stale, which is its default. Cells show transactions per second, as the median \
         [lowest–highest] of {} rounds. The last column is the servers' processor time for each \
         transaction.\n\n| workload | Underpin | Galera | MySQL | to Galera | to MySQL | µs |\n|{}\n",
        options.rounds,
        " --- |".repeat(7)
    );
    for workload in WORKLOADS {
        let mut rounds = vec![[Speed::default(); 3]; options.rounds];
        for (number, round) in rounds.iter_mut().enumerate() {
            for who in (0..3).map(|turn| (number + turn) % 3) {
                round[who] = measure(&subjects[who], workload, options.seconds)?;
            }
        }
        let _ = writeln!(page, "| `{workload}` | {} |", cells(&rounds));
    }
    page.push('\n');
    run::publish(&folder, page)
}

/// Reads every row by its key, which brings it into the node's caches.
fn warm(port: u16) -> io::Result<()> {
    for first in (1..=ROWS).step_by(1_000) {
        let ids = Vec::from_iter((first..first + 1_000).map(|id| id.to_string())).join(",");
        let read = |table| format!("SELECT MAX(c) FROM sbtest.sbtest{table} WHERE id IN ({ids});");
        query(port, &String::from_iter((1..=TABLES).map(read)))?;
    }
    Ok(())
}

fn query(port: u16, statement: &str) -> io::Result<String> {
    let mut client = Command::new("mariadb");
    output(client.args([
        "--no-defaults",
        "-h127.0.0.1",
        "-uroot",
        &format!("-P{port}"),
        "-e",
        statement,
    ]))
}

fn cells(rounds: &[[Speed; 3]]) -> String {
    let spread =
        |of: &dyn Fn(&[Speed; 3]) -> f64| Spread::of(rounds.iter().map(of)).unwrap_or_default();
    let rate = |round: &[Speed; 3], who: usize| round[who].transactions_per_second;
    let rates = [0, 1, 2].map(|who| format!("{:.0}", spread(&|it| rate(it, who))));
    let ratios = [1, 2].map(|who| spread(&|it| rate(it, 0) / rate(it, who)).to_string());
    let costs = [0, 1, 2].map(|who| format!("{:.0}", spread(&|it| it[who].server_us).median));
    format!("{} | {} | {}", rates.join(" | "), ratios.join(" | "), costs.join(", "))
}

/// Runs a workload for a second to warm the caches, and then for `seconds`.
fn measure(subject: &Subject, workload: &str, seconds: usize) -> io::Result<Speed> {
    let run = |seconds: usize| {
        let limits = [format!("--threads={CONNECTIONS}"), format!("--time={seconds}")];
        output(sysbench(workload, &subject.ports).args(limits).arg("run"))
    };
    run(1)?;
    let before = machine::cpu_seconds(&subject.processes);
    let report = run(seconds)?;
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

fn sysbench(workload: &str, ports: &[u16]) -> Command {
    let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(",");
    let mut command = Command::new("sysbench");
    command.args([workload, "--mysql-host=127.0.0.1", "--mysql-user=root", "--rand-type=uniform"]);
    command.arg(format!("--mysql-port={ports}"));
    command.args([format!("--tables={TABLES}"), format!("--table-size={ROWS}")]);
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
