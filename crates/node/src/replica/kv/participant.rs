//! This shard's part in transactions across shards: which steps its leader accepts, and which keys are
//! locked afterwards. What a step does to rows is in `state::two_phase`.

use crate::core::{Core, Origin};
use crate::machine::Proposal;
use crate::machine::kv::locks::Admission;
use crate::replica::Replica;
use api::Reply;
use base::{Bytes, Index, KeyRange, Mono, NodeId, Stamp};
use state::keyspace::computed::RowChange;
use state::keyspace::row;
use state::keyspace::sharded::is_sharded;
use state::kv::{self, BUCKETS, Batch, Bucket, Op};
use state::two_phase::{self, Bounds, Ledger, Step, TransactionId, Vote, changed_key, position};
use state::{Change, Changes, Command, RowKey};
use std::sync::Arc;

/// The answer to a step that cannot be taken, after which the transaction is retried.
pub(in crate::replica) fn refused() -> Reply {
    Reply::Kv(Vote::No.into())
}

impl Replica {
    /// A new leader knows the locks once it has applied the log that it inherited. Until then,
    /// returns the last entry of that log.
    pub(in crate::replica) fn begin_locks(&mut self, now: Mono) -> Option<Index> {
        let ledger = self.machine.ledger()?;
        if !self.leads() || self.writes.locks_of == Some(self.raft.term()) {
            return None;
        }
        if let Some((last, _)) = self.writes.inherited.filter(|(last, _)| self.applied() < *last) {
            return Some(last);
        }
        self.writes.locks.begin(ledger, now);
        self.writes.locks_of = Some(self.raft.term());
        None
    }

    /// The leadership has changed. The commands that waited for locks are refused, or go on.
    pub(in crate::replica) fn end_locks(&mut self) {
        let mut waited = self.writes.locks.leave();
        waited.append(&mut self.writes.queue);
        self.writes.queue = waited;
        self.writes.locks_of = None;
    }

    /// Which keys the shard has, unless it has all that it can be asked for.
    pub(in crate::replica) fn bounds(&self) -> Option<Arc<Bounds>> {
        let bounds = self.machine.ledger().and_then(|ledger| ledger.bounds().cloned());
        bounds.or_else(|| self.begins_empty.unwrap_or(true).then(Arc::default))
    }

    /// Whether this replica leads, knows which keys it has, and is about to be given no others.
    pub fn knows_bounds(&self) -> bool {
        let is_quiet = self.machine.ledger().is_some_and(|ledger| ledger.coming().next().is_none());
        self.leads() && self.is_settled() && self.loading.is_none() && is_quiet
    }

    /// The same, and it has all of these keys.
    pub fn has_for_sure(&self, keys: &KeyRange) -> bool {
        self.knows_bounds() && self.bounds().is_none_or(|bounds| bounds.cover(keys))
    }

    /// Whether a merge has taken all its keys. It then joins no further transaction, so that it can be
    /// removed once its present ones are over.
    fn is_retired(&self) -> bool {
        self.machine.ledger().and_then(Ledger::bounds).is_some_and(|bounds| bounds.are_empty())
    }

    /// Whether a batch is about a key that the shard has given to another one, or not been given yet; or about
    /// all keys, of which it has some.
    pub(in crate::replica) fn is_foreign(&self, batch: &Batch) -> bool {
        let empties = |(bucket, op): &(Bucket, Op)| is_sharded(*bucket) && matches!(op, Op::Flush);
        self.bounds().is_some_and(|bounds| {
            kv::rows(batch)
                .filter_map(|row| position(&row))
                .any(|key| bounds.around(&key).is_none())
                || !bounds.are_all() && batch.ops.iter().any(empties)
        })
    }

    /// The same of a step's rows.
    pub(in crate::replica) fn is_foreign_step(&self, step: &Step) -> bool {
        let joins = matches!(
            step,
            Step::Lock { .. } | Step::Guard { .. } | Step::LockRange { .. } | Step::Prepare { .. }
        );
        if joins && self.is_retired() {
            return true;
        }
        let (Some(bounds), Step::Lock { rows, .. }) = (self.bounds(), step) else {
            return false;
        };
        rows.iter().filter_map(position).any(|key| bounds.around(&key).is_none())
    }

