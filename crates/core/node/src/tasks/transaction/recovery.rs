//! Finishes the transactions whose node has died.
//!
//! Usually the node that runs a transaction tells the participants its outcome. If it does not, the
//! leader of a shard with an old prepare record asks the coordinator, and the leader of a coordinator
//! with an old commit record tells the participants again.

use crate::tasks::context::SHORT;
use crate::tasks::{Context, Purpose};
use api::Reply;
use base::{Failure, Mono, NodeId, ShardId};
use state::two_phase::{Step, TransactionId, Vote};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The locks of a transaction that has not prepared are released after so long.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
/// The coordinator is asked about a prepare record of this age.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(1);
/// The participants are told again about a commit record of this age.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Recovery {
    /// The prepare records whose coordinator is being asked.
    asked: BTreeSet<(TransactionId, ShardId)>,
    /// The commit records in shards that this node leads, and when each was first seen.
    commit_records: BTreeMap<(ShardId, TransactionId), Mono>,
}

impl Recovery {
    /// Looks for abandoned locks, prepare records and commit records.
    pub fn tend(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let before = |time: Duration| Mono(now.0.saturating_sub(time.as_nanos() as u64));
        let (liveness, me) = (&cx.core.liveness, cx.core.me);
        let gone = |node| node != me && liveness.supported_by(node, now).is_none();
        let (mut prepare_records, mut commit_records) = (Vec::new(), BTreeMap::new());
        for id in cx.store.replicas.transacting() {
            let Some(shard) = cx.store.replicas.get_mut(&id).filter(|shard| shard.leads()) else {
                continue;
            };
            shard.release_overdue(now, before(LOCK_TIMEOUT), gone);
            let Some(ledger) = shard.data.machine.ledger() else { continue };
            if !ledger.has_no_prepare_records() {
                let old = shard.unsettled(before(PREPARE_TIMEOUT));
                let old = ledger.prepare_records().filter(|(name, _)| old.contains(name));
                prepare_records
                    .extend(old.map(|(name, prepared_ids)| (name, prepared_ids.coordinator, id)));
            }
            for (name, shards) in ledger.commit_records() {
                commit_records.insert((id, name), shards.to_vec());
            }
        }
        for (name, coordinator, shard) in prepare_records {
            if cx.cluster.was_dropped(coordinator) {
                cx.send_step(
                    shard,
                    now + SHORT,
                    Step::Resolve { name, committed: false },
                    Purpose::Nothing,
                );
            } else if self.asked.insert((name, shard)) {
                cx.send_step(
                    coordinator,
                    now + SHORT,
                    Step::Ask { name },
                    Purpose::Outcome(name, shard),
                );
            }
        }
        let seen = &mut self.commit_records;
        seen.retain(|key, _| commit_records.contains_key(key));
        for ((coordinator, name), shards) in commit_records {
            let seen = self.commit_records.entry((coordinator, name)).or_insert(now);
            if *seen + COMMIT_TIMEOUT <= now {
                *seen = now;
                cx.finish_commit(name, coordinator, shards.into_iter().collect());
            }
        }
    }

    /// The link to a node has broken, so its requests to release locks may be lost. Its locks are
    /// released now; its transactions are retried if it lives.
    pub fn link_down(&mut self, cx: &mut Context, node: NodeId) {
        let now = cx.core.now.mono;
        for id in cx.store.replicas.transacting() {
            if let Some(shard) = cx.store.replicas.get_mut(&id).filter(|shard| shard.leads()) {
                shard.refuse_lock_waiters_of(cx.core, node);
                shard.release_overdue(now, Mono(0), |from| from == node);
            }
        }
    }

    /// A coordinator has said whether a transaction committed.
    pub fn told_outcome(
        &mut self,
        cx: &mut Context,
        name: TransactionId,
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        self.asked.remove(&(name, shard));
        let Ok(Reply::Kv(outcome)) = result else { return };
        let committed = Vote::of(&outcome) == Some(Vote::Yes);
        let until = cx.core.now.mono + SHORT;
        cx.send_step(shard, until, Step::Resolve { name, committed }, Purpose::Nothing);
    }
}
