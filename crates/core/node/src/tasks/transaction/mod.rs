//! A client's request that spans shards, executed atomically by two-phase commit.
//!
//! ```text
//! client ── RENAME a b ──▶ n1          a lies on shard 7, b on shard 8
//!   n1 ──▶ 7: Hold a      ──▶ 8: Hold b            the keys are locked, and their rows come back
//!   n1: executes RENAME on these rows
//!   n1 ──▶ 8: Prepare b = ...                      the prepare record is durable
//!   n1 ──▶ 7: Commit, a is gone                    the commit record is durable: it has happened
//! client ◀── OK ── n1 ──▶ 8: Settle ──▶ 7: Forget
//! ```
//!
//! The shard that gets the commit record is the *coordinator*; the others are *participants*.
//!
//! A key that the request only reads is locked shared, so transactions that check the same fence do
//! not wait for each other.
//!
//! If the request turns out to need more rows, these are locked too and it is executed again. If a
//! shard has lost a lock, because its leader changed or an older transaction wants the key, all
//! locks are released and the transaction is retried after a pause, until the client's time is up.
//! Each round says how many keys it holds at the shard, so it never gets rows of different times.

mod guards;
mod known_rows;
mod recovery;

pub(crate) use recovery::Recovery;

use super::{Context, Purpose, gone, late};
use crate::core::shard_ids::KV;
use crate::core::{Followup, Origin};
use crate::router::streams::OUTCOME_PATIENCE;
use api::{Call, Reply, Request, channel, trace};
use base::Backoff;
use base::{Bytes, Failure, KeyRange, Mono, NotDone, Refusal, ShardId, Stamp};
use guards::{Covered, Guards, Span, span_of};
use known_rows::Known;
use state::keyspace::cache::FULL;
use state::keyspace::computed::{self, RowChange};
use state::keyspace::row::{self, Owner, ValueId};
use state::keyspace::sharded::{at_position, is_sharded};
use state::kv::{self, BUCKETS, Batch, Bucket, Op, Outcome, ReadOutcome};
use state::meta::GAP;
use state::two_phase::{
    Bounds, Prefix, Shortage, Step, TransactionId, Vote, changed_key, is_bounds,
};
use state::{Change, Changes, RowKey, Rows};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a step may take. Locks of a silent transaction are released later than that.
const TIME: Duration = Duration::from_secs(8);
/// The longest pause before a retry.
const RESTS: Backoff = Backoff::millis(1, 64);
/// How often a blocking command that found nothing tries again, and a fence that has failed.
const AGAIN: Duration = Duration::from_millis(50);

/// The transactions that this node runs for its clients.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    open: BTreeMap<u64, Transaction>,
}

/// A transaction in progress.
#[derive(Debug)]
pub(super) struct Transaction {
    origin: Origin,
    /// When nobody waits for it any more.
    until: Mono,
    batch: Batch,
    /// The keys that the batch names only to read them. Other transactions may read them too.
    read_only: BTreeSet<RowKey>,
    name: TransactionId,
    /// When it first began. In a conflict, the older transaction wins.
    since: u64,
    tries: u32,
    rows: BTreeMap<RowKey, Option<Bytes>>,
    /// The keys that it has locked exclusively.
    exclusive: BTreeSet<RowKey>,
    /// The shards of large values.
    values: BTreeMap<(Bucket, ValueId), ShardId>,
    /// The buckets for which a shard that it has locked has no room.
    shortages: BTreeMap<Bucket, Shortage>,
    guards: Guards,
    covered: Covered,
    /// When each key was locked, by its own shard's time. Its TTL counts from there, and that is
    /// its version if it is written. The times of shards may be seconds apart.
    times: BTreeMap<RowKey, Stamp>,
    /// The time for everything else. It stays when more keys are locked, since a script may name
    /// keys by it.
    now: Option<Stamp>,
    /// The keys that each shard has locked for it.
    locked: BTreeMap<ShardId, BTreeSet<RowKey>>,
    /// The shards that may have a prepare record.
    prepared: BTreeSet<ShardId>,
    /// The number of unanswered subrequests.
    unanswered: usize,
    /// Why it cannot go on once all subrequests are answered.
    ends: Option<End>,
    stage: Stage,
    /// When it is retried.
    again_at: Option<Mono>,
    /// Until when a blocking command waits.
    patience: Option<Mono>,
    has_waited: bool,
}

