//! How many second tries a service can afford.
//!
//! When servers struggle, requests fail, and sending each again doubles the load that they struggle
//! with. So tries are paid for: each request brings a part of one, and a few come by themselves, or a
//! quiet service would have none.

use super::Service;
use algorithms::balance::Micros;

/// What a second try costs.
const TRY: u64 = 100;
/// Tries that can be saved up.
const SAVED_MAX: u64 = 100 * TRY;
/// Tries a second that come by themselves.
const FREE: u64 = 3;

/// Hundredths of a second try.
#[derive(Clone, Debug)]
pub struct Budget {
    saved: u64,
    at: Micros,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget { saved: 10 * TRY, at: 0 }
    }
}

impl Budget {
    /// A request came.
    pub fn deposit(&mut self, percent: u32) {
        self.saved = (self.saved + u64::from(percent)).min(SAVED_MAX);
    }

    /// Pays for a second try, if there is enough.
    pub fn withdraw(&mut self, now: Micros) -> bool {
        let free = now.saturating_sub(self.at).saturating_mul(FREE * TRY) / 1_000_000;
        if free > 0 {
            self.saved = self.saved.saturating_add(free).min(SAVED_MAX);
            self.at = now;
        }
        let enough = self.saved >= TRY;
        if enough {
            self.saved -= TRY;
        }
        enough
    }
}

impl Service {
    /// Whether a server is open whose key is not among `tried`.
    pub fn has_untried(&self, tried: &[u64]) -> bool {
        let state = self.lock();
        state.known.iter().any(|it| it.open > 0 && it.weight > 0 && !tried.contains(&it.key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tries_are_a_part_of_requests() {
        let mut budget = Budget::default();
        while budget.withdraw(0) {}
        let tries = (0..1_000).filter(|_| {
            budget.deposit(20);
            budget.withdraw(0)
        });
        assert_eq!(tries.count(), 200);
    }

    #[test]
    fn a_quiet_service_has_a_few() {
        let mut budget = Budget::default();
        while budget.withdraw(0) {}
        let second = 1_000_000;
        assert_eq!((0..10).filter(|_| budget.withdraw(second)).count(), 3);
    }
}
