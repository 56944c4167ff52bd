//! The servers of these tests, and a client for any of them.

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder, Row};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;
pub use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

/// Only a hang may exceed it. The largest transactions take minutes on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(900);

pub struct Client(pub Conn);

pub struct Underpin {
    pub nodes: SqlServers,
    pub addresses: Vec<SocketAddr>,
}

impl Client {
    pub fn connect(address: SocketAddr) -> Client {
        Client::connect_as(address, "root")
    }

    pub fn connect_as(address: SocketAddr, user: &str) -> Client {
        let options = OptsBuilder::new().ip_or_hostname(Some("127.0.0.1")).tcp_port(address.port());
        let options = options.user(Some(user)).prefer_socket(false);
        let options = options.init(vec!["SET NAMES utf8mb4", "SET time_zone = '+00:00'"]);
        Client(wait::until("a connection", PATIENCE, || Conn::new(options.clone()).ok()))
    }

    /// Runs statements that each end with a semicolon and a line break, or with the text.
    pub fn run(&mut self, script: &str) {
        for statement in script.split(";\n").filter(|statement| !statement.trim().is_empty()) {
            self.0.query_drop(statement).unwrap_or_else(|error| panic!("{statement}: {error}"));
        }
    }

    pub fn rows(&mut self, query: &str) -> Vec<Vec<Option<Vec<u8>>>> {
        let rows: Vec<Row> = self.0.query(query).unwrap_or_else(|error| panic!("{query}: {error}"));
        let values = |row: Row| row.unwrap().into_iter().map(mysql::from_value).collect();
        rows.into_iter().map(values).collect()
    }

    pub fn value(&mut self, query: &str) -> String {
        text(&self.rows(query)[0][0])
    }

    /// The number of the error that a statement must end with.
    pub fn error(&mut self, statement: &str) -> u16 {
        match self.0.query_drop(statement) {
            Err(mysql::Error::MySqlError(error)) => error.code,
            other => panic!("{statement}: {other:?}"),
        }
    }

    pub fn status(&mut self) -> BTreeMap<String, String> {
        self.try_status().unwrap()
    }

    fn try_status(&mut self) -> mysql::Result<BTreeMap<String, String>> {
        let row: Row = self.0.query_first("SHOW REPLICA STATUS")?.expect("a source");
        let names: Vec<_> = row.columns_ref().iter().map(|it| it.name_str().into_owned()).collect();
        let values = row.unwrap().into_iter().map(|it| text(&mysql::from_value(it)));
        Ok(names.into_iter().zip(values).collect())
    }

    pub fn follow(&mut self, source: SocketAddr, options: &str) {
        let port = source.port();
        self.run(&format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
             SOURCE_USER = 'root', SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 86400, \
             {options};\nSTART REPLICA"
        ));
    }

    /// Waits until this replica has the source's last booking. A role that stops fails the test.
    pub fn await_total(&mut self, source: &mut Client) {
        let expected = source.value("SELECT amount FROM shop.total");
        wait::within(PATIENCE, || {
            let status = self.try_status().ok()?;
            let is_stopped = |role: &str| status[role] == "No";
            assert!(
                !is_stopped("Replica_IO_Running") && !is_stopped("Replica_SQL_Running"),
                "{status:#?}"
            );
            let total = self.0.query_first::<String, _>("SELECT amount FROM shop.total").ok()??;
            let is_copying = self.try_status().ok()?.remove("Copying_Tables");
            (total == expected && is_copying.is_none_or(|it| it.is_empty())).then_some(())
        })
        .unwrap_or_else(|| panic!("the replica is behind: {:#?}", self.status()));
    }

    pub fn await_changefeeds(&mut self) {
        let is_done = |row: &Vec<_>| text(&row[3]) == "0" && text(&row[4]).is_empty();
        wait::within(PATIENCE, || self.rows("SHOW CHANGEFEEDS").iter().all(is_done).then_some(()))
            .unwrap_or_else(|| panic!("{}", text(&self.rows("SHOW CHANGEFEEDS")[0][4])));
    }

    /// The same as `await_total`, after which all rows must be the source's.
    pub fn catch_up(&mut self, source: &mut Client) {
        self.await_total(source);
        let (expected, found) = (source.contents(), self.contents());
        assert_eq!(Vec::from_iter(found.keys()), Vec::from_iter(expected.keys()));
        for (table, rows) in &expected {
            assert_eq!(found[table].len(), rows.len(), "the rows of {table}");
            for (found, expected) in found[table].iter().flatten().zip(rows.iter().flatten()) {
                assert!(
                    found == expected,
                    "{table}: {:.200} is not {:.200}",
                    text(found),
                    text(expected)
                );
            }
        }
    }

    /// Commits transactions that must each be applied exactly once for the tables to agree.
    pub fn book(&mut self, count: usize) {
        for _ in 0..count {
            self.run(
                "BEGIN;\nINSERT INTO shop.ledger (amount) VALUES (1);\n\
                 UPDATE shop.total SET amount = amount + 1;\nCOMMIT",
            );
        }
    }

    fn contents(&mut self) -> BTreeMap<String, Vec<Vec<Option<Vec<u8>>>>> {
        let tables = self.rows("SHOW TABLES FROM shop").into_iter().map(|row| text(&row[0]));
        let sorted = |table: String| {
            let mut rows = self.rows(&format!("SELECT * FROM shop.{table}"));
            rows.sort();
            (table, rows)
        };
        tables.map(sorted).collect()
    }
}