#[derive(Debug)]
enum End {
    /// It has lost a lock, or has given way to an older transaction.
    Retry,
    /// A range that it read has changed.
    Aborts,
    Fails(Failure),
}

#[derive(Debug)]
enum Stage {
    Locks,
    /// The participants prepare, or confirm their locks if nothing is written.
    Prepares(Box<Ready>),
    Commits(Box<Ready>),
    /// The outcome of the commit at this coordinator is unknown, and it may still take effect.
    InDoubt(ShardId),
}

/// The result of the execution, which takes effect only if the transaction commits.
#[derive(Debug)]
struct Ready {
    outcome: Outcome,
    /// The coordinator and its changes. There is none if nothing changes.
    coordinator: Option<(ShardId, Vec<RowChange>)>,
    published: Vec<channel::Message>,
}

/// What a subrequest of a transaction is for.
#[derive(Debug)]
pub(crate) struct Phase {
    /// The client's request, to whose trace it belongs.
    pub origin: Origin,
    kind: PhaseKind,
}

#[derive(Debug)]
enum PhaseKind {
    Lock(Vec<RowKey>, Span),
    Guard(Prefix, Span),
    Prepare,
    Commit,
    Fence,
}

impl Phase {
    /// What it is in a trace.
    pub fn step(&self) -> trace::Step {
        match self.kind {
            PhaseKind::Lock(..) | PhaseKind::Guard(..) => trace::Step::Lock,
            PhaseKind::Prepare => trace::Step::Prepare,
            PhaseKind::Commit | PhaseKind::Fence => trace::Step::Commit,
        }
    }
}

/// Changes, by the shards that make them.
type Shares = BTreeMap<ShardId, Vec<RowChange>>;

impl Transactions {
    /// When the next one is retried.
    pub fn deadline(&self) -> Option<Mono> {
        self.open.values().filter_map(|it| it.again_at).min()
    }

    pub fn begin(&mut self, cx: &mut Context, request: Request) {
        let origin = Origin::Client(request.conn, request.seq);
        let Call::Kv(mut batch) = request.call else {
            return cx.finish(origin, Err(Failure::Unknown));
        };
        let guards = Guards::take(&mut batch);
        let now = cx.core.now;
        let patience = batch.blocks().then_some(request.deadline);
        let transaction = Transaction {
            origin,
            until: request.deadline,
            read_only: read_only_keys(&batch),
            batch,
            name: TransactionId::default(),
            since: now.wall.0,
            tries: 0,
            rows: BTreeMap::new(),
            exclusive: BTreeSet::new(),
            values: BTreeMap::new(),
            shortages: BTreeMap::new(),
            guards,
            covered: Covered::default(),
            times: BTreeMap::new(),
            now: None,
            locked: BTreeMap::new(),
            prepared: BTreeSet::new(),
            unanswered: 0,
            ends: None,
            stage: Stage::Locks,
            again_at: Some(now.mono),
            patience,
            has_waited: false,
        };
        let id = cx.next_id();
        self.open.insert(id, transaction);
        self.attempt(cx, id);
    }

    pub fn retry_due(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let due = |transaction: &Transaction| transaction.again_at.is_some_and(|at| at <= now);
        let due = self.open.iter().filter(|(_, it)| due(it)).map(|(id, _)| *id);
        for id in due.collect::<Vec<_>>() {
            match self.open.get(&id).map(|it| &it.stage) {
                Some(Stage::InDoubt(coordinator)) => self.fence(cx, id, *coordinator),
                _ => self.attempt(cx, id),
            }
        }
    }

