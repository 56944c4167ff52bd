//! How much of one resource each machine has, compared with its fair share.

/// Weights on machines, which go by their place in a list.
#[derive(Clone, Debug)]
pub(super) struct Shares {
    held: Vec<u64>,
    /// `None` for a machine that neither gives nor takes.
    fair: Vec<Option<u64>>,
    /// How far from fair is near enough.
    band: Vec<u64>,
}

impl Shares {
    /// Who holds what, and what would be fair. Near enough is within so many percent, and within `grain`.
    pub fn new(held: Vec<u64>, fair: Vec<Option<u64>>, band_percent: u64, grain: u64) -> Shares {
        let band = |fair: &Option<u64>| (fair.unwrap_or_default() / 100 * band_percent).max(grain);
        Shares { band: fair.iter().map(band).collect(), held, fair }
    }

    /// A weight moves, comes or goes.
    pub fn shift(&mut self, from: Option<usize>, to: Option<usize>, weight: u64) {
        if let Some(from) = from {
            self.held[from] -= weight;
        }
        if let Some(to) = to {
            self.held[to] += weight;
        }
    }

    /// What it holds.
    pub fn held(&self, host: usize) -> u64 {
        self.held[host]
    }

    /// What would be fair.
    pub fn fair(&self, host: usize) -> u64 {
        self.fair[host].unwrap_or(self.held[host])
    }

    /// Millionths of its fair share that it holds.
    pub fn fullness(&self, host: usize) -> u64 {
        let fullness = u128::from(self.held[host]) * 1_000_000 / u128::from(self.fair(host).max(1));
        fullness.min(u128::from(u64::MAX)) as u64
    }

    /// How much more than fair it has.
    pub fn excess(&self, host: usize) -> u64 {
        self.held[host].saturating_sub(self.fair(host))
    }

    /// How much less than fair it has.
    pub fn lack(&self, host: usize) -> u64 {
        self.fair(host).saturating_sub(self.held[host])
    }

    /// Whether it is too far from fair to be left so.
    pub fn is_off(&self, host: usize) -> bool {
        self.excess(host).max(self.lack(host)) > self.band[host]
    }

    /// The largest weight that may move without either of the two crossing its fair share. One of them must be
    /// off: a machine within the band still gives to one that lacks much, and takes from one that has much.
    pub fn gap(&self, from: usize, to: usize) -> u64 {
        let gap = self.excess(from).min(self.lack(to));
        if self.is_off(from) || self.is_off(to) { gap } else { 0 }
    }

    /// Whether this weight, too large for the gap, would still leave the two clearly closer to each other. Among
    /// equals the difference is at least one and a half times the weight, so that as much would have to change
    /// again before anything went back.
    pub fn evens(&self, from: usize, to: usize, weight: u64) -> bool {
        let [one, other] = [from, to].map(|host| u128::from(self.fair(host)));
        let [more, less] = [from, to].map(|host| u128::from(self.held[host]));
        let difference = (more * other).saturating_sub(less * one);
        let matters = self.excess(from) > 0 && (self.is_off(from) || self.is_off(to));
        matters && 3 * u128::from(weight) * (one + other) <= 4 * difference
    }
}

/// Splits a total in proportion to the first numbers, but gives nobody more than the second.
pub(super) fn split(total: u64, parts: &[(u64, u64)]) -> Vec<u64> {
    let mut given: Vec<Option<u64>> = vec![None; parts.len()];
    loop {
        let open = || parts.iter().zip(&given).filter(|(_, given)| given.is_none());
        let whole: u128 = open().map(|((part, _), _)| u128::from(*part)).sum();
        let left = total - given.iter().flatten().sum::<u64>();
        let share = |part: u64| (u128::from(left) * u128::from(part) / whole.max(1)) as u64;
        let full: Vec<bool> = parts
            .iter()
            .zip(&given)
            .map(|((part, most), given)| given.is_none() && share(*part) > *most)
            .collect();
        if !full.contains(&true) {
            return parts
                .iter()
                .zip(&given)
                .map(|((part, _), given)| given.unwrap_or(share(*part)))
                .collect();
        }
        for (place, _) in full.iter().enumerate().filter(|(_, full)| **full) {
            given[place] = Some(parts[place].1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_can_take_no_more_leaves_it_to_the_others() {
        assert_eq!(split(12, &[(1, 99), (2, 99), (3, 99)]), [2, 4, 6]);
        assert_eq!(split(12, &[(1, 99), (2, 99), (3, 3)]), [3, 6, 3]);
        assert_eq!(split(12, &[(1, 2), (2, 2), (3, 2)]), [2, 2, 2], "more than fits anywhere");
        assert_eq!(split(12, &[(0, 9), (0, 9)]), [0, 0]);
    }
}
