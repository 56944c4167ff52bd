//! Databases: MariaDB and PostgreSQL, each with an empty folder of its own.

use crate::place::{self, Folder};
use crate::process::Process;
use crate::wait;
use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Which database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Debian's mariadb-server.
    MariaDb,
    /// Debian's postgresql.
    Postgres,
}

/// A running database. It ends with this.
#[derive(Debug)]
pub struct Database {
    kind: Kind,
    /// Where it listens.
    pub address: SocketAddr,
    /// The process; PostgreSQL's has others below it.
    pub process: Process,
    /// More variables of servers that are started from now on.
    pub environment: BTreeMap<String, OsString>,
    /// More arguments of servers that are started from now on.
    pub arguments: Vec<String>,
    folder: Folder,
}

impl Database {
    /// Starts one and waits until it answers.
    pub fn start(kind: Kind) -> Database {
        Database::start_with(kind, BTreeMap::new())
    }

    /// The same with more variables in its environment.
    pub fn start_with(kind: Kind, environment: BTreeMap<String, OsString>) -> Database {
        let folder = if kind == Kind::MariaDb { Folder::new("mariadb") } else { postgres_folder() };
        let address = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
        if kind == Kind::Postgres {
            own(folder.path());
            let data = folder.join("data");
            let mut init = as_postgres(&postgres("initdb"));
            init.args(["--no-sync", "--auth=trust", "--username=postgres", "-D"]).arg(data);
            let output = init.output().expect("initdb, of Debian's postgresql");
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "initdb failed:\n{said}");
        } else {
            std::fs::create_dir(folder.join("data")).expect("a folder for its data");
        }
        let mut process = spawn(kind, address, &folder, &environment, &[]);
        if kind == Kind::MariaDb {
            // What is killed before its first checkpoint never starts again: no installation is that new.
            process.signal("TERM");
            process.wait(wait::READY);
            process = spawn(kind, address, &folder, &environment, &[]);
        }
        Database { kind, address, process, environment, arguments: Vec::new(), folder }
    }

    /// `kill -9`, and a start with what is left on the disk.
    pub fn kill_and_restart(&mut self) {
        self.process.kill();
        self.process =
            spawn(self.kind, self.address, &self.folder, &self.environment, &self.arguments);
    }

    /// Restarts the server with TLS for 127.0.0.1, and returns the file of its authority.
    pub fn restart_with_tls(&mut self) -> PathBuf {
        let mut create = Command::new(place::underpin());
        let created = create
            .args(["cert", "create", "db", "127.0.0.1"])
            .current_dir(self.folder.path())
            .output();
        assert!(created.expect("it runs").status.success());
        let file = |name: &str| self.folder.join("certs").join(name);
        let (ca, certificate, key) = (file("ca.pem"), file("db.pem"), file("db.key"));
        let options = match self.kind {
            Kind::MariaDb => ["--ssl=1", "--ssl-cert=", "--ssl-key="],
            Kind::Postgres => {
                [&self.folder.join("certs"), &certificate, &key].iter().for_each(|path| own(path));
                ["--ssl=on", "--ssl-cert-file=", "--ssl-key-file="]
            }
        };
        let values = [Path::new(""), &certificate, &key].map(Path::display);
        self.arguments.extend(options.iter().zip(values).map(|(name, it)| format!("{name}{it}")));
        self.kill_and_restart();
        ca
    }

    /// Where clients find a database that they may use.
    pub fn url(&self) -> String {
        url(self.kind, self.address)
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // A killed PostgreSQL leaves shared memory behind, which this has it clean up.
        if self.kind == Kind::Postgres && self.process.ended().is_none() {
            self.process.signal("QUIT");
            wait::within(Duration::from_secs(5), || self.process.ended());
        }
    }
}

/// The URL of a database that is reached at this address, or through it.
pub fn url(kind: Kind, address: SocketAddr) -> String {
    match kind {
        // Of the databases without a system table there is one.
        Kind::MariaDb => format!("mysql://root@{address}/e2e"),
        Kind::Postgres => format!("postgresql://postgres@{address}/postgres"),
    }
}

