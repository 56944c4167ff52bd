//! Measures what a server writes and stores, from outside it.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};
use std::{array, fs, io};

/// The time between two samples of a folder or a process.
pub const OFTEN: Duration = Duration::from_millis(50);
/// An idle server may write this much. The leases of a node that serves SQL take about 100 KiB.
const IDLE_BYTES_PER_S_MAX: u64 = 256 << 10;
const IDLE_WAIT_MAX: Duration = Duration::from_secs(3600);

/// The bytes that a process has written to files since it started.
pub fn written_bytes(process: u32) -> io::Result<u64> {
    let path = format!("/proc/{process}/io");
    let text = fs::read_to_string(&path)?;
    let bytes = text.lines().find_map(|line| line.strip_prefix("write_bytes: ")?.parse().ok());
    bytes.filter(|bytes| *bytes > 0).ok_or_else(|| {
        io::Error::other(format!("{path} counts no writes; build on a disk, not in memory"))
    })
}

/// Waits until a process has written next to nothing for `quiet`, and returns [`written_bytes`].
pub fn until_idle(process: u32, quiet: Duration) -> io::Result<u64> {
    let started = Instant::now();
    let (mut since, mut before) = (started, written_bytes(process)?);
    while started.elapsed() < IDLE_WAIT_MAX {
        thread::sleep(OFTEN);
        let written = written_bytes(process)?;
        if written - before > IDLE_BYTES_PER_S_MAX * quiet.as_secs() {
            (since, before) = (Instant::now(), written);
        } else if since.elapsed() >= quiet {
            return Ok(written);
        }
    }
    Err(io::Error::other(format!("the server still writes after {IDLE_WAIT_MAX:?} without load")))
}

/// The blocks of all files below a folder whose names end with `suffix`, in bytes.
pub fn disk_bytes(folder: &Path, suffix: &str) -> u64 {
    // A file may be deleted between the listing and the look at it.
    let bytes = |entry: fs::DirEntry| match entry.metadata() {
        Ok(it) if it.is_dir() => disk_bytes(&entry.path(), suffix),
        Ok(it) if entry.file_name().to_string_lossy().ends_with(suffix) => it.blocks() * 512,
        _ => 0,
    };
    fs::read_dir(folder).into_iter().flatten().flatten().map(bytes).sum()
}

/// Does `work`, and returns with its result the highest of each value that was sampled meanwhile.
pub fn peaks<T, V: Copy + Ord + Send, const N: usize>(
    interval: Duration,
    sample: impl Fn() -> [V; N] + Send,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<(T, [V; N])> {
    let sampler = move |is_over: &dyn Fn(Duration) -> bool| {
        let mut peaks = sample();
        loop {
            let (is_last, values) = (is_over(interval), sample());
            peaks = array::from_fn(|at| peaks[at].max(values[at]));
            if is_last {
                return Ok(peaks);
            }
        }
    };
    beside(sampler, work)
}

/// Does `work` with `side` on another thread. `side` gets a function that sleeps for at most the
/// given time and says whether the work is over.
pub fn beside<T, S: Send>(
    side: impl FnOnce(&dyn Fn(Duration) -> bool) -> io::Result<S> + Send,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<(T, S)> {
    thread::scope(|scope| {
        let (working, over) = mpsc::channel::<()>();
        let is_over = move |pause| over.recv_timeout(pause) != Err(RecvTimeoutError::Timeout);
        let side = scope.spawn(move || side(&is_over));
        let done = work();
        drop(working);
        let side = joined(side);
        Ok((done?, side?))
    })
}

/// The result of a thread. Its panic becomes an error.
pub fn joined<T>(thread: ScopedJoinHandle<'_, io::Result<T>>) -> io::Result<T> {
    thread.join().unwrap_or_else(|_| Err(io::Error::other("a thread panicked; see above")))
}
