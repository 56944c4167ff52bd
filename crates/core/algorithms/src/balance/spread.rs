//! What an algorithm does to some servers, in figures: who gets how much, who moves when a server
//! leaves, and how long requests take when one server is slow. A small simulation of queues under a
//! seed; nothing is sent anywhere.
//!
//! Each server works on four requests at once for each unit of weight, ten milliseconds each on
//! average; a slow one takes a multiple. Requests come at half the rate that all of them together
//! could take, from clients by chance.

use super::{Algorithm, Balancer, Micros, Outcome, Server, hash};
use base::random::Random;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

const WORKERS: u32 = 4;
const SERVICE: Micros = 10_000;

/// A server of the simulation.
#[derive(Clone, Debug)]
pub struct Simulated {
    /// Its name.
    pub name: String,
    /// Its weight.
    pub weight: u32,
    /// How many times longer than the others it takes; 1 is as fast.
    pub slow: u32,
}

/// What came out for one algorithm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spread {
    /// Requests that each server got.
    pub requests: Vec<u64>,
    /// Of a thousand clients whose server stayed, how many moved when the last server left. `None`
    /// where every request chooses again.
    pub moved: Option<u64>,
    /// The time that half of the requests stayed below.
    pub p50: Micros,
    /// The time that 99 of 100 stayed below.
    pub p99: Micros,
}

/// Sends `requests` of `clients` clients to `servers`, which are at least one.
pub fn spread(
    algorithm: Algorithm,
    servers: &[Simulated],
    requests: u64,
    clients: u64,
    seed: u64,
) -> Spread {
    let (counts, mut times) = queues(algorithm, servers, requests, clients, seed);
    times.sort_unstable();
    let at = |percent: usize| times.get(times.len().saturating_sub(1) * percent / 100).copied();
    Spread {
        requests: counts,
        moved: algorithm.keeps_clients().then(|| moved(algorithm, servers, clients)),
        p50: at(50).unwrap_or_default(),
        p99: at(99).unwrap_or_default(),
    }
}

/// Requests of each server, and how long each request took.
fn queues(
    algorithm: Algorithm,
    servers: &[Simulated],
    requests: u64,
    clients: u64,
    seed: u64,
) -> (Vec<u64>, Vec<Micros>) {
    let mut balancer = Balancer::new(algorithm, seed);
    let known = known(servers);
    balancer.set(0, &known);
    // When each worker of each server is free again.
    let mut workers: Vec<BinaryHeap<Reverse<Micros>>> = servers
        .iter()
        .map(|server| (0..server.weight * WORKERS).map(|_| Reverse(0)).collect())
        .collect();
    let rate: u64 = servers
        .iter()
        .map(|server| 1_000 * u64::from(server.weight * WORKERS) / u64::from(server.slow))
        .sum();
    let gap = (2 * SERVICE * 1_000).div_ceil(rate.max(1));
    let mut random = Random::new(seed).fork();
    let mut under_way = BinaryHeap::new();
    let (mut counts, mut times) = (vec![0; servers.len()], Vec::new());
    let mut now = 0;
    for _ in 0..requests {
        now += random.below(2 * gap + 1);
        while let Some(&Reverse((end, at, began))) = under_way.peek()
            && end <= now
        {
            under_way.pop();
            let key = known[at as usize].key;
            balancer.ended(end, key, Outcome::Answered(end - began));
        }
        let client = hash::mix(random.below(clients.max(1)));
        let Some(at) = balancer.pick(now, client, &[]) else { break };
        let free = workers[at].pop().map_or(now, |Reverse(free)| free);
        let takes = random.between(SERVICE / 2, SERVICE * 3 / 2) * u64::from(servers[at].slow);
        let end = free.max(now) + takes;
        workers[at].push(Reverse(end));
        under_way.push(Reverse((end, at as u32, now)));
        counts[at] += 1;
        times.push(end - now);
    }
    (counts, times)
}

fn known(servers: &[Simulated]) -> Vec<Server> {
    servers.iter().map(|server| Server::new(&server.name, server.weight)).collect()
}

/// Of a thousand clients of the servers that stay, those that move when the last one leaves.
fn moved(algorithm: Algorithm, servers: &[Simulated], clients: u64) -> u64 {
    let mut known = known(servers);
    let mut homes = || {
        let mut balancer = Balancer::new(algorithm, 0);
        balancer.set(0, &known);
        let homes: Vec<_> = (0..clients)
            .map(|client| {
                let at = balancer.pick(0, hash::mix(client), &[]);
                at.inspect(|&at| balancer.ended(0, known[at].key, Outcome::Unseen))
            })
            .collect();
        known.pop();
        homes
    };
    let (before, after) = (homes(), homes());
    let last = Some(servers.len() - 1);
    let stayed = before.iter().zip(&after).filter(|(before, _)| **before != last);
    let (all, moved) = stayed.fold((0, 0), |(all, moved), (before, after)| {
        (all + 1, moved + u64::from(before != after))
    });
    if all == 0 { 0 } else { (1_000 * moved).div_ceil(all) }
}
