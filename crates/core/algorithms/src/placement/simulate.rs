//! A [`Planner`] at work on machines that exist only here: what it copies, and how long that takes. Each case runs
//! under a seed; nothing is sent anywhere.
//!
//! Shards have three replicas and are of very different size and load. The planner is asked every ten seconds, replicas
//! travel at 16 MB a second each, and what was done is reported ten seconds late.

use super::projection::Projection;
use super::{Machine, Move, Options, Planned, Planner, ShardInfo, View};
use base::random::Random;
use base::time::{Mono, SECOND};
use base::{NodeId, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// From one question to the planner to the next, and from a move to its report.
const ROUND: Duration = Duration::from_secs(10);
/// Long enough for every shard to have rested.
const PAUSE: Duration = Duration::from_secs(600);
/// Bytes a second of one replica under way.
const SPEED: u64 = 16_000_000;
/// Replicas of a shard.
const REPLICAS: usize = 3;
/// The most zones that there are.
const ZONES: u64 = 10;

/// What happens to the machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// Replicas were dealt without a look at what machines hold: some have far too much.
    Skew,
    /// One machine in a hundred, or one, joins others that are even.
    Grow,
    /// All machines of one zone are lost.
    Zone,
}

/// How it went.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// After each round.
    pub rounds: Vec<Round>,
    /// Bytes that were copied.
    pub copied: u64,
    /// The least that could have been, for every machine to hold its fair share.
    pub least: u64,
    /// Replicas that went back the way that one of their shard had come.
    pub back: usize,
    /// Shards with two replicas in one zone.
    pub crowded: usize,
}

/// How even machines are at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    /// Since the beginning.
    pub at: Duration,
    /// What the emptiest machine holds, in thousandths of its fair share.
    pub emptiest: u64,
    /// What the fullest machine holds.
    pub fullest: u64,
    /// What the machine leads that leads most.
    pub busiest: u64,
}

/// Plays a case until nothing is left to move. There are at least three machines.
pub fn simulate(case: Case, machines: u64, shards: u64, seed: u64) -> Outcome {
    let mut world = World::new(case, machines, shards, seed);
    let mut planner = Planner::new(Options::default());
    let least = world.least();
    let mut rounds = vec![world.measure()];
    while world.round(&mut planner, |_| {}) {
        rounds.push(world.measure());
    }
    let crowded = world.shard_infos.values().filter(|info| world.is_crowded(info)).count();
    Outcome { rounds, copied: world.copied, least, back: world.back, crowded }
}

/// Machines, shards, and steps on their way.
#[derive(Clone, Debug)]
pub(super) struct World {
    pub machines: BTreeMap<NodeId, Machine>,
    /// As they were reported.
    pub shard_infos: BTreeMap<ShardId, ShardInfo>,
    now: Mono,
    random: Random,
    /// What each machine should hold in the end.
    pub fair: BTreeMap<NodeId, u64>,
    /// Bytes that each machine holds, and the load that it leads.
    pub held: BTreeMap<NodeId, (u64, u64)>,
    flights: Vec<Flight>,
    pub copied: u64,
    /// From where to where which shard's replicas went.
    ways: BTreeSet<(ShardId, Option<NodeId>, Option<NodeId>)>,
    pub back: usize,
}

#[derive(Clone, Debug)]
struct Flight {
    step: Move,
    begun: Mono,
    ends: Mono,
}

impl World {
    pub fn new(case: Case, machines: u64, shards: u64, seed: u64) -> World {
        assert!(machines >= 3, "{machines} machines don't have room for three copies");
        let mut random = Random::new(seed);
        let sizes: Vec<u64> = (0..shards).map(|_| skewed(&mut random, 96_000_000)).collect();
        // A quarter full, so that room is no question.
        let capacity = 4 * REPLICAS as u64 * sizes.iter().sum::<u64>() / machines;
        let zones = machines.min(ZONES);
        let machine = |number: u64| Machine {
            lead_share: 100,
            is_strained: false,
            node: NodeId(number),
            capacity: if number.is_multiple_of(4) { 2 * capacity } else { capacity },
            zone: format!("z{}", number % zones),
            takes: true,
            leaving: false,
        };
        let all = |count: u64| (1..=count).map(|number| (NodeId(number), machine(number)));
        let mut world = World {
            machines: all(machines).collect(),
            shard_infos: BTreeMap::new(),
            now: Mono(SECOND),
            held: all(2 * machines).map(|(node, _)| (node, (0, 0))).collect(),
            fair: BTreeMap::new(),
            random,
            flights: Vec::new(),
            copied: 0,
            ways: BTreeSet::new(),
            back: 0,
        };
        for (number, bytes) in (1..).zip(sizes) {
            world.deal(ShardId(number), bytes, case == Case::Skew);
        }
        match case {
            Case::Skew => {}
            Case::Grow => world.machines = all(machines + (machines / 100).max(1)).collect(),
            Case::Zone => world.lose(|machine| machine.zone == "z1"),
        }
        world.fair = world.fair();
        world
    }

