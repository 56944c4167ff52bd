//! The thread that keeps a node's segment files, on its simulated disk.

use super::hosts::HostInput;
use super::{Event, World};
use base::time::MILLISECOND;
use node::Input;
use std::collections::VecDeque;
use std::io;
use storage::disk::{Disk, SimDisk};
use storage::segments::{Done, Job, PLACED_SEGMENTS, SEGMENTS_DIRECTORY, Segments};
use storage::wal::{AwaitedBodies, IoClass};

/// How often writes are tried again on a full disk.
const RETRY: u64 = 200 * MILLISECOND;
/// So small that many batches are written in several.
const PIECE_BYTES: u64 = 2 << 10;
/// The only host whose segment files are damaged on purpose.
const FLAKY_HOST: usize = 1;

/// It takes its jobs after a pause, so a crash can lose them at any point.
pub struct SegmentsThread {
    files: Segments,
    jobs: VecDeque<Job>,
    is_planned: bool,
    pub bodies: AwaitedBodies,
}

impl SegmentsThread {
    pub fn new(disk: &SimDisk) -> SegmentsThread {
        let disk = Box::new(disk.with_pieces(PIECE_BYTES));
        let files = Segments::open(disk).expect("a directory can be listed");
        SegmentsThread {
            files,
            jobs: VecDeque::new(),
            is_planned: false,
            bodies: Default::default(),
        }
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
        thread.bodies.note_job(&job);
        thread.jobs.push_back(job);
        self.plan_segments(number, 0);
    }

    /// Queues the records of topics that wait for no body any more. Returns whether there were any.
    pub(super) fn release_topics(&mut self, number: usize) -> bool {
        let (host, mut has_released) = (&mut self.hosts[number], false);
        while let Some(thread) = &mut host.segments
            && let Some((ticket, records)) = thread.bodies.release(thread.files.is_full())
        {
            host.log_queue.enqueue(IoClass::Topics, ticket, records);
            has_released = true;
        }
        has_released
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
        let files = &mut thread.files;
        let answers: io::Result<Vec<_>> = thread.jobs.drain(..).map(|job| files.run(job)).collect();
        let answers = answers.and_then(|it| Ok(it.into_iter().flatten().chain(files.work()?)));
        let (is_busy, is_full) = (files.is_busy(), files.is_full());
        let answers = match answers {
            Ok(answers) => Vec::from_iter(answers),
            Err(error) => return self.violated(format!("n{}: {error}", number + 1)),
        };
        for done in answers {
            match (done, &mut self.hosts[number].segments) {
                (Done::Stored(owner, place), Some(thread)) => {
                    thread.bodies.note_stored(owner, place)
                }
                (done, _) => {
                    if matches!(done, Done::Synced(_)) {
                        self.flip_segment(number);
                    }
                    self.give(number, HostInput::Node(Input::Segments(done)));
                }
            }
        }
        if is_busy || is_full {
            self.plan_segments(number, if is_busy { 0 } else { RETRY });
        }
        if self.release_topics(number) {
            self.write_log(number);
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
        // Damage to a large batch that is not flushed yet is damage to the log, which stops its node.
        let segment = |path: &str| path.rsplit('-').next()?.parse::<u64>().ok();
        paths
            .retain(|it| it.starts_with(SEGMENTS_DIRECTORY) && segment(it) < Some(PLACED_SEGMENTS));
        let Some(path) = self.random.disks.pick(&paths).cloned() else { return };
        let length = disk.read_file(&path).map_or(0, |bytes| bytes.len() as u64);
        if length > 0 {
            let offset = self.random.disks.below(length);
            disk.flip_bit(&path, offset, self.random.disks.below(8) as u8);
            self.say(format!("a bit flips on n{}: {path} at byte {offset}", number + 1));
        }
    }
}
