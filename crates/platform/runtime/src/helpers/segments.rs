//! The segments threads: they write, read and sync the files of `log` shards.
//!
//! Each shard belongs to one thread, so its jobs keep their order: a read sees every earlier write,
//! and a deletion overtakes neither. Jobs of different shards touch different files and need no
//! order. A sync goes to all threads, and is answered when the last one has done it.

use super::{Post, Report};
use base::ShardId;
use handle::locked;
use node::Input;
use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use storage::disk::Disk;
use storage::segments::{Done, Job, Removal, Segments};

/// They mostly wait for the disk, so their number does not depend on the cores.
const THREADS: usize = 4;
/// How often writes are tried again on a full disk.
const RETRY: Duration = Duration::from_millis(200);
/// A sync goes on after at most this many jobs.
const JOBS_IN_A_ROW: usize = 256;

/// The threads' queues. Dropping them ends the threads.
pub(super) struct Queues(Vec<Sender<Job>>);

/// The state of each thread. Changes are reported under its lock, so they arrive in order.
#[derive(Default)]
struct Progress {
    /// The newest sync that it has done.
    synced: [u64; THREADS],
    is_full: [bool; THREADS],
}

/// Starts the threads of the node with this name, and adds them to `threads`.
pub(super) fn start(
    name: &str,
    disk: Box<dyn Disk>,
    post: &Post,
    threads: &mut Vec<JoinHandle<()>>,
) -> io::Result<Queues> {
    let parts = Segments::open_parts(disk, THREADS, thread_of).map_err(fault);
    let (progress, mut queues) = (Arc::<Mutex<Progress>>::default(), Vec::new());
    for (index, segments) in parts.map_err(io::Error::other)?.into_iter().enumerate() {
        let ((queue, jobs), progress) = (mpsc::channel(), Arc::clone(&progress));
        let serve = move |post: &Post| run(index, segments, &jobs, &progress, post).map_err(fault);
        threads.push(post.spawn(format!("segments-{name}"), serve)?);
        queues.push(queue);
    }
    Ok(Queues(queues))
}

impl Queues {
    pub(super) fn send(&self, job: Job) {
        match job {
            Job::Write((shard, _), ..)
            | Job::WriteBody((shard, _), ..)
            | Job::WriteHeader((shard, _), ..)
            | Job::Remove(Removal { owner: (shard, _), .. })
            | Job::Read(_, (shard, _), _) => drop(self.0[thread_of(shard)].send(job)),
            Job::RetainOwners(owners) => self.send_to_all(|| Job::RetainOwners(owners.clone())),
            Job::Sync(number) => self.send_to_all(|| Job::Sync(number)),
        }
    }

    fn send_to_all(&self, job: impl Fn() -> Job) {
        for queue in &self.0 {
            let _ = queue.send(job());
        }
    }
}

impl Progress {
    fn note_synced(&mut self, index: usize, number: u64, post: &Post) {
        let before = self.synced.into_iter().min();
        self.synced[index] = number;
        if let Some(all) = self.synced.into_iter().min().filter(|all| Some(*all) > before) {
            post.report(Report::Input(Input::Segments(Done::Synced(all))));
        }
    }

    fn note_full(&mut self, index: usize, is_full: bool, post: &Post) {
        let before = self.is_full.contains(&true);
        self.is_full[index] = is_full;
        if self.is_full.contains(&true) != before {
            post.report(Report::SegmentsFull(!before));
        }
    }
}

/// Fibonacci hashing, because a node may have, say, every fourth shard of a topic.
fn thread_of(shard: ShardId) -> usize {
    (((shard.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) * THREADS as u64) >> 32) as usize
}

fn fault(error: io::Error) -> String {
    format!("segment files: {error}")
}

/// Serves jobs until the node is gone. What is not synced by then is in the log, or was
/// promised to nobody.
fn run(
    index: usize,
    mut segments: Segments,
    jobs: &Receiver<Job>,
    progress: &Mutex<Progress>,
    post: &Post,
) -> io::Result<()> {
    let tell = |done: Done| match done {
        Done::Synced(number) => locked(progress).note_synced(index, number, post),
        Done::Stored(owner, place) => post.report(Report::Stored(owner, place)),
        Done::Read(..) => post.report(Report::Input(Input::Segments(done))),
    };
    let mut was_full = false;
    loop {
        let first = match (segments.is_busy(), segments.is_full()) {
            (true, _) => jobs.recv_timeout(Duration::ZERO),
            (false, true) => jobs.recv_timeout(RETRY),
            (false, false) => jobs.recv().map_err(RecvTimeoutError::from),
        };
        if matches!(first, Err(RecvTimeoutError::Disconnected)) || post.killed() {
            return Ok(());
        }
        for job in first.into_iter().chain(jobs.try_iter().take(JOBS_IN_A_ROW)) {
            if post.killed() {
                return Ok(());
            }
            segments.run(job)?.into_iter().for_each(tell);
        }
        segments.work()?.into_iter().for_each(tell);
        if segments.is_full() != was_full {
            was_full = !was_full;
            locked(progress).note_full(index, was_full, post);
        }
    }
}

#[cfg(test)]
mod tests;
