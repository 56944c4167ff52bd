//! Who gets the next request: every classic way to spread requests over servers.
//!
//! A [`Balancer`] holds the servers of one service and what it has seen of them. [`Balancer::pick`]
//! names the server of the next request and counts it as under way; [`Balancer::ended`] takes it off
//! again and says how long it took. Time is an argument, chance comes from a seed, so the same calls
//! give the same picks on every machine.
//!
//! ```
//! use underpin_algorithms::balance::{Algorithm, Balancer, Server};
//!
//! let mut balancer = Balancer::new(Algorithm::WeightedRoundRobin, 1);
//! balancer.set(0, &[Server::new("a", 2), Server::new("b", 1)]);
//! let picks: Vec<usize> = (0..6).filter_map(|_| balancer.pick(0, 0, &[])).collect();
//! assert_eq!(picks, [0, 1, 0, 0, 1, 0]);
//! ```
//!
//! Three families, a file each:
//!
//! * [`round_robin`]: round robin, plain and by weight; random.
//! * [`load`]: least connections, power of two choices, peak EWMA, Prequal. They look at what is
//!   under way and at how long requests took.
//! * [`hash`] and [`maglev`]: the same client, or key, goes to the same server. How much of that
//!   survives when a server leaves is where they differ; [`spread`] shows it in figures.
//!
//! A server has a weight and an *opening* from 0 to 100 percent. Closed ones (drained, ill) get
//! nothing new but stay known, so that what they have under way is still counted when they return;
//! one that warms up is open in part. Hashes look at open or closed only: a share that grows by the
//! second would move clients by the second.

pub mod hash;
mod load;
mod maglev;
mod round_robin;
pub mod spread;
#[cfg(test)]
mod tests;

use base::random::Random;
use hash::Ring;
use load::Latency;
use maglev::Maglev;

/// Microseconds since any fixed moment.
pub type Micros = u64;

/// How to choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Algorithm {
    /// One after the other.
    RoundRobin,
    /// One after the other by weight, heavy ones spread evenly over the round.
    WeightedRoundRobin,
    /// By chance and weight.
    Random,
    /// Whoever has the fewest requests under way.
    LeastConnections,
    /// Whoever has the fewest under way for its weight.
    WeightedLeastConnections,
    /// Two by chance; the one with fewer under way.
    PowerOfTwo,
    /// Two by chance; the one whose latency times requests under way is less.
    PeakEwma,
    /// A few by chance; among those that are not crowded, the fastest.
    Prequal,
    /// The client's hash, modulo the servers.
    SourceHash,
    /// The client's hash on a ring.
    ConsistentHash,
    /// The same, but nobody gets more than 5/4 of the fair share.
    BoundedHash,
    /// The client's hash in Maglev's table.
    Maglev,
}

impl Algorithm {
    /// All of them.
    pub const ALL: [Algorithm; 12] = [
        Algorithm::RoundRobin,
        Algorithm::WeightedRoundRobin,
        Algorithm::Random,
        Algorithm::LeastConnections,
        Algorithm::WeightedLeastConnections,
        Algorithm::PowerOfTwo,
        Algorithm::PeakEwma,
        Algorithm::Prequal,
        Algorithm::SourceHash,
        Algorithm::ConsistentHash,
        Algorithm::BoundedHash,
        Algorithm::Maglev,
    ];

    /// Its name in configurations and commands.
    pub fn name(self) -> &'static str {
        match self {
            Algorithm::RoundRobin => "round-robin",
            Algorithm::WeightedRoundRobin => "weighted-round-robin",
            Algorithm::Random => "random",
            Algorithm::LeastConnections => "least-connections",
            Algorithm::WeightedLeastConnections => "weighted-least-connections",
            Algorithm::PowerOfTwo => "power-of-two",
            Algorithm::PeakEwma => "peak-ewma",
            Algorithm::Prequal => "prequal",
            Algorithm::SourceHash => "source-hash",
            Algorithm::ConsistentHash => "consistent-hash",
            Algorithm::BoundedHash => "bounded-hash",
            Algorithm::Maglev => "maglev",
        }
    }

    /// The one of that name.
    pub fn named(name: &str) -> Option<Algorithm> {
        Algorithm::ALL.into_iter().find(|algorithm| algorithm.name() == name)
    }

    /// Whether the same client goes to the same server.
    pub fn keeps_clients(self) -> bool {
        matches!(
            self,
            Algorithm::SourceHash
                | Algorithm::ConsistentHash
                | Algorithm::BoundedHash
                | Algorithm::Maglev
        )
    }
}

/// A server as the balancer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Server {
    /// Its lasting name, hashed by [`hash::of`]; where it stands in the list does not matter.
    pub key: u64,
    /// Its share beside the others', at least 1.
    pub weight: u32,
    /// How much of its share it takes, in percent; 0 is closed.
    pub open: u8,
}

impl Server {
    /// An open server.
    pub fn new(name: &str, weight: u32) -> Server {
        Server { key: hash::of(name.as_bytes()), weight: weight.max(1), open: 100 }
    }

    fn is_open(&self) -> bool {
        self.open > 0
    }
}

/// How a request ended, for those algorithms that learn from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Answered after so long.
    Answered(Micros),
    /// It failed. A server that fails fast must not look like a fast server.
    Failed,
    /// Nobody knows: the client was only told where to go.
    Unseen,
}

