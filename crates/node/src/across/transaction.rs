//! A client's request over several shards, all of which take part in it or none does.
//!
//! ```text
//! client ── RENAME a b ──▶ n1          a lies on shard 7, b on shard 8
//!   n1 ──▶ 7: Hold a      ──▶ 8: Hold b            the rows come back; nobody else writes them now
//!   n1: carries RENAME out on these rows           as any leader carries commands out
//!   n1 ──▶ 8: Prepare b = ...                      the pledge is durable
//!   n1 ──▶ 7: Commit, a is gone                    the decision is, and with it all has happened
//! client ◀── OK ── n1 ──▶ 8: Settle ──▶ 7: Forget
//! ```
//!
//! If it turns out that more rows are needed, more are held, and the request is carried out anew. If a shard
//! no longer holds what it did (another one leads it, an older transaction wants the same), all is let go
//! of and the whole begins again after a moment, until the client's time is up.

use super::guards::{Covered, Guards, Span, span_of};
use super::{Purpose, gone, late};
use crate::control::RANGES_LEVEL;
use crate::core::{Origin, Wish};
use crate::node::{KV, Node};
use api::{Call, Reply, Request, channel, trace};
use base::{Bytes, Failure, Mono, NotDone, Refusal, ShardId, Stamp};
use state::computed::{self, RowChange};
use state::events::Events;
use state::kv::sharded::is_sharded;
use state::kv::{self, Answer, BUCKETS, Batch, Bucket, Op, Outcome, ReadOutcome};
use state::legs::{Bounds, Name, Prefix, Step, changed_key, is_bounds};
use state::row::{self, Home, Owner};
use state::{Change, Changes, RowKey, Rows};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a transaction may take; what it holds is let go of later than that.
const TIME: Duration = Duration::from_secs(8);
/// How long one waits before it begins anew, at most.
const REST_MS_MAX: u64 = 64;
/// How often a command that found nothing to take looks again.
const AGAIN: Duration = Duration::from_millis(50);

/// Rows that shards gave out, and those that were asked for in vain.
struct Known<'a> {
    rows: &'a BTreeMap<RowKey, Option<Bytes>>,
    times: &'a BTreeMap<RowKey, Stamp>,
    missing: RefCell<BTreeSet<RowKey>>,
    events: Events,
    apply_level: u32,
    now: Stamp,
    has_waited: bool,
}

impl Rows for Known<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        match self.rows.get(key) {
            Some(row) => row.clone(),
            None => {
                self.missing.borrow_mut().insert(key.clone());
                None
            }
        }
    }

    fn ask(&self, keys: &[RowKey]) {
        keys.iter().for_each(|key| drop(self.get(key)));
    }

    fn lacks_rows(&self) -> bool {
        !self.missing.borrow().is_empty()
    }

    /// No run begins with all its rows.
    fn first_run(&self) -> Option<Stamp> {
        Some(self.now)
    }

    fn has_waited(&self) -> bool {
        self.has_waited
    }

    fn time_of(&self, key: &RowKey) -> Option<Stamp> {
        self.times.get(key).copied()
    }

    fn events(&self) -> Events {
        self.events
    }

    fn apply_level(&self) -> u32 {
        self.apply_level
    }
}

