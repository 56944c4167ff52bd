//! Counts what each user uses of its quota on this node. All protocols share a user's [`Meter`].
//!
//! Rates follow the generic cell rate algorithm. Each unit that is used moves a point in time, up to
//! which the user has spent its allowance, further ahead. One second ahead is free, which permits
//! bursts. Anything beyond it is how long the user must wait:
//!
//! ```text
//! 100 requests a second, and 130 at once     spent 1.3 s ahead, so the last one waits 0.3 s
//! ```
//!
//! A protocol either [refuses](Seat::admit) a request, which then costs nothing, or
//! [charges](Seat::charge) for it and waits. Bytes are always charged, since an answer's size is
//! known only when it exists.

pub use base::quota::{Exceeded, Limit};

use base::Wall;
use base::time::SECOND;
use state::users::Quota;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// What one user uses.
#[derive(Debug, Default)]
pub struct Meter {
    connections: AtomicU64,
    /// Whether it has a quota. Without one, nothing takes the lock.
    is_limited: AtomicBool,
    state: Mutex<State>,
}

/// One limit with its counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The limit, or 0.
    pub value: u64,
    /// The open connections, or the requests or bytes so far.
    pub used: u64,
    /// How often the limit has refused or delayed something.
    pub exceeded: u64,
}

#[derive(Debug, Default)]
struct State {
    /// By [`Limit`].
    limits: [Allowance; 3],
    /// The latest time that a caller has passed.
    latest_ns: u64,
}

#[derive(Debug, Default)]
struct Allowance {
    reading: Reading,
    spent_until_ns: u64,
}

/// One connection of a user. Dropping it frees its place.
#[derive(Debug)]
pub struct Seat {
    /// The incarnation of its user.
    pub incarnation: u64,
    meter: Arc<Meter>,
}

impl Meter {
    /// Sets the limits. A limit that changes forgets what the user owes.
    pub fn set(&self, quota: Quota) {
        let values = [quota.connections, quota.requests_per_s, quota.bytes_per_s];
        for (allowance, value) in self.state().limits.iter_mut().zip(values) {
            if allowance.reading.value != value {
                (allowance.reading.value, allowance.spent_until_ns) = (value, 0);
            }
        }
        self.is_limited.store(quota.is_set(), Relaxed);
    }

    /// Counts one more connection, if there is room for it.
    pub fn connect(self: Arc<Meter>, incarnation: u64) -> Result<Seat, Exceeded> {
        let mut state = self.state();
        let reading = &mut state.limits[Limit::Connections as usize].reading;
        if reading.value > 0 && self.connections.load(Relaxed) >= reading.value {
            reading.exceeded += 1;
            let retry_after = Duration::from_secs(1);
            return Err(Exceeded { limit: Limit::Connections, value: reading.value, retry_after });
        }
        self.connections.fetch_add(1, Relaxed);
        drop(state);
        Ok(Seat { incarnation, meter: self })
    }

