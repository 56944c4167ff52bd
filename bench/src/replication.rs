//! Underpin as a replica of MySQL beside MySQL's own replica: how fast each applies a backlog, and
//! how long a commit takes to reach it.

use crate::options::Timed as Options;
use crate::spread::Spread;
use crate::sql::{CACHE, connect};
use crate::{machine, run};
use mysql::Conn;
use mysql::prelude::Queryable;
use std::fmt::Write as _;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::files::succeed;
use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

const NAMES: [&str; 3] = ["MySQL 8.4", "Underpin, 1 node", "Underpin, 3 nodes"];
const TABLES: usize = 4;
const ROWS: usize = 25_000;
/// The transactions of a backlog for each of `--seconds`.
const BACKLOG: usize = 4_000;
const COMMITS: usize = 200;
const PATIENCE: Duration = Duration::from_secs(120);

/// For each replica, the transactions per second and the processor microseconds of each.
type Round = [(f64, f64); 3];

struct Server {
    port: u16,
    processes: Vec<u32>,
    conn: Conn,
}

/// Measures, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let page = measure(options).map_err(io::Error::other)?;
    run::publish(&folder, page)
}

fn measure(options: &Options) -> mysql::Result<String> {
    let (first, second) = (MySql::start(1), MySql::start(2));
    let (one, three) = (SqlServers::start_with(1, CACHE), SqlServers::start_with(3, CACHE));
    let mysql = |it: &MySql| Server::connect(it.address.port(), vec![it.process.id()]);
    let ours = |it: &SqlServers| Server::connect(it.ports.start, it.servers.ids());
    let (mut source, mut replicas) = (mysql(&first), [mysql(&second), ours(&one), ours(&three)]);
    // The source only makes the backlog, and the replica's cache is to hold all data.
    source.conn.query_drop("SET GLOBAL sync_binlog = 0, innodb_flush_log_at_trx_commit = 0")?;
    replicas[0].conn.query_drop(
        "SET GLOBAL innodb_buffer_pool_size = 536870912, innodb_redo_log_capacity = 536870912",
    )?;
    source
        .conn
        .query_drop("CREATE DATABASE sbtest; CREATE TABLE sbtest.beat (id INT PRIMARY KEY)")?;
    succeed(sysbench(source.port).arg("prepare"));
    for replica in &mut replicas {
        replica.point_to(source.port)?;
        replica.catch_up(&mut source)?;
        replica.wait_for_indexes();
    }
    let (count, mut rounds) = (BACKLOG * options.seconds, Vec::new());
    for number in 0..options.rounds {
        let events = format!("--events={count}");
        succeed(sysbench(source.port).args(["--threads=16", "--time=0", &events, "run"]));
        let mut round = Round::default();
        for who in (0..3).map(|turn| (number + turn) % 3) {
            let (seconds, cpu) = replicas[who].catch_up(&mut source)?;
            round[who] = (count as f64 / seconds, cpu * 1e6 / count as f64);
        }
        eprintln!("round {number}: {round:.0?}");
        rounds.push(round);
    }
    let mut page = format!(
        "# Replication\n\nOne MySQL is the source of all three replicas, which run one at a time. \
         All have 512 MiB of cache, sync their commits and write a binlog of their own. MySQL's has \
         its default of four workers.\n\nA backlog is {count} transactions of sysbench's `oltp_write_only` from 16 \
         connections, on {TABLES} tables of {ROWS} rows with uniform keys. Its time runs from \
         `START REPLICA` until all are applied. Cells show the median [lowest–highest] of {} \
         rounds.\n\nThe delay runs from the source's answer to a commit until a client of the \
         replica has read its row, over {COMMITS} commits.\n\n\
         | replica | transactions/s | to MySQL | CPU, µs per transaction | median delay, ms | \
         p99, ms |\n|{}\n",
        options.rounds,
        " --- |".repeat(6)
    );
    for (who, replica) in replicas.iter_mut().enumerate() {
        let spread =
            |of: &dyn Fn(&Round) -> f64| Spread::of(rounds.iter().map(of)).unwrap_or_default();
        let (rate, ratio) = (spread(&|it| it[who].0), spread(&|it| it[who].0 / it[0].0));
        let (name, cpu) = (NAMES[who], spread(&|it| it[who].1).median);
        let [median, p99] = replica.delay(&mut source)?;
        let _ =
            writeln!(page, "| {name} | {rate:.0} | {ratio} | {cpu:.0} | {median:.1} | {p99:.1} |");
    }
    let [mysql, _, three] = &mut replicas;
    three.catch_up(&mut source)?;
    mysql.catch_up(&mut source)?;
    three.conn.query_drop("RESET REPLICA ALL; SET GLOBAL read_only = OFF")?;
    mysql.point_to(three.port)?;
    let [median, p99] = mysql.delay(three)?;
    let _ = writeln!(
        page,
        "\nAfter a switchover, a commit on the three nodes reaches MySQL in {median:.1} ms (p99: \
         {p99:.1} ms).\n"
    );
    Ok(page)
}

