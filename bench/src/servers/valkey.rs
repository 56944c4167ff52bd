//! A Valkey primary with two replicas, all of which sync each write.

use super::NODES;
use crate::zones::Site;
use std::path::PathBuf;
use underpin_e2e::redis::{Redis, from_conda};
use underpin_e2e::{resp, wait};

/// The program and its version on conda-forge.
pub const PROGRAM: (&str, &str) = ("valkey-server", "9.1");

/// The path of the program, which is installed on first use.
pub fn program() -> PathBuf {
    from_conda(PROGRAM.0, PROGRAM.1)
}

/// Starts one server that syncs before it acknowledges, with further words of its command line.
pub fn start(site: &Site, options: &[&str]) -> Redis {
    let options = [&["--appendonly", "yes", "--appendfsync", "always"], options].concat();
    Redis::start_program(program(), &options, site.environment())
}

/// Starts the primary, which comes first, and its replicas. Waits until all sync the primary's writes.
pub fn start_replicated(site: &Site) -> Vec<Redis> {
    let primary = start(site, &["--repl-diskless-sync-delay", "0"]);
    let (address, port) = (primary.address, site.afar(primary.address).port().to_string());
    let replicas = (1..NODES).map(|_| start(site, &["--replicaof", "127.0.0.1", &port]));
    let servers = Vec::from_iter([primary].into_iter().chain(replicas));
    wait::until("Valkey's replicas", wait::READY, || {
        let mut conn = resp::Conn::open(address, wait::READY).ok()?;
        conn.call(&["SET", "ready", "yes"]).ok()?;
        let synced = conn.call(&["WAITAOF", "1", &(NODES - 1).to_string(), "2000"]).ok()?;
        (synced.items().last()?.number()? as usize == NODES - 1).then_some(())
    });
    servers
}
