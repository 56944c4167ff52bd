//! A load like TPC-C on three nodes, beside three Galera nodes and one MySQL.
//!
//! The transactions, their mix and the consistency conditions follow the specification. The tables,
//! the data and the statements are our own, and clients do not pause, so the results cannot be
//! compared with published ones.

mod data;
mod terminal;

use super::client::expect;
use super::options::Orders as Options;
use super::shards;
use super::subject::{self, Comparison, Subject};
use crate::closed_loop::{self, Client, Speed};
use crate::op::Random;
use crate::{machine, run};
use data::Size;
use std::fmt::Write as _;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use terminal::{Counts, Terminal};

/// Each query counts the rows that violate one condition.
const CONDITIONS: &str = include_str!("conditions.sql");

/// Measures, checks every subject, and writes the table. It fails at the end if a check has failed.
pub fn run(options: &Options) -> io::Result<()> {
    let timed = &options.timed;
    let (folder, comparison) =
        (run::folder(&timed.out, &timed.name)?, Comparison::start(3, subject::CACHES, true)?);
    let (subjects, counts) = (&comparison.subjects, <[Counts; 3]>::default());
    let size = Size::new(options.warehouses as u64, options.size as u64);
    for subject in subjects {
        data::load(&mut subject.connect(0)?, size).map_err(|error| subject.blame(error))?;
        subject.catch_up()?;
        eprintln!("{} is loaded: ports {:?}", subject.system.name(), subject.ports);
    }
    subjects.iter().for_each(|subject| machine::wait_until_idle(&subject.processes));
    let rounds = subject::in_turns(timed.rounds, subjects.len(), |who| {
        let subject = &subjects[who];
        turn(subject, &counts[who], size, options).map_err(|error| subject.blame(error))
    })?;
    let mut page = introduction(options, size, shards::list(&comparison.ours)?.len());
    let mut failures = Vec::new();
    for (who, (subject, counts)) in subjects.iter().zip(&counts).enumerate() {
        let failed = check(subject, counts, size)?;
        let verdict = if failed.is_empty() { "all hold" } else { "**failed**" };
        let (name, cells) = (subject.system.name(), cells(&rounds, who, counts));
        let _ = writeln!(page, "| {name} | {cells} | {verdict} |");
        failures.extend(failed);
    }
    run::publish(&folder, page + "\n")?;
    if failures.is_empty() { Ok(()) } else { Err(io::Error::other(failures.join("\n\n"))) }
}

fn turn(subject: &Subject, counts: &Counts, size: Size, options: &Options) -> io::Result<Speed> {
    let earlier = counts.transactions.load(Relaxed);
    let mut clients: Vec<Client<'_>> = Vec::new();
    for number in 0..options.connections {
        let (conn, number) = (subject.connect(number)?, number as u64);
        let random = Random::new((earlier << 20) + 2 * number + 2);
        let mut terminal = Terminal { conn, random, warehouse: number % size.warehouses + 1, size };
        clients.push(Box::new(move || terminal.run_next(counts)));
    }
    let time = Duration::from_secs(options.timed.seconds as u64);
    let speed = closed_loop::measure(clients, time, &subject.processes)?;
    eprintln!("{}: {:.0} transactions a second", subject.system.name(), speed.rate);
    subject.settle();
    Ok(speed)
}

/// Checks the conditions, and that the tables have exactly what was acknowledged. Returns the failures.
fn check(subject: &Subject, counts: &Counts, size: Size) -> io::Result<Vec<String>> {
    subject.catch_up()?;
    let mut conn = subject.connect(0)?;
    let after = |count: &AtomicU64| size.all_customers() + count.load(Relaxed);
    let acknowledged = [
        ("SELECT COUNT(*) FROM orders", after(&counts.orders)),
        ("SELECT COUNT(*) FROM payments", after(&counts.payments)),
        ("SELECT SUM(deliveries) FROM customers", counts.deliveries.load(Relaxed)),
    ];
    let conditions = CONDITIONS.split_terminator(";\n").map(|query| (query.trim(), 0));
    let results = conditions.chain(acknowledged).map(|(it, value)| expect(&mut conn, it, &[value]));
    Ok(results.filter_map(Result::err).map(|error| subject.blame(error).to_string()).collect())
}

fn cells(rounds: &[Vec<Speed>], who: usize, counts: &Counts) -> String {
    let spread = |of: &dyn Fn(&[Speed]) -> f64| subject::spread(rounds, of);
    let share =
        |count: &AtomicU64| count.load(Relaxed) as f64 / counts.transactions.load(Relaxed) as f64;
    let rate = spread(&|it| it[who].rate);
    format!(
        "{rate:.0} | {} | {:.0} | {:.1} | {:.1} | {:.0} | {:.1}",
        spread(&|it| it[0].rate / it[who].rate),
        60.0 * rate.median * share(&counts.orders),
        spread(&|it| it[who].p50_ms).median,
        spread(&|it| it[who].p99_ms).median,
        spread(&|it| it[who].server_us).median,
        100.0 * share(&counts.retries),
    )
}

fn introduction(Options { timed, connections, .. }: &Options, size: Size, shards: usize) -> String {
    let Size { warehouses, items, customers } = size;
    format!(
        "# Orders\n\nThe five transactions of TPC-C run in its mix, with our own tables and data and \
         without pauses, so the results cannot be compared with published ones. There are \
         {warehouses} warehouses, {items} items, and {customers} customers in each district. \
         {connections} connections are assigned in turn to the warehouses, and in turn to the \
         nodes. Underpin and Galera have three nodes, and MySQL 8.4 is one server. All have 512 MiB \
         of cache, use REPEATABLE READ and flush their logs at commit. Shards of SQL in Underpin at \
         the end: {shards}.\n\nA transaction that meets a deadlock or fails Galera's certification \
         is tried again at once, and its latency includes that. Cells show the median \
         [lowest–highest] of {} rounds of {} s. The checks are the specification's twelve \
         consistency conditions, and that the tables hold exactly the acknowledged orders, payments \
         and deliveries.\n\n| system | transactions/s | Underpin's ratio to it | new orders a minute \
         | p50, ms | p99, ms | processor µs a transaction | retries in 100 transactions | checks |\n\
         |{}\n",
        timed.rounds,
        timed.seconds,
        " --- |".repeat(9)
    )
}