/// One under way.
#[derive(Debug)]
pub(super) struct Transaction {
    origin: Origin,
    /// When nobody waits for it any more.
    until: Mono,
    batch: Batch,
    name: Name,
    /// When it began, which stays when it begins anew: the older ones go first.
    since: u64,
    tries: u32,
    rows: BTreeMap<RowKey, Option<Bytes>>,
    /// Keys that nobody else holds.
    alone: BTreeSet<RowKey>,
    /// Where large values are.
    values: BTreeMap<(Bucket, Home), ShardId>,
    guards: Guards,
    covered: Covered,
    /// When each key began to be held, by its own shard's time: its end is counted from there, and that is its
    /// version if it is written. Times of shards may be seconds apart.
    times: BTreeMap<RowKey, Stamp>,
    /// The time for all else. It stays when more keys are held, since a script may name keys by it.
    now: Option<Stamp>,
    /// The keys that shards hold for it.
    held: BTreeMap<ShardId, BTreeSet<RowKey>>,
    /// Shards that may have pledged changes.
    pledged: BTreeSet<ShardId>,
    /// Legs that were not answered.
    legs: usize,
    /// Why it can't go on, as soon as no leg is left.
    ends: Option<End>,
    stage: Stage,
    /// When it begins anew.
    again_at: Option<Mono>,
    /// Until when it waits for something to take, if it does.
    patience: Option<Mono>,
    has_waited: bool,
}

#[derive(Debug)]
enum End {
    /// Something that it held was lost, or it gave way.
    Again,
    /// A range that it rests on has changed.
    Aborts,
    Fails(Failure),
}

#[derive(Debug)]
enum Stage {
    Holds,
    /// Everybody but the home says that it holds, or pledges; then the home decides.
    Pledges(Box<Ready>),
    Commits(Box<Ready>),
}

/// What it came to, as long as it may come to nothing yet.
#[derive(Debug)]
struct Ready {
    outcome: Outcome,
    /// Where it is decided, and what changes there; nowhere if nothing changes.
    home: Option<(ShardId, Vec<RowChange>)>,
    said: Vec<channel::Message>,
}

/// What a leg of a transaction is for.
#[derive(Debug)]
pub(super) enum Leg {
    Hold(Vec<RowKey>, Span),
    Guard(Prefix, Span),
    Pledge,
    Commit,
}

impl Leg {
    /// What it is in a trace.
    pub fn step(&self) -> trace::Step {
        match self {
            Leg::Hold(..) | Leg::Guard(..) => trace::Step::Hold,
            Leg::Pledge => trace::Step::Pledge,
            Leg::Commit => trace::Step::Commit,
        }
    }
}

impl Transaction {
    pub fn origin(&self) -> Origin {
        self.origin
    }

    pub fn again_at(&self) -> Option<Mono> {
        self.again_at
    }
}

/// Changes, by the shards that make them.
type Shares = BTreeMap<ShardId, Vec<RowChange>>;

impl Node {
    pub(super) fn begin_transaction(&mut self, request: Request) {
        let origin = Origin::Client(request.conn, request.seq);
        let Call::Kv(mut batch) = request.call else {
            return self.end_across(origin, Err(Failure::Unknown));
        };
        let guards = Guards::take(&mut batch, self.map.apply_level);
        if !guards.is_empty() && self.map.apply_level < RANGES_LEVEL {
            let why = "apply level: the cluster needs a newer version";
            return self.end_across(origin, Err(Failure::Refused(Refusal::Invalid(why))));
        }
        let now = self.core.now;
        let patience = batch.blocks().then_some(request.deadline);
        let transaction = Transaction {
            origin,
            until: request.deadline,
            batch,
            name: Name::default(),
            since: now.wall.0,
            tries: 0,
            rows: BTreeMap::new(),
            alone: BTreeSet::new(),
            values: BTreeMap::new(),
            guards,
            covered: Covered::default(),
            times: BTreeMap::new(),
            now: None,
            held: BTreeMap::new(),
            pledged: BTreeSet::new(),
            legs: 0,
            ends: None,
            stage: Stage::Holds,
            again_at: Some(now.mono),
            patience,
            has_waited: false,
        };
        let id = self.across.number();
        self.across.transactions.insert(id, transaction);
        self.try_again_now(id);
    }

    pub(super) fn try_transactions_again(&mut self) {
        let now = self.core.now.mono;
        let due = |transaction: &Transaction| transaction.again_at.is_some_and(|at| at <= now);
        let due = self.across.transactions.iter().filter(|(_, it)| due(it)).map(|(id, _)| *id);
        for id in due.collect::<Vec<_>>() {
            self.try_again_now(id);
        }
    }