    /// Begins an attempt.
    fn attempt(&mut self, cx: &mut Context, id: u64) {
        let name = cx.new_name();
        let Some(transaction) = self.open.get_mut(&id) else { return };
        transaction.name = name;
        transaction.again_at = None;
        transaction.rows.clear();
        transaction.exclusive.clear();
        transaction.values.clear();
        transaction.shortages.clear();
        transaction.covered = Covered::default();
        transaction.times.clear();
        transaction.now = None;
        transaction.stage = Stage::Locks;
        let (batch, origin) = (&transaction.batch, transaction.origin);
        let mut first: BTreeSet<RowKey> = kv::rows(batch).collect();
        for (bucket, op) in &batch.ops {
            match op {
                Op::Flush => drop(first.insert(whole(*bucket))),
                Op::FlushAll => first.extend((0..BUCKETS).map(|bucket| whole(Bucket(bucket)))),
                _ => {}
            }
        }
        let ranges = transaction.guards.ranges().into_iter();
        if ranges.filter(|(bucket, range)| !cx.knows_range(*bucket, range)).count() > 0 {
            return self.retry_later(cx, id);
        }
        let Some(questions) = transaction.guards.questions(&cx.cluster.map) else {
            return self.end(cx, id, Ok(Reply::Kv(Outcome::Aborted)));
        };
        if !cx.is_awaited(origin) {
            return self.end(cx, id, Err(late()));
        }
        if first.is_empty() && questions.is_empty() {
            return self.execute(cx, id);
        }
        if !knows_shards(cx, &first) {
            return self.retry_later(cx, id);
        }
        self.lock(cx, id, first, false);
        questions.into_iter().for_each(|question| self.guard(cx, id, question));
    }

    /// Locks a range, and asks its shard whether the range has changed.
    fn guard(
        &mut self,
        cx: &mut Context,
        id: u64,
        (shard, prefix, after): (ShardId, Prefix, Stamp),
    ) {
        let Some(transaction) = self.open.get_mut(&id) else { return };
        transaction.locked.entry(shard).or_default().insert(prefix.place());
        transaction.unanswered += 1;
        let kind = PhaseKind::Guard(prefix.clone(), span_of(&cx.cluster.map, shard));
        let step = Step::Guard { name: transaction.name, since: transaction.since, prefix, after };
        self.send(cx, id, shard, step, kind);
    }

    fn send(&mut self, cx: &mut Context, id: u64, shard: ShardId, step: Step, kind: PhaseKind) {
        let origin = self.open.get(&id).map_or(Origin::Own, |it| it.origin);
        let until = cx.core.now.mono + TIME;
        let is_essential = self.open.get(&id).is_some_and(|it| it.batch.is_essential());
        let call = api::Call::TwoPhase { shard, step: Box::new(step), is_essential };
        cx.send(shard, until, call, Purpose::Transaction(id, Phase { origin, kind }));
    }

    // ---- rows

    /// Locks rows and fetches them. With `change`, the transaction is known to write all of them.
    fn lock(&mut self, cx: &mut Context, id: u64, rows: BTreeSet<RowKey>, change: bool) {
        if !knows_shards(cx, &rows) {
            return self.retry_later(cx, id);
        }
        let Some(transaction) = self.open.get(&id) else { return };
        let (name, since) = (transaction.name, transaction.since);
        let writes = transaction.batch.writes();
        let has_script = transaction.batch.has_script();
        let may_lack_room =
            |it: &Bucket| writes && (has_script || cx.cluster.map.caches.contains_key(&it.0));
        let mut shares: BTreeMap<(ShardId, bool), Vec<RowKey>> = BTreeMap::new();
        let mut asked_for_room = BTreeSet::new();
        for at in rows {
            let shards = match at.key.is_empty() {
                true => self.shards_of_space(cx, &at),
                false => self.shard_of_row(cx, &at, &transaction.values).map(|shard| vec![shard]),
            };
            let Some(shards) = shards else { return self.end(cx, id, Err(gone())) };
            // What belongs to no client, such as scripts, is hardly ever written.
            let ours = matches!(row::owner(&at), Owner::Key(bucket, _) if is_internal(bucket));
            let exclusive = change || writes && !ours && !transaction.read_only.contains(&at);
            // Keys may have gone to a shard that is not known here yet.
            let moves = at.key.is_empty() && row::bucket_of(at.space).is_some_and(is_sharded);
            for shard in shards {
                let share = shares.entry((shard, exclusive)).or_default();
                share.push(at.clone());
                share.extend(moves.then(Bounds::at));
                let bucket = row::bucket_of(at.space).filter(may_lack_room);
                share.extend(
                    bucket.filter(|it| asked_for_room.insert((shard, *it))).map(Shortage::at),
                );
            }
        }
        // The requests of one round may overtake each other, so only earlier rounds count.
        let held_at = |shard| transaction.locked.get(shard);
        let held = shares.keys().map(|(shard, _)| held_at(shard).map_or(0, |it| it.len() as u32));
        let held = Vec::from_iter(held);
        for (((shard, exclusive), rows), held) in shares.into_iter().zip(held) {
            let step = Step::Lock { name, since, exclusive, held, rows: rows.clone() };
            if let Some(transaction) = self.open.get_mut(&id) {
                let keys = rows.iter().filter(|at| at.key.is_empty() || row::is_key(at));
                transaction.locked.entry(shard).or_default().extend(keys.cloned());
                transaction.exclusive.extend(rows.iter().filter(|_| exclusive).cloned());
                transaction.unanswered += 1;
            }
            let kind = PhaseKind::Lock(rows, span_of(&cx.cluster.map, shard));
            self.send(cx, id, shard, step, kind);
        }
    }

