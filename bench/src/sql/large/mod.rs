//! Large statements on one node beside one MySQL: their processor time and memory, and what an
//! UPDATE of a whole table does to small commits.

mod statements;

pub use statements::Kind;

use super::client::{execute, expect, insert};
use super::options::Large as Options;
use super::subject::{Subject, System};
use super::{CACHE, paced};
use crate::closed_loop::Client;
use crate::histogram::Histogram;
use crate::{machine, run};
use mysql::Conn;
use statements::Statement;
use std::fmt::Write as _;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::cluster;
use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;

/// The small commits of a second, and the connections that send them.
const SMALL_RATE: usize = 100;
const SMALL_CONNECTIONS: usize = 8;

/// What one statement cost one server.
struct Cost {
    /// Until the answer.
    seconds: f64,
    /// The processor time until the answer.
    cpu_seconds: f64,
    /// The processor time until the server was idle again, if that was awaited.
    cpu_seconds_in_all: Option<f64>,
    /// By how much the peak exceeded the memory before the statement.
    growth_bytes: u64,
    /// The latencies of small commits, alone and beside the statement.
    small: Option<[Histogram; 2]>,
}

/// Measures each statement on fresh servers, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.timed.out, &options.timed.name)?;
    let quiet = Duration::from_secs(options.timed.seconds as u64);
    cluster::use_all_memory();
    let (mut costs, mut latencies) = (String::new(), String::new());
    for statement in (0..options.timed.rounds).flat_map(|_| statements(options)) {
        let on = |it: Subject| measure(&it, statement, quiet).map_err(|error| it.blame(error));
        let ours = on(Subject::underpin(&SqlServers::start_with(1, CACHE))?)?;
        let theirs = on(Subject::mysql(&MySql::start(1))?)?;
        let line = cost_line(statement, [&ours, &theirs]);
        let small = latency_line(System::Underpin, statement, &ours)
            + &latency_line(System::MySql, statement, &theirs);
        eprint!("{line}{small}");
        costs += &line;
        latencies += &small;
    }
    run::publish(&folder, page(&costs, &latencies))
}

fn statements(options: &Options) -> Vec<Statement> {
    let of_kind =
        |&kind: &Kind| options.rows.iter().map(move |&rows| Statement { kind, rows: rows as u64 });
    options.only.iter().flat_map(of_kind).collect()
}

fn measure(subject: &Subject, statement: Statement, quiet: Duration) -> io::Result<Cost> {
    let (mut conn, processes) = (subject.connect(0)?, &subject.processes);
    statement.prepare(&mut conn)?;
    machine::wait_until_idle(processes);
    machine::reset_peak_memory(processes)?;
    let memory: u64 = machine::memory(processes).iter().sum();
    let mut cost = match statement.kind {
        Kind::Update => beside_small_commits(subject, &mut conn, statement, quiet)?,
        _ => alone(subject, &mut conn, statement)?,
    };
    let answered = machine::cpu_seconds(processes);
    match statement.kind {
        Kind::Load | Kind::Insert | Kind::Index => machine::wait_until_idle(processes),
        Kind::Update => subject.clean_up(),
        // An idle server would use as much time during the wait as the statement has.
        Kind::Correlated => {}
    }
    let in_all = cost.cpu_seconds + machine::cpu_seconds(processes) - answered;
    cost.cpu_seconds_in_all = (statement.kind != Kind::Correlated).then_some(in_all);
    cost.growth_bytes = machine::peak_memory(processes).iter().sum::<u64>().saturating_sub(memory);
    statement.check(&mut conn).map(|()| cost)
}

/// The times until the answer.
fn alone(subject: &Subject, conn: &mut Conn, statement: Statement) -> io::Result<Cost> {
    let (began, before) = (Instant::now(), machine::cpu_seconds(&subject.processes));
    execute(conn, statement.kind.text())?;
    let seconds = began.elapsed().as_secs_f64();
    let cpu_seconds = machine::cpu_seconds(&subject.processes) - before;
    Ok(Cost { seconds, cpu_seconds, cpu_seconds_in_all: None, growth_bytes: 0, small: None })
}

