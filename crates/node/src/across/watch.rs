//! Watching keys of a bucket with shards of its own.
//!
//! Every shard that may have one of the keys is asked, in rounds:
//!
//! ```text
//! Begins   all say which version they have     the watcher is new, or has to read again
//! Looks    all say what changed, at once       so that none is drowned by a busy one
//! Waits    the first to have a change ends it  the others are called off
//! ```
//!
//! A shard forgets its history when keys come or go, and one that the watcher's version does not name is new.
//! Either way the watcher reads again; so all changes of a key that it is told come from one log, in order.

use super::{Purpose, gone, late};
use crate::core::Origin;
use crate::node::Node;
use api::watch::{KeyChange, Seen, Version, Watch, Watched};
use api::{BYTES_IN_FLIGHT_MAX, Call, Reply};
use base::time::MILLISECOND;
use base::{Bytes, ConnId, Failure, KeyRange, Mono, Refusal, ShardId};
use state::kv::sharded::{at_position, of_prefix};
use std::collections::BTreeMap;
use std::time::Duration;

/// Shards that one watcher may concern: all are asked for each of its answers.
const SHARDS_MAX: usize = 256;
const TOO_MANY: &str = "prefix: its keys may lie on more than 256 shards; name single keys, or a \
                        longer prefix in an ordered bucket";
/// How long a round waits at most: then it is seen whether there are new shards, and still a watcher.
const ROUND_MS: u64 = 2_000;
/// How much longer a shard may take to say that nothing has changed.
const GRACE: Duration = Duration::from_secs(1);
/// Bytes of changes beyond which further shards are heard the next time.
const ANSWER_BYTES: usize = BYTES_IN_FLIGHT_MAX / 4;

/// A watcher's request under way.
#[derive(Debug)]
pub(super) struct Watching {
    origin: Origin,
    /// When nobody waits for it any more.
    until: Mono,
    /// When it is told that nothing has changed.
    waits_until: Mono,
    watch: Watch,
    round: Round,
    /// Who has yet to answer in this round.
    legs: BTreeMap<ShardId, ConnId>,
    versions: BTreeMap<ShardId, u64>,
    changes: Vec<KeyChange>,
    bytes: usize,
    read_again: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    Begins,
    Looks,
    Waits,
}

impl Node {
    pub(super) fn begin_watching(&mut self, (origin, until): (Origin, Mono), mut watch: Watch) {
        let (round, versions) = match watch.after.take() {
            None => (Round::Begins, BTreeMap::new()),
            Some(Version::Each(versions)) => (Round::Looks, versions),
            Some(Version::One(_)) => (Round::Looks, BTreeMap::new()),
        };
        let waits_until = self.core.now.mono + Duration::from_millis(watch.wait_ms);
        let (legs, changes) = (BTreeMap::new(), Vec::new());
        let watching = Watching {
            origin,
            until,
            waits_until,
            watch,
            round,
            legs,
            versions,
            changes,
            bytes: 0,
            read_again: false,
        };
        let id = self.across.number();
        self.across.watches.insert(id, watching);
        self.ask_round(id, round);
    }

    fn ask_round(&mut self, id: u64, round: Round) {
        self.call_round_off(id);
        let now = self.core.now.mono;
        let Some(it) = self.across.watches.get_mut(&id) else { return };
        let positions = positions(&it.watch);
        let spans = self.map.spans_in(it.watch.bucket, &positions);
        let shards: Vec<ShardId> = spans.map(|span| span.shard).collect();
        let wanted =
            matches!(it.origin, Origin::Client(conn, seq) if self.clients.wants(conn, seq));
        match shards.len() {
            _ if !wanted => return self.end_watching(id, Err(late())),
            0 => return self.end_watching(id, Err(gone())),
            1..=SHARDS_MAX => {}
            _ => return self.end_watching(id, Err(Failure::Refused(Refusal::Invalid(TOO_MANY)))),
        }
        it.versions.retain(|shard, _| shards.contains(shard));
        it.read_again |= round != Round::Begins && it.versions.len() < shards.len();
        it.round = if it.read_again { Round::Begins } else { round };
        let (mut wait_ms, mut until) = (0, it.until);
        match it.round {
            Round::Begins => (it.versions, it.changes, it.bytes) = Default::default(),
            Round::Looks => {}
            Round::Waits => {
                wait_ms = it.waits_until.since(now).div_ceil(MILLISECOND).min(ROUND_MS);
                until = now + Duration::from_millis(wait_ms) + GRACE;
            }
        }
        for shard in shards {
            let leg = self.across.new_leg();
            let it = self.across.watches.get_mut(&id).expect("legs are answered later");
            it.legs.insert(shard, leg);
            let after = it.versions.get(&shard).copied().map(Version::One);
            let call = Call::Watch(Box::new(Watch { after, wait_ms, ..it.watch.clone() }));
            self.send_leg_on(leg, shard, until, call, Purpose::Watch(id));
        }
    }

    /// A shard answers.
    pub(super) fn watched(&mut self, id: u64, shard: ShardId, result: Result<Reply, Failure>) {
        let Some(it) = self.across.watches.get_mut(&id) else { return };
        it.legs.remove(&shard);
        let bytes = api::weight(&result);
        let mut seen = match result {
            Ok(Reply::Watch(seen)) => *seen,
            // Its replica may have gone elsewhere meanwhile.
            Err(Failure::NotDone(_)) if it.round == Round::Waits => {
                return self.ask_round(id, Round::Looks);
            }
            Err(failure) => return self.end_watching(id, Err(failure)),
            Ok(_) => return self.end_watching(id, Err(Failure::Unknown)),
        };
        if seen.read_again {
            it.read_again = true;
            return self.ask_round(id, Round::Begins);
        }
        if it.bytes < ANSWER_BYTES {
            it.versions.insert(shard, seen.version.number());
            it.bytes += if seen.changes.is_empty() { 0 } else { bytes };
            it.changes.append(&mut seen.changes);
        }
        let has_news = it.read_again || !it.changes.is_empty();
        let is_over = it.legs.is_empty() || has_news && it.round == Round::Waits;
        match has_news || it.waits_until <= self.core.now.mono {
            true if is_over => self.end_watching(id, Ok(())),
            false if is_over => self.ask_round(id, Round::Waits),
            _ => {}
        }
    }

    fn call_round_off(&mut self, id: u64) {
        let legs = self.across.watches.get_mut(&id).map(|it| std::mem::take(&mut it.legs));
        legs.into_iter().flatten().for_each(|(_, leg)| self.call_off(leg));
    }

    fn end_watching(&mut self, id: u64, result: Result<(), Failure>) {
        self.call_round_off(id);
        let Some(Watching { origin, versions, changes, read_again, .. }) =
            self.across.watches.remove(&id)
        else {
            return;
        };
        let seen = Seen { changes, version: Version::Each(versions), read_again };
        self.end_across(origin, result.map(|()| Reply::Watch(Box::new(seen))));
    }
}

/// The positions that watched keys may have.
fn positions(watch: &Watch) -> KeyRange {
    match &watch.keys {
        Watched::Prefix(prefix) => of_prefix(watch.bucket, prefix),
        Watched::Key(key) => at_position(watch.bucket, key, |at| KeyRange {
            start: Bytes::copy_from_slice(at),
            end: Some([at, &[0]].concat().into()),
        }),
    }
}
