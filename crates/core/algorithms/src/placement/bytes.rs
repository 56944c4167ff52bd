//! Moves replicas so that each machine stores bytes in proportion to its capacity.

use super::projection::Projection;
use super::{Move, Options, Planned, Why};
use base::random::Random;
use base::time::Mono;
use std::cmp::Reverse;

/// How many takers a giver looks at. Few are enough to find an emptier one, and givers that look at different ones
/// don't all choose the emptiest.
const SAMPLE: usize = 8;

/// Moves replicas from machines above their fair share to those below.
pub(super) fn even(
    projection: &mut Projection,
    options: &Options,
    now: Mono,
    random: &mut Random,
    plan: &mut Vec<Planned>,
) {
    let hosts = 0..projection.hosts.len();
    if !hosts.clone().any(|host| projection.bytes.is_off(host)) {
        return;
    }
    let mut givers: Vec<usize> =
        hosts.clone().filter(|host| projection.bytes.excess(*host) > 0).collect();
    givers.sort_by_key(|host| Reverse(projection.bytes.fullness(*host)));
    let stock = stock(projection, |host| projection.bytes.excess(host) > 0);
    let takes = |host: &usize| {
        projection.bytes.lack(*host) > 0
            && projection.hosts[*host].receiving < options.replicas.at_once
    };
    let takers = hosts.clone().filter(takes).collect();
    let moving_max =
        hosts.map(|host| projection.bytes.held(host)).sum::<u64>() / 100 * options.moving_percent;
    Rebalancer { projection, options, now, plan, stock, takers, moving_max }.run(givers, random);
}

/// Of each such machine its shards by size.
fn stock(projection: &Projection, of: impl Fn(usize) -> bool) -> Vec<Vec<(u64, usize)>> {
    let mut stock = vec![Vec::new(); projection.hosts.len()];
    for (place, shard) in projection.shards.iter().enumerate().filter(|(_, shard)| !shard.busy) {
        for host in projection.replicas(place).iter().filter(|host| of(**host)) {
            stock[*host].push((shard.bytes, place));
        }
    }
    stock.iter_mut().for_each(|shards| shards.sort_unstable());
    stock
}

/// One round of it.
struct Rebalancer<'a, 'b> {
    projection: &'a mut Projection<'b>,
    options: &'a Options,
    now: Mono,
    plan: &'a mut Vec<Planned>,
    /// Of each machine that gives, its shards by size.
    stock: Vec<Vec<(u64, usize)>>,
    /// Machines below their fair share that may receive another replica.
    takers: Vec<usize>,
    moving_max: u64,
}

/// Which replicas may go.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    /// Those that fit the gap, have rested, and don't lead.
    Good,
    /// All that fit the gap. Nothing goes back to where it came from, so rest is only to spread the trouble.
    Any,
    /// Those that have rested and don't fit, if the two machines end up clearly closer to each other.
    Crossing,
}

impl Rebalancer<'_, '_> {
    fn run(&mut self, givers: Vec<usize>, random: &mut Random) {
        let before = self.plan.len();
        let mut left = givers.clone();
        while !left.is_empty() {
            left.retain(|giver| {
                let sample = self.sample(random);
                self.give(*giver, sample, Choice::Good)
            });
        }
        // Samples may miss the last gaps.
        let mut left = if self.plan.len() == before { givers } else { Vec::new() };
        while !left.is_empty() {
            left.retain(|giver| self.give(*giver, self.takers.clone(), Choice::Any));
        }
        if self.plan.len() == before && self.projection.moving == 0 {
            self.cross();
        }
    }

    /// What none of the few large shards can do without crossing the mean. What one machine lacks may be on those
    /// that have just enough; they will get something else from those that have too much.
    fn cross(&mut self) {
        let mut hosts: Vec<usize> = self.projection.takers(&[]).map(|(host, _)| host).collect();
        hosts.sort_by_key(|host| Reverse(self.projection.bytes.fullness(*host)));
        self.stock = stock(self.projection, |host| self.projection.hosts[host].takes);
        for giver in &hosts {
            self.give(*giver, hosts.clone(), Choice::Crossing);
        }
    }

    fn sample(&self, random: &mut Random) -> Vec<usize> {
        if self.takers.len() <= SAMPLE {
            return self.takers.clone();
        }
        (0..SAMPLE).filter_map(|_| random.pick(&self.takers).copied()).collect()
    }

    /// Moves one shard from a machine to the emptiest of these that can have one. Tells whether there was any.
    fn give(&mut self, giver: usize, mut takers: Vec<usize>, choice: Choice) -> bool {
        takers.sort_by_key(|taker| self.projection.bytes.fullness(*taker));
        let found =
            takers.into_iter().find_map(|taker| Some((taker, self.find(giver, taker, choice)?)));
        let Some((taker, place)) = found else { return false };
        let bytes = &self.projection.bytes;
        let why = Why::Bytes(bytes.fullness(giver) / 10_000, bytes.fullness(taker) / 10_000);
        let [from, to] = [giver, taker].map(|host| Some(self.projection.hosts[host].node));
        let step = Move::Copy { shard: self.projection.shards[place].id, from, to };
        self.projection.order(&step);
        self.plan.push(Planned { step, why });
        let busy = self.projection.hosts[taker].receiving >= self.options.replicas.at_once;
        if busy || self.projection.bytes.lack(taker) == 0 {
            self.takers.retain(|other| *other != taker);
        }
        true
    }

    /// The largest shard that fits the gap between two machines; of those that don't, the smallest. Replicas that lead
    /// come last: leadership would move with them.
    fn find(&self, giver: usize, taker: usize, choice: Choice) -> Option<usize> {
        let gap = self.projection.bytes.gap(giver, taker);
        let stock = &self.stock[giver];
        let (fit, larger) = stock.split_at(stock.partition_point(|(bytes, _)| *bytes <= gap));
        let may = |place: &usize| self.may(giver, taker, *place, choice);
        let leads = |place: &usize| self.projection.shards[*place].leader == Some(giver);
        let evens = |(bytes, _): &&(u64, usize)| self.projection.bytes.evens(giver, taker, *bytes);
        let mut fit = fit.iter().rev().map(|(_, place)| *place).filter(may);
        let larger = larger.iter().take_while(evens).map(|(_, place)| *place).filter(may);
        match choice {
            Choice::Good => fit.find(|place| !leads(place)),
            Choice::Any => fit.min_by_key(leads),
            Choice::Crossing => larger.min_by_key(leads),
        }
    }

    fn may(&self, giver: usize, taker: usize, place: usize, choice: Choice) -> bool {
        let (projection, shard) = (&*self.projection, &self.projection.shards[place]);
        let replicas = projection.replicas(place);
        let rested =
            || shard.info.moved_at.is_none_or(|at| self.now >= at + self.options.replicas.rest);
        let sender =
            |leader: usize| projection.hosts[leader].sending < self.options.replicas.at_once;
        // Without the giver's replica, the taker's zone has no more than the giver's.
        let apart = || {
            let inside = projection.neighbours(&[giver], taker);
            projection.neighbours(replicas, taker) - inside < projection.neighbours(replicas, giver)
        };
        !shard.busy
            && !replicas.contains(&taker)
            && !projection.hosts[taker].is_strained
            && projection.hosts[taker].receiving < self.options.replicas.at_once
            && shard.leader.is_some_and(sender)
            && (choice == Choice::Any || rested())
            && (projection.moving == 0 || projection.moving + shard.bytes <= self.moving_max)
            && apart()
    }
}