/// A server and what was seen of it.
#[derive(Clone, Debug)]
struct Backend {
    server: Server,
    /// Smooth round robin: what it is owed.
    credit: i64,
    in_flight: u32,
    latency: Latency,
    picked_at: Micros,
}

/// Chooses among the servers of one service.
#[derive(Clone, Debug)]
pub struct Balancer {
    algorithm: Algorithm,
    random: Random,
    backends: Vec<Backend>,
    /// Where the search begins among equals, so that they take turns.
    turn: usize,
    ring: Ring,
    maglev: Maglev,
}

impl Balancer {
    /// A balancer without servers.
    pub fn new(algorithm: Algorithm, seed: u64) -> Balancer {
        let (ring, maglev) = Default::default();
        Balancer {
            algorithm,
            random: Random::new(seed),
            backends: Vec::new(),
            turn: 0,
            ring,
            maglev,
        }
    }

    /// How it chooses.
    pub fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    /// Chooses in another way from now on; [`Balancer::set`] must follow. What was seen of the servers
    /// is kept.
    pub fn choose_by(&mut self, algorithm: Algorithm) {
        self.algorithm = algorithm;
    }

    /// These are the servers from now on. What was seen of those that stay is kept. Keys are unique.
    pub fn set(&mut self, now: Micros, servers: &[Server]) {
        let mut before = std::mem::take(&mut self.backends);
        self.backends = servers
            .iter()
            .map(|&server| {
                let known = before.iter().position(|backend| backend.server.key == server.key);
                match known.map(|at| before.swap_remove(at)) {
                    Some(backend) => Backend { server, ..backend },
                    None => Backend {
                        server,
                        credit: 0,
                        in_flight: 0,
                        latency: Latency::new(now),
                        picked_at: now,
                    },
                }
            })
            .collect();
        match self.algorithm {
            Algorithm::ConsistentHash | Algorithm::BoundedHash => self.ring.build(servers),
            Algorithm::Maglev => self.maglev.build(servers),
            _ => {}
        }
    }

    /// The place in the list of who gets the next request, which then counts as under way. `client`
    /// is the hash of what should stay together, `avoid` the places of servers that were tried for
    /// this request. `None` if nobody else is open.
    pub fn pick(&mut self, now: Micros, client: u64, avoid: &[usize]) -> Option<usize> {
        let at = match self.algorithm {
            Algorithm::RoundRobin => self.next_in_turn(false, avoid),
            Algorithm::WeightedRoundRobin => self.next_in_turn(true, avoid),
            Algorithm::Random => self.by_chance(avoid),
            Algorithm::LeastConnections => self.least_connections(false, avoid),
            Algorithm::WeightedLeastConnections => self.least_connections(true, avoid),
            Algorithm::PowerOfTwo => {
                self.better_of_two(avoid, |backend| u64::from(backend.in_flight))
            }
            Algorithm::PeakEwma => self.neglected(now, avoid).or_else(|| {
                self.better_of_two(avoid, |backend| backend.latency.cost(backend.in_flight))
            }),
            Algorithm::Prequal => self.neglected(now, avoid).or_else(|| self.cold_and_fast(avoid)),
            Algorithm::SourceHash => self.modulo(client, avoid),
            Algorithm::ConsistentHash => self.ring.walk(client).find(|&at| self.may(at, avoid)),
            Algorithm::BoundedHash => self.bounded(client, avoid),
            Algorithm::Maglev => self.maglev.walk(client).find(|&at| self.may(at, avoid)),
        }?;
        let backend = &mut self.backends[at];
        backend.in_flight += 1;
        backend.picked_at = now;
        Some(at)
    }

    /// Counts a request to a server that something else than the algorithm chose, a cookie say.
    pub fn began(&mut self, now: Micros, key: u64) {
        if let Some(backend) = self.backend(key) {
            backend.in_flight += 1;
            backend.picked_at = now;
        }
    }

    /// A request to the server of `key` ended.
    pub fn ended(&mut self, now: Micros, key: u64, outcome: Outcome) {
        // Its server may have left meanwhile.
        if let Some(backend) = self.backend(key) {
            backend.in_flight = backend.in_flight.saturating_sub(1);
            backend.latency.saw(now, outcome);
        }
    }

    /// Requests under way at the server of `key`.
    pub fn in_flight(&self, key: u64) -> u32 {
        self.backends
            .iter()
            .find(|backend| backend.server.key == key)
            .map_or(0, |backend| backend.in_flight)
    }

    fn backend(&mut self, key: u64) -> Option<&mut Backend> {
        self.backends.iter_mut().find(|backend| backend.server.key == key)
    }

    /// Whether the server at `at` may be chosen.
    fn may(&self, at: usize, avoid: &[usize]) -> bool {
        self.backends[at].server.is_open() && !avoid.contains(&at)
    }

    /// The places that may be chosen, beginning with whose turn it is.
    fn candidates(&self, avoid: &[usize]) -> impl Iterator<Item = usize> {
        let count = self.backends.len();
        let turn = self.turn;
        (0..count).map(move |n| (turn + n) % count).filter(move |&at| self.may(at, avoid))
    }
}

impl Backend {
    /// Its share for now, in hundredths.
    fn share(&self, weighted: bool) -> u64 {
        let weight = if weighted { self.server.weight } else { 1 };
        u64::from(weight) * u64::from(self.server.open)
    }
}
