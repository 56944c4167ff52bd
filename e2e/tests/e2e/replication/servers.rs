//! The servers of these tests, and a client for any of them.

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder, Row};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

pub const PATIENCE: Duration = Duration::from_secs(180);

pub struct Client(pub Conn);

pub struct Underpin {
    pub nodes: SqlServers,
    pub addresses: Vec<SocketAddr>,
}

/// MySQL 8.4 with GTIDs.
pub struct MySql {
    pub address: SocketAddr,
    _process: Process,
    _folder: Folder,
}

impl Client {
    pub fn connect(address: SocketAddr) -> Client {
        let options = OptsBuilder::new().ip_or_hostname(Some("127.0.0.1")).tcp_port(address.port());
        let options = options.user(Some("root")).prefer_socket(false);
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
        let row: Row = self.0.query_first("SHOW REPLICA STATUS").unwrap().expect("a source");
        let names: Vec<_> = row.columns_ref().iter().map(|it| it.name_str().into_owned()).collect();
        names
            .into_iter()
            .zip(row.unwrap().into_iter().map(|it| text(&mysql::from_value(it))))
            .collect()
    }

    pub fn follow(&mut self, source: SocketAddr, options: &str) {
        let port = source.port();
        self.run(&format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
             SOURCE_USER = 'root', SOURCE_CONNECT_RETRY = 1, {options};\nSTART REPLICA"
        ));
    }

    /// Waits until this replica has the source's rows. A role that stops fails the test.
    pub fn catch_up(&mut self, source: &mut Client) {
        let expected = source.contents();
        wait::within(PATIENCE, || {
            let status = self.status();
            let is_stopped = |role: &str| status[role] == "No";
            assert!(
                !is_stopped("Replica_IO_Running") && !is_stopped("Replica_SQL_Running"),
                "{status:#?}"
            );
            let total = self.0.query_first::<String, _>("SELECT amount FROM shop.total").ok()??;
            (total == text(&expected["total"][0][0])).then_some(())
        })
        .unwrap_or_else(|| panic!("the replica is behind: {:#?}", self.status()));
        let found = self.contents();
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
        let nodes = SqlServers::start(count);
        let addresses =
            nodes.ports.clone().map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect();
        Underpin { nodes, addresses }
    }

    pub fn client(&self, node: usize) -> Client {
        Client::connect(self.addresses[node])
    }
}

impl MySql {
    pub fn start(server_id: u32) -> MySql {
        let (folder, port) = (Folder::new("mysql"), place::ports(1));
        let command = || {
            let mut command = Command::new(MySql::program("mysqld"));
            command.args(["--no-defaults", "--user=root", "--character-set-server=utf8mb4"]);
            command.arg(format!("--datadir={}", folder.join("data").display()));
            command
        };
        output(command().arg("--initialize-insecure"));
        let mut command = command();
        command.args(["--bind-address=127.0.0.1", "--socket=its.sock", "--mysqlx=OFF"]);
        command.args([
            "--gtid-mode=ON",
            "--enforce-gtid-consistency=ON",
            "--binlog-row-metadata=FULL",
        ]);
        command.args([format!("--port={port}"), format!("--server-id={server_id}")]);
        let process = Process::start(&mut command, &folder.join("log"));
        MySql { address: (Ipv4Addr::LOCALHOST, port).into(), _process: process, _folder: folder }
    }

    /// One of its programs, which are installed by the first call.
    pub fn program(name: &str) -> PathBuf {
        let folder = place::target().join("deep-mysql-8.4");
        if !folder.join("bin").join(name).exists() {
            let words =
                ["create", "-y", "-c", "conda-forge", "mysql-server=8.4", "mysql-client=8.4"];
            output(Command::new("micromamba").args(words).arg("-p").arg(&folder));
        }
        folder.join("bin").join(name)
    }

    /// Runs one of its clients against a server.
    pub fn tool(name: &str, server: SocketAddr, arguments: &[&str]) -> Command {
        let mut command = Command::new(MySql::program(name));
        command.args(["--no-defaults", "-h127.0.0.1", "-uroot", &format!("-P{}", server.port())]);
        command.args(arguments);
        command
    }
}

pub fn output(command: &mut Command) -> Vec<u8> {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

fn text(value: &Option<Vec<u8>>) -> String {
    value.as_deref().map_or("NULL".into(), |bytes| String::from_utf8_lossy(bytes).into_owned())
}
