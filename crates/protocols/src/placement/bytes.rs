//! Who holds how many bytes: each machine in proportion to its capacity.

use super::books::Books;
use super::{Move, Options, Planned, Why};
use base::random::Random;
use base::time::Mono;
use std::cmp::Reverse;

/// How many takers a giver looks at. Few are enough to find an emptier one, and givers that look at different ones
/// don't all choose the emptiest.
const SAMPLE: usize = 8;

/// Moves copies from machines above their fair share to those below.
pub(super) fn even(
    books: &mut Books,
    options: &Options,
    now: Mono,
    random: &mut Random,
    plan: &mut Vec<Planned>,
) {
    let homes = 0..books.homes.len();
    if !homes.clone().any(|home| books.bytes.is_off(home)) {
        return;
    }
    let mut givers: Vec<usize> =
        homes.clone().filter(|home| books.bytes.excess(*home) > 0).collect();
    givers.sort_by_key(|home| Reverse(books.bytes.fullness(*home)));
    let stock = stock(books, |home| books.bytes.excess(home) > 0);
    let takes = |home: &usize| {
        books.bytes.lack(*home) > 0 && books.homes[*home].receiving < options.copies.at_once
    };
    let takers = homes.clone().filter(takes).collect();
    let moving_max =
        homes.map(|home| books.bytes.held(home)).sum::<u64>() / 100 * options.moving_percent;
    Evening { books, options, now, plan, stock, takers, moving_max }.run(givers, random);
}

/// Of each such machine its shards by size.
fn stock(books: &Books, of: impl Fn(usize) -> bool) -> Vec<Vec<(u64, usize)>> {
    let mut stock = vec![Vec::new(); books.homes.len()];
    for (place, shard) in books.shards.iter().enumerate().filter(|(_, shard)| !shard.busy) {
        for home in books.copies(place).iter().filter(|home| of(**home)) {
            stock[*home].push((shard.bytes, place));
        }
    }
    stock.iter_mut().for_each(|shards| shards.sort_unstable());
    stock
}

/// One round of it.
struct Evening<'a, 'b> {
    books: &'a mut Books<'b>,
    options: &'a Options,
    now: Mono,
    plan: &'a mut Vec<Planned>,
    /// Of each machine that gives, its shards by size.
    stock: Vec<Vec<(u64, usize)>>,
    /// Machines below their fair share that may receive another copy.
    takers: Vec<usize>,
    moving_max: u64,
}

/// Which copies may go.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    /// Those that fit the gap, have rested, and don't lead.
    Good,
    /// All that fit the gap. Nothing goes back to where it came from, so rest is only to spread the trouble.
    Any,
    /// Those that have rested and don't fit, if the two machines end up clearly closer to each other.
    Crossing,
}

impl Evening<'_, '_> {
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
        if self.plan.len() == before && self.books.moving == 0 {
            self.cross();
        }
    }

    /// What none of the few large shards can do without crossing the mean. What one machine lacks may be on those
    /// that have just enough; they will get something else from those that have too much.
    fn cross(&mut self) {
        let mut homes: Vec<usize> = self.books.takers(&[]).map(|(home, _)| home).collect();
        homes.sort_by_key(|home| Reverse(self.books.bytes.fullness(*home)));
        self.stock = stock(self.books, |home| self.books.homes[home].takes);
        for giver in &homes {
            self.give(*giver, homes.clone(), Choice::Crossing);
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
        takers.sort_by_key(|taker| self.books.bytes.fullness(*taker));
        let found =
            takers.into_iter().find_map(|taker| Some((taker, self.find(giver, taker, choice)?)));
        let Some((taker, place)) = found else { return false };
        let bytes = &self.books.bytes;
        let why = Why::Bytes(bytes.fullness(giver) / 10_000, bytes.fullness(taker) / 10_000);
        let [from, to] = [giver, taker].map(|home| Some(self.books.homes[home].node));
        let step = Move::Copy { shard: self.books.shards[place].id, from, to };
        self.books.order(&step);
        self.plan.push(Planned { step, why });
        let busy = self.books.homes[taker].receiving >= self.options.copies.at_once;
        if busy || self.books.bytes.lack(taker) == 0 {
            self.takers.retain(|other| *other != taker);
        }
        true
    }

    /// The largest shard that fits the gap between two machines; of those that don't, the smallest. Copies that lead
    /// come last: leadership would move with them.
    fn find(&self, giver: usize, taker: usize, choice: Choice) -> Option<usize> {
        let gap = self.books.bytes.gap(giver, taker);
        let stock = &self.stock[giver];
        let (fit, larger) = stock.split_at(stock.partition_point(|(bytes, _)| *bytes <= gap));
        let may = |place: &usize| self.may(giver, taker, *place, choice);
        let leads = |place: &usize| self.books.shards[*place].leader == Some(giver);
        let evens = |(bytes, _): &&(u64, usize)| self.books.bytes.evens(giver, taker, *bytes);
        let mut fit = fit.iter().rev().map(|(_, place)| *place).filter(may);
        let larger = larger.iter().take_while(evens).map(|(_, place)| *place).filter(may);
        match choice {
            Choice::Good => fit.find(|place| !leads(place)),
            Choice::Any => fit.min_by_key(leads),
            Choice::Crossing => larger.min_by_key(leads),
        }
    }

    fn may(&self, giver: usize, taker: usize, place: usize, choice: Choice) -> bool {
        let (books, shard) = (&*self.books, &self.books.shards[place]);
        let copies = books.copies(place);
        let rested =
            || shard.piece.moved_at.is_none_or(|at| self.now >= at + self.options.copies.rest);
        let sender = |leader: usize| books.homes[leader].sending < self.options.copies.at_once;
        // Without the giver's copy, the taker's zone has no more than the giver's.
        let apart = || {
            let inside = books.neighbours(&[giver], taker);
            books.neighbours(copies, taker) - inside < books.neighbours(copies, giver)
        };
        !shard.busy
            && !copies.contains(&taker)
            && !books.homes[taker].is_strained
            && books.homes[taker].receiving < self.options.copies.at_once
            && shard.leader.is_some_and(sender)
            && (choice == Choice::Any || rested())
            && (books.moving == 0 || books.moving + shard.bytes <= self.moving_max)
            && apart()
    }
}