impl Underpin {
    pub fn start(count: u16) -> Underpin {
        Underpin::of(SqlServers::start(count))
    }

    pub fn of(nodes: SqlServers) -> Underpin {
        let addresses =
            nodes.ports.clone().map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect();
        Underpin { nodes, addresses }
    }

    pub fn client(&self, node: usize) -> Client {
        Client::connect(self.addresses[node])
    }

    /// The tables that the first node has copied from its source again, once for each time.
    pub fn copied_tables(&self) -> Vec<String> {
        self.logged_tables("has copied a table again")
    }

    /// The table of each line in the first node's log that has a text.
    pub fn logged_tables(&self, text: &str) -> Vec<String> {
        let log = self.nodes.servers.process(0).unwrap().log();
        let table = |line: &str| {
            let rest = line.split_once(" table=")?.1.trim_start_matches('"');
            Some(rest.split(['"', ' ']).next()?.to_owned())
        };
        log.lines().filter(|line| line.contains(text)).filter_map(table).collect()
    }

    /// The JSON values in a topic, without tombstones.
    pub fn topic_values(&self, topic: &str) -> Vec<serde_json::Value> {
        let lines = self.nodes.servers.tell(0, &["topic", "consume", topic]);
        let values = lines.lines().filter(|line| !line.is_empty());
        values.map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

/// The packets of a dump from the first binlog file on. Each has a zero, and then an event.
pub fn binlog_packets(server: SocketAddr) -> Vec<Vec<u8>> {
    let stream = TcpStream::connect(server).unwrap();
    let read = || {
        let mut header = [0; 4];
        (&stream).read_exact(&mut header).unwrap();
        let mut payload = vec![0; (u32::from_le_bytes(header) & 0xff_ffff) as usize];
        (&stream).read_exact(&mut payload).unwrap();
        assert_ne!(payload[0], 0xff, "{}", String::from_utf8_lossy(&payload));
        payload
    };
    let send = |sequence: u32, payload: &[u8]| {
        let header = (payload.len() as u32 | (sequence << 24)).to_le_bytes();
        (&stream).write_all(&[&header, payload].concat()).unwrap();
    };
    read();
    // Protocol 4.1 with a plugin, as root without a password.
    send(
        1,
        &[b"\0\x82\x08\0\0\0\0\x01\x2d", &[0; 23][..], b"root\0\0mysql_native_password\0"].concat(),
    );
    // The server may ask for the password again, under another plugin.
    if read()[0] == 0xfe {
        send(3, b"");
        read();
    }
    send(0, b"\x03SET @source_binlog_checksum = 'CRC32'");
    read();
    // COM_BINLOG_DUMP from position 4, which ends at the end of the binlog.
    send(0, b"\x12\x04\0\0\0\x01\0\0\0\0\0binlog.000001");
    std::iter::repeat_with(read).take_while(|packet| packet[0] == 0).collect()
}

pub fn output(command: &mut Command) -> Vec<u8> {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

pub fn text(value: &Option<Vec<u8>>) -> String {
    value.as_deref().map_or("NULL".into(), |bytes| String::from_utf8_lossy(bytes).into_owned())
}
