//! Those that look at what is under way and at how long requests took.
//!
//! Comparing everybody ("least") is exact for one balancer; several that do so run to the same idle
//! server at once. Comparing two by chance is nearly as good and has no such herd (Mitzenmacher,
//! 2001), so the finer measures use it: peak EWMA as in Finagle and Linkerd, and the rule of Prequal
//! (Wydrowski and others, NSDI 2024), which keeps away from crowded servers first and asks for speed
//! second.

use super::{Backend, Balancer, Micros, Outcome};

/// How fast old latencies are forgotten.
const DECAY: Micros = 10_000_000;
/// What a server without any answer yet is taken to need.
const LATENCY_FIRST: Micros = 30_000;
/// What a failure counts as.
const LATENCY_FAILED: Micros = 5_000_000;
/// A server that got nothing for so long gets the next request, or a bad estimate would last forever.
const NEGLECTED: Micros = 2 * DECAY;
/// How many servers Prequal looks at for a request.
const SAMPLE: usize = 5;
/// A server is crowded that has more under way than so many percent of the others.
const CROWDED_PERCENT: usize = 84;

/// A latency that rises at once and falls slowly.
#[derive(Clone, Debug)]
pub(super) struct Latency {
    micros: Micros,
    at: Micros,
}

impl Latency {
    pub(super) fn new(now: Micros) -> Latency {
        Latency { micros: LATENCY_FIRST, at: now }
    }

    pub(super) fn saw(&mut self, now: Micros, outcome: Outcome) {
        let sample = match outcome {
            Outcome::Answered(micros) => micros.max(1),
            Outcome::Failed => LATENCY_FAILED,
            Outcome::Unseen => return,
        };
        let passed = now.saturating_sub(self.at).min(100 * DECAY);
        self.at = now;
        self.micros = match sample >= self.micros {
            true => sample,
            // The old value weighs less the older it is: a half after one decay.
            false => (self.micros * DECAY + sample * passed) / (DECAY + passed),
        };
    }

    /// What one more request would meet.
    pub(super) fn cost(&self, in_flight: u32) -> u64 {
        self.micros * (u64::from(in_flight) + 1)
    }
}

impl Balancer {
    pub(super) fn least_connections(&mut self, weighted: bool, avoid: &[usize]) -> Option<usize> {
        // One more request than now, so that idle servers are told apart by their weight too.
        let load = |backend: &Backend| (u64::from(backend.in_flight) + 1, backend.share(weighted));
        let at = self.candidates(avoid).reduce(|best, at| {
            let (this, that) = (load(&self.backends[at]), load(&self.backends[best]));
            if is_less(this, that) { at } else { best }
        })?;
        self.turn = at + 1;
        Some(at)
    }

    /// Two by chance and weight; the one with less of `load` for its share.
    pub(super) fn better_of_two(
        &mut self,
        avoid: &[usize],
        load: impl Fn(&Backend) -> u64,
    ) -> Option<usize> {
        let first = self.by_chance(avoid)?;
        let others: Vec<usize> = avoid.iter().copied().chain([first]).collect();
        let Some(second) = self.by_chance(&others) else { return Some(first) };
        let measure = |at: usize| (load(&self.backends[at]), self.backends[at].share(true));
        Some(if is_less(measure(second), measure(first)) { second } else { first })
    }

    /// Who was forgotten, if anybody was.
    pub(super) fn neglected(&self, now: Micros, avoid: &[usize]) -> Option<usize> {
        self.candidates(avoid)
            .filter(|&at| now.saturating_sub(self.backends[at].picked_at) > NEGLECTED)
            .min_by_key(|&at| self.backends[at].picked_at)
    }

    /// Prequal's rule: of a few by chance, the fastest that is not crowded; if all are, the one with
    /// the least under way.
    pub(super) fn cold_and_fast(&mut self, avoid: &[usize]) -> Option<usize> {
        let mut crowds: Vec<u32> =
            self.candidates(avoid).map(|at| self.backends[at].in_flight).collect();
        crowds.sort_unstable();
        let limit = *crowds.get(crowds.len().saturating_sub(1) * CROWDED_PERCENT / 100)?;
        let mut drawn = avoid.to_vec();
        while drawn.len() < avoid.len() + SAMPLE {
            let Some(at) = self.by_chance(&drawn) else { break };
            drawn.push(at);
        }
        let sample = &drawn[avoid.len()..];
        let backend = |at: usize| &self.backends[at];
        let cold = |at: &usize| backend(*at).in_flight <= limit;
        // Half and double the time is the same speed here: what differs by less changes by the second,
        // and all would run after it. Among equals it is the one with less under way for its share.
        let slowness = |at: usize| {
            let share = backend(at).share(true).max(1);
            (
                backend(at).latency.micros.ilog2(),
                u64::from(backend(at).in_flight) * 1_000_000 / share,
            )
        };
        let fastest = sample.iter().copied().filter(cold).min_by_key(|&at| slowness(at));
        fastest.or_else(|| sample.iter().copied().min_by_key(|&at| backend(at).in_flight))
    }
}

/// Whether load over share is less for `this`.
fn is_less(this: (u64, u64), that: (u64, u64)) -> bool {
    u128::from(this.0) * u128::from(that.1) < u128::from(that.0) * u128::from(this.1)
}
