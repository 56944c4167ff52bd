//! Algorithms that ignore load: round robin, weighted round robin and random choice.

use super::Balancer;

impl Balancer {
    /// Smooth round robin, as in nginx: everybody is owed its share each time, and whoever is owed
    /// the most is chosen and pays the sum of all shares. With weights 5, 1, 1 that is a a b a c a a,
    /// not a a a a a b c. With equal shares it is plain round robin.
    pub(super) fn next_in_turn(&mut self, weighted: bool, avoid: &[usize]) -> Option<usize> {
        let mut sum = 0;
        let mut best = None;
        for at in 0..self.backends.len() {
            if !self.may(at, avoid) {
                continue;
            }
            let backend = &mut self.backends[at];
            let share = backend.share(weighted) as i64;
            backend.credit += share;
            sum += share;
            if best.is_none_or(|(_, credit)| backend.credit > credit) {
                best = Some((at, backend.credit));
            }
        }
        let (at, _) = best?;
        self.backends[at].credit -= sum;
        Some(at)
    }

    /// By chance and weight.
    pub(super) fn by_chance(&mut self, avoid: &[usize]) -> Option<usize> {
        let sum: u64 = self.candidates(avoid).map(|at| self.backends[at].share(true)).sum();
        if sum == 0 {
            return None;
        }
        let drawn = self.random.below(sum);
        self.at_share(drawn, true, avoid)
    }

    /// Whose share `drawn` falls into when all shares lie side by side, in the order of the list.
    pub(super) fn at_share(&self, drawn: u64, by_opening: bool, avoid: &[usize]) -> Option<usize> {
        let mut left = drawn;
        (0..self.backends.len()).filter(|&at| self.may(at, avoid)).find(|&at| {
            let backend = &self.backends[at];
            let share =
                if by_opening { backend.share(true) } else { u64::from(backend.server.weight) };
            let found = left < share;
            left = left.saturating_sub(share);
            found
        })
    }
}
