//! Who leads: cheap to change, and felt at once.

use super::books::Books;
use super::{Limits, Move, Planned, Why};
use base::time::Mono;
use std::cmp::Reverse;

/// Hands leadership on, from machines that are leaving and from those that lead too much.
pub(super) fn even(books: &mut Books, limits: &Limits, now: Mono, plan: &mut Vec<Planned>) {
    let homes = 0..books.homes.len();
    let much = |home: &usize| books.leads.excess(*home) > 0;
    let leaving = |home: usize| books.homes[home].leaving;
    if !homes.clone().any(|home| books.leads.is_off(home) || leaving(home) && much(&home)) {
        return;
    }
    let mut givers: Vec<usize> = homes.filter(much).collect();
    givers.sort_by_key(|home| Reverse((leaving(*home), books.leads.held(*home))));
    let led = led(books, limits, now);
    let before = plan.len();
    for giver in &givers {
        for (Reverse(load), place) in &led[*giver] {
            if *load <= books.leads.excess(*giver) {
                hand_on(books, limits, *place, false, plan);
            }
        }
    }
    if plan.len() > before || books.leading > 0 {
        return;
    }
    for giver in &givers {
        // One that crosses the mean, the smallest first.
        led[*giver].iter().rev().any(|(_, place)| hand_on(books, limits, *place, true, plan));
    }
}

/// Of each machine that leads too much the shards that may go, those with the largest load first.
fn led(books: &Books, limits: &Limits, now: Mono) -> Vec<Vec<(Reverse<u64>, usize)>> {
    let mut led = vec![Vec::new(); books.homes.len()];
    for (place, shard) in books.shards.iter().enumerate().filter(|(_, shard)| !shard.busy) {
        let Some(leader) = shard.leader.filter(|leader| books.leads.excess(*leader) > 0) else {
            continue;
        };
        let lacks = |home: &usize| books.leads.is_off(*home) && books.leads.lack(*home) > 0;
        let helps = books.leads.is_off(leader) || books.copies(place).iter().any(lacks);
        let rested = || shard.piece.moved_at.is_none_or(|at| now >= at + limits.rest);
        if books.homes[leader].leaving || helps && rested() {
            led[leader].push((Reverse(shard.load), place));
        }
    }
    led.iter_mut().for_each(|shards| shards.sort_unstable());
    led
}

/// Makes the copy on the machine that leads least the leader, if that is fair. Tells whether it was.
fn hand_on(
    books: &mut Books,
    limits: &Limits,
    place: usize,
    crossing: bool,
    plan: &mut Vec<Planned>,
) -> bool {
    let (leads, shard) = (&books.leads, &books.shards[place]);
    let Some(leader) = shard.leader else { return false };
    let leaving = books.homes[leader].leaving;
    let free = |home: usize| books.homes[home].leading < limits.at_once;
    if !free(leader) {
        return false;
    }
    let others = books.copies(place).iter().copied();
    let may = others.filter(|home| *home != leader && books.homes[*home].takes && free(*home));
    let Some(to) = may.min_by_key(|home| leads.held(*home) * 100 / books.homes[*home].lead_share)
    else {
        return false;
    };
    // One that leads enough may hand something else on, but copies on their way may serve better.
    let helps = leads.lack(to) > 0 || books.moving == 0;
    let fair = shard.load <= leads.gap(leader, to)
        || crossing && helps && leads.evens(leader, to, shard.load);
    if !leaving && !fair {
        return false;
    }
    let why = match leaving {
        true => Why::Leaving(books.homes[leader].node),
        false => Why::Load(leads.fullness(leader) / 10_000, leads.fullness(to) / 10_000),
    };
    let [from, to] = [leader, to].map(|home| books.homes[home].node);
    let step = Move::Lead { shard: shard.id, from, to };
    books.order(&step);
    plan.push(Planned { step, why });
    true
}
