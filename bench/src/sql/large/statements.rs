//! The large statements, with their data and their expected results.

use crate::sql::client::{execute, expect, insert};
use mysql::{Conn, LocalInfileHandler};
use std::io::{self, Write};

const COLUMNS: &str = "id INT PRIMARY KEY, k INT NOT NULL, n INT NOT NULL, \
    name VARCHAR(20) NOT NULL, note VARCHAR(60) NOT NULL";
const INDEXES: &str = "KEY by_k (k), KEY by_name (name)";
const NOTE: &str = "forty characters that every row carries.";

/// What a statement does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Loads a file into a table with two secondary indexes.
    Load,
    /// Copies a table into such a table.
    Insert,
    /// Builds an index.
    Index,
    /// Changes an indexed column of every row.
    Update,
    /// Adds to a column of every row the number of its rows in another table.
    Correlated,
}

/// A statement on so many rows.
#[derive(Clone, Copy, Debug)]
pub struct Statement {
    /// What it does.
    pub kind: Kind,
    /// The rows that it writes.
    pub rows: u64,
}

impl Kind {
    /// All, in the order of the page.
    pub const ALL: [Kind; 5] =
        [Kind::Load, Kind::Insert, Kind::Index, Kind::Update, Kind::Correlated];

    /// Its name in `--only`.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Load => "load",
            Kind::Insert => "insert",
            Kind::Index => "index",
            Kind::Update => "update",
            Kind::Correlated => "correlated",
        }
    }

    /// The statement.
    pub fn text(self) -> &'static str {
        match self {
            Kind::Load => "LOAD DATA LOCAL INFILE 'rows' INTO TABLE indexed",
            Kind::Insert => "INSERT INTO indexed SELECT * FROM plain",
            Kind::Index => "CREATE INDEX by_name ON plain (name)",
            Kind::Update => "UPDATE indexed SET k = k + 1",
            Kind::Correlated => "UPDATE a SET n = n + (SELECT COUNT(*) FROM b WHERE b.a = a.id)",
        }
    }
}

impl Statement {
    /// Creates and fills the tables that it needs.
    pub fn prepare(self, conn: &mut Conn) -> io::Result<()> {
        let ids = || 1..=self.rows;
        if matches!(self.kind, Kind::Load | Kind::Insert | Kind::Update) {
            execute(conn, &format!("CREATE TABLE indexed ({COLUMNS}, {INDEXES})"))?;
        }
        match self.kind {
            Kind::Load => {
                let line = |id| format!("{id}\t{}\t{}\t{}\t{NOTE}\n", k(id), n(id), name(id));
                let text = String::from_iter(ids().map(line));
                let file = LocalInfileHandler::new(move |_, out| out.write_all(text.as_bytes()));
                conn.set_local_infile_handler(Some(file));
                Ok(())
            }
            Kind::Insert | Kind::Index | Kind::Update => {
                execute(conn, &format!("CREATE TABLE plain ({COLUMNS})"))?;
                let row = |id| format!("{id}, {}, {}, '{}', '{NOTE}'", k(id), n(id), name(id));
                insert(
                    conn,
                    if self.kind == Kind::Update { "indexed" } else { "plain" },
                    ids().map(row),
                )
            }
            Kind::Correlated => {
                execute(conn, "CREATE TABLE a (id INT PRIMARY KEY, n INT)")?;
                execute(conn, "CREATE TABLE b (id INT PRIMARY KEY, a INT, n INT, KEY (a))")?;
                insert(conn, "a", ids().map(|id| format!("{id}, 0")))?;
                let row = |id| format!("{id}, {}, {}", (id - 1) % self.rows + 1, n(id));
                insert(conn, "b", (1..=2 * self.rows).map(row))
            }
        }
    }

    /// Compares counts and sums with those of the generated data, through every index.
    pub fn check(self, conn: &mut Conn) -> io::Result<()> {
        let mut sum = |term: &str, source: &str, value: &dyn Fn(u64) -> u64| {
            let query = format!("SELECT COUNT(*), SUM({term}) FROM {source}");
            expect(conn, &query, &[self.rows, (1..=self.rows).map(value).sum()])
        };
        let by_name = |table| format!("{table} FORCE INDEX (by_name) WHERE name > ''");
        match self.kind {
            Kind::Load | Kind::Insert => {
                sum("id * n + LENGTH(note)", "indexed", &|id| id * n(id) + NOTE.len() as u64)?;
                sum("k", "indexed FORCE INDEX (by_k) WHERE k >= 0", &k)?;
                sum("id", &by_name("indexed"), &|id| id)
            }
            Kind::Index => sum("id", &by_name("plain"), &|id| id),
            Kind::Update => {
                sum("k", "indexed FORCE INDEX (PRIMARY)", &|id| k(id) + 1)?;
                sum("k", "indexed FORCE INDEX (by_k) WHERE k >= 0", &|id| k(id) + 1)
            }
            Kind::Correlated => sum("id * n", "a", &|id| id * 2),
        }
    }
}

/// The indexed columns are scattered, so that no index grows only at its end.
fn k(id: u64) -> u64 {
    id * 611_953 % 1_000_003
}

fn name(id: u64) -> String {
    format!("{:016x}", id.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn n(id: u64) -> u64 {
    id % 997
}
