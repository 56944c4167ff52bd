//! `underpin sql`.

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::{Command, Remote};
use serde_json::{Value, json};
use sql_types::SqlMode;
use sqlparser::tokenizer::Token;
use std::io::{BufRead, IsTerminal, Write};

/// The command's declaration.
pub const SQL: Command = Command { grammar: Sql::command, connects: true, run };

/// Run SQL statements, or open a small SQL shell
#[derive(Debug, Parser)]
#[command(name = "sql")]
struct Sql {
    /// The statements, separated by semicolons. Without them, they are read from standard input.
    /// The word `promote` makes a replica independent of its source, and writable
    statements: Option<String>,
    /// The default database
    #[arg(long, short = 'D')]
    database: Option<String>,
    /// Print each result as a line of JSON
    #[arg(long)]
    json: bool,
}

struct Shell<'a> {
    remote: &'a dyn Remote,
    json: bool,
    database: Value,
    session: Value,
}

fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    let sql = Sql::from_arg_matches(matches);
    let Sql { statements, database, json } =
        sql.map_err(|it| Failed::new(Exit::Usage, it.to_string()))?;
    let mut shell = Shell { remote, json, database: database.into(), session: Value::Null };
    if let Some(statements) = statements {
        let statements = if statements == "promote" { "PROMOTE REPLICA" } else { &statements };
        return shell.send(statements, false);
    }
    let result = shell.read_input();
    if !shell.session.is_null() {
        // This ends the session now. If it fails, the session ends when it has been idle.
        let body = json!({"sql": "ROLLBACK", "session": shell.session});
        let _ = remote.http("POST", "/v1/sql", Some(&body));
    }
    result
}

impl Shell<'_> {
    /// At a terminal an error is shown and the shell goes on. A script stops at its first error.
    fn read_input(&mut self) -> Result<(), Failed> {
        let (interactive, mut text) = (std::io::stdin().is_terminal(), String::new());
        loop {
            if interactive {
                let prompt: &[u8] = if text.is_empty() { b"sql> " } else { b"  -> " };
                let _ = std::io::stderr().write_all(prompt);
            }
            let read = std::io::stdin().lock().read_line(&mut text);
            let unreadable =
                |error| Failed::new(Exit::Usage, format!("cannot read the input: {error}"));
            let ended = read.map_err(unreadable)? == 0;
            if matches!(text.trim().trim_end_matches(';'), "exit" | "quit" | "\\q") {
                return Ok(());
            }
            if text.trim().is_empty() {
                text.clear();
            } else if ended || is_complete(&text) {
                match self.send(&std::mem::take(&mut text), true) {
                    Err(failed) if interactive => report::print(&failed),
                    result => result?,
                }
            }
            if ended {
                return Ok(());
            }
        }
    }

    fn send(&mut self, sql: &str, keep: bool) -> Result<(), Failed> {
        let session = self.session.take();
        let database = if session.is_null() { &self.database } else { &Value::Null };
        let body = json!({"sql": sql, "database": database, "session": session, "keep": keep});
        let mut answer = self.remote.http("POST", "/v1/sql", Some(&body))?.json()?;
        (self.session, self.database) = (answer["session"].take(), answer["database"].take());
        for result in items(&answer["results"]) {
            report::put(&if self.json { result.to_string() } else { result_text(result) })?;
            items(&result["warnings"])
                .iter()
                .for_each(|it| report::say(&format!("warning: {}", error_text(it))));
        }
        match &answer["error"] {
            Value::Null if keep && self.session.is_null() => {
                Err(Failed::new(Exit::Unavailable, "the node has too many sessions of this shell"))
            }
            Value::Null => Ok(()),
            error => Err(failure(error)),
        }
    }
}

/// Whether a text ends with a semicolon that is not inside a string or a comment.
fn is_complete(text: &str) -> bool {
    let tokens = || sql_query::syntax::tokenize(text.as_bytes(), SqlMode::default());
    text.lines().next_back().is_some_and(|line| line.contains(';'))
        && tokens().is_ok_and(|all| all.last().is_some_and(|last| last.token == Token::SemiColon))
}

pub fn failure(error: &Value) -> Failed {
    Failed::new(exit_for(&error["code"]), error_text(error))
}

fn exit_for(code: &Value) -> Exit {
    match code.as_u64() {
        Some(1044 | 1142 | 1227) => Exit::Denied,
        Some(1205 | 1213) => Exit::Conflict,
        Some(1297) => Exit::Unavailable,
        Some(1180) => Exit::Unknown,
        _ => Exit::No,
    }
}

fn error_text(error: &Value) -> String {
    format!("{} ({}): {}", error["code"], cell(&error["state"]), cell(&error["message"]))
}

fn result_text(result: &Value) -> String {
    if result["columns"].is_null() {
        let count = &result["affected_rows"];
        return format!("OK, {count} {} affected", if *count == 1 { "row" } else { "rows" });
    }
    let mut rows = vec![items(&result["columns"]).iter().map(|it| cell(&it["name"])).collect()];
    rows.extend(
        items(&result["rows"]).iter().map(|row| items(row).iter().map(cell).collect::<Vec<_>>()),
    );
    let width =
        |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..rows[0].len()).map(|column| width(column).min(80)).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A value for a terminal, without escape sequences.
pub fn cell(value: &Value) -> String {
    value.as_str().unwrap_or("NULL").replace(|it: char| it.is_control() && it != '\n', " ")
}
