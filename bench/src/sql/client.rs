//! Connects, loads rows and checks results.

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder, Row};
use std::io;
use underpin_e2e::wait;

const ROWS_IN_INSERT: usize = 1_000;

/// Connects as `root`, as soon as the server takes clients.
pub fn connect(port: u16) -> Conn {
    let options = OptsBuilder::new().ip_or_hostname(Some("127.0.0.1")).tcp_port(port);
    let options = options.user(Some("root")).prefer_socket(false);
    wait::until("a connection", 2 * wait::READY, || Conn::new(options.clone()).ok())
}

/// Runs one statement. An error quotes its beginning.
pub fn execute(conn: &mut Conn, statement: &str) -> io::Result<()> {
    conn.query_drop(statement).map_err(|error| failure(statement, &error))
}

/// Inserts rows, each given as a list of values, in transactions of moderate size.
pub fn insert(conn: &mut Conn, table: &str, rows: impl Iterator<Item = String>) -> io::Result<()> {
    let mut rows = rows.peekable();
    while rows.peek().is_some() {
        let values = Vec::from_iter(rows.by_ref().take(ROWS_IN_INSERT)).join("), (");
        execute(conn, &format!("INSERT INTO {table} VALUES ({values})"))?;
    }
    Ok(())
}

/// Fails unless the query's first row consists of these numbers.
pub fn expect(conn: &mut Conn, query: &str, expected: &[u64]) -> io::Result<()> {
    let row: Option<Row> = conn.query_first(query).map_err(|error| failure(query, &error))?;
    let values = row.map(Row::unwrap).unwrap_or_default();
    let seen = Vec::from_iter(values.iter().map(|it| it.as_sql(true).replace('\'', ""))).join(", ");
    let expected = Vec::from_iter(expected.iter().map(u64::to_string)).join(", ");
    match seen == expected {
        true => Ok(()),
        false => Err(io::Error::other(format!("{query}\nreturned {seen} instead of {expected}"))),
    }
}

fn failure(statement: &str, error: &mysql::Error) -> io::Error {
    io::Error::other(format!("{statement:.200}: {error}"))
}
