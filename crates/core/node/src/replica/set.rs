//! The replicas of a node, and which of them have something to do.
//!
//! A node may have thousands, most of which rest. A turn looks at those that are *awake*: that somebody touched
//! since they last rested, or whose time has come. One rests again at the end of a turn that leaves it nothing
//! to do, and says when it wants to be woken.
//!
//! What hangs on the support between nodes is not among that, since heartbeats extend it all the time: when some
//! ends, all are woken, [some at a time](super::pacing). So they are when something brings their moments nearer, which is rare (another life of a
//! node, other members).
//!
//! What is seen to now and then, and not by deadlines, is seen to in *rounds*: of those that rest only some are
//! in each.

use super::pacing::{Pace, WOKEN_AT_ONCE};
use crate::core::Core;
use crate::core::shard_ids::{FOUNDING, is_dynamic};
use crate::replica::Replica;
use algorithms::raft::Role;
use base::{Mono, ShardId};
use state::ShardKind;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    all: BTreeMap<ShardId, Replica>,
    awake: Vec<ShardId>,
    /// When those that rest want to be woken.
    due: BTreeSet<(Mono, ShardId)>,
    /// Those that have walks for which there was no place.
    walking: BTreeSet<ShardId>,
    /// Those that rest and take part in transactions.
    transacting: BTreeSet<ShardId>,
    /// Those that rest while requests wait at them.
    waited_at: BTreeSet<ShardId>,
    /// For the shards of buckets, and for those of logs.
    paces: [Pace; 2],
    /// Those that were woken since the last round.
    woken: BTreeSet<ShardId>,
    /// Where the next round goes on among those that rest.
    next: ShardId,
}

/// Of those that rest each is in one of so many rounds, unless they are few.
const ROUNDS: usize = 16;
const FEW: usize = 32;

/// Whoever only looks wakes nobody.
impl Deref for Replicas {
    type Target = BTreeMap<ShardId, Replica>;

    fn deref(&self) -> &BTreeMap<ShardId, Replica> {
        &self.all
    }
}

impl Replicas {
    /// One that something is about to happen to.
    pub fn get_mut(&mut self, id: &ShardId) -> Option<&mut Replica> {
        let shard = self.all.get_mut(id)?;
        if !shard.awake {
            shard.awake = true;
            self.awake.push(*id);
            self.woken.insert(*id);
        }
        Some(shard)
    }

    pub fn insert(&mut self, id: ShardId, shard: Replica) {
        self.remove(&id);
        self.paces[class(&shard)].count += 1;
        self.all.insert(id, shard);
        self.get_mut(&id);
    }

    pub fn remove(&mut self, id: &ShardId) -> Option<Replica> {
        let shard = self.all.remove(id)?;
        self.awake.retain(|awake| awake != id);
        let pace = &mut self.paces[class(&shard)];
        if let Some(at) = shard.wakes_at {
            self.due.remove(&(at, *id));
            pace.elections.remove(&(at, *id));
        }
        pace.count -= 1;
        pace.stirred.remove(id);
        pace.headless.remove(id);
        pace.end_campaign(*id);
        self.waited_at.remove(id);
        self.walking.remove(id);
        self.transacting.remove(id);
        self.woken.remove(id);
        Some(shard)
    }

    /// Returns a replica without waking it, so the caller must not change its deadlines.
    pub fn get_quietly(&mut self, id: &ShardId) -> Option<&mut Replica> {
        self.all.get_mut(id)
    }

    /// All of them, for what concerns none of their deadlines.
    pub fn values_quietly(&mut self) -> impl Iterator<Item = &mut Replica> {
        self.all.values_mut()
    }

    /// Calls `each` with those at which requests may wait, for what concerns none of their deadlines.
    pub fn each_waited_at(&mut self, mut each: impl FnMut(&mut Replica)) {
        self.each_awake(&mut each);
        for id in &self.waited_at {
            if let Some(shard) = self.all.get_mut(id).filter(|shard| !shard.awake) {
                each(shard);
            }
        }
    }

    /// Wakes all.
    pub fn wake_all(&mut self) {
        for id in self.all.keys().copied().collect::<Vec<_>>() {
            self.get_mut(&id);
        }
    }

    /// Has all woken soon.
    pub fn stir(&mut self) {
        for (id, shard) in &self.all {
            self.paces[class(shard)].stirred.insert(*id);
        }
    }

