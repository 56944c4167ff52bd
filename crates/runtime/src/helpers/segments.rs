//! The segments thread: it writes, reads and syncs the files of `log` shards.

use super::{Post, Report};
use node::Input;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;
use storage::disk::Disk;
use storage::segments::{Done, Job, Segments};

/// How often writes are tried again on a full disk.
const RETRY: Duration = Duration::from_millis(200);
/// A sync goes on after at most this many jobs.
const JOBS_IN_A_ROW: usize = 256;

/// Serves jobs until the node is gone. What is not synced by then is in the log.
pub(super) fn run(disk: Box<dyn Disk>, jobs: &Receiver<Job>, post: &Post) -> Result<(), String> {
    let fault = |error| format!("segment files: {error}");
    let tell = |done: Done| post.report(Report::Input(Input::Segments(done)));
    let mut segments = Segments::open(disk).map_err(fault)?;
    let mut was_full = false;
    loop {
        let first = match (segments.is_syncing(), segments.is_full()) {
            (true, _) => jobs.recv_timeout(Duration::ZERO),
            (false, true) => jobs.recv_timeout(RETRY),
            (false, false) => jobs.recv().map_err(RecvTimeoutError::from),
        };
        if matches!(first, Err(RecvTimeoutError::Disconnected)) {
            return Ok(());
        }
        for job in first.into_iter().chain(jobs.try_iter().take(JOBS_IN_A_ROW)) {
            if post.killed() {
                return Ok(());
            }
            segments.run(job).map_err(fault)?.into_iter().for_each(tell);
        }
        segments.work().map_err(fault)?.into_iter().for_each(tell);
        if segments.is_full() != was_full {
            was_full = !was_full;
            post.report(Report::SegmentsFull(was_full));
        }
    }
}
