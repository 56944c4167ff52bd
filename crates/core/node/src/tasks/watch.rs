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

use super::{Context, Purpose, gone, late};
use crate::core::{Origin, TRY_AGAIN};
use api::watch::{KeyChange, Seen, Version, Watch, Watched};
use api::{BYTES_IN_FLIGHT_MAX, Call, Reply};
use base::time::MILLISECOND;
use base::{Bytes, ConnId, Failure, KeyRange, Mono, NotDone, Refusal, ShardId};
use state::keyspace::sharded::{at_position, of_prefix};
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

/// The watches in progress.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    open: BTreeMap<u64, Watching>,
}

/// A watcher's request in progress.
#[derive(Debug)]
struct Watching {
    origin: Origin,
    /// When nobody waits for it any more.
    until: Mono,
    /// When it is told that nothing has changed.
    waits_until: Mono,
    watch: Watch,
    round: Round,
    /// Who has yet to answer in this round.
    subrequests: BTreeMap<ShardId, ConnId>,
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

impl Watches {
    pub fn begin(&mut self, cx: &mut Context, (origin, until): (Origin, Mono), mut watch: Watch) {
        let (round, versions) = match watch.after.take() {
            None => (Round::Begins, BTreeMap::new()),
            Some(Version::Each(versions)) => (Round::Looks, versions),
            Some(Version::One(_)) => (Round::Looks, BTreeMap::new()),
        };
        let waits_until = cx.core.now.mono + Duration::from_millis(watch.wait_ms);
        let (subrequests, changes) = (BTreeMap::new(), Vec::new());
        let watching = Watching {
            origin,
            until,
            waits_until,
            watch,
            round,
            subrequests,
            versions,
            changes,
            bytes: 0,
            read_again: false,
        };
        let id = cx.next_id();
        self.open.insert(id, watching);
        self.ask_round(cx, id, round);
    }

    fn ask_round(&mut self, cx: &mut Context, id: u64, round: Round) {
        self.cancel_round(cx, id);
        let now = cx.core.now.mono;
        let Some(it) = self.open.get_mut(&id) else { return };
        let positions = positions(&it.watch);
        if !cx.knows_range(it.watch.bucket, &positions) {
            return self.end(cx, id, Err(TRY_AGAIN));
        }
        let spans = cx.cluster.map.spans_in(it.watch.bucket, &positions);
        let shards: Vec<ShardId> = spans.map(|span| span.shard).collect();
        let wanted =
            matches!(it.origin, Origin::Client(conn, seq) if cx.router.clients.wants(conn, seq));
        match shards.len() {
            _ if !wanted => return self.end(cx, id, Err(late())),
            0 => return self.end(cx, id, Err(gone())),
            1..=SHARDS_MAX => {}
            _ => return self.end(cx, id, Err(Failure::Refused(Refusal::Invalid(TOO_MANY)))),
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
            let it = self.open.get_mut(&id).expect("subrequests are answered later");
            let after = it.versions.get(&shard).copied().map(Version::One);
            let call = Call::Watch(Box::new(Watch { after, wait_ms, ..it.watch.clone() }));
            it.subrequests.insert(shard, cx.send(shard, until, call, Purpose::Watch(id)));
        }
    }

    /// A shard answers.
    pub fn answered(
        &mut self,
        cx: &mut Context,
        id: u64,
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        let Some(it) = self.open.get_mut(&id) else { return };
        it.subrequests.remove(&shard);
        let bytes = api::weight(&result);
        let mut seen = match result {
            Ok(Reply::Watch(seen)) => *seen,
            // Its replica may have gone elsewhere meanwhile.
            Err(Failure::NotDone(_)) if it.round == Round::Waits => {
                return self.ask_round(cx, id, Round::Looks);
            }
            Err(Failure::NotDone(NotDone::Moved)) => {
                it.read_again |= it.round == Round::Looks;
                return self.ask_round(cx, id, Round::Begins);
            }
            Err(failure) => return self.end(cx, id, Err(failure)),
            Ok(_) => return self.end(cx, id, Err(Failure::Unknown)),
        };
        if seen.read_again {
            it.read_again = true;
            return self.ask_round(cx, id, Round::Begins);
        }
        if it.bytes < ANSWER_BYTES {
            it.versions.insert(shard, seen.version.number());
            it.bytes += if seen.changes.is_empty() { 0 } else { bytes };
            it.changes.append(&mut seen.changes);
        }
        let has_news = it.read_again || !it.changes.is_empty();
        let is_over = it.subrequests.is_empty() || has_news && it.round == Round::Waits;
        match has_news || it.waits_until <= cx.core.now.mono {
            true if is_over => self.end(cx, id, Ok(())),
            false if is_over => self.ask_round(cx, id, Round::Waits),
            _ => {}
        }
    }

    fn cancel_round(&mut self, cx: &mut Context, id: u64) {
        let subrequests = self.open.get_mut(&id).map(|it| std::mem::take(&mut it.subrequests));
        subrequests.into_iter().flatten().for_each(|(_, conn)| cx.cancel(conn));
    }

    fn end(&mut self, cx: &mut Context, id: u64, result: Result<(), Failure>) {
        self.cancel_round(cx, id);
        let Some(Watching { origin, versions, changes, read_again, .. }) = self.open.remove(&id)
        else {
            return;
        };
        let seen = Seen { changes, version: Version::Each(versions), read_again };
        cx.finish(origin, result.map(|()| Reply::Watch(Box::new(seen))));
    }
}

/// The positions that watched keys may have.
pub(crate) fn positions(watch: &Watch) -> KeyRange {
    match &watch.keys {
        Watched::Prefix(prefix) => of_prefix(watch.bucket, prefix),
        Watched::Key(key) => at_position(watch.bucket, key, |at| KeyRange {
            start: Bytes::copy_from_slice(at),
            end: Some([at, &[0]].concat().into()),
        }),
    }
}