    /// What each machine should hold.
    pub fn fair(&self) -> BTreeMap<NodeId, u64> {
        let mut options = Options::default();
        options.replicas.floor = 0;
        let projection =
            Projection::new(&view(&self.machines, &self.shard_infos, &[], self.now), &options);
        projection
            .takers(&[])
            .map(|(host, _)| (projection.hosts[host].node, projection.bytes.fair(host)))
            .collect()
    }

    /// Places a shard: on the emptiest of some machines, or, for skew, on the first of two.
    fn deal(&mut self, shard: ShardId, bytes: u64, skew: bool) {
        let mut replicas: Vec<NodeId> = Vec::new();
        while replicas.len() < REPLICAS {
            let mut some = Vec::new();
            while some.len() < if skew { 2 } else { 16 } {
                let node = NodeId(self.random.between(1, self.machines.len() as u64));
                let zone = |node: &NodeId| &self.machines[node].zone;
                if !replicas.iter().any(|copy| zone(copy) == zone(&node)) {
                    some.push(node);
                }
            }
            let rank = |node: &NodeId| match skew {
                true => node.0,
                false => self.held[node].0 / (self.machines[node].capacity / 1_000_000).max(1),
            };
            replicas.extend(some.into_iter().min_by_key(rank));
        }
        let load = skewed(&mut self.random, 200);
        let leader =
            replicas.iter().copied().min_by_key(|node| if skew { 0 } else { self.held[node].1 });
        for node in &replicas {
            self.hold(*node).0 += bytes;
        }
        leader.into_iter().for_each(|leader| self.hold(leader).1 += load);
        self.shard_infos
            .insert(shard, ShardInfo { shard, bytes, load, replicas, leader, moved_at: None });
    }

    /// These machines are lost for good; others lead now.
    pub fn lose(&mut self, lost: impl Fn(&Machine) -> bool) {
        for machine in self.machines.values_mut().filter(|machine| lost(machine)) {
            (machine.takes, machine.leaving) = (false, true);
        }
        for info in self.shard_infos.values_mut() {
            let next = info.replicas.iter().find(|node| !self.machines[*node].leaving).copied();
            let lost = info.leader.filter(|leader| self.machines[leader].leaving);
            if let (Some(lost), Some(next)) = (lost, next) {
                info.leader = Some(next);
                self.held.entry(lost).or_default().1 -= info.load;
                self.held.entry(next).or_default().1 += info.load;
            }
        }
    }

    fn hold(&mut self, node: NodeId) -> &mut (u64, u64) {
        self.held.entry(node).or_default()
    }

    /// Ten seconds pass, and the planner is asked; `heed` hears what it plans. Tells whether there was anything to do.
    pub fn round(&mut self, planner: &mut Planner, heed: impl FnMut(&Planned)) -> bool {
        let busy = !self.flights.is_empty();
        // What moved lately rests, and may go on after that.
        let plan = self.ask(planner, ROUND);
        let plan = if busy || !plan.is_empty() { plan } else { self.ask(planner, PAUSE) };
        plan.iter().for_each(heed);
        busy || !plan.is_empty()
    }

    fn ask(&mut self, planner: &mut Planner, after: Duration) -> Vec<Planned> {
        self.wait(after);
        let now = self.now;
        let seen = |flight: &&Flight| flight.begun + ROUND < now && now < flight.ends;
        let under_way: Vec<Move> = self.flights.iter().filter(seen).map(|f| f.step).collect();
        let plan = planner
            .plan(&view(&self.machines, &self.shard_infos, &under_way, now), &mut self.random);
        for planned in &plan {
            let takes = match planned.step {
                Move::Copy { shard, to: Some(_), .. } => {
                    self.shard_infos[&shard].bytes * 1_000 / SPEED
                }
                Move::Copy { .. } | Move::Lead { .. } => 0,
            };
            let ends = now + Duration::from_millis(takes);
            self.flights.push(Flight { step: planned.step, begun: now, ends });
        }
        plan
    }

