//! Requests for shards without a leader that can be reached, and which shards can have none.

use api::Request;
use base::{Mono, ShardId};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How long requests wait for a shard's voters to be heard of again before they are told that there is
/// no quorum: nodes that start, or hang for a moment, are back sooner.
const QUORUM_PATIENCE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Parked {
    /// Oldest first.
    requests: BTreeMap<ShardId, VecDeque<Request>>,
    /// Shards of which too few voters are heard from to have a leader, and since when.
    alone: BTreeMap<ShardId, Mono>,
    stirred: bool,
}

impl Parked {
    /// Whether some wait for this shard, so that later ones must, too.
    pub fn has(&self, shard: ShardId) -> bool {
        self.requests.contains_key(&shard)
    }

    /// Behind those that wait already.
    pub fn push(&mut self, shard: ShardId, request: Request) {
        self.requests.entry(shard).or_default().push_back(request);
    }

    /// Before them: it was under way before they came.
    pub fn push_first(&mut self, shard: ShardId, request: Request) {
        self.requests.entry(shard).or_default().push_front(request);
    }

    /// They may have somewhere to go now.
    pub fn stir(&mut self) {
        self.stirred = true;
    }

    pub fn is_stirred(&self) -> bool {
        self.stirred
    }

    /// All of them, if they were stirred since this was last asked.
    pub fn take_stirred(&mut self) -> BTreeMap<ShardId, VecDeque<Request>> {
        match std::mem::take(&mut self.stirred) {
            true => std::mem::take(&mut self.requests),
            false => BTreeMap::new(),
        }
    }

    /// Those that came behind a request on its connection.
    pub fn take_behind(&mut self, request: &Request) -> Vec<Request> {
        let is_behind = |other: &Request| other.conn == request.conn && other.seq > request.seq;
        let mut behind = Vec::new();
        for parked in self.requests.values_mut() {
            behind.extend(parked.iter().filter(|other| is_behind(other)).cloned());
            parked.retain(|other| !is_behind(other));
        }
        behind
    }

    /// Shards that requests wait for.
    pub fn wanted(&self) -> impl Iterator<Item = ShardId> {
        self.requests.keys().copied()
    }

    /// Shards that had no quorum when they were last looked at.
    pub fn alone(&self) -> impl Iterator<Item = ShardId> {
        self.alone.keys().copied()
    }

    /// A shard was looked at.
    pub fn note_quorum(&mut self, shard: ShardId, has_quorum: bool, now: Mono) {
        match has_quorum {
            true => drop(self.alone.remove(&shard)),
            false => drop(self.alone.entry(shard).or_insert(now)),
        }
    }

    /// Whether a shard had no quorum when it was last looked at.
    pub fn is_alone(&self, shard: ShardId) -> bool {
        self.alone.contains_key(&shard)
    }

    /// Whether a shard has been without a quorum for so long that nobody should wait for one.
    pub fn is_hopeless(&self, shard: ShardId, now: Mono) -> bool {
        self.alone.get(&shard).is_some_and(|since| *since + QUORUM_PATIENCE <= now)
    }

    /// The replica or the entry here is gone, and with it what was known of the shard's voters.
    pub fn forget(&mut self, shard: ShardId) {
        self.alone.remove(&shard);
        self.stir();
    }
}