fn spawn(
    kind: Kind,
    address: SocketAddr,
    folder: &Folder,
    environment: &BTreeMap<String, OsString>,
    arguments: &[String],
) -> Process {
    let (data, port) = (folder.join("data"), address.port().to_string());
    let mut command = match kind {
        Kind::MariaDb => {
            // Without tables of its own it knows no users, and lets everybody in.
            let mut command = Command::new("mariadbd");
            command.args(["--no-defaults", "--skip-grant-tables", "--socket=its.sock"]);
            command.args(["--user=root", "--bind-address=127.0.0.1", "--max-connections=500"]);
            command.arg(format!("--port={port}")).arg(format!("--datadir={}", data.display()));
            // A MariaDB that starts deletes the temporary tables of others in the same directory.
            command.env("TMPDIR", folder.path()).envs(environment);
            command
        }
        Kind::Postgres => {
            // Whoever changes the user is not to be told of them.
            let mut command = as_postgres(Path::new("env"));
            for (name, value) in environment {
                let mut variable = OsString::from(name);
                variable.push("=");
                variable.push(value);
                command.arg(variable);
            }
            command.arg(postgres("postgres")).args([
                "-p",
                &port,
                "-c",
                "listen_addresses=127.0.0.1",
            ]);
            command.args(["-c", "max_prepared_transactions=200"]);
            command.args(["-c", "unix_socket_directories=", "-c", "max_connections=200", "-D"]);
            command.arg(data);
            command
        }
    };
    command.args(arguments);
    let log = folder.join("log");
    let mut process = Process::start(&mut command, &log);
    wait::until("an answer of the database", wait::READY, || {
        if process.ended().is_some() {
            // Children of a killed PostgreSQL may live on for a moment, and it waits for nobody.
            std::thread::sleep(Duration::from_millis(50));
            process = Process::start(&mut command, &log);
        }
        ready(kind, address)
    });
    process
}

/// Whether it answers, and has the database that clients are told of.
fn ready(kind: Kind, address: SocketAddr) -> Option<()> {
    TcpStream::connect(address).ok()?;
    let port = address.port().to_string();
    let mut client = match kind {
        Kind::MariaDb => {
            let mut client = Command::new("mariadb");
            client.args(["--no-defaults", "-h127.0.0.1", "-uroot", "-P", &port]);
            client.args(["-e", "CREATE DATABASE IF NOT EXISTS e2e"]);
            client
        }
        Kind::Postgres => {
            let mut client = Command::new(postgres("pg_isready"));
            client.args(["-h", "127.0.0.1", "-p", &port]);
            client
        }
    };
    let status = client.stdout(Stdio::null()).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success()).then_some(())
}

/// A program of PostgreSQL: Debian keeps them by version. The newest, or `UNDERPIN_POSTGRES`' folder.
fn postgres(program: &str) -> PathBuf {
    if let Some(folder) = env::var_os("UNDERPIN_POSTGRES") {
        return Path::new(&folder).join(program);
    }
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let number = |path: &PathBuf| path.file_name()?.to_str()?.parse::<u32>().ok();
    let newest = versions.map(|version| version.path()).max_by_key(number);
    newest.map_or_else(|| program.into(), |version| version.join("bin").join(program))
}

/// PostgreSQL refuses to run as root: then it runs as the user that its package made.
fn as_postgres(program: &Path) -> Command {
    if !rustix::process::geteuid().is_root() {
        return Command::new(program);
    }
    let mut command = Command::new("setpriv");
    command.args(["--reuid=postgres", "--regid=postgres", "--init-groups"]).arg(program);
    // The folder that this runs in may be closed to that user.
    command.current_dir("/");
    command
}

/// A folder that the server's user can reach. It cannot if the repository lies in root's home.
fn postgres_folder() -> Folder {
    let folder = Folder::new("postgres");
    let reached = as_postgres(Path::new("test")).arg("-d").arg(folder.path()).status();
    match reached.is_ok_and(|status| status.success()) {
        true => folder,
        false => Folder::within(&std::env::temp_dir(), "underpin-postgres"),
    }
}

fn own(folder: &Path) {
    if rustix::process::geteuid().is_root() {
        let status = Command::new("chown").arg("postgres").arg(folder).status();
        assert!(status.is_ok_and(|status| status.success()), "Debian's postgresql makes this user");
    }
}