    /// All shards that have something of a space.
    fn shards_of_space(&self, cx: &Context, at: &RowKey) -> Option<Vec<ShardId>> {
        match row::bucket_of(at.space).filter(|bucket| is_sharded(*bucket)) {
            None => Some(vec![KV]),
            Some(bucket) if cx.cluster.map.first_gap(bucket, &KeyRange::all()).is_some() => {
                Some(vec![GAP])
            }
            Some(bucket) => {
                let spans = cx.cluster.map.all_spans_of(bucket.0);
                let shards: Vec<_> = spans.map(|span| span.shard).collect();
                (!shards.is_empty()).then_some(shards)
            }
        }
    }

    fn shard_of_row(
        &self,
        cx: &Context,
        at: &RowKey,
        values: &BTreeMap<(Bucket, ValueId), ShardId>,
    ) -> Option<ShardId> {
        match row::owner(at) {
            Owner::Key(bucket, key) => {
                cx.router.routes.shard_of_key(&cx.cluster.map, bucket, &key).ok()
            }
            Owner::Value(bucket, value) if is_sharded(bucket) => {
                values.get(&(bucket, value)).copied()
            }
            Owner::Value(..) | Owner::Shard => Some(KV),
        }
    }

    // ---- steps

    /// Handles the answer to a step.
    pub fn answered(
        &mut self,
        cx: &mut Context,
        id: u64,
        phase: Phase,
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        let Some(transaction) = self.open.get_mut(&id) else { return };
        transaction.unanswered -= 1;
        let is_answered = result.is_ok();
        let vote = result.and_then(|reply| match reply {
            Reply::Kv(outcome) => Vote::of(&outcome).ok_or(Failure::Unknown),
            _ => Err(Failure::Unknown),
        });
        match (vote, phase.kind) {
            (_, PhaseKind::Fence) => {
                let now = cx.core.now.mono;
                let is_late = transaction.until + OUTCOME_PATIENCE <= now;
                if is_answered || is_late || cx.cluster.was_dropped(shard) {
                    return self.end(cx, id, Err(Failure::Unknown));
                }
                return transaction.again_at = Some(now + AGAIN);
            }
            (Ok(Vote::No), _) => transaction.ends = Some(End::Retry),
            (Ok(Vote::Locked { at, rows: found }), PhaseKind::Lock(rows, span)) => {
                transaction.learn((shard, &span), at, rows, found);
            }
            (
                Ok(Vote::Guarded { has_changed: false, bounds, .. }),
                PhaseKind::Guard(prefix, span),
            ) => {
                transaction.covered.add(prefix, &span, bounds);
            }
            (Ok(_), PhaseKind::Guard(..)) => transaction.ends = Some(End::Aborts),
            (Ok(_), PhaseKind::Lock(..)) => transaction.ends = Some(End::Retry),
            (Ok(_), PhaseKind::Prepare | PhaseKind::Commit) => {}
            // It may have been decided. Whoever has a prepare record will find out.
            (Err(Failure::Unknown), PhaseKind::Commit) => {
                let prepared = std::mem::take(&mut transaction.prepared);
                transaction.locked.retain(|shard, _| !prepared.contains(shard));
                return self.fence(cx, id, shard);
            }
            (Err(Failure::NotDone(NotDone::Moved)), PhaseKind::Lock(rows, _)) => {
                transaction.ends = Some(End::Retry);
                let keys = rows.iter().filter_map(|at| match row::owner(at) {
                    Owner::Key(bucket, key) => Some((bucket, key)),
                    _ => None,
                });
                let keys: Vec<_> = keys.collect();
                cx.learn_moved(keys.iter().map(|(bucket, key)| (*bucket, key)));
            }
            (Err(Failure::NotDone(NotDone::Moved)), _) => transaction.ends = Some(End::Retry),
            (Err(failure), _) => transaction.ends = Some(End::Fails(failure)),
        }
        if self.open.get(&id).is_some_and(|it| it.unanswered == 0) {
            self.advance(cx, id);
        }
    }

