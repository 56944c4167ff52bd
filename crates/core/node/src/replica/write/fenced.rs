//! Forwarded writes that must no longer enter the log, because their node has asked for their outcome.

use crate::core::Origin;
use base::Mono;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// How long an attempt stays fenced: far longer than a request can be on its way.
const FENCE: Duration = Duration::from_secs(3600);

/// Attempts that must not enter the log any more.
#[derive(Debug, Default)]
pub(in crate::replica) struct Fenced {
    origins: BTreeSet<Origin>,
    expiry: VecDeque<(Mono, Origin)>,
}

impl Fenced {
    pub fn contains(&self, origin: Origin) -> bool {
        self.origins.contains(&origin)
    }

    pub fn insert(&mut self, origin: Origin, now: Mono) {
        while let Some((_, expired)) = self.expiry.pop_front_if(|(at, _)| *at <= now) {
            self.origins.remove(&expired);
        }
        if self.origins.insert(origin) {
            self.expiry.push_back((now + FENCE, origin));
        }
    }
}
