//! Limits that keep a failing participant, or a flood of requests, from using up a node.

use crate::error::{Error, Result};
use handle::Live;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The most failing destinations that a node tracks.
const DESTINATIONS_MAX: usize = 10_000;
/// The memory that transactions with calls in flight may take on one node.
const IN_FLIGHT_BYTES_MAX: usize = 256 << 20;
/// What a task and its connection are assumed to take besides the row.
const TASK_BYTES: usize = 24 << 10;

/// Limits the rate of retries to each destination whose last call ended in an error. One call that
/// gets an answer lifts the limit, so a backlog drains at full speed.
#[derive(Debug)]
pub struct RetryBudgets {
    per_second: Live<u32>,
    /// For each failing destination: the current second, and the retries admitted in it.
    failing: Mutex<BTreeMap<String, (u64, u32)>>,
}

/// Counts the memory of the transactions that a node is driving for its clients.
#[derive(Debug, Default)]
pub struct InFlight(Arc<AtomicUsize>);

/// One transaction's share of [`InFlight`]. Dropping it gives the share back.
#[derive(Debug)]
pub struct Share(Arc<AtomicUsize>, usize);

impl RetryBudgets {
    pub fn new(per_second: Live<u32>) -> RetryBudgets {
        RetryBudgets { per_second, failing: Mutex::default() }
    }

    /// Notes how a call ended.
    pub fn observe(&self, url: &str, error: bool) {
        let mut failing = handle::locked(&self.failing);
        if !error {
            failing.remove(destination(url));
            return;
        }
        if failing.len() >= DESTINATIONS_MAX {
            failing.pop_first();
        }
        failing.entry(destination(url).to_owned()).or_default();
    }

    /// Whether one more retry may go to this address now.
    pub fn admit(&self, url: &str, now: Duration) -> bool {
        let mut failing = handle::locked(&self.failing);
        let Some((second, used)) = failing.get_mut(destination(url)) else { return true };
        if *second != now.as_secs() {
            (*second, *used) = (now.as_secs(), 0);
        }
        *used = used.saturating_add(1);
        *used <= self.per_second.get()
    }
}

impl InFlight {
    /// Refuses a new transaction while the node is full.
    pub fn check(&self) -> Result<()> {
        if self.0.load(Ordering::Relaxed) < IN_FLIGHT_BYTES_MAX {
            return Ok(());
        }
        let message = "this node is driving too many transactions; send the request again later";
        Err(Error::Unavailable(message.into()))
    }

    /// Counts a transaction whose row has this size.
    pub fn add(&self, row_bytes: usize) -> Share {
        let bytes = TASK_BYTES + 3 * row_bytes;
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Share(Arc::clone(&self.0), bytes)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

/// The host and port of an address.
fn destination(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split(['/', '?']).next().unwrap_or(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_are_limited_for_each_failing_destination() {
        let budgets = RetryBudgets::new(3.into());
        let admitted = |url, second| {
            (0..10).filter(|_| budgets.admit(url, Duration::from_secs(second))).count()
        };
        budgets.observe("http://a:1/debit", true);
        assert_eq!(admitted("http://a:1/credit", 1), 3);
        assert_eq!(admitted("http://b:1/credit", 1), 10);
        assert_eq!(admitted("http://a:1/credit", 2), 3);
        budgets.observe("http://a:1/debit", false);
        assert_eq!(admitted("http://a:1/credit", 2), 10);
    }

    #[test]
    fn a_full_node_refuses_until_a_share_is_given_back() {
        let in_flight = InFlight::default();
        let share = in_flight.add(IN_FLIGHT_BYTES_MAX);
        assert!(in_flight.check().is_err());
        drop(share);
        assert_eq!(in_flight.check(), Ok(()));
    }
}
