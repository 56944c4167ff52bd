//! The thread that keeps a node's segment files, on its simulated disk.

use super::hosts::HostInput;
use super::{Event, World};
use base::time::MILLISECOND;
use node::Input;
use std::collections::VecDeque;
use storage::disk::{Disk, SimDisk};
use storage::segments::{Done, Job, SEGMENTS_DIRECTORY, Segments};

/// How often writes are tried again on a full disk.
const RETRY: u64 = 200 * MILLISECOND;
/// The only host whose segment files are damaged on purpose.
const FLAKY_HOST: usize = 1;

/// It takes its jobs after a pause, so a crash can lose them at any point.
pub struct SegmentsThread {
    files: Segments,
    jobs: VecDeque<Job>,
    is_planned: bool,
}

impl SegmentsThread {
    pub fn new(disk: &SimDisk) -> SegmentsThread {
        let files = Segments::open(Box::new(disk.clone())).expect("a directory can be listed");
        SegmentsThread { files, jobs: VecDeque::new(), is_planned: false }
    }
}

impl World<'_> {
    pub(super) fn queue_segments(&mut self, number: usize, job: Job) {
        let thread = self.hosts[number].segments.as_mut().expect("a process has the thread");
        if matches!(job, Job::RetainOwners(_)) {
            // Every start has this job. It draws no pause, so worlds without logs stay as they are.
            thread.files.run(job).expect("files can be removed");
            return;
        }
        thread.jobs.push_back(job);
        self.plan_segments(number, 0);
    }

    fn plan_segments(&mut self, number: usize, after: u64) {
        let host = &mut self.hosts[number];
        let life = host.life;
        if host.segments.as_mut().is_some_and(|it| !std::mem::replace(&mut it.is_planned, true)) {
            let pause = after + self.helper_pause() / 8;
            self.after(pause, Event::Segments { host: number, life });
        }
    }

    pub(super) fn work_on_segments(&mut self, number: usize, life: u64) {
        let host = &mut self.hosts[number];
        let Some(thread) = host.segments.as_mut().filter(|_| host.life == life) else { return };
        thread.is_planned = false;
        let finds_damage = host.node.as_ref().is_some_and(|node| node.damaged_segments() > 0);
        // A full disk deletes files before the rows on disk know of it.
        if finds_damage && number != FLAKY_HOST && host.helpers.is_none() {
            return self.violated(format!("n{} lacks batches that its rows refer to", number + 1));
        }
        let mut results: Vec<_> = thread.jobs.drain(..).map(|job| thread.files.run(job)).collect();
        results.push(thread.files.work());
        let (is_syncing, is_full) = (thread.files.is_syncing(), thread.files.is_full());
        for result in results {
            match result {
                Ok(Some(done)) => {
                    if matches!(done, Done::Synced(_)) {
                        self.flip_segment(number);
                    }
                    self.give(number, HostInput::Node(Input::Segments(done)));
                }
                Ok(None) => {}
                Err(error) => return self.violated(format!("n{}: {error}", number + 1)),
            }
        }
        if is_syncing || is_full {
            self.plan_segments(number, if is_syncing { 0 } else { RETRY });
        }
    }

    /// Now and then a bit flips in a segment file of one host, in worlds that lose no other data.
    fn flip_segment(&mut self, number: usize) {
        let is_safe =
            !self.profile.damages && self.hosts.iter().filter(|it| it.founder).count() >= 3;
        if number != FLAKY_HOST || !is_safe || self.peace || !self.random.disks.chance(1, 4) {
            return;
        }
        let mut disk = self.hosts[number].disk.clone();
        let mut paths = disk.paths();
        paths.retain(|path| path.starts_with(SEGMENTS_DIRECTORY));
        let Some(path) = self.random.disks.pick(&paths).cloned() else { return };
        let length = disk.read_file(&path).map_or(0, |bytes| bytes.len() as u64);
        if length > 0 {
            let offset = self.random.disks.below(length);
            disk.flip_bit(&path, offset, self.random.disks.below(8) as u8);
            self.say(format!("a bit flips on n{}: {path} at byte {offset}", number + 1));
        }
    }
}
