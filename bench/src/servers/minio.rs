//! MinIO with one drive on each server. It syncs an object's files before it answers, and three
//! servers use the erasure code 2+1.

use super::Trio;
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::{files, http, wait};

/// The ID and the secret of its access key.
pub const KEY: (&str, &str) = ("bench", "bench-secret");

/// Starts one or three servers, and returns them with their addresses.
pub fn start(count: usize) -> (Trio, Vec<SocketAddr>) {
    let mut trio = Trio::new("minio", 1);
    let addresses = trio.addresses()[..count].to_vec();
    let drive = |node: usize| {
        let host = if count == 1 { String::new() } else { format!("http://{}", addresses[node]) };
        format!("{host}{}", trio.home(node).join("data").display())
    };
    let drives: Vec<String> = (0..count).map(drive).collect();
    for (node, address) in addresses.iter().enumerate() {
        let mut command = Command::new(files::minio());
        command.args(["server", "--address", &address.to_string()]).args(&drives);
        command.env("HOME", trio.home(node)).envs([
            ("MINIO_ROOT_USER", KEY.0),
            ("MINIO_ROOT_PASSWORD", KEY.1),
            ("MINIO_UPDATE", "off"),
            ("MINIO_BROWSER", "off"),
            // Otherwise it refuses drives on the root file system.
            ("MINIO_CI_CD", "on"),
        ]);
        trio.spawn(node, &mut command);
    }
    for address in &addresses {
        wait::until("MinIO", wait::READY, || {
            http::get(*address, "/minio/health/cluster").ok().filter(|it| it.contains(" 200 OK"))
        });
    }
    (trio, addresses)
}