    /// Wakes those whose time has come, and those whose walks have a place now.
    pub fn wake(&mut self, core: &Core, takes_walks: bool) {
        let now = core.now.mono;
        let [buckets, logs] = &mut self.paces;
        let budget = core.share_of(WOKEN_AT_ONCE);
        // More messages would only lengthen the queue in which those of all shards wait.
        let budget_of_logs = if core.behind { 0 } else { budget };
        for id in [buckets.take_due(now, budget), logs.take_due(now, budget_of_logs)].concat() {
            self.get_mut(&id);
        }
        while let Some((at, id)) = self.due.first().copied()
            && at <= now
        {
            self.due.pop_first();
            self.get_mut(&id);
        }
        if takes_walks {
            for id in std::mem::take(&mut self.walking) {
                self.get_mut(&id);
            }
        }
        self.awake.sort_unstable();
    }

    /// Whom to see to now: whoever had something to do since the last round, and some of the others.
    pub fn round(&mut self) -> BTreeSet<ShardId> {
        let count = (self.all.len() / ROUNDS).max(FEW);
        let mut round = std::mem::take(&mut self.woken);
        round.extend(self.awake.iter().copied());
        round.extend(FOUNDING.map(|(id, _)| id).iter().filter(|id| self.all.contains_key(id)));
        let rest = self.all.range(self.next..).map(|(id, _)| *id).take(count);
        let rest: Vec<ShardId> = rest.collect();
        let last = rest.last().filter(|_| rest.len() == count);
        self.next = last.map_or(ShardId(0), |last| ShardId(last.0 + 1));
        round.extend(rest);
        round
    }

    /// Runs the Raft timers of those that are awake.
    pub fn tick(&mut self, core: &mut Core) {
        let now = core.now.mono;
        for id in &self.awake {
            let Some(shard) = self.all.get_mut(id) else { continue };
            let waits = core.behind && !shard.leads();
            if waits || shard.member.raft.deadline(core).is_none_or(|at| now < at) {
                continue;
            }
            let lives = |node| node == core.me || core.liveness.supports(node, now).is_some();
            let patience = match is_dynamic(*id) {
                true => self.paces[class(shard)].patience(shard.member.leader.is_some_and(lives)),
                false => 1,
            };
            shard.drive(core, |raft, context, effects| {
                raft.set_patience(patience);
                raft.step(context, algorithms::raft::Input::Tick, effects);
            });
        }
    }

    /// Those that take part in transactions.
    pub fn transacting(&self) -> BTreeSet<ShardId> {
        let awake = self.awake().filter(|shard| shard.has_transactions()).map(|shard| shard.id);
        awake.chain(self.transacting.iter().copied()).collect()
    }

    /// Those that are awake, in order.
    pub fn awake(&self) -> impl Iterator<Item = &Replica> {
        self.awake.iter().filter_map(|id| self.all.get(id))
    }

    /// Calls `each` with those that are awake, in order.
    pub fn each_awake(&mut self, mut each: impl FnMut(&mut Replica)) {
        // None falls asleep meanwhile, and none is woken.
        for at in 0..self.awake.len() {
            if let Some(shard) = self.all.get_mut(&self.awake[at]) {
                each(shard);
            }
        }
    }

    /// Those that have nothing more to do rest.
    pub fn rest(&mut self, core: &Core) {
        let Replicas { all, awake, due, walking, transacting, waited_at, paces, .. } = self;
        awake.retain(|id| {
            let Some(shard) = all.get_mut(id) else { return false };
            let (pace, role) = (&mut paces[class(shard)], shard.member.role);
            match shard.member.leader {
                None => drop(pace.headless.insert(*id)),
                Some(_) => drop(pace.headless.remove(id)),
            }
            if matches!(role, Role::Follower | Role::Leader) {
                pace.end_campaign(*id);
            }
            if shard.busy(core) {
                return true;
            }
            let at = shard.wants_at(core);
            if let Some(before) = std::mem::replace(&mut shard.wakes_at, at) {
                due.remove(&(before, *id));
                pace.elections.remove(&(before, *id));
            }
            if let Some(at) = at {
                let is_election = role == Role::Follower
                    && is_dynamic(*id)
                    && shard.member.raft.rests_until(core) == Some(at);
                if is_election { &mut pace.elections } else { &mut *due }.insert((at, *id));
            }
            if shard.has_walks() {
                walking.insert(*id);
            }
            match shard.has_transactions() {
                true => drop(transacting.insert(*id)),
                false => drop(transacting.remove(id)),
            }
            match shard.has_waiters() {
                true => drop(waited_at.insert(*id)),
                false => drop(waited_at.remove(id)),
            }
            shard.awake = false;
            false
        });
    }

    /// When the next one wants to be called, or now.
    pub fn deadline(&self, now: Mono) -> Option<Mono> {
        if !self.awake.is_empty() {
            return Some(now);
        }
        let paced = self.paces.iter().filter_map(|pace| pace.deadline(now));
        paced.chain(self.due.first().map(|(at, _)| *at)).min()
    }
}

/// The place of a replica's [`Pace`].
fn class(shard: &Replica) -> usize {
    usize::from(shard.data.descriptor.kind == ShardKind::Log)
}
