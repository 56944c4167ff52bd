//! A real MySQL or MariaDB that writes a binlog.

use crate::files::succeed;
use crate::place::{self, Folder};
use crate::process::Process;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;

/// A server whose user `root` has no password. It may not take connections yet.
pub struct MySql {
    /// Where it listens.
    pub address: SocketAddr,
    /// The server.
    pub process: Process,
    _folder: Folder,
}

impl MySql {
    /// MySQL 8.4 with GTIDs.
    pub fn start(server_id: u32) -> MySql {
        MySql::start_in_zone(server_id, "UTC")
    }

    /// The same on a system with this time zone.
    pub fn start_in_zone(server_id: u32, zone: &str) -> MySql {
        MySql::start_with(server_id, &[], &BTreeMap::from([("TZ".into(), zone.into())]))
    }

    /// The same with further arguments, and more variables in its environment.
    pub fn start_with(
        server_id: u32,
        arguments: &[&str],
        environment: &BTreeMap<String, OsString>,
    ) -> MySql {
        let (folder, port) = (Folder::new("mysql"), place::ports(1));
        let command = || {
            let mut command = Command::new(MySql::program("mysqld"));
            command.args(["--no-defaults", "--user=root", "--character-set-server=utf8mb4"]);
            command.env("TMPDIR", folder.path()).envs(environment);
            command.arg(format!("--datadir={}", folder.join("data").display()));
            command
        };
        succeed(command().arg("--initialize-insecure"));
        let mut command = command();
        command.args(arguments);
        command.args(["--bind-address=127.0.0.1", "--socket=its.sock", "--mysqlx=OFF"]);
        command.args([
            "--gtid-mode=ON",
            "--enforce-gtid-consistency=ON",
            "--binlog-row-metadata=FULL",
        ]);
        command.args([format!("--port={port}"), format!("--server-id={server_id}")]);
        let process = Process::start(&mut command, &folder.join("log"));
        MySql { address: (Ipv4Addr::LOCALHOST, port).into(), process, _folder: folder }
    }

    /// MariaDB with system tables, and with its default format of the binlog, which is MIXED.
    pub fn start_mariadb(server_id: u32) -> MySql {
        MySql::start_mariadb_with(server_id, &[])
    }

    /// The same with further arguments.
    pub fn start_mariadb_with(server_id: u32, arguments: &[&str]) -> MySql {
        let (folder, port) = (Folder::new("mariadb"), place::ports(1));
        let command = |program| {
            let mut command = Command::new(program);
            // A MariaDB that starts deletes the temporary tables of others in the same directory.
            command.arg("--no-defaults").env("TMPDIR", folder.path());
            command.arg(format!("--datadir={}", folder.join("data").display()));
            command
        };
        // With `--user`, this script fails in a path that has a space.
        let options = ["--auth-root-authentication-method=normal", "--skip-test-db"];
        succeed(command("mariadb-install-db").args(options));
        let mut command = command("mariadbd");
        command
            .args(["--user=root", "--bind-address=127.0.0.1", "--socket=its.sock", "--log-bin=bin"])
            .args(arguments);
        command.args([format!("--port={port}"), format!("--server-id={server_id}")]);
        let process = Process::start(&mut command, &folder.join("log"));
        MySql { address: (Ipv4Addr::LOCALHOST, port).into(), process, _folder: folder }
    }

    /// One of its programs, which are installed by the first call.
    pub fn program(name: &str) -> PathBuf {
        let folder = place::target().join("deep-mysql-8.4");
        if !folder.join("bin").join(name).exists() {
            let words =
                ["create", "-y", "-c", "conda-forge", "mysql-server=8.4", "mysql-client=8.4"];
            succeed(Command::new("micromamba").args(words).arg("-p").arg(&folder));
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
