//! Keeps `underpin node remove` from taking out a node that files still depend on.

use chunks::CHUNKS;
use kit::cli::Remote;
use kit::cli::report::{Failed, say};
use std::time::Duration;

/// Waits until the files of a draining node have their redundancy on the other nodes.
pub fn wait_until_moved(cluster: &dyn Remote, node: u64) -> Result<(), Failed> {
    if !cluster.has_bucket(&CHUNKS)? {
        return Ok(());
    }
    let (session, mut told) = (cluster.session()?, (false, false));
    loop {
        let status =
            session.json("GET", "/v1/files/status", None, Duration::from_secs(10))?.json()?;
        let own = status["nodes"].as_array().into_iter().flatten().find(|it| it["id"] == node);
        // A dead node has nothing to hand over. Its removal starts the rebuilding.
        let Some(own) = own.filter(|own| own["alive"] == true) else { return Ok(()) };
        if own["draining"] != true || own["reachable"] != true || status["checking"] == true {
            if !std::mem::replace(&mut told.0, true) {
                say(&format!("moving the files of n{node} to other nodes"));
            }
        } else if status["draining_blobs"] == 0 {
            return Ok(());
        } else if !std::mem::replace(&mut told.1, true) {
            say(
                "some files cannot move yet: they need one more live node with free space, or are \
                 on a disk that has failed. See `underpin fs status`, or stop this node first to \
                 accept less redundancy; --force then gives up what only it has",
            );
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}
