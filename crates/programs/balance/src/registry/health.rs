//! Whether a server gets requests: one server's health as data, and what follows for all of them.
//!
//! Three things speak against a server: its checks say that it is ill, its requests failed in a row,
//! or somebody drains it. A server that returns warms up. Too few well servers would be crushed by
//! the load of all, so then everybody is used again, ill or not: panic mode.

use crate::config::{Check, Eject};
use algorithms::balance::Micros;
use std::time::Duration;

/// The least of its share that a warming server gets, in percent.
const WARM_MIN: u64 = 10;

/// One server's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// What the checks concluded; `None` before the first.
    checked: Option<bool>,
    /// Checks in a row that said otherwise.
    against: u32,
    /// Whether one of the server's own checks is critical.
    is_critical: bool,
    /// Failed requests in a row.
    failures: u32,
    ejected_until: Micros,
    /// How often it was left out lately.
    ejections: u32,
    /// When it began to warm up; `None` if it was there from the start.
    back_since: Option<Micros>,
}

impl Health {
    /// One that joins while others work already.
    pub fn joined(now: Micros) -> Health {
        Health { back_since: Some(now), ..Health::default() }
    }

    /// Whether nothing speaks against it.
    pub fn is_well(&self, now: Micros) -> bool {
        self.checked != Some(false) && !self.is_critical && !self.is_ejected(now)
    }

    /// What the checks concluded.
    pub fn checked(&self) -> Option<bool> {
        self.checked
    }

    /// Whether it is left out because requests failed.
    pub fn is_ejected(&self, now: Micros) -> bool {
        now < self.ejected_until
    }

    /// A check ended.
    pub fn check(&mut self, now: Micros, good: bool, rules: &Check) {
        let Some(checked) = self.checked else {
            self.checked = Some(good);
            return;
        };
        if checked == good {
            self.against = 0;
            return;
        }
        self.against += 1;
        if self.against >= if good { rules.rise } else { rules.fall } {
            self.tell(now, good);
        }
    }

    /// Somebody knows for sure.
    pub fn tell(&mut self, now: Micros, good: bool) {
        if good && self.checked == Some(false) {
            self.back_since = Some(now);
            self.failures = 0;
        }
        self.checked = Some(good);
        self.against = 0;
    }

    /// Notes whether one of the server's own checks is critical.
    pub fn set_critical(&mut self, now: Micros, is_critical: bool) {
        if self.is_critical && !is_critical {
            self.back_since = Some(now);
            self.failures = 0;
        }
        self.is_critical = is_critical;
    }

    /// A request ended. Returns whether the server should be left out now; [`Health::eject`] does it,
    /// if enough others remain.
    pub fn request(&mut self, good: bool, rules: &Eject) -> bool {
        self.failures = if good { 0 } else { self.failures + 1 };
        rules.failures > 0 && self.failures >= rules.failures
    }

    /// Leaves it out, longer each time that it happens again soon.
    pub fn eject(&mut self, now: Micros, rules: &Eject) {
        let base = micros(rules.r#for.0);
        let long_ago = self.ejected_until + 10 * base < now;
        self.ejections = if long_ago { 1 } else { (self.ejections + 1).min(10) };
        self.ejected_until = now + base * u64::from(self.ejections);
        self.back_since = Some(self.ejected_until);
        self.failures = 0;
    }

    /// How much of its share it is ready for, in percent.
    pub fn warmth(&self, now: Micros, slow_start: Duration) -> u8 {
        let slow = micros(slow_start);
        match self.back_since {
            Some(back) if slow > 0 => {
                (now.saturating_sub(back) * 100 / slow).clamp(WARM_MIN, 100) as u8
            }
            _ => 100,
        }
    }
}

/// How far each server is open, in percent: `(drained, well, warmth)` of each in, the same order out.
pub fn openings(servers: &[(bool, bool, u8)], panic_percent: u8) -> Vec<u8> {
    let in_use = servers.iter().filter(|(drained, ..)| !drained).count();
    let well = servers.iter().filter(|(drained, well, _)| !drained && *well).count();
    let panics = well * 100 < in_use * usize::from(panic_percent);
    servers
        .iter()
        .map(|&(drained, well, warmth)| match (drained, well) {
            (true, _) => 0,
            (false, true) if !panics => warmth,
            (false, false) if !panics => 0,
            _ => 100,
        })
        .collect()
}

/// A duration as the balancer counts it.
pub fn micros(duration: Duration) -> Micros {
    duration.as_micros().min(u128::from(u64::MAX / 1_000)) as Micros
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Span;

    const SECOND: Micros = 1_000_000;

    #[test]
    fn checks_need_a_row_except_for_the_first() {
        let rules = Check { rise: 2, fall: 3, ..Check::default() };
        let mut health = Health::default();
        assert!(health.is_well(0), "without a check nothing speaks against it");
        let mut told = String::new();
        for good in [false, true, true, false, false, true, false, false, false] {
            health.check(0, good, &rules);
            told.push(if health.is_well(0) { '+' } else { '-' });
        }
        assert_eq!(told, "--++++++-");
    }

    #[test]
    fn failures_in_a_row_leave_it_out_for_longer_each_time() {
        let rules = Eject { failures: 2, r#for: Span::seconds(30), max_percent: 50 };
        let mut health = Health::default();
        assert!(!health.request(false, &rules));
        assert!(!health.request(true, &rules));
        assert!(!health.request(false, &rules));
        assert!(health.request(false, &rules));
        health.eject(0, &rules);
        assert!(!health.is_well(29 * SECOND) && health.is_well(30 * SECOND));
        health.eject(40 * SECOND, &rules);
        assert!(!health.is_well(99 * SECOND) && health.is_well(100 * SECOND));
        health.eject(1_000 * SECOND, &rules);
        assert!(health.is_well(1_030 * SECOND), "the old ones are forgotten");
    }

    #[test]
    fn who_returns_warms_up_and_who_was_there_does_not() {
        let slow = Duration::from_secs(10);
        assert_eq!(Health::default().warmth(0, slow), 100);
        let joined = Health::joined(5 * SECOND);
        let warmth: Vec<u8> =
            [5, 10, 14, 99].iter().map(|s| joined.warmth(s * SECOND, slow)).collect();
        assert_eq!(warmth, [10, 50, 90, 100]);
        assert_eq!(joined.warmth(0, Duration::ZERO), 100);
    }

    #[test]
    fn too_few_well_servers_are_not_left_alone() {
        let (well, ill, drained) = ((false, true, 100), (false, false, 100), (true, true, 100));
        assert_eq!(openings(&[well, well, ill], 50), [100, 100, 0]);
        assert_eq!(openings(&[well, ill, ill], 50), [100, 100, 100]);
        assert_eq!(openings(&[well, ill, ill], 0), [100, 0, 0]);
        assert_eq!(openings(&[well, drained, drained], 50), [100, 0, 0]);
        assert_eq!(openings(&[ill, ill, drained], 50), [100, 100, 0]);
    }
}
