//! Decides what the [collector](crate::manager::collector) may delete.
//!
//! The horizon is the oldest snapshot that a node has reported, or the timestamp of
//! `client_timeout` ago if that is older. The second bound protects snapshots that are too young to
//! have been reported. A node that falls silent while it has something open holds the horizon back
//! for `resolve_timeout`, so that it can still learn the outcomes of its commits.

use super::interface::Effect;
use super::state::State;
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Horizon {
    /// No snapshot before this timestamp is promised any more. It is ahead of the stored one.
    timestamp: u64,
    /// When which timestamp was the newest in the head, oldest first.
    history: VecDeque<(Duration, u64)>,
    /// The last of those that is old enough.
    aged: Option<u64>,
    collected: Option<u64>,
    /// When the next round begins, if the collector is idle.
    due_at: Option<Duration>,
}

impl Horizon {
    pub fn new(timestamp: u64) -> Horizon {
        Horizon { timestamp, ..Horizon::default() }
    }

    pub fn timestamp(&self) -> u64 {
        self.timestamp
    }

    pub fn collector_idle(&mut self, state: &State, collected: Option<u64>) {
        self.collected = self.collected.max(collected);
        self.history.push_back((state.now, state.stored.timestamp));
        self.due_at = Some(state.now + state.settings.tick);
    }

    /// Begins a round if one is due.
    pub fn tick(&mut self, state: &mut State) {
        if self.due_at.take_if(|due_at| *due_at <= state.now).is_none() {
            return;
        }
        let is_aged =
            |(at, _): &mut (Duration, _)| *at + state.settings.client_timeout <= state.now;
        while let Some((_, timestamp)) = self.history.pop_front_if(is_aged) {
            self.aged = Some(timestamp);
        }
        let raised = self.aged.filter(|aged| self.collected < Some(*aged)).map(|aged| {
            let wanted = state.holders.oldest_needed().map_or(aged, |oldest| oldest.min(aged));
            self.timestamp = self.timestamp.max(wanted);
            self.timestamp
        });
        state.effects.push(Effect::Collect(raised.filter(|it| self.collected < Some(*it))));
    }

    pub fn deadline(&self) -> Option<Duration> {
        self.due_at
    }
}