/// The same, less the processor time that the small commits take in as long a quiet time.
fn beside_small_commits(
    subject: &Subject,
    conn: &mut Conn,
    statement: Statement,
    quiet: Duration,
) -> io::Result<Cost> {
    execute(conn, "CREATE TABLE small (id INT PRIMARY KEY, n INT NOT NULL)")?;
    insert(conn, "small", (0..SMALL_CONNECTIONS).map(|id| format!("{id}, 0")))?;
    let client = |id| -> io::Result<Client<'static>> {
        let (mut conn, text) =
            (subject.connect(id)?, format!("UPDATE small SET n = n + 1 WHERE id = {id}"));
        execute(&mut conn, &text)?;
        Ok(Box::new(move || execute(&mut conn, &text)))
    };
    let mut clients = (0..SMALL_CONNECTIONS).map(client).collect::<io::Result<Vec<_>>>()?;
    let (busy_share, before) = paced::during(&mut clients, SMALL_RATE, || {
        let before = machine::cpu_seconds(&subject.processes);
        thread::sleep(quiet);
        Ok((machine::cpu_seconds(&subject.processes) - before) / quiet.as_secs_f64())
    })?;
    let (mut cost, during) =
        paced::during(&mut clients, SMALL_RATE, || alone(subject, conn, statement))?;
    let commits = SMALL_CONNECTIONS as u64 + before.count() + during.count();
    expect(conn, "SELECT SUM(n) FROM small", &[commits])?;
    cost.cpu_seconds -= busy_share * cost.seconds;
    cost.small = Some([before, during]);
    Ok(cost)
}

fn cost_line(Statement { kind, rows }: Statement, costs: [&Cost; 2]) -> String {
    let compared = |seconds: [Option<f64>; 2]| match seconds {
        [Some(ours), Some(theirs)] => format!("{ours:.2}, {theirs:.2} | {:.1}", ours / theirs),
        _ => "– | –".into(),
    };
    format!(
        "| `{}` | {rows} | {} | {} | {} | {} |\n",
        kind.text(),
        costs.map(|it| format!("{:.2}", it.seconds)).join(", "),
        compared(costs.map(|it| Some(it.cpu_seconds))),
        compared(costs.map(|it| it.cpu_seconds_in_all)),
        costs.map(|it| (it.growth_bytes >> 20).to_string()).join(", "),
    )
}

fn latency_line(system: System, statement: Statement, cost: &Cost) -> String {
    let Some([quiet, during]) = &cost.small else { return String::new() };
    let ms = |latencies: &Histogram, percent| latencies.percentile(percent) as f64 / 1e3;
    let (quiet_p99, p99, longest) = (ms(quiet, 99.0), ms(during, 99.0), ms(during, 100.0));
    format!(
        "| {} | {} | {quiet_p99:.1} | {} | {p99:.1} | {:.1} | {longest:.1} | {:.1} |\n",
        system.name(),
        statement.rows,
        during.count(),
        p99 / quiet_p99,
        longest / quiet_p99,
    )
}

fn page(costs: &str, latencies: &str) -> String {
    let mut page = format!(
        "# Large SQL statements\n\nEach statement runs on a fresh node of Underpin, and then on a \
         fresh MySQL 8.4. Both have 512 MiB of cache, flush their logs at commit and write a \
         binlog. A row of `plain` or `indexed` has about 70 bytes, and `indexed` has two secondary \
         indexes. `b` has two rows for each row of `a`, and an index on its column `a`. All \
         results had the expected counts and sums.\n\nA pair of figures is Underpin's and MySQL's. \
         The processor time is counted until the answer, and again until the server is idle, which \
         includes flushes, compactions and the deletion of old versions. The growth of memory is \
         the peak less the resident memory before the statement, and includes caches that fill.\n\n\
         | statement | rows | elapsed, s | processor until the answer, s | ratio | processor until \
         idle, s | ratio | growth of memory, MiB |\n|{}\n{costs}\n",
        " --- |".repeat(8)
    );
    if !latencies.is_empty() {
        let _ = writeln!(
            page,
            "## Small commits during the UPDATE\n\n{SMALL_CONNECTIONS} connections together change \
             {SMALL_RATE} single rows of another table a second, first alone and then during the \
             UPDATE of `indexed`. Latency counts from when a commit was due. The processor time that \
             these commits take alone is subtracted from the UPDATE's above.\n\n\
             | server | rows | quiet p99, ms | commits during the UPDATE | their p99, ms | to the quiet \
             p99 | their maximum, ms | to the quiet p99 |\n|{}\n{latencies}",
            " --- |".repeat(8)
        );
    }
    page
}