    /// The shard's bounds have changed.
    pub(in crate::replica) fn note_bounds(&mut self, stamp: Stamp, changes: &Changes) {
        let bounds =
            |change: &Change| matches!(change, Change::Put(at, _) if two_phase::is_bounds(at));
        if changes.iter().any(bounds)
            && let Some(ledger) = self.machine.ledger()
        {
            self.writes.locks.bounds_changed(ledger);
            // What became of the keys that came or went is in another shard's history.
            self.history.forget(stamp);
            // Commands that are blocked on a key that has moved must follow it.
            for waiter in self.writes.blocked.leave().into_iter().rev() {
                self.writes.queue.push_front(waiter.woken());
            }
        }
    }

    /// Whether a command must wait: it writes a locked key, or follows a waiting command of its
    /// connection.
    pub(in crate::replica) fn must_wait_for_lock(&self, me: NodeId, next: &Proposal) -> bool {
        let locks = &self.writes.locks;
        let whole = |bucket| RowKey { space: row::space(bucket), key: Bytes::new() };
        match &next.command {
            Command::TwoPhase(_) => false,
            command if locks.are_writes_paused() => !matches!(command, Command::Stamp),
            command if locks.follows(me, next.origin) => !matches!(command, Command::Stamp),
            Command::Kv(batch) | Command::Once { batch, .. } if !next.command.is_computed() => {
                let emptied = batch.ops.iter().flat_map(|(bucket, op)| match op {
                    Op::Flush => vec![whole(*bucket)],
                    Op::FlushAll => (0..BUCKETS).map(|bucket| whole(Bucket(bucket))).collect(),
                    _ => Vec::new(),
                });
                kv::rows(batch).chain(emptied).any(|key| locks.blocks_write(&key))
            }
            _ => false,
        }
    }

    /// Whether an executed command changes a locked key, so that it must wait.
    pub(in crate::replica) fn would_write_locked(&self, changes: &Changes) -> bool {
        let locks = &self.writes.locks;
        !locks.are_none()
            && changes.iter().any(|change| match change {
                Change::Put(key, _) | Change::Delete(key) => {
                    row::is_key(key) && locks.blocks_write(key)
                }
                Change::Reset(space) => {
                    locks.blocks_write(&RowKey { space: *space, key: Bytes::new() })
                }
            })
    }

    /// Whether a transaction may take a step at `stamp`.
    pub(in crate::replica) fn admit(&mut self, stamp: Stamp, step: &Step) -> Admission {
        let bounds = self.bounds();
        let locks = &mut self.writes.locks;
        if locks.are_writes_paused() {
            match step {
                Step::Lock { .. } | Step::Guard { .. } => return Admission::Wait,
                // It may have prepared elsewhere, and the snapshot waits for that to be settled.
                Step::LockRange { .. } | Step::Prepare { .. } | Step::Commit { .. } => {
                    return Admission::GiveWay;
                }
                _ => {}
            }
        }
        let may = match step {
            Step::LockRange { name, range, .. } => return locks.admit_range(*name, range),
            // One that is late must not put old pages into a value that another one has brought.
            Step::Fill { name, changes } => {
                let lacks = |range| bounds.is_some_and(|bounds| !bounds.meet(range));
                locks.range_of(*name).is_some_and(lacks)
                    && !changes.iter().any(|change| changed_key(change).is_some())
            }
            // What a shard is given nobody has asked it for yet.
            Step::Prepare { takes: Some(_), changes, .. } => {
                changes.iter().all(|it| is_past(it, stamp))
            }
            Step::Commit { name, gives: Some(range), .. } => locks.has_range(*name, range),
            Step::Lock { name, since, exclusive, rows } => {
                return locks.admit(*name, *since, *exclusive, &keys(rows));
            }
            Step::Guard { name, since, prefix, .. } => {
                return locks.admit(*name, *since, false, &[prefix.place()]);
            }
            Step::Check { name, reads } => locks.has(*name, stamp, reads),
            Step::Prepare { name, reads, changes, .. }
            | Step::Commit { name, reads, changes, .. } => {
                locks.has(*name, stamp, reads)
                    && locks.has_exclusive(*name, changes.iter().filter_map(changed_key))
                    && changes.iter().all(|change| is_past(change, stamp))
            }
            Step::Resolve { .. } | Step::Ask { .. } | Step::Forget { .. } => true,
            Step::Release { name } => {
                locks.release_unprepared(*name);
                locks.drop_range(*name);
                true
            }
        };
        if may { Admission::Free } else { Admission::GiveWay }
    }