    /// It begins, for the first time or anew.
    fn try_again_now(&mut self, id: u64) {
        let (number, life) = (self.across.number(), self.boot.life);
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        transaction.name = Name(life, number);
        transaction.again_at = None;
        transaction.rows.clear();
        transaction.alone.clear();
        transaction.values.clear();
        transaction.covered = Covered::default();
        transaction.times.clear();
        transaction.now = None;
        transaction.stage = Stage::Holds;
        let (batch, origin) = (&transaction.batch, transaction.origin);
        let mut first: BTreeSet<RowKey> = kv::rows(batch).collect();
        for (bucket, op) in &batch.ops {
            match op {
                Op::Flush => drop(first.insert(whole(*bucket))),
                Op::FlushAll => first.extend((0..BUCKETS).map(|bucket| whole(Bucket(bucket)))),
                _ => {}
            }
        }
        let Some(questions) = transaction.guards.questions(&self.map) else {
            return self.end_transaction(id, Ok(Reply::Kv(Outcome::Aborted)));
        };
        if !self.is_wanted(origin) {
            return self.end_transaction(id, Err(late()));
        }
        if first.is_empty() && questions.is_empty() {
            return self.carry_out_here(id);
        }
        self.hold(id, first, false);
        questions.into_iter().for_each(|question| self.guard(id, question));
    }

    /// Asks a shard whether a range has changed, which nobody else writes then.
    fn guard(&mut self, id: u64, (shard, prefix, after): (ShardId, Prefix, Stamp)) {
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        transaction.held.entry(shard).or_default().insert(prefix.place());
        transaction.legs += 1;
        let leg = Leg::Guard(prefix.clone(), span_of(&self.map, shard));
        let step = Step::Guard { name: transaction.name, since: transaction.since, prefix, after };
        self.send_step(shard, self.core.now.mono + TIME, step, Purpose::Transaction(id, leg));
    }

    fn is_wanted(&self, origin: Origin) -> bool {
        matches!(origin, Origin::Client(conn, seq) if self.clients.wants(conn, seq))
    }

    // ---- rows

    /// Asks the shards for rows, which nobody else writes then; `change`: it is known to write all of them.
    fn hold(&mut self, id: u64, rows: BTreeSet<RowKey>, change: bool) {
        let Some(transaction) = self.across.transactions.get(&id) else { return };
        let (name, since) = (transaction.name, transaction.since);
        let writes = transaction.batch.writes();
        let mut shares: BTreeMap<(ShardId, bool), Vec<RowKey>> = BTreeMap::new();
        for at in rows {
            let shards = match at.key.is_empty() {
                true => self.shards_of_space(&at),
                false => self.shard_of_row(&at, &transaction.values).map(|shard| vec![shard]),
            };
            let Some(shards) = shards else { return self.end_transaction(id, Err(gone())) };
            // What belongs to no client, such as scripts, is hardly ever written.
            let ours = matches!(row::owner(&at), Owner::Key(bucket, _) if is_ours(bucket));
            let alone = change || writes && !ours;
            // Keys may have gone to a shard that is not known here yet.
            let moves = at.key.is_empty() && row::bucket_of(at.space).is_some_and(is_sharded);
            for shard in shards {
                let share = shares.entry((shard, alone)).or_default();
                share.push(at.clone());
                share.extend(moves.then(Bounds::at));
            }
        }
        let until = self.core.now.mono + TIME;
        for ((shard, alone), rows) in shares {
            let step = Step::Hold { name, since, alone, rows: rows.clone() };
            if let Some(transaction) = self.across.transactions.get_mut(&id) {
                let keys = rows.iter().filter(|at| at.key.is_empty() || row::is_key(at));
                transaction.held.entry(shard).or_default().extend(keys.cloned());
                transaction.alone.extend(rows.iter().filter(|_| alone).cloned());
                transaction.legs += 1;
            }
            let leg = Leg::Hold(rows, span_of(&self.map, shard));
            self.send_step(shard, until, step, Purpose::Transaction(id, leg));
        }
    }

