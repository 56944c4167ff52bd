//! One Kvrocks, which is Redis' protocol on RocksDB, without syncs or compression.

use std::env;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::redis::from_conda;
use underpin_e2e::{resp, wait};

const SETTINGS: [[&str; 2]; 5] = [
    ["--bind", "127.0.0.1"],
    ["--rocksdb.write_options.sync", "no"],
    ["--rocksdb.compression", "no"],
    // By default it keeps hours of its log for replicas, which would count as data on disk.
    ["--rocksdb.wal_ttl_seconds", "0"],
    ["--rocksdb.wal_size_limit_mb", "0"],
];

/// A running server.
pub struct Kvrocks {
    /// Its process, which ends before its folder is deleted.
    pub process: Process,
    /// Where it takes clients.
    pub address: SocketAddr,
    folder: Folder,
}

impl Kvrocks {
    /// Starts the program that `UNDERPIN_KVROCKS` names, or else conda-forge's.
    pub fn start() -> Kvrocks {
        let named = env::var_os("UNDERPIN_KVROCKS").map(PathBuf::from);
        let mut command = Command::new(named.unwrap_or_else(|| from_conda("kvrocks", "2.14.0")));
        let folder = Folder::new("kvrocks");
        let address = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
        command.args(["--port", &address.port().to_string(), "--dir"]).arg(folder.path());
        let process = Process::start(command.args(SETTINGS.as_flattened()), &folder.join("log"));
        wait::until("an answer of Kvrocks", wait::READY, || {
            resp::ask(address, &["PING"]).ok().filter(|reply| reply.text() == "PONG")
        });
        Kvrocks { process, address, folder }
    }

    /// RocksDB's directory.
    pub fn data(&self) -> PathBuf {
        self.folder.join("db")
    }
}