    /// Time passes, and reports come in.
    pub fn wait(&mut self, time: Duration) {
        self.now = self.now + time;
        let done = |flight: &Flight| flight.ends + ROUND <= self.now;
        let (done, flights) = self.flights.drain(..).partition(done);
        self.flights = flights;
        done.into_iter().for_each(|flight| self.show(flight.step));
    }

    /// The report of a step that was done. A shard refuses what does not fit its replicas, as a new planner may order
    /// that has not heard of everything.
    fn show(&mut self, step: Move) {
        let info = self.shard_infos.get_mut(&step.shard()).expect("shards stay");
        info.moved_at = Some(self.now);
        let (bytes, load) = (info.bytes, info.load);
        let (from, to, copy) = match step {
            Move::Copy { from, to, .. } => (from, to, true),
            Move::Lead { from, to, .. } => (Some(from), Some(to), false),
        };
        let has = |node: &NodeId| info.replicas.contains(node);
        if !from.iter().all(has) || copy && to.iter().any(has) {
            return;
        }
        let leads = info.leader == from;
        if copy {
            info.replicas.retain(|node| Some(*node) != from);
            info.replicas.extend(to);
        }
        if leads {
            info.leader = to;
        }
        for (node, sign) in [(from, false), (to, true)] {
            let Some(node) = node else { continue };
            let held = self.hold(node);
            let shift = |held: &mut u64, by: u64| if sign { *held += by } else { *held -= by };
            if copy {
                shift(&mut held.0, bytes);
            }
            if leads {
                shift(&mut held.1, load);
            }
        }
        if copy {
            self.copied += if to.is_some() { bytes } else { 0 };
            self.ways.insert((step.shard(), from, to));
            self.back += usize::from(self.ways.contains(&(step.shard(), to, from)));
        }
    }

    /// Those that hold something from now on, with what they hold and what would be fair.
    fn shares(&self) -> impl Iterator<Item = (u64, u64)> {
        self.fair.iter().map(|(node, fair)| (self.held[node].0, *fair))
    }

    /// The least that must be copied until each machine holds its fair share.
    pub fn least(&self) -> u64 {
        self.shares().map(|(held, fair)| fair.saturating_sub(held)).sum()
    }

    /// What the machine lacks that lacks most.
    #[cfg(test)]
    pub fn most_lacking(&self) -> u64 {
        self.shares().map(|(held, fair)| fair.saturating_sub(held)).max().unwrap_or_default()
    }

    /// The most replicas that are on their way to one machine.
    #[cfg(test)]
    pub fn most_received(&self) -> usize {
        let mut to: BTreeMap<NodeId, usize> = BTreeMap::new();
        for flight in &self.flights {
            if let Move::Copy { to: Some(node), .. } = flight.step {
                *to.entry(node).or_default() += 1;
            }
        }
        to.values().copied().max().unwrap_or_default()
    }

    fn measure(&self) -> Round {
        let held = || self.shares().map(|(held, fair)| held * 1_000 / fair.max(1));
        let led: u64 = self.held.values().map(|(_, load)| load).sum();
        let most = self.held.values().map(|(_, load)| *load).max().unwrap_or_default();
        Round {
            at: Duration::from_nanos(self.now.since(Mono(SECOND))),
            emptiest: held().min().unwrap_or_default(),
            fullest: held().max().unwrap_or_default(),
            busiest: most * 1_000 * held().count() as u64 / led.max(1),
        }
    }

    /// Whether two replicas are in one zone.
    pub fn is_crowded(&self, info: &ShardInfo) -> bool {
        let zones: BTreeSet<&str> =
            info.replicas.iter().map(|node| self.machines[node].zone.as_str()).collect();
        zones.len() < info.replicas.len()
    }
}

fn view<'a>(
    machines: &'a BTreeMap<NodeId, Machine>,
    shard_infos: &'a BTreeMap<ShardId, ShardInfo>,
    under_way: &'a [Move],
    now: Mono,
) -> View<'a> {
    View { machines, shard_infos, under_way, replicas: REPLICAS, now }
}

/// A number whose logarithm is about normal: one in twenty is more than four times the middle one.
fn skewed(random: &mut Random, middle: u64) -> u64 {
    let power: u64 = (0..4).map(|_| random.below(2_000)).sum();
    // Two to this power, by thousandths; 2^4 is the middle.
    ((middle >> 4) << (power / 1_000)) * (1_000 + power % 1_000) / 1_000
}
