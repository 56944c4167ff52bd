//! This shard's part in transactions across shards: which steps its leader accepts, and which keys are
//! locked afterwards. What a step does to rows is in `state::two_phase`.

use crate::core::{Core, Origin};
use crate::machine::Proposal;
use crate::machine::kv::locks::{Admission, KeyLocks};
use crate::replica::data::Data;
use crate::replica::member::Member;
use api::Reply;
use base::{Bytes, Index, Mono, NodeId, Stamp, Term};
use state::keyspace::computed::RowChange;
use state::keyspace::row;
use state::kv::{self, BUCKETS, Bucket, Op};
use state::two_phase::{Bounds, Step, TransactionId, Vote, changed_key};
use state::{Change, Changes, Command, RowKey};
use std::collections::VecDeque;
use std::sync::Arc;

/// The answer to a step that cannot be taken, after which the transaction is retried.
pub(in crate::replica) fn refused() -> Reply {
    Reply::Kv(Vote::No.into())
}

/// The key locks of a shard's leader.
#[derive(Debug, Default)]
pub(in crate::replica) struct Participant {
    pub locks: KeyLocks,
    /// The term in which the locks were taken from the prepare records.
    pub term: Option<Term>,
}

impl Participant {
    /// A new leader knows the locks once it has applied the log that it inherited. Until then,
    /// returns the last entry of that log.
    pub fn begin(
        &mut self,
        member: &Member,
        data: &Data,
        now: Mono,
        inherited: Option<Index>,
    ) -> Option<Index> {
        let (ledger, term) = (data.machine.ledger()?, member.raft.term());
        if !member.leads() || self.term == Some(term) {
            return None;
        }
        if let Some(last) = inherited.filter(|last| data.applied() < *last) {
            return Some(last);
        }
        self.locks.begin(ledger, now);
        self.term = Some(term);
        None
    }

    /// Drops all locks, and returns the commands that waited for them.
    pub fn end(&mut self) -> VecDeque<Proposal> {
        self.term = None;
        self.locks.leave()
    }

    /// Releases the locks of the transactions that have been silent since `before` or have lost
    /// their node.
    pub fn release_overdue(&mut self, before: Mono, gone: impl Fn(NodeId) -> bool) {
        if !self.locks.are_none() {
            for name in self.locks.overdue(before, gone) {
                self.locks.abandon(name);
            }
        }
    }

    /// Whether a command must wait: it writes a locked key, or follows a waiting command of its
    /// connection.
    pub fn must_wait_for_lock(&self, me: NodeId, next: &Proposal) -> bool {
        let locks = &self.locks;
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
    pub fn would_write_locked(&self, changes: &Changes) -> bool {
        let locks = &self.locks;
        !locks.are_none()
            && changes.iter().any(|change| match change {
                Change::Put(key, _) | Change::Delete(key) => {
                    // Folding a journal changes the pages of a key, though not its row.
                    row::is_key(key) && locks.blocks_write(key)
                        || row::key_of_journal(key).is_some_and(|key| locks.blocks_write(&key))
                }
                Change::Reset(space) => {
                    locks.blocks_write(&RowKey { space: *space, key: Bytes::new() })
                }
            })
    }

    /// Whether a transaction may take a step at `stamp`.
    pub fn admit(&mut self, stamp: Stamp, step: &Step, bounds: Option<Arc<Bounds>>) -> Admission {
        let locks = &mut self.locks;
        if locks.are_writes_paused() {
            match step {
                Step::Lock { .. } | Step::Guard { .. } | Step::Empty { .. } => {
                    return Admission::Wait;
                }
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
            // Its earlier rows may have changed, and would not fit those that it asks for now.
            Step::Lock { name, held, .. } if locks.count_of(*name) < *held as usize => false,
            Step::Lock { name, since, exclusive, rows, .. } => {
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
            // Keys that are on their way from here would outlive it, and are locked.
            Step::Empty { bucket, .. } if locks.blocks_write(&whole(*bucket)) => {
                return Admission::Wait;
            }
            Step::Empty { .. } | Step::Resolve { .. } | Step::Ask { .. } | Step::Forget { .. } => {
                true
            }
            Step::Release { name } => {
                locks.release_unprepared(*name);
                locks.drop_range(*name);
                true
            }
        };
        if may { Admission::Free } else { Admission::GiveWay }
    }

    /// A transaction has taken a step.
    pub fn took_step(&mut self, origin: Origin, now: Mono, step: &Step, reply: &state::Reply) {
        let locks = &mut self.locks;
        let state::Reply::Kv(outcome) = reply else { return };
        let Some(vote) = Vote::of(outcome) else { return };
        match step {
            Step::Lock { name, since, exclusive, rows, .. } => {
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

    /// Refuses the waiting lock requests of a transaction that has ended. Nobody would release them.
    pub fn refuse_lock_waiters_named(&mut self, core: &mut Core, name: TransactionId) {
        let is_it =
            |it: &Proposal| matches!(&it.command, Command::TwoPhase(step) if step.name() == name);
        for waits in self.locks.take_aside_if(is_it) {
            core.reply(waits.origin, Ok(refused()));
        }
    }

    /// Refuses the waiting lock requests of a node's transactions.
    pub fn refuse_lock_waiters_of(&mut self, core: &mut Core, node: NodeId) {
        let is_it = |waits: &Proposal| matches!((waits.origin, &waits.command), (Origin::Peer(from, ..), Command::TwoPhase(_)) if from == node);
        for waits in self.locks.take_aside_if(is_it) {
            core.reply(waits.origin, Ok(refused()));
        }
    }
}

/// Stands for all keys of a bucket.
fn whole(bucket: Bucket) -> RowKey {
    RowKey { space: row::space(bucket), key: Bytes::new() }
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
