//! The same client to the same server.
//!
//! Modulo the number of servers is exact and forgets everything when one leaves: with `n` servers
//! only one client in `n` stays. On a ring (Karger and others, 1997) each server owns the arcs that
//! end at its points; when it leaves, only its own clients move. The price is an uneven spread, which
//! more points make smaller, and that a popular key overloads its server. The bounded ring (Mirrokni
//! and others, 2016) passes on what is beyond 5/4 of the fair share to the next server.

use super::{Balancer, Server};

/// Points on the ring for each unit of weight.
const POINTS: u64 = 160;
/// Points on a ring at most; beyond, each unit of weight gets fewer.
const POINTS_MAX: u64 = 1 << 18;

/// The hash of `bytes`: FNV-1a, then mixed so that every bit counts. It never changes, since all
/// balancers of a service must agree.
pub fn of(bytes: &[u8]) -> u64 {
    let fnv = bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, &byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    mix(fnv)
}

/// Spreads numbers that lie close together (the last step of SplitMix64).
pub fn mix(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Servers' points around a circle of 2^64.
#[derive(Clone, Debug, Default)]
pub(super) struct Ring {
    /// (position, place of the server in the list), in order.
    points: Vec<(u64, u32)>,
    built_for: Vec<(u64, u32)>,
}

impl Ring {
    /// Places all servers, closed ones too: whoever looks passes them by, which moves the same
    /// clients as if they were gone, and moves them back when they return.
    pub(super) fn build(&mut self, servers: &[Server]) {
        let wanted: Vec<_> = servers.iter().map(|server| (server.key, server.weight)).collect();
        if wanted == self.built_for {
            return;
        }
        let weights: u64 = servers.iter().map(|server| u64::from(server.weight)).sum();
        let thinner = (weights * POINTS).div_ceil(POINTS_MAX).next_power_of_two();
        self.points.clear();
        for (at, server) in (0..).zip(servers) {
            let points = (u64::from(server.weight) * POINTS / thinner).max(1);
            let position = |point| mix(server.key ^ mix(point));
            self.points.extend((0..points).map(|point| (position(point), at)));
        }
        self.points.sort_unstable();
        self.built_for = wanted;
    }

    /// The servers from `client` on, clockwise; each as often as it has points.
    pub(super) fn walk(&self, client: u64) -> impl Iterator<Item = usize> {
        let start = self.points.partition_point(|&(position, _)| position < client);
        let (before, after) = self.points.split_at(start);
        after.iter().chain(before).map(|&(_, at)| at as usize)
    }
}

impl Balancer {
    pub(super) fn modulo(&self, client: u64, avoid: &[usize]) -> Option<usize> {
        let weight = |at: usize| u64::from(self.backends[at].server.weight);
        let sum: u64 = self.candidates(avoid).map(weight).sum();
        self.at_share(client.checked_rem(sum)?, false, avoid)
    }

    /// The first on the ring that has room below 5/4 of its fair share.
    pub(super) fn bounded(&self, client: u64, avoid: &[usize]) -> Option<usize> {
        let open = || self.candidates(avoid).map(|at| &self.backends[at]);
        let requests = open().map(|backend| u64::from(backend.in_flight)).sum::<u64>() + 1;
        let weights: u64 = open().map(|backend| u64::from(backend.server.weight)).sum();
        let has_room = |at: usize| {
            let backend = &self.backends[at];
            let share = (5 * requests * u64::from(backend.server.weight)).div_ceil(4 * weights);
            u64::from(backend.in_flight) < share
        };
        self.ring.walk(client).find(|&at| self.may(at, avoid) && has_room(at))
    }
}
