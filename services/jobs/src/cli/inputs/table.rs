//! `sql://DATABASE/TABLE`: the rows of a table at one snapshot, as `SELECT … INTO OUTFILE` writes
//! them. One transaction reads them page by page, in the order of the primary key.

use super::{Export, interrupted, push_field};
use crate::client::Client;
use crate::engine::Emit;
use kit::cli::report::{Exit, Failed};
use serde::Deserialize;
use serde_json::{Value, json};
use std::io;
use std::time::Duration;

/// The size of a page that the number of rows is adjusted to.
const PAGE_BYTES: usize = 2 << 20;

struct Table {
    client: Client,
    /// The database's and the table's name, quoted.
    name: String,
    session: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ResultSet {
    columns: Vec<Column>,
    rows: Vec<Vec<Option<String>>>,
}

#[derive(Deserialize)]
struct Column {
    name: String,
    #[serde(rename = "type")]
    kind: String,
}

/// How the value of a key column becomes a literal that compares as the column does.
#[derive(Clone, Copy, PartialEq)]
enum Literal {
    Number,
    Text,
    Bytes,
}

pub fn open(client: &Client, database: &str, name: &str) -> Result<Export, Failed> {
    let name = format!("{}.{}", quoted(database), quoted(name));
    let mut table = Table { client: client.clone(), name, session: Value::Null };
    table.query(&format!("SELECT * FROM {} LIMIT 0", table.name), false)?;
    Ok(Box::new(move |emit, _| {
        let exported = table.export(emit);
        // The node ends an idle session by itself too.
        let _ = table.query("ROLLBACK", false);
        exported
    }))
}

impl Table {
    fn export(&mut self, emit: Emit) -> io::Result<()> {
        let begin = "SET sql_mode = '', time_zone = '+00:00'; \
                     SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; \
                     START TRANSACTION WITH CONSISTENT SNAPSHOT";
        self.query(begin, true).map_err(interrupted)?;
        let key = self.primary_key().map_err(interrupted)?;
        let select = |(name, literal): &(String, Literal)| match literal {
            Literal::Bytes => format!(", HEX({name})"),
            Literal::Number | Literal::Text => format!(", {name}"),
        };
        let select =
            format!("SELECT *{} FROM {}", String::from_iter(key.iter().map(select)), self.name);
        let order = Vec::from_iter(key.iter().map(|(name, _)| &**name)).join(", ");
        let (mut rest, mut limit, mut done) = (format!("ORDER BY {order}"), 16, 0);
        loop {
            let sql = match key.is_empty() {
                true => format!("{select} LIMIT {limit} OFFSET {done}"),
                false => format!("{select} {rest} LIMIT {limit}"),
            };
            let (rows, mut bytes) = (self.query(&sql, true).map_err(interrupted)?.rows, 1);
            for row in &rows {
                let line = line(&row[..row.len() - key.len()]);
                bytes += line.len();
                emit(&line)?;
            }
            let Some(last) = rows.last().filter(|_| rows.len() == limit) else { return Ok(()) };
            rest =
                format!("WHERE {} ORDER BY {order}", after(&key, &last[last.len() - key.len()..]));
            done += rows.len();
            limit = (limit * PAGE_BYTES / bytes).clamp(1, (limit * 8).min(20_000));
        }
    }

    /// The columns of the primary key, or none if pages cannot be found by their values.
    fn primary_key(&mut self) -> Result<Vec<(String, Literal)>, Failed> {
        let columns = self.query(&format!("SELECT * FROM {} LIMIT 0", self.name), true)?.columns;
        let keys = self.query(&format!("SHOW KEYS FROM {}", self.name), true)?.rows;
        // Key_name and Column_name.
        let primary = keys.iter().filter(|row| row.get(2) == Some(&Some("PRIMARY".into())));
        let part = |row: &Vec<Option<String>>| {
            let name = row.get(4)?.as_deref()?;
            let kind = columns.iter().find(|it| it.name == name)?.kind.to_lowercase();
            let is = |words: &[&str]| {
                words.iter().any(|word| kind.split('(').next().is_some_and(|it| it.contains(word)))
            };
            let literal = match () {
                () if is(&["int", "decimal"]) => Literal::Number,
                () if is(&["char", "text", "date", "time"]) => Literal::Text,
                () if is(&["binary", "blob"]) => Literal::Bytes,
                () => return None,
            };
            Some((quoted(name), literal))
        };
        Ok(primary.map(part).collect::<Option<_>>().unwrap_or_default())
    }

    /// Returns the result of the last statement.
    fn query(&mut self, sql: &str, keep: bool) -> Result<ResultSet, Failed> {
        let request = json!({"sql": sql, "session": self.session, "keep": keep});
        let answer =
            self.client.session.json("POST", "/v1/sql", Some(&request), Duration::from_secs(60));
        let mut answer = answer?.json()?;
        self.session = answer["session"].take();
        let failed = |why: &str| Failed::new(Exit::No, format!("cannot read {}: {why}", self.name));
        if let Some(message) = answer["error"]["message"].as_str() {
            return Err(failed(message));
        } else if keep && self.session.is_null() {
            return Err(failed("the node has too many sessions"));
        }
        let last = answer["results"].as_array_mut().and_then(Vec::pop).unwrap_or_default();
        serde_json::from_value(last).map_err(|error| failed(&error.to_string()))
    }
}

/// The condition for the rows whose key comes after these values.
fn after(key: &[(String, Literal)], values: &[Option<String>]) -> String {
    key.iter().zip(values).rev().fold(String::new(), |later, ((name, literal), value)| {
        let value = value.as_deref().unwrap_or_default();
        let value = match literal {
            Literal::Number => value.to_owned(),
            Literal::Text => format!("'{}'", value.replace('\\', "\\\\").replace('\'', "''")),
            Literal::Bytes => format!("X'{value}'"),
        };
        match later.is_empty() {
            true => format!("{name} > {value}"),
            false => format!("{name} >= {value} AND ({name} > {value} OR {later})"),
        }
    })
}

fn line(row: &[Option<String>]) -> Vec<u8> {
    let mut line = Vec::new();
    for field in row {
        match field {
            Some(text) => push_field(&mut line, text.as_bytes(), b"\\\t\n"),
            None => line.extend(b"\\N"),
        }
        line.push(b'\t');
    }
    line.pop();
    line
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
