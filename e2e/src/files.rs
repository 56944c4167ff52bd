//! Clusters with the S3 listener open.

use crate::cluster::{Cluster, Servers, Setup};
use crate::place;
use crate::{http, wait};
use serde_json::Value;
use std::cell::Cell;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/files");

/// Running servers, and how S3 clients reach them.
pub struct FileServers {
    /// The processes.
    pub servers: Servers,
    /// The URL of each node.
    pub endpoints: Vec<String>,
    /// The ID and the secret of an access key of the user `default`.
    pub key: (String, String),
}

impl FileServers {
    /// Starts `count` nodes. `settings` continues the section `[files]` of their configuration.
    pub fn start(count: u16, settings: &str) -> FileServers {
        FileServers::start_prepared(count, settings, &|_| {})
    }

    /// The same, and `prepare` is called with each node's home before the node is formatted.
    pub fn start_prepared(count: u16, settings: &str, prepare: &dyn Fn(&Path)) -> FileServers {
        let first = place::ports(count);
        let next = Cell::new(first);
        let prepare = |home: &Path| {
            prepare(home);
            let (path, port) = (home.join("underpin.toml"), next.replace(next.get() + 1));
            let listen = format!("[listen]\ns3 = \"127.0.0.1:{port}\"");
            let config = fs::read_to_string(&path).expect("a node's configuration");
            fs::write(path, config.replace("[listen]", &listen)).expect("a node's configuration");
        };
        let reserve = if settings.contains("reserve_bytes") { "" } else { "reserve_bytes = 0" };
        let settings = &format!("[files]\n{reserve}\n{settings}");
        let setup = Setup { settings, prepare: &prepare, ..Setup::default() };
        let servers = Servers::start_with(count, &setup);
        let endpoints = (first..first + count).map(|port| format!("http://127.0.0.1:{port}"));
        let mut nodes =
            FileServers { servers, endpoints: endpoints.collect(), key: <_>::default() };
        nodes.key = nodes.create_key("default");
        nodes
    }

    /// Creates an access key for a user, and waits until every node knows it.
    pub fn create_key(&self, user: &str) -> (String, String) {
        let printed = wait::until("a new access key", wait::READY, || {
            let output = self.underpin().args(["user", "key", "create", user]).output().ok()?;
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
        });
        let mut values =
            printed.lines().filter_map(|line| Some(line.split_once('=')?.1.to_owned()));
        let (id, secret) = values.next().zip(values.next()).expect("an ID and a secret");
        for address in self.addresses() {
            let link = format!("/?AWSAccessKeyId={id}&Expires=9999999999&Signature=wrong");
            wait::until("the key to reach a node", wait::READY, || {
                http::get(address, &link).ok()?.contains("SignatureDoesNotMatch").then_some(())
            });
        }
        (id, secret)
    }

    /// The address of each node's S3 listener.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        let address = |url: &String| url.trim_start_matches("http://").parse().expect("an address");
        self.endpoints.iter().map(address).collect()
    }

    /// The binary, with all nodes as its endpoints.
    pub fn underpin(&self) -> Command {
        let endpoints = Vec::from_iter(self.servers.addresses().iter().map(ToString::to_string));
        let mut command = Command::new(place::underpin());
        command.env("UNDERPIN_ENDPOINT", endpoints.join(","));
        command
    }

    /// Python in the folder of the clients, with an environment that names only this cluster.
    pub fn python(&self) -> Command {
        let mut command = Command::new(place::python());
        command.arg("-B").current_dir(CLIENTS).env_remove("AWS_PROFILE").envs([
            ("UNDERPIN_S3", self.endpoints.join(",")),
            ("UNDERPIN_HTTP", self.servers.http(0).to_string()),
            ("UNDERPIN_ENDPOINT", self.servers.address(0).to_string()),
            ("UNDERPIN_BIN", place::underpin().display().to_string()),
            ("AWS_ACCESS_KEY_ID", self.key.0.clone()),
            ("AWS_SECRET_ACCESS_KEY", self.key.1.clone()),
            ("AWS_DEFAULT_REGION", "us-east-1".into()),
            ("AWS_EC2_METADATA_DISABLED", "true".into()),
            ("AWS_CONFIG_FILE", "/dev/null".into()),
        ]);
        command
    }

    /// Runs the tests in one of the clients' files.
    pub fn pytest(&self, tests: &str) -> Command {
        let mut command = self.python();
        command.args(place::PYTEST).arg(tests);
        command
    }

    /// The capacity and the state of repair, as the first node reports them.
    pub fn status(&self) -> Option<Value> {
        let answer = http::get(self.servers.http(0), "/v1/files/status").ok()?;
        serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
    }

    /// A node's volume files and their indexes.
    pub fn volume_files(&self, node: usize) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.servers.data(node).join("services/files"));
        entries.into_iter().flatten().flatten().map(|entry| entry.path()).collect()
    }
}

/// The `minio` binary: `UNDERPIN_MINIO`, or that of conda-forge, which the first call installs.
/// Its client `mc` is in the same folder.
pub fn minio() -> PathBuf {
    std::env::var_os("UNDERPIN_MINIO").map(PathBuf::from).unwrap_or_else(|| {
        let prefix = place::target().join("minio");
        if !prefix.join("bin/mc").exists() {
            let mut install = Command::new("micromamba");
            install.args([
                "create",
                "-y",
                "-c",
                "conda-forge",
                "minio-server",
                "minio-client",
                "-p",
            ]);
            succeed(install.arg(&prefix));
        }
        prefix.join("bin/minio")
    })
}

/// The folder with OpenTofu and its AWS provider: `UNDERPIN_TOFU`, or one with conda-forge's packages,
/// which the first call installs.
pub fn tofu() -> PathBuf {
    std::env::var_os("UNDERPIN_TOFU").map(PathBuf::from).unwrap_or_else(|| {
        let prefix = place::target().join("tofu");
        if !prefix.join("bin/tofu").exists() {
            let mut install = Command::new("micromamba");
            install.args([
                "create",
                "-y",
                "-c",
                "conda-forge",
                "opentofu",
                "terraform-provider-aws",
            ]);
            succeed(install.arg("-p").arg(&prefix));
        }
        prefix
    })
}

/// Runs a program that must succeed. Shows what it printed, and returns its standard output.
pub fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("the program starts");
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{command:?} failed:\n{out}\n{err}");
    print!("{out}{err}");
    out.into_owned()
}
