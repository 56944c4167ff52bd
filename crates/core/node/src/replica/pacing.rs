//! Keeps thousands of shards from acting at once.
//!
//! When support between two nodes lapses, every shard must bind its followers again or elect another
//! leader. Done in one turn, that would make the next heartbeat late, and so start over. So a turn
//! wakes only some of them, and only some campaign at a time. Shards of logs have a [`Pace`] of their
//! own, so that keys and the services never wait behind them. The founding shards wait for nothing.

use base::{Mono, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How many shards a full turn wakes because of a lapse.
pub(super) const WOKEN_AT_ONCE: usize = 64;
/// How many campaigns of this node may be open.
const CAMPAIGNS_MAX: usize = 64;
/// A campaign that takes longer no longer keeps others waiting.
const CAMPAIGN_LASTS: Duration = Duration::from_secs(2);
/// So many shards can elect their leaders, or bind, within the usual timeout.
const SHARDS_PER_TIMEOUT: usize = 200;

/// The replicas of one class that wait for their turn.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// How many replicas the class has.
    pub count: usize,
    /// Those that have not looked at the nodes' support since it last changed.
    pub stirred: BTreeSet<ShardId>,
    /// The followers whose next deadline is that of an election.
    pub elections: BTreeSet<(Mono, ShardId)>,
    /// Those without a leader that is known here.
    pub headless: BTreeSet<ShardId>,
    /// The candidates, each with the time until which it counts.
    campaigns: BTreeMap<ShardId, Mono>,
}

impl Pace {
    /// Those to wake in this turn.
    pub fn take_due(&mut self, now: Mono, budget: usize) -> Vec<ShardId> {
        let mut due = Vec::from_iter(std::iter::from_fn(|| self.stirred.pop_first()).take(budget));
        if self.elections.first().is_some_and(|(at, _)| *at <= now) {
            self.campaigns.retain(|_, until| now < *until);
        }
        for _ in 0..budget.min(CAMPAIGNS_MAX.saturating_sub(self.campaigns.len())) {
            let Some((_, id)) = self.elections.first().copied().filter(|it| it.0 <= now) else {
                break;
            };
            self.elections.pop_first();
            self.campaigns.insert(id, now + CAMPAIGN_LASTS);
            due.push(id);
        }
        due
    }

    /// Lets another replica campaign in this one's place.
    pub fn end_campaign(&mut self, id: ShardId) {
        self.campaigns.remove(&id);
    }

    /// By how much a replica stretches its timeouts. One whose leader lives waits for that leader
    /// to reach it, which may come to it last.
    pub fn patience(&self, has_live_leader: bool) -> u32 {
        let crowd = if has_live_leader { self.count } else { self.headless.len() };
        1 + (crowd / SHARDS_PER_TIMEOUT) as u32
    }

    pub fn deadline(&self, now: Mono) -> Option<Mono> {
        if !self.stirred.is_empty() {
            return Some(now);
        }
        let (at, _) = *self.elections.first()?;
        match self.campaigns.len() < CAMPAIGNS_MAX {
            true => Some(at),
            false => self.campaigns.values().min().map(|until| at.max(*until)),
        }
    }
}