    /// All shards that have something of a space.
    fn shards_of_space(&self, at: &RowKey) -> Option<Vec<ShardId>> {
        match row::bucket_of(at.space).filter(|bucket| is_sharded(*bucket)) {
            None => Some(vec![KV]),
            Some(bucket) => {
                let spans = self.map.all_spans_of(bucket.0);
                let shards: Vec<_> = spans.map(|span| span.shard).collect();
                (!shards.is_empty()).then_some(shards)
            }
        }
    }

    fn shard_of_row(
        &self,
        at: &RowKey,
        values: &BTreeMap<(Bucket, Home), ShardId>,
    ) -> Option<ShardId> {
        match row::owner(at) {
            Owner::Key(bucket, key) => self.shard_of_key(bucket, &key).ok(),
            Owner::Value(bucket, home) if is_sharded(bucket) => {
                values.get(&(bucket, home)).copied()
            }
            Owner::Value(..) | Owner::Shard => Some(KV),
        }
    }

    // ---- steps

    /// A shard took a step, or did not.
    pub(super) fn step_taken(
        &mut self,
        id: u64,
        leg: Leg,
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        transaction.legs -= 1;
        let answers = match result {
            Ok(Reply::Kv(Outcome::Answers(answers))) => Ok(answers),
            Ok(_) => Err(Failure::Unknown),
            Err(failure) => Err(failure),
        };
        match (answers, leg) {
            (Ok(answers), _) if answers[..] == [Answer::Integer(0)] => {
                transaction.ends = Some(End::Again);
            }
            (Ok(answers), Leg::Hold(rows, span)) => {
                transaction.learn((shard, &span), rows, answers)
            }
            (Ok(answers), Leg::Guard(prefix, span)) => match &answers[..] {
                [_, Answer::Integer(0), bounds] => {
                    transaction.covered.add(prefix, &span, row_of(bounds))
                }
                _ => transaction.ends = Some(End::Aborts),
            },
            (Ok(_), Leg::Pledge | Leg::Commit) => {}
            // It may have been decided. Whoever has a pledge will find out.
            (Err(Failure::Unknown), Leg::Commit) => {
                let pledged = std::mem::take(&mut transaction.pledged);
                transaction.held.retain(|shard, _| !pledged.contains(shard));
                return self.end_transaction(id, Err(Failure::Unknown));
            }
            (Err(Failure::NotDone(NotDone::Moved)), Leg::Hold(rows, _)) => {
                transaction.ends = Some(End::Again);
                let keys = rows.iter().filter_map(|at| match row::owner(at) {
                    Owner::Key(bucket, key) => Some((bucket, key)),
                    _ => None,
                });
                let keys: Vec<_> = keys.collect();
                self.learn_moved(keys.iter().map(|(bucket, key)| (*bucket, key)));
            }
            (Err(failure), _) => transaction.ends = Some(End::Fails(failure)),
        }
        if self.across.transactions.get(&id).is_some_and(|it| it.legs == 0) {
            self.go_on_with(id);
        }
    }

    fn go_on_with(&mut self, id: u64) {
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        match transaction.ends.take() {
            Some(End::Again) => return self.begin_anew(id),
            Some(End::Aborts) => return self.end_transaction(id, Ok(Reply::Kv(Outcome::Aborted))),
            Some(End::Fails(failure)) => return self.end_transaction(id, Err(failure)),
            None => {}
        }
        match std::mem::replace(&mut transaction.stage, Stage::Holds) {
            Stage::Holds => self.carry_out_here(id),
            Stage::Pledges(ready) => self.commit_at_home(id, ready),
            Stage::Commits(ready) => self.has_happened(id, *ready),
        }
    }

