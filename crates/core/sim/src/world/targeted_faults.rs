//! Faults that are aimed at one step of a cross-shard transaction or a split.
//!
//! Such a step takes about a millisecond, so a fault at a random time rarely hits one. A targeted
//! fault (`ambush` in scripts) is armed at a node, and fires when the next step of a randomly
//! chosen kind is sent from or to that node:
//!
//! ```text
//! n1 ── Prepare ──▶ n2      n2 stores a prepare record
//! n1 ── Commit ─╳   n3      blocked for 1.8 s; n1's heartbeats pass, so n3 keeps n1's key locks
//! n2 ── Ask ──────▶ n3      no commit record: n2 drops its prepare record
//!       Commit ───▶ n3      arrives late, and must be refused
//! ```

use super::hosts::End;
use super::{Event, World};
use crate::marks::Mark;
use base::time::{MILLISECOND, SECOND};
use base::{Bytes, Random, ShardId};
use state::keyspace::row;
use state::two_phase::Step;

/// What a targeted fault waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trigger {
    Prepare,
    Commit,
    Settle,
    /// A new shard is asked to prepare a part of a split.
    Split,
    /// A transaction that has locks asks for more rows, such as pages.
    Pages,
    /// It asks for the exclusive lock on a key that it has only read so far.
    Upgrade,
}

impl Trigger {
    /// Commits twice: most can go wrong between the prepare record and the commit record.
    const ALL: [Trigger; 5] =
        [Trigger::Prepare, Trigger::Commit, Trigger::Commit, Trigger::Settle, Trigger::Split];

    /// Those of a world of large collections.
    const OF_COLLECTIONS: [Trigger; 5] =
        [Trigger::Prepare, Trigger::Commit, Trigger::Pages, Trigger::Upgrade, Trigger::Upgrade];

    /// What a step is, and another shard that takes part.
    fn of(step: &Step, random: &mut Random) -> Option<(Trigger, Option<ShardId>)> {
        match step {
            Step::Prepare { takes: Some(_), coordinator, .. } => {
                Some((Trigger::Split, Some(*coordinator)))
            }
            Step::Prepare { coordinator, .. } => Some((Trigger::Prepare, Some(*coordinator))),
            Step::Commit { others, .. } => Some((Trigger::Commit, Some(*random.pick(others)?))),
            Step::Resolve { committed: true, .. } => Some((Trigger::Settle, None)),
            Step::Lock { held: 1.., rows, .. } if rows.iter().any(row::is_key) => {
                Some((Trigger::Upgrade, None))
            }
            Step::Lock { held: 1.., .. } => Some((Trigger::Pages, None)),
            _ => None,
        }
    }
}

/// One that lies in wait.
#[derive(Debug)]
pub struct TargetedFault {
    host: usize,
    trigger: Trigger,
    random: Random,
}

/// What comes a moment after the step was sent.
#[derive(Clone, Copy, Debug)]
pub enum Injection {
    /// The process dies.
    Kill(usize),
    /// The machine loses its power.
    PowerLoss(usize),
    /// Its links break, with what is in them.
    Reset(usize),
    /// A node is asked to have a shard led by another one.
    Transfer { asked: usize, shard: ShardId, to: Option<usize> },
}

impl World<'_> {
    /// From now on one more lies at this node.
    pub(super) fn arm_targeted_fault(&mut self, host: usize) {
        let mut random = self.random.faults.fork();
        let all = if self.journals.is_some() { Trigger::OF_COLLECTIONS } else { Trigger::ALL };
        let trigger = all[random.below(all.len() as u64) as usize];
        self.say(format!("the next {trigger:?} from or to n{} is waited for", host + 1));
        self.faults.targeted.push(TargetedFault { host, trigger, random });
    }

    /// A message is about to be sent.
    pub(super) fn fire_targeted_fault(&mut self, from: usize, to: usize, body: &Bytes) {
        if let Some(loss) = self.faults.aimed.as_mut().filter(|_| !node::is_heartbeat(body)) {
            match loss.after_messages.checked_sub(1) {
                Some(left) => loss.after_messages = left,
                None => {
                    let arrival = self.profile.latency_ns + self.profile.turn_ns;
                    let (host, soon) = if loss.hits_sender { (from, 0) } else { (to, arrival) };
                    self.faults.aimed = None;
                    self.hit(Mark::Ambushed);
                    self.after(soon, Event::Injection(Injection::PowerLoss(host)));
                }
            }
        }
        let is_near = |armed: &TargetedFault| armed.host == from || armed.host == to;
        if !self.faults.targeted.iter().any(is_near) {
            return;
        }
        let Some((shard, step)) = node::step_in_message(body.clone()) else { return };
        let sprung = self.faults.targeted.iter_mut().enumerate().find_map(|(place, armed)| {
            let (trigger, other) = Trigger::of(&step, &mut armed.random)?;
            (is_near(armed) && trigger == armed.trigger).then_some((place, other))
        });
        let Some((place, other)) = sprung else { return };
        let TargetedFault { trigger, mut random, .. } = self.faults.targeted.remove(place);
        self.hit(Mark::Ambushed);
        self.say(format!("{trigger:?} from n{} for {shard} at n{} is ambushed", from + 1, to + 1));
        let long = random.between(300, 2_500) * MILLISECOND;
        let trip = 4 * (self.profile.latency_ns + self.profile.sync_ns);
        let soon = random.below(trip);
        match random.below(8) {
            0 => self.after(soon, Event::Injection(Injection::Kill(from))),
            1 => self.after(soon, Event::Injection(Injection::Kill(to))),
            2 => self.after(soon, Event::Injection(Injection::Reset(from))),
            3 => self.jam(to, from, long),
            _ => self.jam(from, to, long),
        }
        // Meanwhile a shard that takes part changes its leader, and may get the first one back.
        if random.chance(1, 2) {
            let (shard, asked) = (other.unwrap_or(shard), to);
            let leader = self.observer.leader_of(shard);
            self.after(soon, Event::Injection(Injection::Transfer { asked, shard, to: None }));
            if random.chance(1, 2) {
                let back = Injection::Transfer { asked, shard, to: leader };
                self.after(soon + random.below(long), Event::Injection(back));
            }
        }
    }

    pub(super) fn inject(&mut self, injection: Injection) {
        match injection {
            Injection::PowerLoss(host) => self.end(host, End::PowerLoss, Some(SECOND)),
            _ if self.peace => {}
            Injection::Kill(host) => self.end(host, End::Killed, None),
            Injection::Reset(host) => self.reset_links(host),
            Injection::Transfer { asked, shard, to } => self.hand_over(asked, shard, to),
        }
    }
}
