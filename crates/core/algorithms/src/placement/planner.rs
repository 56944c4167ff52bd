//! The planner: what it may do at a time, and what it remembers between two rounds.

use super::pins::Pins;
use super::projection::Projection;
use super::{Move, Planned, View, bytes, leads, repair};
use base::ShardId;
use base::random::Random;
use base::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

/// What a planner may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// For replicas. Default: 4 at once, within 2 %, a rest of 10 minutes, 1 MiB more than their bytes.
    pub replicas: Limits,
    /// For leadership. Default: 8 at once, within 5 %, a rest of a minute, 10 requests more than their load.
    pub leads: Limits,
    /// Percent of all bytes that may be on their way to even machines out. Default: 5; one replica always may.
    pub moving_percent: u64,
    /// How long a step counts as done though neither the shard nor the steps under way show it. Default: a minute,
    /// several reports of a node. Then it was lost or failed, and may be planned again.
    pub patience: Duration,
}

/// Limits of one kind of step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How many a machine takes part in at a time, each as giver and as taker.
    pub at_once: usize,
    /// Percent of its fair share that a machine may be off.
    pub band_percent: u64,
    /// How long a shard stays where it is after it moved, if others can move instead.
    pub rest: Duration,
    /// What each shard counts besides what is measured. So empty and idle shards are spread, too, and small changes
    /// of small shards move nothing.
    pub floor: u64,
}

impl Default for Options {
    fn default() -> Options {
        let rest = Duration::from_secs(600);
        let replicas = Limits { at_once: 4, band_percent: 2, rest, floor: 1 << 20 };
        let rest = Duration::from_secs(60);
        let leads = Limits { at_once: 8, band_percent: 5, rest, floor: 10 };
        Options { replicas, leads, moving_percent: 5, patience: Duration::from_secs(60) }
    }
}

/// Plans a few steps at a time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Planner {
    options: Options,
    /// Steps that count as done though the view does not show them, and until when.
    ordered: BTreeMap<ShardId, (Move, Mono)>,
    pins: Pins,
}

impl Planner {
    /// One that has ordered nothing yet. It adopts what a view says to be under way, so a new controller needs only
    /// to hear of every node once before it plans.
    pub fn new(options: Options) -> Planner {
        Planner { options, ordered: BTreeMap::new(), pins: Pins::default() }
    }

    /// What to do next. Whoever asks carries all of it out.
    pub fn plan(&mut self, view: &View, random: &mut Random) -> Vec<Planned> {
        self.recall(view);
        self.pins.observe(view);
        let mut projection = Projection::new(view, &self.options);
        self.ordered.values().for_each(|(step, _)| projection.order(step));
        let mut plan = Vec::new();
        let waiting = repair::repair(&mut projection, &self.options, &mut plan);
        leads::even(&mut projection, &self.options.leads, &self.pins, view.now, &mut plan);
        // Replicas that wait for their turn will fill the emptiest machines.
        if !waiting {
            bytes::even(&mut projection, &self.options, view.now, random, &mut plan);
        }
        self.remember(plan.iter().map(|planned| &planned.step), view.now);
        plan.iter().for_each(|planned| self.pins.note(planned.step, view.now));
        plan
    }

    /// What was planned for a shard was not ordered after all.
    pub fn take_back(&mut self, shard: ShardId) {
        self.ordered.remove(&shard);
    }

    fn remember<'a>(&mut self, steps: impl Iterator<Item = &'a Move>, now: Mono) {
        let until = now + self.options.patience;
        self.ordered.extend(steps.map(|step| (step.shard(), (*step, until))));
    }

    /// Forgets what the view shows to be done, and what it has not shown for too long.
    fn recall(&mut self, view: &View) {
        let shown =
            |step: &Move| view.shard_infos.get(&step.shard()).is_none_or(|p| step.shows_in(p));
        self.ordered.retain(|_, (step, until)| view.now < *until && !shown(step));
        self.remember(view.under_way.iter(), view.now);
    }
}
