//! MinIO as one server, or as a cluster of processes with one drive each. It syncs an object's files
//! before it answers, and three servers store them with the erasure code 2+1.
//!
//! In a container, MinIO forms no cluster on addresses of 127.0.0.0/8. There the benchmark runs in a
//! network namespace of its own, whose loopback interface has a second address.

use crate::zones::Site;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{env, io};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::{files, http, wait};

/// The ID and the secret of its access key.
pub const KEY: (&str, &str) = ("bench", "bench-secret");
/// The second address, from the range that is reserved for benchmarks.
const PRIVATE_HOST: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);
/// This variable is set inside the namespace.
const INSIDE: &str = "UNDERPIN_BENCH_NAMESPACE";

/// Running servers.
pub struct Minio {
    /// Their processes, which end before their folder is deleted.
    pub processes: Vec<Process>,
    /// Where they serve S3.
    pub addresses: Vec<SocketAddr>,
    _folder: Folder,
}

impl Minio {
    /// Starts this many servers, whose drives are folders on one disk. Zones need
    /// [`enter_namespace`].
    pub fn start(site: &Site, count: u16) -> Minio {
        let (folder, first) = (Folder::new("minio"), place::ports(count));
        let host = if env::var_os(INSIDE).is_some() { PRIVATE_HOST } else { Ipv4Addr::LOCALHOST };
        let endpoints = Vec::from_iter((first..first + count).map(|it| (host, it).into()));
        // All servers must be given the same endpoints, and each finds its own by the port. So in
        // zones, a relay has the endpoint's address, and the server has the same port on 127.0.0.1.
        let listener = |endpoint: &SocketAddr| match site {
            Site::Local => *endpoint,
            Site::Zones(zones) => {
                let address = (Ipv4Addr::LOCALHOST, endpoint.port()).into();
                zones.afar_at(*endpoint, address);
                address
            }
        };
        let addresses = Vec::from_iter(endpoints.iter().map(listener));
        let drive = |address: &SocketAddr| {
            let path = folder.join(&format!("drive{}", address.port())).display().to_string();
            if count == 1 { path } else { format!("http://{address}{path}") }
        };
        let drives = Vec::from_iter(endpoints.iter().map(drive));
        let start = |address: &SocketAddr| {
            let mut command = site.go_command(files::minio());
            command.args(["server", "--address", &address.to_string()]).args(&drives);
            command.env("HOME", folder.path()).envs([
                ("MINIO_ROOT_USER", KEY.0),
                ("MINIO_ROOT_PASSWORD", KEY.1),
                ("MINIO_UPDATE", "off"),
                ("MINIO_BROWSER", "off"),
                // Its setting for tests, which allows drives on the root file system.
                ("MINIO_CI_CD", "on"),
            ]);
            Process::start(&mut command, &folder.join(&format!("log{}", address.port())))
        };
        let processes = addresses.iter().map(start).collect();
        // A server may go into maintenance only if it reaches both others. Before that, a cluster
        // already takes writes, but stores them without their third fragment.
        let health = format!("/minio/health/cluster?maintenance={}", count > 1);
        for address in &addresses {
            wait::until("MinIO", wait::READY, || {
                let answer = http::get(*address, &health).ok();
                answer.filter(|it| it.contains(" 200 OK"))
            });
        }
        Minio { processes, addresses, _folder: folder }
    }
}

/// Call this before starting anything, if a cluster is needed. In a container, it calls
/// [`enter_namespace`].
pub fn prepare_network() -> io::Result<()> {
    let is_container =
        ["/.dockerenv", "/run/.containerenv"].iter().any(|it| Path::new(it).exists())
            || env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    if is_container { enter_namespace() } else { Ok(()) }
}

/// Replaces this process with the same program in a new network namespace, unless it is in one.
pub fn enter_namespace() -> io::Result<()> {
    if env::var_os(INSIDE).is_some() {
        return Ok(());
    }
    let script =
        format!("ip link set lo up && ip address add {PRIVATE_HOST}/32 dev lo && exec \"$@\"");
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "sh", "-c", &script, "sh"]);
    command.arg(env::current_exe()?).args(env::args_os().skip(1));
    // MinIO is installed now, since the namespace has no way out.
    let error = command.env(INSIDE, "1").env("UNDERPIN_MINIO", files::minio()).exec();
    Err(io::Error::other(format!("a cluster of MinIO needs `unshare`: {error}")))
}
