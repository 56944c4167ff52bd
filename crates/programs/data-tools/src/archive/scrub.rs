//! Reads the files of the newest point between two points, so that damage is found before a restore.

use super::catalog::Extent;
use super::frames::is_damage;
use super::packs::Frames;
use super::store::{Archive, State};
use kit::cli::report::Failed;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// After a step, the next one waits so many times as long as it took.
const REST_FACTOR: u32 = 4;

pub struct Scrub {
    every: Duration,
    /// What is left of the pass under way.
    left: BTreeSet<Extent>,
    next_pass: Instant,
    rests_until: Instant,
}

impl Scrub {
    pub fn new(every: Duration) -> Scrub {
        let now = Instant::now();
        Scrub { every, left: BTreeSet::new(), next_pass: now, rests_until: now }
    }

    /// When the next step is due.
    pub fn due(&self) -> Instant {
        if self.left.is_empty() { self.next_pass.max(self.rests_until) } else { self.rests_until }
    }

    /// Reads a little if that is due, and returns a flaw of this point. A location that fails
    /// otherwise is left to the next pass, since making a point reports that.
    pub fn step(&mut self, archive: &Archive, head: &State) -> Option<String> {
        let began = Instant::now();
        if began < self.due() || head.point.id == 0 {
            return None;
        }
        let read = self.read(archive, head);
        self.rests_until = Instant::now() + began.elapsed() * REST_FACTOR;
        read.err().filter(is_damage).map(|failed| failed.what)
    }

    fn read(&mut self, archive: &Archive, head: &State) -> Result<(), Failed> {
        let used = || head.catalog.values().flat_map(|stream| stream.extents()).copied();
        let Some(extent) = self.left.pop_first() else {
            (self.left, self.next_pass) = (used().collect(), Instant::now() + self.every);
            return archive.state(head.point.number).map(drop);
        };
        let check = |extents: Vec<Extent>| {
            let mut frames = Frames::new(archive, extents);
            while frames.next()?.is_some() {}
            Ok(())
        };
        // The point may no longer need what was damaged, or has been pruned meanwhile.
        check(vec![extent]).or_else(|_| check(used().filter(|it| it.pack == extent.pack).collect()))
    }
}
