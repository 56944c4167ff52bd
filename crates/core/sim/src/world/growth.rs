//! Clusters that grow while everything goes wrong.
//!
//! In one of eight worlds of four nodes or more, one or three of them found the cluster. The others join
//! one after the other, and now and then one is drained for a while. In peace those that are still
//! outside join at once, so that in the end every node has to serve and to hold the same rows, as ever.

use super::fault_budget::Health;
use super::{Event, Setup, World};
use crate::marks::Mark;
use api::Call;
use base::time::{MILLISECOND, SECOND};
use base::{NodeId, Random};
use state::meta::Command;

/// Sets the generator of growth apart from all others.
const GROWTH: u64 = 0x6772_6f77_7468;
/// How often the operator asks the cluster to take a machine.
const PAUSE_NS: u64 = 300 * MILLISECOND;

/// What a world that grows is drawn from.
pub(super) fn draws(seed: u64) -> Random {
    Random::new(seed ^ GROWTH)
}

/// How many nodes found the cluster; 0 for all of them.
pub(super) fn founders(setup: &Setup) -> u64 {
    let mut draw = draws(setup.seed.rotate_left(7));
    let plain = setup.nodes > 3 && !setup.beyond && setup.mutant.is_none();
    match plain && draw.chance(1, 8) {
        true => [1, 3][draw.below(2) as usize],
        false => 0,
    }
}

impl World<'_> {
    fn founders(&self) -> usize {
        match self.plan.script.founders as usize {
            0 => self.hosts.len(),
            founders => founders,
        }
    }

    /// Whether a host's directory names another one: founders know each other, and who joins later knows
    /// them.
    pub(super) fn is_told_of(&self, host: usize, other: usize) -> bool {
        other == host || other < self.founders()
    }

    pub(super) fn begin_to_grow(&mut self) {
        let founders = self.founders();
        if founders == self.hosts.len() {
            return;
        }
        for host in founders..self.hosts.len() {
            self.fault_budget.set(host, Health::Outside);
            self.hosts[host].founder = false;
        }
        let mut draw = draws(self.plan.script.seed);
        self.at(draw.below(4 * SECOND), Event::Operator { host: founders });
        for _ in 0..draw.below(4) {
            let (host, from) =
                (draw.below(self.hosts.len() as u64) as usize, draw.below(25 * SECOND));
            self.at(from, Event::Drain { host, draining: true });
            self.at(from + draw.below(10 * SECOND), Event::Drain { host, draining: false });
        }
    }

    /// The operator has the cluster take the next machine.
    pub(super) fn let_join(&mut self, number: usize) {
        if self.fault_budget.those(Health::Outside).first() != Some(&number) {
            return; // Its turn comes once the one before is in.
        }
        let up: Vec<usize> = (0..number).filter(|other| self.hosts[*other].up()).collect();
        if let Some(asked) = self.random.crashes.pick(&up).copied() {
            let (incarnation, peer_address) =
                (self.hosts[number].incarnation, format!("host{number}:1"));
            let command = Command::Join { incarnation, peer_address };
            let seq = self.ask_own(asked, Call::Members(Box::new(command)));
            self.faults.replacing.insert(seq, number);
        }
        self.after(PAUSE_NS, Event::Operator { host: number });
    }

    /// The cluster has taken a machine under this number.
    pub(super) fn joined(&mut self, number: usize, node: NodeId) {
        if self.fault_budget.health(number) != Health::Outside {
            return;
        }
        if node != World::node_of(number) {
            return self.violated(format!("n{} joined and was called {node}", number + 1));
        }
        self.fault_budget.set(number, Health::New);
        self.hit(Mark::NodeJoined);
        self.say(format!("n{} joins", number + 1));
        self.after(MILLISECOND, Event::Start { host: number });
        let pause = if self.peace { 0 } else { self.random.crashes.below(8 * SECOND) };
        if number + 1 < self.hosts.len() {
            self.after(pause, Event::Operator { host: number + 1 });
        }
    }

    /// Nobody waits any longer.
    pub(super) fn grow_at_once(&mut self) {
        if let Some(next) = self.fault_budget.those(Health::Outside).first().copied() {
            self.at(self.now, Event::Operator { host: next });
        }
    }

    pub(super) fn drain(&mut self, host: usize, draining: bool) {
        let up: Vec<usize> =
            (0..self.hosts.len()).filter(|other| self.hosts[*other].up()).collect();
        let Some(asked) = self.random.crashes.pick(&up).copied() else { return };
        if draining && !self.peace {
            self.hit(Mark::NodeDrained);
        }
        if !draining || !self.peace {
            let what = if draining { "is drained" } else { "may vote again" };
            self.say(format!("n{} {what}", host + 1));
            let command = Command::Drain { node: World::node_of(host), draining };
            self.ask_own(asked, Call::Members(Box::new(command)));
        }
    }
}
