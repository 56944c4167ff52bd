//! Loads a table with a secondary index and drops it again, in Underpin and then in MySQL.

use super::Options;
use super::keys::random_bytes;
use super::node::Node;
use super::overwrites::WORK;
use super::page::{Goal, Page, mib};
use super::watch::until_idle;
use crate::machine;
use crate::op::Random;
use crate::sql::{connect, execute, expect, insert};
use mysql::Conn;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::mysql::MySql;

/// With its two numbers, a row has about 200 bytes.
const TEXT_BYTES: u64 = 188;
/// A dropped table's space must have returned after this time.
const AFTER_DROP: Duration = Duration::from_secs(60);

/// What a server spent until it was idle again.
#[derive(Clone, Copy)]
struct Cost {
    /// Until the last answer.
    seconds: f64,
    cpu_seconds: f64,
    written_bytes: u64,
}

/// Measures both servers with `count` rows. Their order changes with each round.
pub fn measure(options: &Options, count: u64, round: usize, page: &mut Page) -> io::Result<()> {
    let first = round.is_multiple_of(2).then(|| mysql(options, count, page)).transpose()?;
    let [load, drop] = underpin(options, count, page)?;
    let theirs = first.map_or_else(|| mysql(options, count, page), Ok)?;
    let written = load.written_bytes as f64 / theirs.written_bytes as f64;
    for (name, value, required, aim) in [
        ("the load's bytes written, over MySQL's", written, 1.5, 0.5),
        (
            "the load's processor time, over MySQL's",
            load.cpu_seconds / theirs.cpu_seconds,
            2.5,
            1.0,
        ),
        ("the processor time of `DROP TABLE`, s", drop.cpu_seconds, 20.0, 2.0),
        ("written for `DROP TABLE`, MiB", mib(drop.written_bytes), 1024.0, 205.0),
    ] {
        page.goal(Goal { name: format!("{count} rows: {name}"), required, aim: Some(aim) }, value);
    }
    Ok(())
}

/// Returns the costs of the load and of the drop.
fn underpin(options: &Options, count: u64, page: &mut Page) -> io::Result<[Cost; 2]> {
    let (node, column) = (Node::start(), format!("Underpin, {count} rows"));
    let mut conn = node.create_database()?;
    let load = load_table(options, node.process(), &mut conn, count)?;
    load.report("load", &column, page);
    for ((_, row), bytes) in WORK.iter().zip(node.metrics(WORK.map(|it| it.0))) {
        page.rows.add(&format!("load: {row}"), &column, bytes.map(mib));
    }
    page.rows.add("load: the table files afterwards, MiB", &column, Some(mib(node.table_bytes())));
    let mut left_bytes = 0;
    let drop = cost(options, node.process(), || {
        let seconds = timed(|| execute(&mut conn, "DROP TABLE t"))?;
        thread::sleep(AFTER_DROP);
        left_bytes = node.table_bytes();
        Ok(seconds)
    })?;
    drop.report("drop", &column, page);
    let left = "drop: the table files a minute later, with the binlog, MiB";
    page.rows.add(left, &column, Some(mib(left_bytes)));
    Ok([load, drop])
}

/// Returns the cost of the load.
fn mysql(options: &Options, count: u64, page: &mut Page) -> io::Result<Cost> {
    let (server, column) = (MySql::start(1), format!("MySQL, {count} rows"));
    let (mut conn, process) = (connect(server.address.port()), server.process.id());
    let memory = "SET GLOBAL innodb_buffer_pool_size = 1073741824";
    for statement in [memory, "CREATE DATABASE bench", "USE bench"] {
        execute(&mut conn, statement)?;
    }
    let load = load_table(options, process, &mut conn, count)?;
    load.report("load", &column, page);
    let drop = cost(options, process, || timed(|| execute(&mut conn, "DROP TABLE t")))?;
    drop.report("drop", &column, page);
    Ok(load)
}

fn load_table(options: &Options, process: u32, conn: &mut Conn, count: u64) -> io::Result<Cost> {
    execute(conn, "CREATE TABLE t (id BIGINT PRIMARY KEY, k INT, body VARCHAR(200), KEY (k))")?;
    let row = |id| {
        let letters = random_bytes(id, TEXT_BYTES).iter().map(|byte| char::from(b'a' + byte % 26));
        format!("{id}, {}, '{}'", Random::new(id).below(1 << 31), String::from_iter(letters))
    };
    let load = cost(options, process, || timed(|| insert(conn, "t", (1..=count).map(row))))?;
    let all = [count, count * (count + 1) / 2];
    expect(conn, "SELECT COUNT(*), SUM(id) FROM t FORCE INDEX (k) WHERE k >= 0", &all)?;
    Ok(load)
}

/// `work` returns how long its answers took.
fn cost(
    options: &Options,
    process: u32,
    work: impl FnOnce() -> io::Result<f64>,
) -> io::Result<Cost> {
    let written_before = until_idle(process, Duration::from_secs(1))?;
    let cpu_before = machine::cpu_seconds(&[process]);
    let seconds = work()?;
    let written_bytes = until_idle(process, options.quiet())? - written_before;
    Ok(Cost { seconds, cpu_seconds: machine::cpu_seconds(&[process]) - cpu_before, written_bytes })
}

fn timed(work: impl FnOnce() -> io::Result<()>) -> io::Result<f64> {
    let started = Instant::now();
    work().map(|()| started.elapsed().as_secs_f64())
}

impl Cost {
    fn report(self, what: &str, column: &str, page: &mut Page) {
        for (row, value) in [
            ("until the last answer, s", self.seconds),
            ("processor time until idle, s", self.cpu_seconds),
            ("written until idle, MiB", mib(self.written_bytes)),
        ] {
            page.rows.add(&format!("{what}: {row}"), column, Some(value));
        }
    }
}