    fn advance(&mut self, cx: &mut Context, id: u64) {
        let Some(transaction) = self.open.get_mut(&id) else { return };
        match transaction.ends.take() {
            Some(End::Retry) => return self.retry_later(cx, id),
            Some(End::Aborts) => return self.end(cx, id, Ok(Reply::Kv(Outcome::Aborted))),
            Some(End::Fails(failure)) => return self.end(cx, id, Err(failure)),
            None => {}
        }
        match std::mem::replace(&mut transaction.stage, Stage::Locks) {
            Stage::Locks => self.execute(cx, id),
            Stage::Prepares(ready) => self.commit(cx, id, ready),
            Stage::Commits(ready) => self.committed(cx, id, *ready),
            Stage::InDoubt(coordinator) => self.fence(cx, id, coordinator),
        }
    }

    /// Executes the request on the rows that have come, and locks those that it misses.
    fn execute(&mut self, cx: &mut Context, id: u64) {
        if self.open.get(&id).is_some_and(|it| !it.covered.is_all()) {
            return self.retry_later(cx, id);
        }
        cx.core.work.runs += 1;
        let (events, wall) = (cx.core.events, cx.core.now.wall);
        let Some(transaction) = self.open.get_mut(&id) else { return };
        transaction.now = transaction.now.or_else(|| transaction.times.values().max().copied());
        let Transaction { rows, times, shortages, has_waited, .. } = &*transaction;
        let now = transaction.now.unwrap_or(Stamp(wall.0));
        let known = Known {
            rows,
            times,
            shortages,
            missing: RefCell::default(),
            events,
            subscribers: &cx.core.subscribers,
            now,
            has_waited: *has_waited,
        };
        let (mut changes, batch) = (Changes::new(), &transaction.batch);
        if !shortages.is_empty() && !has_waited && batch.fills().any(|it| known.is_full(it)) {
            return self.end(cx, id, Err(Failure::Refused(FULL)));
        }
        let outcome = match batch.writes() {
            true => kv::apply(now, batch, &known, &mut changes),
            false => match kv::read(batch, now, now, &known) {
                ReadOutcome::Done(outcome) => outcome,
                ReadOutcome::Due => return self.retry_later(cx, id),
            },
        };
        let missing = known.missing.into_inner();
        if !missing.is_empty() && transaction.until <= cx.core.now.mono {
            return self.end(cx, id, Err(late()));
        }
        if !missing.is_empty() {
            return self.lock(cx, id, missing, false);
        }
        if let Outcome::Wait(wait) = outcome {
            return self.wait_for_more(cx, id, &wait);
        }
        let mut published = Vec::new();
        changes.retain(|change| {
            let Change::Put(place, text) = change else { return true };
            let Some((sharded, channel)) = state::keyspace::channel::of_place(place) else {
                return true;
            };
            published.push(channel::Message { sharded, channel, text: text.clone() });
            false
        });
        let transaction = &self.open[&id];
        let shared = changes.iter().filter_map(|change| match change {
            Change::Put(at, _) | Change::Delete(at) => row::is_key(at).then_some(at),
            Change::Reset(_) => None,
        });
        // Also where it holds the whole bucket: only so does it learn which shard has them.
        let has = |at: &RowKey| transaction.exclusive.contains(at);
        let shared: BTreeSet<RowKey> = shared.filter(|at| !has(at)).cloned().collect();
        if !shared.is_empty() {
            return self.lock(cx, id, shared, true);
        }
        match self.shares(cx, id, &changes) {
            // The cache was emptied while the rows were being locked.
            Ok(shares) if shares.contains_key(&GAP) => self.retry_later(cx, id),
            Ok(shares) => self.prepare(cx, id, shares, outcome, published),
            Err(failure) => self.end(cx, id, Err(failure)),
        }
    }

