//! What must hold at every step while many machines become even, with reports that come late.

use super::simulate::{Case, World, simulate};
use super::{Move, Options, Planned, Planner, Why};
use base::random::Random;
use base::{NodeId, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A planner for which shards count what they weigh, so that sums are exact.
fn exact() -> Planner {
    let mut options = Options::default();
    options.replicas.floor = 0;
    Planner::new(options)
}

/// What machines hold once all that was ordered is done.
struct Ordered {
    held: BTreeMap<NodeId, u64>,
    fair: BTreeMap<NodeId, u64>,
    gave: BTreeSet<NodeId>,
    took: BTreeSet<NodeId>,
}

impl Ordered {
    fn new(world: &World) -> Ordered {
        let held = world.held.iter().map(|(node, (bytes, _))| (*node, *bytes)).collect();
        let (gave, took) = (BTreeSet::new(), BTreeSet::new());
        Ordered { held, fair: world.fair.clone(), gave, took }
    }

    /// The sum of squared distances from the fair shares, each by its share.
    fn distance(&self) -> f64 {
        let square = |(node, fair): (&NodeId, &u64)| {
            let (held, fair) = (self.held[node] as f64, *fair as f64);
            (held - fair) * (held - fair) / fair
        };
        self.fair.iter().map(square).sum()
    }

    fn order(&mut self, planned: &Planned, sizes: &BTreeMap<ShardId, u64>) {
        let Planned { step: Move::Copy { shard, from: Some(from), to: Some(to) }, why } = planned
        else {
            return;
        };
        let before = self.distance();
        *self.held.entry(*from).or_default() -= sizes[shard];
        *self.held.entry(*to).or_default() += sizes[shard];
        if let Why::Bytes(..) = why {
            assert!(self.distance() < before, "{planned} evens nothing");
            assert!(
                self.held[from] >= self.fair[from],
                "{planned} leaves the giver with too little"
            );
            assert!(self.held[to] <= self.fair[to], "{planned} leaves the taker with too much");
            self.gave.insert(*from);
            self.took.insert(*to);
        }
    }
}

/// Each step lessens the distance, nobody crosses the fair share even though reports are late, so who gave is never
/// given anything; it ends near fair, and in good time.
#[test]
fn steps_drain_the_excess_and_never_cross_the_mean() {
    drain_excess(1);
}

#[test]
#[ignore = "deep tier"]
fn deep_steps_drain_the_excess_and_never_cross_the_mean() {
    drain_excess(3);
}

fn drain_excess(cases: usize) {
    for case in [Case::Skew, Case::Grow, Case::Zone].into_iter().take(cases) {
        let mut world = World::new(case, 60, 6_000, 7);
        let sizes: BTreeMap<ShardId, u64> =
            world.shard_infos.iter().map(|(shard, info)| (*shard, info.bytes)).collect();
        let (mut planner, mut ordered) = (exact(), Ordered::new(&world));
        let (least, most) = (world.least(), world.most_lacking());
        let mut rounds = 0;
        while world.round(&mut planner, |planned| ordered.order(planned, &sizes)) {
            rounds += 1;
            assert!(world.most_received() <= 4, "{case:?}: too many at once");
            assert!(!world.shard_infos.values().any(|info| world.is_crowded(info)), "{case:?}");
        }
        assert!(ordered.gave.is_disjoint(&ordered.took), "{case:?}: who gave took");
        assert_eq!(world.back, 0, "{case:?}: copies went back");
        // Shares are rounded down.
        assert!(world.copied < least + 100, "{case:?}: {} of {least}", world.copied);
        // As if the machine that lacks most were always given four replicas of middling size, in three rounds each.
        let size = sizes.values().sum::<u64>() / sizes.len() as u64;
        assert!(rounds <= most / (4 * size) * 3, "{case:?}: {rounds} rounds for {most} bytes");
        for (node, fair) in &world.fair {
            let held = world.held[node].0;
            assert!(
                held.abs_diff(*fair) * 100 <= fair * 3,
                "{case:?}: {node} holds {held} of {fair}"
            );
        }
    }
}

#[test]
fn a_new_machine_fills_up_though_no_other_has_too_much() {
    let outcome = simulate(Case::Grow, 100, 5_000, 3);
    let (first, last) = (outcome.rounds[0], outcome.rounds[outcome.rounds.len() - 1]);
    assert!(first.emptiest == 0 && first.fullest < 1_020, "all others are near enough: {first:?}");
    assert!(last.emptiest >= 970, "{last:?}");
    assert!(outcome.copied * 10 <= outcome.least * 12, "{} of {}", outcome.copied, outcome.least);
}

#[test]
fn machines_and_controllers_come_and_go() {
    come_and_go(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_machines_and_controllers_come_and_go() {
    come_and_go(8);
}

fn come_and_go(seeds: u64) {
    for seed in 0..seeds {
        let mut world = World::new(Case::Skew, 30, 600, seed);
        let mut random = Random::new(seed);
        let mut planner = Planner::default();
        for _ in 0..40 {
            for _ in 0..random.below(10) {
                world.round(&mut planner, |_| {});
            }
            let node = NodeId(random.between(1, 30));
            let away = world.machines.values().filter(|machine| machine.leaving).count();
            match random.below(3) {
                0 if away < 2 => world.lose(|machine| machine.node == node),
                1 => world.machines.values_mut().for_each(|machine| {
                    (machine.takes, machine.leaving) = (true, false);
                }),
                _ => {
                    world.wait(Duration::from_secs(20));
                    planner = Planner::default();
                }
            }
        }
        while world.round(&mut planner, |_| {}) {}
        for info in world.shard_infos.values() {
            let stay = info.replicas.iter().filter(|node| world.machines[*node].takes).count();
            assert_eq!((stay, info.replicas.len()), (3, 3), "seed {seed}: {info:?}");
            assert!(!world.is_crowded(info), "seed {seed}: {info:?}");
        }
        for (node, fair) in world.fair() {
            let held = world.held[&node].0;
            assert!(held.abs_diff(fair) * 20 <= fair, "seed {seed}: {node} holds {held} of {fair}");
        }
    }
}
