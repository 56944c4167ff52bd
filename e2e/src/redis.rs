//! Redis as the oracle.

use crate::place::{self, Folder};
use crate::process::Process;
use crate::{resp, wait};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A `redis-server` with an empty folder of its own.
#[derive(Debug)]
pub struct Redis {
    /// Where it listens.
    pub address: SocketAddr,
    /// The process.
    pub process: Process,
    program: PathBuf,
    options: Vec<String>,
    environment: BTreeMap<String, OsString>,
    folder: Folder,
}

impl Redis {
    /// Starts one and waits until it answers. `options` are words of its command line.
    pub fn start(options: &[&str]) -> Redis {
        Redis::start_with(options, BTreeMap::new())
    }

    /// The same with more variables in its environment.
    pub fn start_with(options: &[&str], environment: BTreeMap<String, OsString>) -> Redis {
        Redis::start_program(place::redis_server(), options, environment)
    }

    /// The same with another version of Redis, or with Valkey.
    pub fn start_program(
        program: PathBuf,
        options: &[&str],
        environment: BTreeMap<String, OsString>,
    ) -> Redis {
        let folder = Folder::new("redis");
        let address = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
        let options: Vec<String> = options.iter().map(ToString::to_string).collect();
        let process = spawn(&program, address, &folder, &options, &environment);
        Redis { address, process, program, options, environment, folder }
    }

    /// `kill -9`, and a start with what is left on the disk.
    pub fn kill_and_restart(&mut self) {
        self.process.kill();
        self.process =
            spawn(&self.program, self.address, &self.folder, &self.options, &self.environment);
    }
}

/// A version of `redis-server` or `valkey-server` from conda-forge, which is installed on first use.
pub fn from_conda(program: &str, version: &str) -> PathBuf {
    let (folder, path) = (conda_folder(program, version), conda_path(program, version));
    if !path.exists() {
        let words = ["create", "-y", "-c", "conda-forge", &format!("{program}={version}"), "-p"];
        let output = Command::new("micromamba").args(words).arg(&folder).output();
        let output = output.unwrap_or_else(|error| panic!("{program} needs micromamba: {error}"));
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    path
}

/// Where [`from_conda`] puts the program.
pub fn conda_path(program: &str, version: &str) -> PathBuf {
    conda_folder(program, version).join("bin").join(program)
}

fn conda_folder(program: &str, version: &str) -> PathBuf {
    place::target().join(format!("deep-{program}-{version}"))
}

fn spawn(
    program: &Path,
    address: SocketAddr,
    folder: &Folder,
    options: &[String],
    environment: &BTreeMap<String, OsString>,
) -> Process {
    let mut command = Command::new(program);
    command.envs(environment);
    command.args(["--port", &address.port().to_string(), "--bind", "127.0.0.1"]);
    command.args(["--dir", &folder.path().to_string_lossy(), "--save", ""]);
    let process = Process::start(command.args(options), &folder.join("log"));
    wait::until("an answer of Redis", wait::READY, || {
        let pong = resp::ask(address, &["PING"]).ok()?;
        (pong.text() == "PONG").then_some(())
    });
    process
}