    /// The shard that has locked a key owns it, whatever this node has heard since.
    fn shard_of(&self, cx: &Context, id: u64, bucket: Bucket, key: &[u8]) -> Option<ShardId> {
        let (locked, at) = (&self.open.get(&id)?.locked, row::place(bucket, key));
        let believed = cx.router.routes.shard_of_key(&cx.cluster.map, bucket, key).ok()?;
        let holds = |shard: &ShardId| locked.get(shard).is_some_and(|keys| keys.contains(&at));
        Some([believed].into_iter().chain(locked.keys().copied()).find(holds).unwrap_or(believed))
    }

    /// Which shard makes which changes.
    fn shares(&mut self, cx: &mut Context, id: u64, changes: &Changes) -> Result<Shares, Failure> {
        let mut values = self.open.get(&id).map(|it| it.values.clone());
        let values = values.get_or_insert_default();
        for change in changes {
            let Change::Put(at, row) = change else { continue };
            let (Owner::Key(bucket, key), Some(value)) =
                (row::owner(at), row::value_id_of_key(at, row))
            else {
                continue;
            };
            let shard = self.shard_of(cx, id, bucket, &key).ok_or_else(gone)?;
            if *values.entry((bucket, value)).or_insert(shard) != shard {
                return Err(Failure::Refused(Refusal::Invalid(
                    "value: it is too large to be moved to a key on another shard",
                )));
            }
        }
        let mut shares = Shares::new();
        for change in computed::of_changes(changes, |_| None) {
            let shards = match &change {
                RowChange::Reset(space) => {
                    self.shards_of_space(cx, &RowKey { space: *space, key: Bytes::new() })
                }
                RowChange::Put(at, _) | RowChange::Delete(at) | RowChange::Edit(at, _) => {
                    let shard = match row::owner(at) {
                        Owner::Key(bucket, key) => self.shard_of(cx, id, bucket, &key),
                        // It was made and deleted again: no key has it, and no shard needs it.
                        Owner::Value(of, value)
                            if is_sharded(of) && !values.contains_key(&(of, value)) =>
                        {
                            continue;
                        }
                        _ => self.shard_of_row(cx, at, values),
                    };
                    shard.map(|shard| vec![shard])
                }
            };
            for shard in shards.ok_or_else(gone)? {
                shares.entry(shard).or_default().push(change.clone());
            }
        }
        Ok(shares)
    }

    /// Chooses the coordinator, and has the other shards prepare.
    fn prepare(
        &mut self,
        cx: &mut Context,
        id: u64,
        mut shares: Shares,
        outcome: Outcome,
        published: Vec<channel::Message>,
    ) {
        // The coordinator is the shard with the largest share, which is then written only once. The
        // databases come first, since they cannot be dropped together with a commit record.
        let bytes =
            |changes: &Vec<RowChange>| changes.iter().map(computed::bytes_of).sum::<usize>();
        let coordinator = shares
            .iter()
            .max_by_key(|(shard, changes)| (**shard == KV, bytes(changes)))
            .map(|(shard, _)| *shard);
        let coordinator = coordinator.and_then(|coordinator| shares.remove_entry(&coordinator));
        let Some(transaction) = self.open.get_mut(&id) else { return };
        let (name, mut locked) = (transaction.name, transaction.locked.clone());
        let coordinator_id = coordinator.as_ref().map(|(shard, _)| *shard);
        transaction.stage = Stage::Prepares(Box::new(Ready { outcome, coordinator, published }));
        locked.retain(|shard, _| Some(*shard) != coordinator_id);
        if coordinator_id.is_some() {
            transaction.prepared = locked.keys().copied().collect();
        }
        transaction.unanswered = locked.len();
        let is_alone = locked.is_empty();
        for (shard, reads) in locked {
            let step = match coordinator_id {
                // What was only read there is prepared, too: it must stay until the transaction is decided.
                Some(coordinator) => {
                    let changes = shares.remove(&shard).unwrap_or_default();
                    let reads = only_read(reads, &changes);
                    Step::Prepare { name, coordinator, reads, changes, takes: None }
                }
                None => Step::Check { name, reads: reads.into_iter().collect() },
            };
            self.send(cx, id, shard, step, PhaseKind::Prepare);
        }
        if is_alone {
            self.advance(cx, id);
        }
    }

