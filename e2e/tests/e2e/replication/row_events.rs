//! Table maps and row events are those of MySQL 8.4 with `binlog_row_metadata=FULL`.
//!
//! In a transcript, each statement is followed by indented lines with what MySQL logs for it.

use super::servers::{Client, MySql, Underpin, binlog_packets, text};
use mysql::LocalInfileHandler;
use mysql::prelude::Queryable;
use std::collections::BTreeMap;
use std::io::Write;
use std::net::SocketAddr;

/// Writes of every kind, to tables that have only INT columns.
const WRITES: &str = include_str!("row_events.txt");
/// Tables of many shapes, with the optional fields of their table maps.
const TABLE_MAPS: &str = include_str!("table_maps.txt");
/// What `LOAD DATA LOCAL` reads.
const FILE: &[u8] = b"1\t71\n2\t72\n7\t77\n7\t78\n";

const QUERY: u8 = 2;
const TABLE_MAP: u8 = 19;

/// The rest of an event's body.
struct Input<'a>(&'a [u8]);

/// Turns events into the lines of a transcript.
trait Describe: Default {
    fn describe(&mut self, kind: u8, body: Input) -> Vec<String>;
}

/// Describes definitions by their first word, and rows by their values.
#[derive(Default)]
struct Rows {
    names: BTreeMap<Vec<u8>, String>,
}

/// Describes the columns in table maps, and each optional field.
#[derive(Default)]
struct TableMaps;

impl<'a> Input<'a> {
    fn take(&mut self, count: usize) -> &'a [u8] {
        self.0.split_off(..count).unwrap()
    }

    fn number(&mut self, bytes: usize) -> usize {
        self.take(bytes).iter().rev().fold(0, |sum, byte| sum << 8 | usize::from(*byte))
    }

    fn packed_bytes(&mut self) -> &'a [u8] {
        let first = self.number(1);
        let length = if first == 0xfc { self.number(2) } else { first };
        self.take(length)
    }

    /// Reads a table map up to its columns, and returns the table's id and name.
    fn table(&mut self) -> (Vec<u8>, String) {
        let id = self.take(8)[..6].to_vec();
        let [_, name] = [(); 2].map(|()| (self.packed_bytes(), self.take(1)).0);
        (id, String::from_utf8_lossy(name).into_owned())
    }

    fn row(&mut self, columns: usize) -> String {
        let nulls = self.number(1);
        let value = |at: usize| match nulls >> at & 1 {
            1 => "NULL".into(),
            _ => self.number(4).to_string(),
        };
        format!("({})", Vec::from_iter((0..columns).map(value)).join(", "))
    }
}

impl Describe for Rows {
    fn describe(&mut self, kind: u8, mut body: Input) -> Vec<String> {
        let (verb, images) = match kind {
            QUERY => {
                let (_, database, _) = (body.take(8), body.number(1), body.take(2));
                let status = body.number(2);
                body.take(status + database + 1);
                let statement = String::from_utf8_lossy(body.0);
                let word = statement.split(' ').next().filter(|word| *word != "BEGIN");
                return Vec::from_iter(word.map(String::from));
            }
            TABLE_MAP => {
                self.names.extend([body.table()]);
                return Vec::new();
            }
            30 => ("insert", 1),
            31 => ("update", 2),
            32 => ("delete", 1),
            _ => return Vec::new(),
        };
        let (name, extra) = (&self.names[&body.take(8)[..6]], body.number(2));
        let (_, columns, _) = (body.take(extra - 2), body.number(1), body.take(images));
        let mut lines = Vec::new();
        while !body.0.is_empty() {
            let rows = Vec::from_iter((0..images).map(|_| body.row(columns)));
            lines.push(format!("{verb} {name} {}", rows.join(" to ")));
        }
        lines
    }
}

impl Describe for TableMaps {
    fn describe(&mut self, kind: u8, mut body: Input) -> Vec<String> {
        if kind != TABLE_MAP {
            return Vec::new();
        }
        let hex = |bytes: &[u8]| String::from_iter(bytes.iter().map(|it| format!("{it:02x}")));
        let (_, types, parameters) = (body.table(), body.packed_bytes(), body.packed_bytes());
        let nullable = body.take(types.len().div_ceil(8));
        let mut words = Vec::from([types, parameters, nullable].map(hex));
        while !body.0.is_empty() {
            words.push(format!("{}={}", body.number(1), hex(body.packed_bytes())));
        }
        vec![words.join(" ")]
    }
}