impl Server {
    fn connect(port: u16, processes: Vec<u32>) -> Server {
        Server { port, processes, conn: connect(port) }
    }

    fn point_to(&mut self, port: u16) -> mysql::Result<()> {
        self.conn.query_drop(format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
             SOURCE_USER = 'root', SOURCE_AUTO_POSITION = 1"
        ))
    }

    /// Underpin counts a `CREATE INDEX` as applied when the build has begun.
    fn wait_for_indexes(&mut self) {
        let count =
            "SELECT COUNT(*) FROM information_schema.statistics WHERE index_name LIKE 'k\\__'";
        wait::until("the indexes", PATIENCE, || {
            self.conn.query_first(count).ok().flatten().filter(|built: &usize| *built == TABLES)
        });
    }

    /// Runs the replica until it has everything. Returns the seconds and the processor seconds.
    fn catch_up(&mut self, source: &mut Server) -> mysql::Result<(f64, f64)> {
        let (began, cpu) = (Instant::now(), machine::cpu_seconds(&self.processes));
        self.start_and_wait(source)?;
        let took = (began.elapsed().as_secs_f64(), machine::cpu_seconds(&self.processes) - cpu);
        self.conn.query_drop("STOP REPLICA").map(|()| took)
    }

    fn start_and_wait(&mut self, source: &mut Server) -> mysql::Result<()> {
        let gtids: Option<String> = source.conn.query_first("SELECT @@global.gtid_executed")?;
        self.conn.query_drop("START REPLICA")?;
        let wait = "SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ?)";
        match self.conn.exec_first(wait, (gtids, PATIENCE.as_secs()))? {
            Some(0) => Ok(()),
            _ => {
                let status: Option<mysql::Row> = self.conn.query_first("SHOW REPLICA STATUS")?;
                Err(io::Error::other(format!("the replica does not catch up: {status:?}")).into())
            }
        }
    }

    /// The median and the 99th percentile, in milliseconds.
    fn delay(&mut self, source: &mut Server) -> mysql::Result<[f64; 2]> {
        self.start_and_wait(source)?;
        let first: Option<usize> = source.conn.query_first("SELECT COUNT(*) FROM sbtest.beat")?;
        let mut delays = Vec::new();
        for id in (first.unwrap_or(0)..).take(COMMITS) {
            source.conn.query_drop(format!("INSERT INTO sbtest.beat VALUES ({id})"))?;
            let (began, read) =
                (Instant::now(), format!("SELECT 1 FROM sbtest.beat WHERE id = {id}"));
            while self.conn.query_first::<u8, _>(&read)?.is_none() {
                if began.elapsed() > PATIENCE {
                    return Err(io::Error::other("a commit has not reached the replica").into());
                }
                thread::sleep(Duration::from_micros(300));
            }
            delays.push(began.elapsed().as_secs_f64() * 1e3);
            thread::sleep(Duration::from_millis(10));
        }
        delays.sort_by(f64::total_cmp);
        self.conn.query_drop("STOP REPLICA")?;
        Ok([50, 99].map(|percent| delays[(COMMITS * percent).div_ceil(100) - 1]))
    }
}

fn sysbench(port: u16) -> Command {
    let mut command = Command::new("sysbench");
    command.args(["oltp_write_only", "--mysql-host=127.0.0.1", "--mysql-user=root"]);
    command.args(["--rand-type=uniform", &format!("--mysql-port={port}")]);
    command.args([format!("--tables={TABLES}"), format!("--table-size={ROWS}")]);
    command
}
