//! Latency statistics: a histogram for each command, and the worst time of each second. Requests
//! are timed as for the slow log.
//!
//! Of Redis' latency events only `command` and `fast-command` exist. The others concern its forks
//! and files.

use crate::resp::table::{self, COMMANDS, Spec};
use base::Time;
use base::time::SECOND;
use state::keyspace::spec::FAST;
use std::collections::{BTreeMap, VecDeque};

/// Samples of an event, as in Redis.
const SAMPLES_MAX: usize = 160;

/// The last power of two is more than half an hour, in microseconds.
pub const POWERS: usize = 32;

/// What was measured, with its settings.
#[derive(Debug)]
pub struct Latency {
    /// `latency-monitor-threshold`; 0: no events are kept.
    pub threshold_ms: u64,
    /// `latency-tracking`: whether there are histograms.
    pub tracking: bool,
    pub events: BTreeMap<&'static str, Event>,
    /// By the commands' numbers.
    commands: Vec<Option<Box<Calls>>>,
}

impl Default for Latency {
    fn default() -> Latency {
        let commands = vec![None; COMMANDS.len()];
        Latency { threshold_ms: 0, tracking: true, events: BTreeMap::new(), commands }
    }
}

impl Latency {
    /// A request is over.
    pub fn note(&mut self, now: Time, spec: &Spec, took_us: u64) {
        if let Some(calls) = self.commands.get_mut(table::number(spec)) {
            let calls = calls.get_or_insert_default();
            calls.count += 1;
            calls.took_us += took_us;
            let power = took_us.next_power_of_two().trailing_zeros() as usize;
            calls.histogram[power.min(POWERS - 1)] += u64::from(self.tracking);
        }
        if self.threshold_ms > 0 && took_us / 1000 >= self.threshold_ms {
            let name = if spec.has(FAST) { "fast-command" } else { "command" };
            self.events.entry(name).or_default().note(now.wall.0 / SECOND, took_us / 1000);
        }
    }

    /// The commands that were called, by name.
    pub fn called(&self) -> impl Iterator<Item = (&'static str, &Calls)> {
        let all = COMMANDS.iter().zip(&self.commands);
        all.filter_map(|(spec, calls)| Some((spec.name, calls.as_deref()?)))
    }

    /// Calls count from zero again.
    pub fn forget_calls(&mut self) {
        self.commands.fill(None);
    }

    pub fn event(&self, name: &[u8]) -> Option<&Event> {
        self.events.get(std::str::from_utf8(name).ok()?)
    }
}

/// All calls of one command.
#[derive(Clone, Debug, Default)]
pub struct Calls {
    pub count: u64,
    pub took_us: u64,
    /// How many took up to 1, 2, 4 ... microseconds, and more than half of that.
    pub histogram: [u64; POWERS],
}

#[derive(Debug, Default)]
pub struct Event {
    /// A second since the Unix epoch, and its worst milliseconds; the latest last.
    pub samples: VecDeque<(u64, u64)>,
    pub worst_ms: u64,
}

impl Event {
    fn note(&mut self, at_s: u64, took_ms: u64) {
        self.worst_ms = self.worst_ms.max(took_ms);
        match self.samples.back_mut() {
            Some((second, worst_ms)) if *second == at_s => *worst_ms = took_ms.max(*worst_ms),
            _ => self.samples.push_back((at_s, took_ms)),
        }
        if self.samples.len() > SAMPLES_MAX {
            self.samples.pop_front();
        }
    }

    pub fn summary(&self, name: &str) -> String {
        let times = self.samples.iter().map(|(_, ms)| *ms);
        let (high, low) = (times.clone().max().unwrap_or(0), times.min().unwrap_or(0));
        format!("{name} - high {high} ms, low {low} ms (all time high {} ms)\n", self.worst_ms)
    }
}
