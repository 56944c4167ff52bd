//! Faults that wait for their moment: a step of a transaction over several shards, or of a split.
//!
//! Such a step is under way for a millisecond, so a fault at a drawn time hardly ever meets one. An ambush
//! lies at a node until the next step of a drawn kind is sent from or to it, and strikes then:
//!
//! ```text
//! n1 ── Prepare ──▶ n2      pledged
//! n1 ── Commit ─╳   n3      jammed for 1.8 s; n1's heartbeats pass, so n3 keeps what n1 holds
//! n2 ── Ask ──────▶ n3      no decision: n2 drops its pledge
//!       Commit ───▶ n3      late, and must be refused
//! ```

use super::hosts::End;
use super::{Event, World};
use crate::marks::Mark;
use base::time::MILLISECOND;
use base::{Bytes, Random, ShardId};
use state::legs::Step;

/// What an ambush waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Prey {
    Prepare,
    Commit,
    Settle,
    /// A new shard is asked to pledge a bit of a split.
    Split,
}

impl Prey {
    /// Commits twice: between a pledge and its decision most can go wrong.
    const ALL: [Prey; 5] = [Prey::Prepare, Prey::Commit, Prey::Commit, Prey::Settle, Prey::Split];

    /// What a step is, and another shard that takes part.
    fn of(step: &Step, random: &mut Random) -> Option<(Prey, Option<ShardId>)> {
        match step {
            Step::Prepare { takes: Some(_), home, .. } => Some((Prey::Split, Some(*home))),
            Step::Prepare { home, .. } => Some((Prey::Prepare, Some(*home))),
            Step::Commit { others, .. } => Some((Prey::Commit, Some(*random.pick(others)?))),
            Step::Settle { done: true, .. } => Some((Prey::Settle, None)),
            _ => None,
        }
    }
}

/// One that lies in wait.
#[derive(Debug)]
pub struct Ambush {
    host: usize,
    prey: Prey,
    random: Random,
}

/// What comes a moment after the step was sent.
#[derive(Clone, Copy, Debug)]
pub enum Blow {
    /// The process dies.
    Kill(usize),
    /// Its links break, with what is in them.
    Reset(usize),
    /// A node is asked to have a shard led by another one.
    Transfer { asked: usize, shard: ShardId, to: Option<usize> },
}

impl World<'_> {
    /// From now on one more lies at this node.
    pub(super) fn lay_ambush(&mut self, host: usize) {
        let mut random = self.random.faults.fork();
        let prey = Prey::ALL[random.below(Prey::ALL.len() as u64) as usize];
        self.say(format!("the next {prey:?} from or to n{} is waited for", host + 1));
        self.faults.ambushes.push(Ambush { host, prey, random });
    }

    /// A message is about to be sent.
    pub(super) fn spring_ambush(&mut self, from: usize, to: usize, body: &Bytes) {
        let is_near = |ambush: &Ambush| ambush.host == from || ambush.host == to;
        if !self.faults.ambushes.iter().any(is_near) {
            return;
        }
        let Some((shard, step)) = node::step_in_message(body.clone()) else { return };
        let sprung = self.faults.ambushes.iter_mut().enumerate().find_map(|(place, ambush)| {
            let (prey, other) = Prey::of(&step, &mut ambush.random)?;
            (is_near(ambush) && prey == ambush.prey).then_some((place, other))
        });
        let Some((place, other)) = sprung else { return };
        let Ambush { prey, mut random, .. } = self.faults.ambushes.remove(place);
        self.hit(Mark::Ambushed);
        self.say(format!("{prey:?} from n{} for {shard} at n{} is ambushed", from + 1, to + 1));
        let long = random.between(300, 2_500) * MILLISECOND;
        let trip = 4 * (self.profile.latency_ns + self.profile.sync_ns);
        let soon = random.below(trip);
        match random.below(8) {
            0 => self.after(soon, Event::Blow(Blow::Kill(from))),
            1 => self.after(soon, Event::Blow(Blow::Kill(to))),
            2 => self.after(soon, Event::Blow(Blow::Reset(from))),
            3 => self.jam(to, from, long),
            _ => self.jam(from, to, long),
        }
        // Meanwhile a shard that takes part changes its leader, and may get the first one back.
        if random.chance(1, 2) {
            let (shard, asked) = (other.unwrap_or(shard), to);
            let leader = self.watch.leader_of(shard);
            self.after(soon, Event::Blow(Blow::Transfer { asked, shard, to: None }));
            if random.chance(1, 2) {
                let back = Blow::Transfer { asked, shard, to: leader };
                self.after(soon + random.below(long), Event::Blow(back));
            }
        }
    }

    pub(super) fn blow(&mut self, blow: Blow) {
        match blow {
            _ if self.peace => {}
            Blow::Kill(host) => self.end(host, End::Killed, None),
            Blow::Reset(host) => self.reset_links(host),
            Blow::Transfer { asked, shard, to } => self.hand_over(asked, shard, to),
        }
    }
}
