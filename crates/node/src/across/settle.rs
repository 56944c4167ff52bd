//! How transactions end: pledges are settled, then the decision is forgotten.
//!
//! Usually the node that works for the client sees to it. If it can't, the leader of a shard that has a
//! pledge asks the transaction's home what became of it, and the leader of a home with a decision that
//! nobody forgets tells everybody concerned.

use super::Purpose;
use crate::node::Node;
use api::Reply;
use base::{Failure, Mono, NodeId, ShardId};
use state::kv::{Answer, Outcome};
use state::legs::{Name, Step};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What a transaction holds without a pledge is let go of after so long.
const HOLD: Duration = Duration::from_secs(10);
/// A pledge that nobody has settled for so long is asked about.
const PLEDGE: Duration = Duration::from_secs(1);
/// A decision that was not forgotten for so long is told again.
const DECISION: Duration = Duration::from_secs(5);
/// How long a leg about these may take.
const LEG: Duration = Duration::from_secs(2);

/// Transactions that have happened, as long as not everybody concerned knows.
#[derive(Debug, Default)]
pub(super) struct Unsettled {
    /// Each with its home, and the shards whose pledges are not settled.
    told: BTreeMap<Name, (ShardId, BTreeSet<ShardId>)>,
    /// Pledges that are being asked about.
    asked: BTreeSet<(Name, ShardId)>,
    /// Decisions at homes that this node leads, and when each was first seen there.
    decisions: BTreeMap<(ShardId, Name), Mono>,
}

impl Node {
    /// These shards are to make the changes that they pledged.
    pub(crate) fn settle_pledges(&mut self, name: Name, home: ShardId, shards: BTreeSet<ShardId>) {
        self.across.unsettled.told.insert(name, (home, shards.clone()));
        let until = self.core.now.mono + LEG;
        for shard in shards {
            if self.was_dropped(shard) {
                self.pledge_settled(name, shard, true);
                continue;
            }
            let step = Step::Settle { name, done: true };
            self.send_step(shard, until, step, Purpose::Settle(name));
        }
    }

    /// One has, or could not be reached.
    pub(super) fn pledge_settled(&mut self, name: Name, shard: ShardId, done: bool) {
        let Some((home, left)) = self.across.unsettled.told.get_mut(&name) else { return };
        if !done {
            self.across.unsettled.told.remove(&name); // Its leader will ask.
            return;
        }
        left.remove(&shard);
        if left.is_empty() {
            let home = *home;
            self.across.unsettled.told.remove(&name);
            let until = self.core.now.mono + LEG;
            self.send_step(home, until, Step::Forget { name }, Purpose::Nothing);
        }
    }

    /// Looks after transactions that nobody else seems to look after.
    pub(crate) fn tend_transactions(&mut self) {
        let now = self.core.now.mono;
        let before = |time: Duration| Mono(now.0.saturating_sub(time.as_nanos() as u64));
        let (liveness, me) = (&self.core.liveness, self.core.me);
        let gone = |node| node != me && liveness.supported_by(node, now).is_none();
        let (mut pledges, mut decisions) = (Vec::new(), BTreeMap::new());
        for id in self.shards.transacting() {
            let Some(shard) = self.shards.get_mut(&id).filter(|shard| shard.leads()) else {
                continue;
            };
            shard.release_overdue(now, before(HOLD), gone);
            let Some(ledger) = shard.machine.ledger() else { continue };
            if !ledger.has_no_pledges() {
                let old = shard.unsettled(before(PLEDGE));
                let old = ledger.pledges().filter(|(name, _)| old.contains(name));
                pledges.extend(old.map(|(name, pledged)| (name, pledged.home, id)));
            }
            for (name, shards) in ledger.decisions() {
                decisions.insert((id, name), shards.to_vec());
            }
        }
        for (name, home, shard) in pledges {
            if self.was_dropped(home) {
                self.send_step(
                    shard,
                    now + LEG,
                    Step::Settle { name, done: false },
                    Purpose::Nothing,
                );
            } else if self.across.unsettled.asked.insert((name, shard)) {
                self.send_step(home, now + LEG, Step::Ask { name }, Purpose::Ask(name, shard));
            }
        }
        let seen = &mut self.across.unsettled.decisions;
        seen.retain(|key, _| decisions.contains_key(key));
        for ((home, name), shards) in decisions {
            let seen = self.across.unsettled.decisions.entry((home, name)).or_insert(now);
            if *seen + DECISION <= now {
                *seen = now;
                self.settle_pledges(name, home, shards.into_iter().collect());
            }
        }
    }

    /// The link to a node broke. What it holds here is free, since its word to let go may be lost; if its
    /// transactions live, they begin anew.
    pub(crate) fn release_holds_of(&mut self, node: NodeId) {
        let now = self.core.now.mono;
        for id in self.shards.transacting() {
            if let Some(shard) = self.shards.get_mut(&id).filter(|shard| shard.leads()) {
                shard.turn_away_holds_of(&mut self.core, node);
                shard.release_overdue(now, Mono(0), |from| from == node);
            }
        }
    }

    /// A transaction's home says whether it has happened.
    pub(super) fn told_outcome(
        &mut self,
        name: Name,
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        self.across.unsettled.asked.remove(&(name, shard));
        let Ok(Reply::Kv(Outcome::Answers(answers))) = result else { return };
        let done = answers.first() == Some(&Answer::Integer(1));
        let until = self.core.now.mono + LEG;
        self.send_step(shard, until, Step::Settle { name, done }, Purpose::Nothing);
    }
}