    /// Carries the request out on the rows that are here, as far as they go.
    fn carry_out_here(&mut self, id: u64) {
        if self.across.transactions.get(&id).is_some_and(|it| !it.covered.is_all()) {
            return self.begin_anew(id);
        }
        self.core.work.runs += 1;
        let (events, wall) = (self.core.events, self.core.now.wall);
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        transaction.now = transaction.now.or_else(|| transaction.times.values().max().copied());
        let Transaction { rows, times, has_waited, .. } = &*transaction;
        let now = transaction.now.unwrap_or(Stamp(wall.0));
        let known = Known {
            rows,
            times,
            missing: RefCell::default(),
            events,
            apply_level: self.core.apply_level,
            now,
            has_waited: *has_waited,
        };
        let (mut changes, batch) = (Changes::new(), &transaction.batch);
        let outcome = match batch.writes() {
            true => kv::apply(now, batch, &known, &mut changes),
            false => match kv::read(batch, now, now, &known) {
                ReadOutcome::Done(outcome) => outcome,
                ReadOutcome::Due => return self.begin_anew(id),
            },
        };
        let missing = known.missing.into_inner();
        if !missing.is_empty() && transaction.until <= self.core.now.mono {
            return self.end_transaction(id, Err(late()));
        }
        if !missing.is_empty() {
            return self.hold(id, missing, false);
        }
        if let Outcome::Wait(wait) = outcome {
            return self.wait_for_more(id, &wait);
        }
        let mut said = Vec::new();
        changes.retain(|change| {
            let Change::Put(place, text) = change else { return true };
            let Some((sharded, channel)) = state::channel::of_place(place) else { return true };
            said.push(channel::Message { sharded, channel, text: text.clone() });
            false
        });
        let transaction = &self.across.transactions[&id];
        let shared = changes.iter().filter_map(|change| match change {
            Change::Put(at, _) | Change::Delete(at) => row::is_key(at).then_some(at),
            Change::Reset(_) => None,
        });
        // Also where it holds the whole bucket: only so does it learn which shard has them.
        let has = |at: &RowKey| transaction.alone.contains(at);
        let shared: BTreeSet<RowKey> = shared.filter(|at| !has(at)).cloned().collect();
        if !shared.is_empty() {
            return self.hold(id, shared, true);
        }
        match self.shares(id, &changes) {
            Ok(shares) => self.pledge(id, shares, outcome, said),
            Err(failure) => self.end_transaction(id, Err(failure)),
        }
    }

    /// The shard that holds a key for a transaction has it, whatever this node has come to believe since.
    fn holder_of(&self, id: u64, bucket: Bucket, key: &[u8]) -> Option<ShardId> {
        let (held, at) = (&self.across.transactions.get(&id)?.held, row::place(bucket, key));
        let believed = self.shard_of_key(bucket, key).ok()?;
        let holds = |shard: &ShardId| held.get(shard).is_some_and(|keys| keys.contains(&at));
        Some([believed].into_iter().chain(held.keys().copied()).find(holds).unwrap_or(believed))
    }