/// Runs the statements of a transcript, and returns the transcript of this server.
fn transcript<D: Describe>(server: SocketAddr, script: &str) -> String {
    let mut client = Client::connect(server);
    client.0.set_local_infile_handler(Some(LocalInfileHandler::new(|_, to| to.write_all(FILE))));
    client.run("DROP DATABASE IF EXISTS d;\nCREATE DATABASE d;\nUSE d");
    let position = |client: &mut Client| -> usize {
        text(&client.rows("SHOW BINARY LOG STATUS")[0][1]).parse().unwrap()
    };
    let (start, mut steps) = (position(&mut client), Vec::new());
    for line in script.lines().filter(|line| !line.starts_with(' ')) {
        let is_statement = !line.is_empty() && !line.starts_with('#');
        let error = match is_statement.then(|| client.0.query_drop(line)) {
            Some(Err(mysql::Error::MySqlError(error))) => format!("  error {}\n", error.code),
            other => other.transpose().map(|_| String::new()).unwrap(),
        };
        steps.push((format!("{line}\n{error}"), position(&mut client)));
    }
    let mut describer = D::default();
    for packet in binlog_packets(server) {
        let (end, body) = (Input(&packet[14..]).number(4), Input(&packet[20..packet.len() - 4]));
        if let Some((lines, _)) = steps.iter_mut().find(|step| start < end && end <= step.1) {
            lines.extend(describer.describe(packet[5], body).iter().map(|it| format!("  {it}\n")));
        }
    }
    steps.into_iter().map(|(lines, _)| lines).collect()
}

fn assert_same(found: &str, expected: &str) {
    let mut lines = found.lines().zip(expected.lines());
    let line = 1 + lines.position(|(found, expected)| found != expected).unwrap_or_default();
    assert!(found == expected, "the transcript differs from line {line} on:\n{found}");
}

#[test]
fn table_maps_and_row_events_are_those_of_mysql() {
    let underpin = Underpin::start(1);
    assert_same(&transcript::<TableMaps>(underpin.addresses[0], TABLE_MAPS), TABLE_MAPS);
    assert_same(&transcript::<Rows>(underpin.addresses[0], WRITES), WRITES);
}

#[test]
fn a_changefeed_publishes_a_replaced_row_as_an_update() {
    let underpin = Underpin::start(1);
    let mut client = underpin.client(0);
    client.run(
        "CREATE DATABASE d;\nCREATE TABLE d.t (id INT PRIMARY KEY, s TEXT, e ENUM('a', 'é'),
            l SET('é') CHARSET latin1, f ENUM('x'));
        CREATE CHANGEFEED t FOR d.t;\nREPLACE INTO d.t VALUES (1, 'one', 'a', '', 'x');
        REPLACE INTO d.t VALUES (1, 'two', 'é', 'é', 'x'), (1, 'two', 'é', 'é', 'x')",
    );
    client.await_changefeeds();
    let records = underpin.topic_values("t");
    assert_eq!(Vec::from_iter(records.iter().map(|record| &record["op"])), ["c", "u"]);
    let after = serde_json::json!({"id": 1, "s": "two", "e": "é", "l": "é", "f": "x"});
    assert_eq!(records[1]["after"], after);
}

/// Tables with each sequence of up to four collations, for strings and for ENUM and SET.
fn tables_with_mixed_collations() -> String {
    let collations = ["utf8mb4_0900_ai_ci", "latin1_swedish_ci", "utf8mb4_bin"];
    let types = [["CHAR(2)", "ENUM('a', 'é')"], ["TEXT", "SET('é')"], ["VARCHAR(9)", "ENUM('b')"]];
    let table = |(count, number): (u32, usize)| {
        let columns = (0..count).map(|at| {
            let collation = collations[number / 3_usize.pow(at) % 3];
            let [string, labels] = types[(number + at as usize) % 3];
            format!("s{at} {string} COLLATE {collation}, e{at} {labels} COLLATE {collation}")
        });
        let (name, columns) = (format!("t{count}_{number}"), Vec::from_iter(columns).join(", "));
        format!("CREATE TABLE {name} ({columns})\nINSERT INTO {name} VALUES ()\n")
    };
    let shapes = (1..=4).flat_map(|count| (0..3_usize.pow(count)).map(move |it| (count, it)));
    shapes.map(table).collect()
}

#[test]
#[ignore = "deep tier"]
fn deep_mysql_logs_the_table_maps_and_row_events_that_are_expected_of_underpin() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    Client::connect(mysql.address).run("SET GLOBAL local_infile = ON");
    assert_same(&transcript::<TableMaps>(mysql.address, TABLE_MAPS), TABLE_MAPS);
    assert_same(&transcript::<Rows>(mysql.address, WRITES), WRITES);
    let script = tables_with_mixed_collations();
    let [found, expected] =
        [underpin.addresses[0], mysql.address].map(|it| transcript::<TableMaps>(it, &script));
    assert!(!expected.contains("error"), "{expected}");
    assert_same(&found, &expected);
}
