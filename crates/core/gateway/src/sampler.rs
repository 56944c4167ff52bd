//! Requests that are traced though nobody asked for it.

use api::trace::Context;
use base::Random;

/// Draws them.
#[derive(Debug)]
pub(crate) struct Sampler {
    one_in: u64,
    random: Random,
}

impl Sampler {
    /// One request in so many, by chance; 0: none.
    pub fn new(one_in: u64, seed: u64) -> Sampler {
        Sampler { one_in, random: Random::new(seed) }
    }

    /// Draws one in so many from now on.
    pub fn set_rate(&mut self, one_in: u64) {
        self.one_in = one_in;
    }

    /// Whether any are drawn.
    pub fn is_on(&self) -> bool {
        self.one_in > 0
    }

    /// The trace of the next request, if it is to have one.
    pub fn draw(&mut self) -> Option<Context> {
        (self.one_in > 0 && self.random.below(self.one_in) == 0).then(|| self.fresh())
    }

    /// A new trace.
    pub fn fresh(&mut self) -> Context {
        let half = |random: &mut Random| u128::from(random.u64());
        let trace = (half(&mut self.random) << 64 | half(&mut self.random)).max(1);
        Context { trace, parent: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn about_one_in_so_many_is_drawn() {
        let drawn = |one_in| {
            let mut sampler = Sampler::new(one_in, 7);
            (0..100_000).filter(|_| sampler.draw().is_some()).count()
        };
        assert_eq!((drawn(0), drawn(1)), (0, 100_000));
        assert!((900..1100).contains(&drawn(100)), "{}", drawn(100));
    }
}
