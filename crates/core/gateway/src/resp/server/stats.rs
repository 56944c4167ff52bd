//! The counters that INFO shows.

use crate::resp::reply::output::Output;
use crate::resp::surroundings::ProcessUsage;
use crate::resp::table::{READ, Spec};
use base::Mono;
use base::time::SECOND;
use state::kv::Answer;
use std::collections::BTreeMap;

/// Numbers for INFO.
#[derive(Clone, Debug, Default)]
pub struct Stats {
    pub commands: u64,
    pub connections: u64,
    pub errors: u64,
    /// The same by their first words.
    pub error_codes: BTreeMap<Vec<u8>, u64>,
    /// The errors that the host's metrics do not have yet.
    pub unreported_errors: u64,
    /// The host's count of rejected connections at the last reset.
    pub rejected_before: u64,
    pub evicted: u64,
    /// Entries that ACL LOG has had.
    pub acl_log_entries: u64,
    /// Reads that found something, and those that did not.
    pub hits: u64,
    pub misses: u64,
    /// Commands, bytes received and bytes sent in a second, as they were last measured.
    pub rates: [u64; 3],
    /// When that was, and their totals then.
    measured: Option<(Mono, [u64; 3])>,
}

impl Stats {
    /// Counts from zero again.
    pub fn reset(&mut self, usage: ProcessUsage) {
        let (unreported_errors, rejected_before) =
            (self.unreported_errors, usage.rejected_connections);
        *self = Stats { unreported_errors, rejected_before, ..Stats::default() };
    }

    /// Measures the rates, if a second has passed since the last time.
    pub fn measure_rates(&mut self, now: Mono, usage: ProcessUsage) {
        let totals = [self.commands, usage.received_bytes, usage.sent_bytes];
        let (since, before) = *self.measured.get_or_insert((now, totals));
        let elapsed_ns = now.since(since);
        if elapsed_ns >= SECOND {
            let rate =
                |at: usize| totals[at].saturating_sub(before[at]) * 1000 / (elapsed_ns / 1_000_000);
            (self.rates, self.measured) = (std::array::from_fn(rate), Some((now, totals)));
        }
    }

    /// Counts a command's answer as a hit or a miss, if it reads.
    pub fn count_lookup(&mut self, spec: &Spec, answer: &Answer) {
        if spec.has(READ) {
            *(if matches!(answer, Answer::Nil) { &mut self.misses } else { &mut self.hits }) += 1;
        }
    }

    /// Counts the errors that were written there since the last time.
    pub fn count_errors(&mut self, output: &mut Output) {
        while let Some(code) = output.take_error() {
            self.errors += 1;
            self.unreported_errors += 1;
            if self.error_codes.len() < ERROR_CODES_MAX || self.error_codes.contains_key(&code) {
                *self.error_codes.entry(code).or_default() += 1;
            }
        }
    }
}

/// First words of errors that are counted by themselves: scripts can make up any.
const ERROR_CODES_MAX: usize = 128;