    /// All participants are prepared, so the coordinator writes the commit record.
    fn commit(&mut self, cx: &mut Context, id: u64, mut ready: Box<Ready>) {
        let Some(transaction) = self.open.get_mut(&id) else { return };
        let Some((coordinator, changes)) = ready.coordinator.as_mut() else {
            return self.committed(cx, id, *ready);
        };
        let (coordinator, changes) = (*coordinator, std::mem::take(changes));
        let (name, origin) = (transaction.name, transaction.origin);
        let others = transaction.prepared.iter().copied().collect();
        let reads = transaction.locked.get(&coordinator).cloned().unwrap_or_default();
        let reads = only_read(reads, &changes);
        transaction.stage = Stage::Commits(ready);
        transaction.unanswered = 1;
        if !cx.is_awaited(origin) {
            // Its client was told that it is not done.
            return self.end(cx, id, Err(late()));
        }
        if let Origin::Client(conn, seq) = origin {
            cx.router.clients.is_logged(conn, seq);
        }
        let step = Step::Commit { name, reads, changes, others, gives: None };
        self.send(cx, id, coordinator, step, PhaseKind::Commit);
    }

    /// Releases the coordinator's locks. Once that is answered, the commit has taken effect or never
    /// will, so the connection's later requests cannot overtake it.
    fn fence(&mut self, cx: &mut Context, id: u64, coordinator: ShardId) {
        let Some(transaction) = self.open.get_mut(&id) else { return };
        (transaction.stage, transaction.again_at) = (Stage::InDoubt(coordinator), None);
        transaction.unanswered = 1;
        let step = Step::Release { name: transaction.name };
        self.send(cx, id, coordinator, step, PhaseKind::Fence);
    }

    fn committed(&mut self, cx: &mut Context, id: u64, ready: Ready) {
        for message in ready.published {
            cx.core.followups.push(Followup::Say(message));
        }
        let Some(mut transaction) = self.open.remove(&id) else { return };
        let prepared = std::mem::take(&mut transaction.prepared);
        match ready.coordinator {
            None => self.release(cx, transaction.name, transaction.locked.into_keys().collect()),
            Some(_) if prepared.is_empty() => {}
            Some((coordinator, _)) => cx.finish_commit(transaction.name, coordinator, prepared),
        }
        cx.finish(transaction.origin, Ok(Reply::Kv(ready.outcome)));
    }

    // ---- aborts and retries

    /// Releases all locks, and aborts what may have been prepared.
    fn abort(&mut self, cx: &mut Context, id: u64) {
        let Some(transaction) = self.open.get_mut(&id) else { return };
        let name = transaction.name;
        let (locked, prepared) =
            (std::mem::take(&mut transaction.locked), std::mem::take(&mut transaction.prepared));
        transaction.unanswered = 0;
        let until = cx.core.now.mono + TIME;
        for shard in prepared.iter().copied() {
            let step = Step::Resolve { name, committed: false };
            cx.send_step(shard, until, step, Purpose::Nothing);
        }
        self.release(
            cx,
            name,
            locked.into_keys().filter(|shard| !prepared.contains(shard)).collect(),
        );
    }

    fn release(&mut self, cx: &mut Context, name: TransactionId, shards: Vec<ShardId>) {
        let until = cx.core.now.mono + TIME;
        for shard in shards {
            cx.send_step(shard, until, Step::Release { name }, Purpose::Nothing);
        }
    }

    fn end(&mut self, cx: &mut Context, id: u64, result: Result<Reply, Failure>) {
        self.abort(cx, id);
        if let Some(transaction) = self.open.remove(&id) {
            cx.finish(transaction.origin, result);
        }
    }

    /// Aborts this attempt, and schedules the next.
    fn retry_later(&mut self, cx: &mut Context, id: u64) {
        self.abort(cx, id);
        let now = cx.core.now.mono;
        let Some(transaction) = self.open.get_mut(&id) else { return };
        if transaction.until <= now {
            return self.end(cx, id, Err(Failure::NotDone(NotDone::Busy { retry_after_ms: 100 })));
        }
        transaction.tries += 1;
        let most_ms = RESTS.millis_after(transaction.tries);
        let rest = Duration::from_micros(cx.core.random.below(1_000 * most_ms));
        transaction.again_at = Some(now + rest);
    }

