//! One Underpin node with default settings, except for the memory that it assumes.

use super::watch;
use crate::sql;
use std::io;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use underpin_e2e::cluster::Servers;
use underpin_e2e::{http, place, resp};

/// The one setting that differs from the defaults.
pub const MEMORY: &str = "storage.memory_bytes=1 GiB";

/// A running node. Dropping it deletes its data.
pub struct Node {
    /// Its process and its folders.
    pub servers: Servers,
    mysql_port: u16,
}

impl Node {
    /// Formats and starts one.
    pub fn start() -> Node {
        let mysql_port = place::ports(1);
        let servers = Servers::formatted(1).set(MEMORY);
        let servers = servers.set(&format!("listen.mysql=127.0.0.1:{mysql_port}")).started();
        Node { servers, mysql_port }
    }

    /// Where it takes Redis clients.
    pub fn address(&self) -> SocketAddr {
        self.servers.address(0)
    }

    /// The id of its process.
    pub fn process(&self) -> u32 {
        self.servers.ids()[0]
    }

    /// What its data directory takes of the disk.
    pub fn disk_bytes(&self) -> u64 {
        watch::disk_bytes(&self.servers.data(0), "")
    }

    /// What its table files take of the disk.
    pub fn table_bytes(&self) -> u64 {
        watch::disk_bytes(&self.servers.data(0).join("tables/tables"), "")
    }

    /// The values of these metrics; none for one that the binary lacks.
    pub fn metrics<const N: usize>(&self, names: [&str; N]) -> [Option<u64>; N] {
        metrics(self.servers.http(0), names)
    }

    /// Creates a database, and returns a connection to it.
    pub fn create_database(&self) -> io::Result<mysql::Conn> {
        create_database(self.address(), self.mysql_port)
    }

    /// The same with the empty table `t` in it.
    pub fn create_table(&self) -> io::Result<mysql::Conn> {
        let mut conn = self.create_database()?;
        sql::execute(&mut conn, "CREATE TABLE t (id INT PRIMARY KEY, body MEDIUMBLOB)")?;
        Ok(conn)
    }

    /// Starts `underpin backup`, which writes to `output`.
    pub fn start_backup(&self, output: Stdio) -> io::Result<Backup> {
        let mut command = Command::new(place::underpin());
        command.args(["backup", "-", "--endpoint", &self.address().to_string()]);
        command.stdout(output).stderr(Stdio::piped()).spawn().map(Backup)
    }
}

/// The same as [`Node::metrics`] for any node.
pub fn metrics<const N: usize>(http: SocketAddr, names: [&str; N]) -> [Option<u64>; N] {
    let page = http::get(http, "/metrics").unwrap_or_default();
    names.map(|name| {
        let line = page.lines().find(|line| line.split(['{', ' ']).next() == Some(name))?;
        Some(line.rsplit_once(' ')?.1.parse::<f64>().ok()? as u64)
    })
}

/// The same as [`Node::create_database`] for any node.
pub fn create_database(address: SocketAddr, mysql_port: u16) -> io::Result<mysql::Conn> {
    resp::ask_patiently(address, &["ACL", "SETUSER", "root", "on", "nopass", "+@all", "~*"]);
    let mut conn = sql::connect(mysql_port);
    for statement in ["CREATE DATABASE bench", "USE bench"] {
        sql::execute(&mut conn, statement)?;
    }
    Ok(conn)
}

/// A running `underpin backup`. Dropping it kills it.
pub struct Backup(pub Child);

impl Backup {
    /// Waits for its end, and fails if it has failed.
    pub fn finish(mut self) -> io::Result<()> {
        let said = self.0.stderr.take().map(io::read_to_string).transpose()?.unwrap_or_default();
        match self.0.wait()?.success() {
            true => Ok(()),
            false => Err(io::Error::other(format!("underpin backup failed: {}", said.trim()))),
        }
    }
}

impl Drop for Backup {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
