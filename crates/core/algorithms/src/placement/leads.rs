//! Who leads: cheap to change, and felt at once.

use super::pins::Pins;
use super::projection::Projection;
use super::{Limits, Move, Planned, Why};
use base::time::Mono;
use std::cmp::Reverse;

/// Hands leadership on, from machines that are leaving and from those that lead too much.
pub(super) fn even(
    projection: &mut Projection,
    limits: &Limits,
    pins: &Pins,
    now: Mono,
    plan: &mut Vec<Planned>,
) {
    let hosts = 0..projection.hosts.len();
    let much = |host: &usize| projection.leads.excess(*host) > 0;
    let leaving = |host: usize| projection.hosts[host].leaving;
    if !hosts.clone().any(|host| projection.leads.is_off(host) || leaving(host) && much(&host)) {
        return;
    }
    let mut givers: Vec<usize> = hosts.filter(much).collect();
    givers.sort_by_key(|host| Reverse((leaving(*host), projection.leads.held(*host))));
    let led = led(projection, limits, pins, now);
    let before = plan.len();
    for giver in &givers {
        for (Reverse(load), place) in &led[*giver] {
            if *load <= projection.leads.excess(*giver) {
                hand_on(projection, limits, *place, false, plan);
            }
        }
    }
    if plan.len() > before || projection.leading > 0 {
        return;
    }
    for giver in &givers {
        // One that crosses the mean, the smallest first.
        led[*giver].iter().rev().any(|(_, place)| hand_on(projection, limits, *place, true, plan));
    }
}

/// Of each machine that leads too much the shards that may go, those with the largest load first.
fn led(
    projection: &Projection,
    limits: &Limits,
    pins: &Pins,
    now: Mono,
) -> Vec<Vec<(Reverse<u64>, usize)>> {
    let mut led = vec![Vec::new(); projection.hosts.len()];
    for (place, shard) in projection.shards.iter().enumerate().filter(|(_, shard)| !shard.busy) {
        let Some(leader) = shard.leader.filter(|leader| projection.leads.excess(*leader) > 0)
        else {
            continue;
        };
        let lacks =
            |host: &usize| projection.leads.is_off(*host) && projection.leads.lack(*host) > 0;
        let helps = projection.leads.is_off(leader) || projection.replicas(place).iter().any(lacks);
        let rested = || shard.info.moved_at.is_none_or(|at| now >= at + limits.rest);
        if projection.hosts[leader].leaving || helps && rested() && !pins.contains(shard.id) {
            led[leader].push((Reverse(shard.load), place));
        }
    }
    led.iter_mut().for_each(|shards| shards.sort_unstable());
    led
}

/// Makes the replica on the machine that leads least the leader, if that is fair. Tells whether it was.
fn hand_on(
    projection: &mut Projection,
    limits: &Limits,
    place: usize,
    crossing: bool,
    plan: &mut Vec<Planned>,
) -> bool {
    let (leads, shard) = (&projection.leads, &projection.shards[place]);
    let Some(leader) = shard.leader else { return false };
    let leaving = projection.hosts[leader].leaving;
    let free = |host: usize| projection.hosts[host].leading < limits.at_once;
    if !free(leader) {
        return false;
    }
    let others = projection.replicas(place).iter().copied();
    let may = others.filter(|host| *host != leader && projection.hosts[*host].takes && free(*host));
    let Some(to) =
        may.min_by_key(|host| leads.held(*host) * 100 / projection.hosts[*host].lead_share)
    else {
        return false;
    };
    // One that leads enough may hand something else on, but replicas on their way may serve better.
    let helps = leads.lack(to) > 0 || projection.moving == 0;
    let fair = shard.load <= leads.gap(leader, to)
        || crossing && helps && leads.evens(leader, to, shard.load);
    if !leaving && !fair {
        return false;
    }
    let why = match leaving {
        true => Why::Leaving(projection.hosts[leader].node),
        false => Why::Load(leads.fullness(leader) / 10_000, leads.fullness(to) / 10_000),
    };
    let [from, to] = [leader, to].map(|host| projection.hosts[host].node);
    let step = Move::Lead { shard: shard.id, from, to };
    projection.order(&step);
    plan.push(Planned { step, why });
    true
}