    /// A transaction has taken a step.
    pub(in crate::replica) fn took_step(
        &mut self,
        origin: Origin,
        now: Mono,
        step: &Step,
        reply: &state::Reply,
    ) {
        let locks = &mut self.writes.locks;
        let state::Reply::Kv(outcome) = reply else { return };
        let Some(vote) = Vote::of(outcome) else { return };
        match step {
            Step::Lock { name, since, exclusive, rows } => {
                let Vote::Locked { rows: found, .. } = vote else { return };
                let ends = rows.iter().zip(found).filter_map(|(at, row)| row::ends_ms(at, &row?));
                let ends_ms = ends.min().unwrap_or(u64::MAX);
                locks.take(
                    (*name, *since, *exclusive),
                    origin,
                    now,
                    keys(rows).into_iter(),
                    ends_ms,
                );
            }
            Step::Guard { name, since, prefix, .. } => {
                let keys = std::iter::once(prefix.place());
                locks.take((*name, *since, false), origin, now, keys, u64::MAX);
            }
            Step::LockRange { name, range, .. } => {
                let keys = std::iter::empty();
                locks.take((*name, 0, true), origin, now, keys, u64::MAX);
                locks.take_range(*name, range.clone());
            }
            Step::Prepare { name, takes: Some(range), .. } => {
                let keys = std::iter::empty();
                locks.take((*name, 0, true), origin, now, keys, u64::MAX);
                locks.prepare(*name, now);
                locks.take_range(*name, range.clone());
            }
            Step::Check { name, .. } | Step::Fill { name, .. } => locks.touch(*name, now),
            Step::Prepare { name, .. } => locks.prepare(*name, now),
            Step::Resolve { name, committed: false } => locks.abandon(*name),
            Step::Commit { name, gives: Some(_), .. } => locks.give_range(*name),
            Step::Commit { name, .. } | Step::Resolve { name, .. } => locks.release(*name),
            // It will never be decided, since this is where it would be.
            Step::Ask { name } if vote == Vote::No => locks.abandon(*name),
            _ => {}
        }
    }

    /// Whether transactions over several shards have anything here.
    pub fn has_transactions(&self) -> bool {
        !self.writes.locks.are_none() || !self.machine.ledger().is_none_or(Ledger::is_idle)
    }

    /// Releases the locks of abandoned transactions. It also makes a new leader lock the keys of
    /// the prepare records, which no write may have caused yet.
    pub fn release_overdue(&mut self, now: Mono, before: Mono, gone: impl Fn(NodeId) -> bool) {
        if self.loading.is_none() {
            self.begin_locks(now);
        }
        if !self.writes.locks.are_none() {
            let overdue = self.writes.locks.overdue(before, gone);
            for name in overdue {
                self.writes.locks.abandon(name);
            }
        }
    }

    /// Refuses the waiting lock requests of a node's transactions.
    pub fn refuse_lock_waiters_of(&mut self, core: &mut Core, node: NodeId) {
        let is_it = |waits: &Proposal| matches!((waits.origin, &waits.command), (Origin::Peer(from, ..), Command::TwoPhase(_)) if from == node);
        for waits in self.writes.locks.take_aside_if(is_it) {
            core.reply(waits.origin, Ok(refused()));
        }
    }

    /// The transactions that prepared here before `before` and are not settled.
    pub fn unsettled(&self, before: Mono) -> Vec<TransactionId> {
        if self.leads() { self.writes.locks.unsettled(before) } else { Vec::new() }
    }
}

/// Versions grow: a row must not tell a time that this shard has yet to come to.
fn is_past(change: &RowChange, stamp: Stamp) -> bool {
    match change {
        RowChange::Put(at, row) if row::is_key(at) => {
            row::version_of(row).is_some_and(|version| version <= stamp)
        }
        _ => true,
    }
}

/// The keys among rows: what else a transaction reads belongs to one of them. A row without a key stands
/// for its space.
fn keys(rows: &[RowKey]) -> Vec<RowKey> {
    rows.iter().filter(|at| at.key.is_empty() || row::is_key(at)).cloned().collect()
}
