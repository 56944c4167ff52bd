//! Loads one server, and measures a query on it.

use super::script::{self, Statement};
use crate::machine;
use crate::options::Queries as Options;
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder, Row, Value};
use std::time::{Duration, Instant};
use underpin_e2e::wait;

/// The processor time for which a query is repeated, since Linux counts it in steps of 10 ms.
const MEASURED_SECONDS: f64 = 0.3;
const LOAD_PATIENCE: Duration = Duration::from_secs(1_800);
const STATUS: &str = "SHOW GLOBAL STATUS LIKE 'Innodb_rows_read'";
/// The index entries that MySQL reads and rejects by a pushed condition. Its status omits them.
const REJECTED: &str =
    "SELECT name, count FROM information_schema.innodb_metrics WHERE name = 'icp_no_match'";

/// Underpin or MySQL.
pub struct Server<'a> {
    /// Where it takes clients, on the loopback address.
    pub port: u16,
    /// All processes whose time counts.
    pub processes: Vec<u32>,
    /// Whether it is MySQL.
    pub is_mysql: bool,
    /// What is measured.
    pub options: &'a Options,
}

/// What one run of a query returns and costs.
pub struct Cost {
    /// The rows as text, sorted unless the query orders them.
    pub answer: Vec<String>,
    /// The server's processor time.
    pub seconds: f64,
    /// The rows and index entries that the server reads.
    pub rows: u64,
}

impl Server<'_> {
    /// Generates the data, unless an earlier run has left it there.
    pub fn load(&self) -> mysql::Result<()> {
        let mut conn =
            wait::until("a connection", wait::READY, || self.connect(LOAD_PATIENCE).ok());
        if self.is_mysql {
            conn.query_drop("SET GLOBAL innodb_monitor_enable = 'module_icp'")?;
        }
        let database = self.database();
        if conn.query_drop(format!("SELECT * FROM {database}.loaded")).is_ok() {
            return Ok(());
        }
        conn.query_drop(format!("DROP DATABASE IF EXISTS {database}"))?;
        conn.query_drop(format!("CREATE DATABASE {database} CHARACTER SET utf8mb4"))?;
        conn.query_drop(format!("USE {database}"))?;
        script::data(self.options.size).iter().try_for_each(|text| conn.query_drop(text))?;
        conn.query_drop("CREATE TABLE loaded (id INT PRIMARY KEY)")
    }

    /// Runs a query once to warm the caches, and then measures it. Each has its own connection.
    pub fn measure(&self, query: &Statement) -> mysql::Result<Cost> {
        let timeout = self.options.timeout;
        let mut conn = self.connect(2 * timeout)?;
        conn.query_drop(format!("USE {}", self.database()))?;
        conn.query_drop(format!("SET max_execution_time = {}", timeout.as_millis()))?;
        let parameters = query.values("parameters");
        run(&mut conn, query, &query.values("first parameters").or_else(|| parameters.clone()))?;
        let (rows_before, cpu_before) = (self.rows_read(&mut conn)?, self.cpu());
        let answer = as_text(run(&mut conn, query, &parameters)?, query.is_ordered());
        let mut seconds = self.cpu() - cpu_before;
        let rows = self.rows_read(&mut conn)?.saturating_sub(rows_before);
        if seconds < MEASURED_SECONDS {
            seconds = self.repeat(|| run(&mut conn, query, &parameters))?;
        }
        let rows = query.number("mysql reads").filter(|_| self.is_mysql).unwrap_or(rows);
        Ok(Cost { answer, seconds, rows })
    }

    /// The processor time of one run.
    fn repeat(&self, mut once: impl FnMut() -> mysql::Result<Vec<Row>>) -> mysql::Result<f64> {
        let (began, before, mut runs) = (Instant::now(), self.cpu(), 0);
        while self.cpu() - before < MEASURED_SECONDS && began.elapsed() < self.options.timeout {
            // Reading /proc takes longer than a short query.
            let more = 1 + runs / 4;
            (0..more).try_for_each(|_| once().map(drop))?;
            runs += more;
        }
        Ok((self.cpu() - before) / f64::from(runs))
    }

    fn rows_read(&self, conn: &mut Conn) -> mysql::Result<u64> {
        let mut counter = |text: &str| -> mysql::Result<u64> {
            Ok(conn.query_first::<(String, u64), _>(text)?.map_or(0, |(_, count)| count))
        };
        Ok(counter(STATUS)? + if self.is_mysql { counter(REJECTED)? } else { 0 })
    }

    /// A connection that waits for an answer for at most `patience`.
    pub fn connect(&self, patience: Duration) -> mysql::Result<Conn> {
        let options = OptsBuilder::new().ip_or_hostname(Some("127.0.0.1")).tcp_port(self.port);
        let options = options.user(Some("root")).prefer_socket(false).read_timeout(Some(patience));
        Conn::new(options.init(vec!["SET NAMES utf8mb4"]))
    }

    fn database(&self) -> String {
        format!("bench_queries_{}", self.options.size)
    }

    fn cpu(&self) -> f64 {
        machine::cpu_seconds(&self.processes)
    }
}

/// The connection keeps a prepared statement for its next run.
fn run(conn: &mut Conn, query: &Statement, values: &Option<Vec<Value>>) -> mysql::Result<Vec<Row>> {
    match values {
        Some(values) => conn.exec(query.text.as_str(), values.clone()),
        None => conn.query(&query.text),
    }
}

fn as_text(rows: Vec<Row>, is_ordered: bool) -> Vec<String> {
    let line = |row: Row| Vec::from_iter(row.unwrap().iter().map(|it| it.as_sql(true))).join(", ");
    let mut lines = Vec::from_iter(rows.into_iter().map(line));
    if !is_ordered {
        lines.sort();
    }
    lines
}