    /// The counts of connections, requests and bytes.
    pub fn readings(&self) -> [Reading; 3] {
        let mut readings = self.state().limits.each_ref().map(|allowance| allowance.reading);
        readings[Limit::Connections as usize].used = self.connections.load(Relaxed);
        readings
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Seat {
    /// Whether its user has a quota.
    #[inline]
    pub fn is_limited(&self) -> bool {
        self.meter.is_limited.load(Relaxed)
    }

    /// Uses requests or bytes, and returns how long the user must wait for them.
    pub fn charge(&self, now: Wall, limit: Limit, amount: u64) -> Duration {
        if !self.is_limited() {
            return Duration::ZERO;
        }
        let mut state = self.meter.state();
        let now = state.advance(now);
        let allowance = &mut state.limits[limit as usize];
        let wait = allowance.wait(now, amount);
        allowance.spend(now, amount);
        allowance.reading.exceeded += u64::from(!wait.is_zero());
        wait
    }

    /// Uses requests or bytes, unless the user would have to wait longer than `patience` for them.
    pub fn admit(
        &self,
        now: Wall,
        limit: Limit,
        amount: u64,
        patience: Duration,
    ) -> Result<(), Exceeded> {
        if !self.is_limited() {
            return Ok(());
        }
        let mut state = self.meter.state();
        let now = state.advance(now);
        let allowance = &mut state.limits[limit as usize];
        let retry_after = allowance.wait(now, amount);
        if retry_after > patience {
            allowance.reading.exceeded += 1;
            return Err(Exceeded { limit, value: allowance.reading.value, retry_after });
        }
        allowance.spend(now, amount);
        Ok(())
    }

    /// Charges for one request of this size, and returns how long it must wait.
    pub fn charge_request(&self, now: Wall, bytes: usize) -> Duration {
        self.charge(now, Limit::Requests, 1).max(self.charge(now, Limit::Bytes, bytes as u64))
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.meter.connections.fetch_sub(1, Relaxed);
    }
}

impl State {
    /// Returns the time to count with. Threads read the clock at slightly different times, so only
    /// a large step back is taken for a clock that was set.
    fn advance(&mut self, now: Wall) -> u64 {
        let back = self.latest_ns.saturating_sub(now.0);
        if back > SECOND {
            for allowance in &mut self.limits {
                allowance.spent_until_ns = allowance.spent_until_ns.saturating_sub(back);
            }
            self.latest_ns = now.0;
        }
        self.latest_ns = self.latest_ns.max(now.0);
        self.latest_ns
    }
}

impl Allowance {
    fn wait(&self, now_ns: u64, amount: u64) -> Duration {
        Duration::from_nanos(self.after(now_ns, amount).saturating_sub(now_ns + SECOND))
    }

    fn spend(&mut self, now_ns: u64, amount: u64) {
        self.spent_until_ns = self.after(now_ns, amount);
        self.reading.used += amount;
    }

    fn after(&self, now_ns: u64, amount: u64) -> u64 {
        let cost = (u128::from(amount) * u128::from(SECOND)).checked_div(self.reading.value.into());
        let cost = u64::try_from(cost.unwrap_or(0)).unwrap_or(u64::MAX);
        self.spent_until_ns.max(now_ns).saturating_add(cost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meter(quota: Quota) -> Arc<Meter> {
        let meter = Arc::new(Meter::default());
        meter.set(quota);
        meter
    }

    fn at(ms: u64) -> Wall {
        Wall(1_000 * SECOND + ms * 1_000_000)
    }

    #[test]
    fn connections_share_a_rate_and_a_refusal_costs_nothing() {
        let meter = meter(Quota { connections: 2, requests_per_s: 100, ..Quota::default() });
        let connect = || Arc::clone(&meter).connect(1);
        let (one, other) = (connect().unwrap(), connect().unwrap());
        assert_eq!(connect().unwrap_err().limit, Limit::Connections);
        assert_eq!(one.charge(at(0), Limit::Requests, 130), Duration::from_millis(300));
        let admit = |ms| other.admit(at(ms), Limit::Requests, 1, Duration::ZERO);
        assert_eq!(admit(300).unwrap_err().retry_after, Duration::from_millis(10));
        assert_eq!((admit(309).is_ok(), admit(310).is_ok()), (false, true));
        assert_eq!((0..500).filter(|_| admit(60_000).is_ok()).count(), 100, "a burst is a second");
        assert_eq!(one.charge(at(60_000), Limit::Bytes, 1 << 40), Duration::ZERO);
        drop(one);
        assert!(connect().is_ok());
    }

    #[test]
    fn neither_a_new_quota_nor_a_clock_that_is_set_back_makes_a_user_wait_longer() {
        let meter = meter(Quota { bytes_per_s: 1_000, ..Quota::default() });
        let seat = Arc::clone(&meter).connect(1).unwrap();
        assert_eq!(seat.charge(at(900_000), Limit::Bytes, 5_000), Duration::from_secs(4));
        assert_eq!(seat.charge(at(0), Limit::Bytes, 0), Duration::from_secs(4));
        meter.set(Quota { bytes_per_s: 2_000, ..Quota::default() });
        assert_eq!(seat.charge(at(0), Limit::Bytes, 2_000), Duration::ZERO);
    }
}
