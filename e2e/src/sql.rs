//! Clusters with the MySQL listener open.

use crate::cluster::{Servers, Setup};
use crate::place::{self, Folder};
use crate::resp::{self, Reply};
use crate::wait;
use std::cell::Cell;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/sql");

/// Running servers whose user `root` may do everything without a password.
pub struct SqlServers {
    /// The processes.
    pub servers: Servers,
    /// The MySQL port of each node. The first node has the port after them too, with TLS.
    pub ports: Range<u16>,
    certificates: Folder,
}

impl SqlServers {
    /// Starts `count` nodes.
    pub fn start(count: u16) -> SqlServers {
        SqlServers::start_with(count, "")
    }

    /// The same with more lines of configuration.
    pub fn start_with(count: u16, settings: &str) -> SqlServers {
        SqlServers::launch(count, settings, None).serving()
    }

    /// Starts `count` nodes of another build.
    pub fn start_build(count: u16, binary: &Path) -> SqlServers {
        SqlServers::launch(count, "", Some(binary)).serving()
    }

    /// Starts `count` nodes without any key or SQL connection, as a restore needs it.
    pub fn start_unused(count: u16) -> SqlServers {
        SqlServers::start_unused_with(count, "")
    }

    /// The same with more settings.
    pub fn start_unused_with(count: u16, settings: &str) -> SqlServers {
        SqlServers::launch(count, settings, None)
    }

    fn serving(self) -> SqlServers {
        for node in 0..self.ports.len() {
            wait::until("a node to serve SQL", wait::READY, || {
                self.try_query(node, "SELECT 1").ok()
            });
        }
        self
    }

    fn launch(count: u16, settings: &str, binary: Option<&Path>) -> SqlServers {
        let certificates = Folder::new("sql-tls");
        let mut create = Command::new(place::underpin());
        create.args(["cert", "create", "node", "127.0.0.1"]).current_dir(certificates.path());
        crate::files::succeed(&mut create);
        let first = place::ports(count + 1);
        let (ports, next) = (first..first + count, Cell::new(first));
        let prepare = |home: &Path| {
            let (path, port) = (home.join("underpin.toml"), next.replace(next.get() + 1));
            let config = fs::read_to_string(&path).expect("a node's configuration");
            let mut config =
                config.replace("[listen]", &format!("[listen]\nmysql = \"127.0.0.1:{port}\""));
            if port == first {
                let [certificate, key] =
                    ["certs/node.pem", "certs/node.key"].map(|name| certificates.join(name));
                config += &format!("\n[tls]\ncertificate = {certificate:?}\nkey = {key:?}\n");
                config += &format!("mysql = \"127.0.0.1:{}\"\n", ports.end);
            }
            fs::write(path, config).expect("a node's configuration");
        };
        let servers = Servers::start_with(
            count,
            &Setup { settings, prepare: &prepare, binary, ..Setup::default() },
        );
        let root = ["ACL", "SETUSER", "root", "on", "nopass", "+@all", "~*"];
        for command in [&root[..], &["FLUSHALL"]] {
            wait::until(command[0], wait::READY, || {
                matches!(resp::ask(servers.address(0), command), Ok(Reply::Simple(_))).then_some(())
            });
        }
        SqlServers { servers, ports, certificates }
    }

    /// Runs statements with MariaDB's client, and returns the rows or the error.
    pub fn try_query(&self, node: usize, statements: &str) -> Result<String, String> {
        let port = format!("-P{}", usize::from(self.ports.start) + node);
        let options = ["--no-defaults", "-h127.0.0.1", &port, "-uroot", "-Ne", statements];
        let output = Command::new("mariadb").args(options).output().expect("MariaDB's client");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// The same for statements that must succeed.
    pub fn query(&self, node: usize, statements: &str) -> String {
        self.try_query(node, statements).unwrap_or_else(|error| panic!("{statements}: {error}"))
    }

    /// The numbers of the shards that hold SQL's data, as far as a node answers.
    pub fn sql_shards(&self, node: usize) -> Vec<i64> {
        let listed = resp::ask(self.servers.address(node), &["UNDERPIN.SHARD", "LIST"]);
        let is_sql = |shard: &&Reply| shard.field("bucket").is_some_and(|it| it.text() == "_sql");
        let shards = listed.iter().flat_map(Reply::items).filter(is_sql);
        shards.filter_map(|shard| shard.field("shard")?.number()).collect()
    }

    /// Begins the next of six splits. They cut through the first two tables, and part the rows from
    /// the binlog and from old versions.
    pub fn split_sql_shard(&self, node: usize, round: usize) {
        let index = |table: u64, index: u32| {
            [&b"dt"[..], &table.to_be_bytes(), &index.to_be_bytes()].concat()
        };
        let keys = [index(2, 0), b"u".into(), index(1, 1), b"f".into(), index(2, 1), b"h".into()];
        self.split_sql_shard_at(node, &keys[round]);
    }

    /// Begins a split that makes `key` the first of a new shard.
    pub fn split_sql_shard_at(&self, node: usize, key: &[u8]) {
        // Only the shard that has the key accepts, and only when it is not being split.
        wait::until("a split", wait::READY, || {
            self.sql_shards(node).into_iter().find(|shard| {
                let shard = shard.to_string();
                let words = [b"UNDERPIN.SHARD", &b"SPLIT"[..], shard.as_bytes(), key];
                matches!(resp::ask(self.servers.address(node), &words), Ok(Reply::Simple(_)))
            })
        });
    }

    /// A program in the folder of the clients, with an environment that names this cluster.
    pub fn client(&self, program: impl AsRef<Path>) -> Command {
        let ports = Vec::from_iter(self.ports.clone().map(|port| port.to_string()));
        let mut command = Command::new(program.as_ref());
        command.current_dir(CLIENTS).envs([
            ("UNDERPIN_MYSQL", ports.join(",")),
            ("UNDERPIN_MYSQL_TLS", self.ports.end.to_string()),
            ("UNDERPIN_CA", self.certificates.join("certs/ca.pem").display().to_string()),
            ("UNDERPIN_ENDPOINT", self.servers.address(0).to_string()),
            ("UNDERPIN_BIN", place::underpin().display().to_string()),
            ("PYTHONDONTWRITEBYTECODE", "1".into()),
        ]);
        command
    }

    /// Runs the tests in one of the clients' files.
    pub fn pytest(&self, tests: &str) -> Command {
        let mut command = self.client(place::python());
        command.args(place::PYTEST).arg(tests);
        command
    }
}
