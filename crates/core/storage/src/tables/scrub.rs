//! Reads all files slowly and compares them with their checksums, so that damage in rows which nobody
//! reads is found while the other replicas still have them.

use super::file::File;
use super::{Store, TablesError};
use base::{Mono, Random};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A pass takes longer than its period if it would have to read faster than this.
const BYTES_PER_SECOND_MAX: f64 = (16 << 20) as f64;
/// The wait after a start, and after a file that could not be read.
const PAUSE: Duration = Duration::from_secs(60);

/// The check of one file.
pub(super) struct Check {
    file: Arc<File>,
    /// The wait until the next.
    pause: Duration,
}

impl Check {
    pub fn run(&self) -> Result<(), TablesError> {
        self.file.content.verify()
    }
}

/// Goes through the files in the order of their ids, which is that of their age. After a start it
/// begins at a random one, so that a node which restarts often still checks all of them.
pub(super) struct Scrubber {
    started: Mono,
    /// When the next check is due, unless one is running.
    at: Option<Mono>,
    /// The ids that this pass has yet to check. Newer files wait for the next.
    left: std::ops::Range<u64>,
    /// By the ids of the files.
    errors: BTreeMap<u64, String>,
}

impl Scrubber {
    pub fn new(now: Mono) -> Scrubber {
        Scrubber { started: now, at: Some(now), left: 0..0, errors: BTreeMap::new() }
    }

    pub fn due(&self) -> Option<Mono> {
        self.at
    }

    /// The next check, if one is due.
    pub fn next(&mut self, store: &Store, now: Mono) -> Option<Check> {
        let (period, version) = (store.options.scrub_period, store.newest().1);
        self.errors.retain(|id, _| version.files().any(|file| file.id() == *id));
        if self.at.is_none_or(|at| now < at) || now < self.started + PAUSE.min(period) {
            return None;
        }
        if !version.files().any(|file| self.left.contains(&file.id())) {
            let ids = Vec::from_iter(version.files().map(|file| file.id()));
            let end = ids.iter().max()? + 1;
            let drawn = ids[Random::new(self.started.0).below(ids.len() as u64) as usize];
            self.left = if self.left.end == 0 { drawn..end } else { 0..end };
        }
        let files = version.files().filter(|file| self.left.contains(&file.id()));
        let file = files.min_by_key(|file| file.id())?.clone();
        let share = period.mul_f64(file.bytes as f64 / version.bytes() as f64);
        let pause = share.max(Duration::from_secs_f64(file.bytes as f64 / BYTES_PER_SECOND_MAX));
        self.at = None;
        Some(Check { file, pause })
    }

    pub fn checked(&mut self, check: &Check, result: Result<(), TablesError>, now: Mono) {
        let id = check.file.id();
        match &result {
            // The process may only have lacked a file descriptor.
            Err(TablesError::Io { .. }) => self.at = Some(now + PAUSE),
            _ => (self.at, self.left.start) = (Some(now + check.pause), id + 1),
        }
        match result {
            Ok(()) => self.errors.remove(&id),
            Err(error) => self.errors.insert(id, error.to_string()),
        };
    }

    /// What is wrong with the oldest damaged file.
    pub fn damage(&self) -> Option<String> {
        self.errors.values().next().cloned()
    }
}