    /// Which shard makes which changes.
    fn shares(&mut self, id: u64, changes: &Changes) -> Result<Shares, Failure> {
        let mut values = self.across.transactions.get(&id).map(|it| it.values.clone());
        let values = values.get_or_insert_default();
        for change in changes {
            let Change::Put(at, row) = change else { continue };
            let (Owner::Key(bucket, key), Some(home)) = (row::owner(at), row::home_of_key(at, row))
            else {
                continue;
            };
            let shard = self.holder_of(id, bucket, &key).ok_or_else(gone)?;
            if *values.entry((bucket, home)).or_insert(shard) != shard {
                return Err(Failure::Refused(Refusal::Invalid(
                    "value: it is too large to be moved to a key on another shard",
                )));
            }
        }
        let mut shares = Shares::new();
        for change in computed::of_changes(changes, |_| None) {
            let shards = match &change {
                RowChange::Reset(space) => {
                    self.shards_of_space(&RowKey { space: *space, key: Bytes::new() })
                }
                RowChange::Put(at, _) | RowChange::Delete(at) | RowChange::Edit(at, _) => {
                    let shard = match row::owner(at) {
                        Owner::Key(bucket, key) => self.holder_of(id, bucket, &key),
                        // It was made and deleted again: no key has it, and no shard needs it.
                        Owner::Value(of, home)
                            if is_sharded(of) && !values.contains_key(&(of, home)) =>
                        {
                            continue;
                        }
                        _ => self.shard_of_row(at, values),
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

    /// All but the home say that they hold what they held, or pledge what is to change there.
    fn pledge(
        &mut self,
        id: u64,
        mut shares: Shares,
        outcome: Outcome,
        said: Vec<channel::Message>,
    ) {
        // The largest share is the home's, since it is written only once there; but the databases go first,
        // since they can't be dropped with the decision in them.
        let bytes =
            |changes: &Vec<RowChange>| changes.iter().map(computed::bytes_of).sum::<usize>();
        let home = shares
            .iter()
            .max_by_key(|(shard, changes)| (**shard == KV, bytes(changes)))
            .map(|(shard, _)| *shard);
        let home = home.and_then(|home| shares.remove_entry(&home));
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        let (name, mut held) = (transaction.name, transaction.held.clone());
        let at_home = home.as_ref().map(|(shard, _)| *shard);
        transaction.stage = Stage::Pledges(Box::new(Ready { outcome, home, said }));
        held.retain(|shard, _| Some(*shard) != at_home);
        if at_home.is_some() {
            transaction.pledged = held.keys().copied().collect();
        }
        transaction.legs = held.len();
        let (until, is_alone) = (self.core.now.mono + TIME, held.is_empty());
        for (shard, reads) in held {
            let step = match at_home {
                // What was only read there is pledged, too: it must stay until the home has decided.
                Some(home) => {
                    let changes = shares.remove(&shard).unwrap_or_default();
                    let reads = only_read(reads, &changes);
                    Step::Prepare { name, home, reads, changes, takes: None }
                }
                None => Step::Check { name, reads: reads.into_iter().collect() },
            };
            self.send_step(shard, until, step, Purpose::Transaction(id, Leg::Pledge));
        }
        if is_alone {
            self.go_on_with(id);
        }
    }

    /// Everybody is ready: the home decides.
    fn commit_at_home(&mut self, id: u64, mut ready: Box<Ready>) {
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        let Some((home, changes)) = ready.home.as_mut() else {
            return self.has_happened(id, *ready);
        };
        let (home, changes) = (*home, std::mem::take(changes));
        let (name, origin) = (transaction.name, transaction.origin);
        let others = transaction.pledged.iter().copied().collect();
        let reads = transaction.held.get(&home).cloned().unwrap_or_default();
        let reads = only_read(reads, &changes);
        transaction.stage = Stage::Commits(ready);
        transaction.legs = 1;
        if !self.is_wanted(origin) {
            // Its client was told that it is not done.
            return self.end_transaction(id, Err(late()));
        }
        if let Origin::Client(conn, seq) = origin {
            self.clients.is_logged(conn, seq);
        }
        let step = Step::Commit { name, reads, changes, others, gives: None };
        let until = self.core.now.mono + TIME;
        self.send_step(home, until, step, Purpose::Transaction(id, Leg::Commit));
    }

    fn has_happened(&mut self, id: u64, ready: Ready) {
        for message in ready.said {
            self.core.wishes.push(Wish::Say(message));
        }
        let Some(mut transaction) = self.across.transactions.remove(&id) else { return };
        let pledged = std::mem::take(&mut transaction.pledged);
        match ready.home {
            None => self.release(transaction.name, transaction.held.into_keys().collect()),
            Some(_) if pledged.is_empty() => {}
            Some((home, _)) => self.settle_pledges(transaction.name, home, pledged),
        }
        self.end_across(transaction.origin, Ok(Reply::Kv(ready.outcome)));
    }

    // ---- how it does not happen

    /// Everything is let go of, and the shards that may have pledged something hear that it is void.
    fn let_go(&mut self, id: u64) {
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        let name = transaction.name;
        let (held, pledged) =
            (std::mem::take(&mut transaction.held), std::mem::take(&mut transaction.pledged));
        transaction.legs = 0;
        let until = self.core.now.mono + TIME;
        for shard in pledged.iter().copied() {
            let step = Step::Settle { name, done: false };
            self.send_step(shard, until, step, Purpose::Nothing);
        }
        self.release(name, held.into_keys().filter(|shard| !pledged.contains(shard)).collect());
    }

    fn release(&mut self, name: Name, shards: Vec<ShardId>) {
        let until = self.core.now.mono + TIME;
        for shard in shards {
            self.send_step(shard, until, Step::Release { name }, Purpose::Nothing);
        }
    }

    fn end_transaction(&mut self, id: u64, result: Result<Reply, Failure>) {
        self.let_go(id);
        if let Some(transaction) = self.across.transactions.remove(&id) {
            self.end_across(transaction.origin, result);
        }
    }

    /// It begins anew in a moment.
    fn begin_anew(&mut self, id: u64) {
        self.let_go(id);
        let now = self.core.now.mono;
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
        if transaction.until <= now {
            return self
                .end_transaction(id, Err(Failure::NotDone(NotDone::Busy { retry_after_ms: 100 })));
        }
        transaction.tries += 1;
        let most_ms = (1 << transaction.tries.min(6)).min(REST_MS_MAX);
        let rest = Duration::from_micros(self.random.below(1_000 * most_ms));
        transaction.again_at = Some(now + rest);
    }

    /// There is nothing to take yet: it looks again, until it has waited for as long as it was to.
    fn wait_for_more(&mut self, id: u64, wait: &kv::Wait) {
        self.let_go(id);
        let now = self.core.now.mono;
        let Some(transaction) = self.across.transactions.get_mut(&id) else { return };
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
    /// A shard holds these rows for it, and tells them.
    fn learn(&mut self, (shard, span): (ShardId, &Span), rows: Vec<RowKey>, answers: Vec<Answer>) {
        let mut answers = answers.into_iter();
        if let Some(Answer::Integer(stamp)) = answers.next() {
            let keys = rows.iter().filter(|at| row::is_key(at));
            self.times.extend(keys.map(|at| (at.clone(), Stamp(stamp as u64))));
        }
        let whole =
            rows.iter().find(|at| at.key.is_empty()).and_then(|at| row::bucket_of(at.space));
        for (at, answer) in rows.into_iter().zip(answers) {
            let row = row_of(&answer);
            if let Some(bucket) = whole.filter(|_| is_bounds(&at)) {
                self.covered.add(Prefix { bucket, start: Bytes::new() }, span, row);
                continue;
            }
            if let (Owner::Key(bucket, _), Some(row)) = (row::owner(&at), &row)
                && let Some(home) = row::home_of_key(&at, row)
            {
                self.values.insert((bucket, home), shard);
            }
            self.rows.insert(at, row);
        }
    }
}

fn row_of(answer: &Answer) -> Option<Bytes> {
    if let Answer::Bytes(row) = answer { Some(row.clone()) } else { None }
}

/// What of the keys that were held does not change.
fn only_read(held: BTreeSet<RowKey>, changes: &[RowChange]) -> Vec<RowKey> {
    let changed: BTreeSet<RowKey> = changes.iter().filter_map(changed_key).collect();
    held.into_iter().filter(|key| !changed.contains(key)).collect()
}

/// Whether a bucket is none of the clients'.
fn is_ours(bucket: Bucket) -> bool {
    bucket.0 >= BUCKETS && !is_sharded(bucket)
}

fn whole(bucket: Bucket) -> RowKey {
    RowKey { space: row::space(bucket), key: Bytes::new() }
}
