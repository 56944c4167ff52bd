//! The fetch threads: rows that are not in memory, and range reads. They share one queue.
//!
//! A slice of a range takes the tables a hundred times as long as a few keys do, and dozens of walks
//! may have asked for one each. So keys go first: whoever waits for a row waits for one slice at most.

use super::{Post, Report};
use node::{Fetch, FetchId, Fetched, Input};
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::mpsc::Receiver;
use std::time::Instant;
use storage::tables::Tables;

/// After so many questions for keys in a row one for a range is answered, if any waits.
const KEYS_IN_A_ROW: usize = 64;

type Job = (FetchId, Fetch);

/// How many threads read tables: one for each core, and at least two, since they wait for the disk.
pub(super) fn threads() -> usize {
    std::thread::available_parallelism().map_or(2, |cores| cores.get().clamp(2, 16))
}

/// What the threads share.
pub(super) struct Queue(Mutex<(Line, Receiver<Job>)>);

impl Queue {
    pub(super) fn new(jobs: Receiver<Job>) -> Queue {
        Queue(Mutex::new((Line::default(), jobs)))
    }

    /// One idle thread waits for a job, and the others wait for the lock.
    fn next(&self) -> Option<Job> {
        let (line, jobs) = &mut *self.0.lock().ok()?;
        line.next(jobs)
    }
}

/// Serves fetches until the node is gone.
pub(super) fn run(tables: &dyn Tables, queue: &Queue, post: &Post) -> Result<(), String> {
    while let Some((id, fetch)) = queue.next() {
        if post.killed() {
            return Ok(());
        }
        let started = Instant::now();
        let fetched = fetch.run(tables).unwrap_or_else(|error| Fetched::Damaged(error.to_string()));
        post.metrics.fetch.observe(started.elapsed());
        post.report(Report::Input(Input::Fetched(id, fetched)));
    }
    Ok(())
}

/// Fetches that wait, by what they ask for.
#[derive(Default)]
struct Line {
    keys: VecDeque<Job>,
    ranges: VecDeque<Job>,
    /// Questions for keys that were answered since one for a range was.
    in_a_row: usize,
}

impl Line {
    /// The next one; waits for it. None once the node is gone.
    fn next(&mut self, jobs: &Receiver<Job>) -> Option<Job> {
        if self.keys.is_empty() && self.ranges.is_empty() {
            self.join(jobs.recv().ok()?);
        }
        jobs.try_iter().for_each(|job| self.join(job));
        let keys_first = self.in_a_row < KEYS_IN_A_ROW || self.ranges.is_empty();
        if keys_first && let Some(job) = self.keys.pop_front() {
            self.in_a_row += 1;
            return Some(job);
        }
        self.in_a_row = 0;
        self.ranges.pop_front()
    }

    fn join(&mut self, job: Job) {
        match job.1 {
            Fetch::Keys { .. } => self.keys.push_back(job),
            Fetch::Range { .. } | Fetch::Walk(_) | Fetch::Sizes(_) => self.ranges.push_back(job),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::KeyRange;
    use std::sync::mpsc;

    #[test]
    fn keys_go_before_ranges_but_not_for_ever() {
        let (sender, jobs) = mpsc::channel();
        let range = KeyRange::all();
        let slice = Fetch::Range { generation: 1, range, rows_max: 1, bytes_max: 1 };
        let keys = Fetch::Keys { generation: 1, keys: Vec::new() };
        let last = 2 + KEYS_IN_A_ROW as u64;
        for id in 0..=last {
            let fetch = if id < 2 { &slice } else { &keys };
            sender.send((FetchId(id), fetch.clone())).unwrap();
        }
        drop(sender);
        let mut line = Line::default();
        let order: Vec<u64> = std::iter::from_fn(|| line.next(&jobs)).map(|(id, _)| id.0).collect();
        let expected: Vec<u64> = (2..last).chain([0, last, 1]).collect();
        assert_eq!(order, expected);
    }
}