    /// Lets a blocking command time out at its next attempt.
    pub fn time_out(&mut self, origin: Origin, now: Mono) {
        for transaction in self.open.values_mut().filter(|it| it.origin == origin) {
            transaction.patience = transaction.patience.map(|until| until.min(now));
        }
    }

    /// A blocking command has found nothing, and tries again until its timeout.
    fn wait_for_more(&mut self, cx: &mut Context, id: u64, wait: &kv::Wait) {
        self.abort(cx, id);
        let now = cx.core.now.mono;
        let Some(transaction) = self.open.get_mut(&id) else { return };
        if wait.timeout_ms > 0 {
            let until = now + Duration::from_millis(wait.timeout_ms);
            transaction.patience = Some(transaction.patience.map_or(until, |it| it.min(until)));
        }
        transaction.has_waited = true;
        transaction.batch.go_on_as(wait);
        transaction.tries += 1;
        if transaction.patience.is_some_and(|until| until <= now) {
            transaction.batch.hurry();
        }
        transaction.again_at = Some(now + AGAIN);
    }
}

impl Transaction {
    /// Keeps the rows that a shard has locked and returned.
    fn learn(
        &mut self,
        (shard, span): (ShardId, &Span),
        at: Stamp,
        rows: Vec<RowKey>,
        found: Vec<Option<Bytes>>,
    ) {
        let keys = rows.iter().filter(|key| row::is_key(key));
        self.times.extend(keys.map(|key| (key.clone(), at)));
        let whole =
            rows.iter().find(|at| at.key.is_empty()).and_then(|at| row::bucket_of(at.space));
        for (at, row) in rows.into_iter().zip(found) {
            if let Some(bucket) = Shortage::bucket_of(&at) {
                row.iter().for_each(|row| self.shortages.entry(bucket).or_default().add(row));
                continue;
            }
            if let Some(bucket) = whole.filter(|_| is_bounds(&at)) {
                self.covered.add(Prefix { bucket, start: Bytes::new() }, span, row);
                continue;
            }
            if let (Owner::Key(bucket, _), Some(row)) = (row::owner(&at), &row)
                && let Some(value) = row::value_id_of_key(&at, row)
            {
                self.values.insert((bucket, value), shard);
            }
            self.rows.insert(at, row);
        }
    }
}

/// Returns whether the shards of these rows are known, and looks up those that are not.
fn knows_shards(cx: &mut Context, rows: &BTreeSet<RowKey>) -> bool {
    if !cx.cluster.map.has_gaps() {
        return true;
    }
    let mut knows_all = true;
    for at in rows {
        match (row::owner(at), row::bucket_of(at.space)) {
            (_, Some(bucket)) if at.key.is_empty() => {
                knows_all &= cx.knows_range(bucket, &KeyRange::all());
            }
            (Owner::Key(bucket, key), _) if cx.cluster.map.shard_of(bucket, &key) == Some(GAP) => {
                at_position(bucket, &key, |it| {
                    cx.cluster.hold_position(bucket, it, cx.core.now.mono)
                });
                knows_all = false;
            }
            _ => {}
        }
    }
    knows_all
}

/// The keys in a batch's conditions and reads that none of its writes names.
fn read_only_keys(batch: &Batch) -> BTreeSet<RowKey> {
    let keys_of = |writes: bool| {
        let ops = batch.ops.iter().filter(move |(_, op)| op.writes() == writes);
        ops.flat_map(|(bucket, op)| op.keys().map(|key| row::place(*bucket, key)))
    };
    let conditions = batch.conditions.iter().map(|it| row::place(it.bucket, &it.key));
    let mut keys: BTreeSet<RowKey> = conditions.chain(keys_of(false)).collect();
    if !keys.is_empty() {
        keys_of(true).for_each(|written| _ = keys.remove(&written));
    }
    keys
}

/// The locked keys that do not change.
fn only_read(locked: BTreeSet<RowKey>, changes: &[RowChange]) -> Vec<RowKey> {
    let changed: BTreeSet<RowKey> = changes.iter().filter_map(changed_key).collect();
    locked.into_iter().filter(|key| !changed.contains(key)).collect()
}

/// Whether a bucket holds the server's own state, such as scripts.
fn is_internal(bucket: Bucket) -> bool {
    !bucket.is_database() && !is_sharded(bucket)
}

fn whole(bucket: Bucket) -> RowKey {
    RowKey { space: row::space(bucket), key: Bytes::new() }
}
