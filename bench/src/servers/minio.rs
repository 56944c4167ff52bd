//! One MinIO server. It syncs an object's files before it answers, and stores them with the
//! erasure code 2+1 if it has three drives. In a container it forms no cluster on loopback.

use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::{files, http, wait};

/// The ID and the secret of its access key.
pub const KEY: (&str, &str) = ("bench", "bench-secret");

/// A running server.
pub struct Minio {
    /// Its process, which ends before its folder is deleted.
    pub process: Process,
    /// Where it serves S3.
    pub address: SocketAddr,
    _folder: Folder,
}

impl Minio {
    /// Starts it with this many drives, which are folders on one disk.
    pub fn start(drives: usize) -> Minio {
        let folder = Folder::new("minio");
        let address = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
        let mut command = Command::new(files::minio());
        command.args(["server", "--address", &address.to_string()]);
        command.args((0..drives).map(|drive| folder.join(&format!("drive{drive}"))));
        command.env("HOME", folder.path()).envs([
            ("MINIO_ROOT_USER", KEY.0),
            ("MINIO_ROOT_PASSWORD", KEY.1),
            ("MINIO_UPDATE", "off"),
            ("MINIO_BROWSER", "off"),
            // Its setting for tests, which allows drives on the root file system.
            ("MINIO_CI_CD", "on"),
        ]);
        let process = Process::start(&mut command, &folder.join("log"));
        wait::until("MinIO", wait::READY, || {
            http::get(address, "/minio/health/cluster").ok().filter(|it| it.contains(" 200 OK"))
        });
        Minio { process, address, _folder: folder }
    }
}
