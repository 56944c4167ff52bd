//! What a running attempt shares with the thread that supervises it.

use crate::job::{Counters, STDERR_BYTES_MAX, add_counter};
use rustix::process::{Pid, Signal, kill_process_group};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// An attempt's progress, counters and stop signal.
#[derive(Debug, Default)]
pub struct Control {
    stopped: AtomicBool,
    activity: AtomicU64,
    bytes_read: AtomicU64,
    bytes_expected: AtomicU64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    stop_reason: String,
    /// Zero means no limit.
    silence_max: Duration,
    command: Option<Pid>,
    counters: Counters,
    status: String,
    stderr: Vec<u8>,
}

impl Control {
    /// Makes the attempt fail soon, and kills its command.
    pub fn stop(&self, why: &str) {
        let mut state = self.state();
        if !self.stopped.swap(true, Relaxed) {
            why.clone_into(&mut state.stop_reason);
        }
        state.kill_command();
    }

    /// Fails if the attempt was stopped. Otherwise it notes that the attempt is not stuck.
    pub fn check(&self) -> io::Result<()> {
        if self.stopped.load(Relaxed) {
            return Err(io::Error::other(self.state().stop_reason.clone()));
        }
        // An increment that is lost to another thread does no harm.
        self.activity.store(self.activity.load(Relaxed).wrapping_add(1), Relaxed);
        Ok(())
    }

    /// A number that changes for as long as the attempt reads, writes or reports.
    pub fn activity(&self) -> u64 {
        self.activity.load(Relaxed)
    }

    /// Says for how long the attempt may show no activity. Zero means no limit.
    pub fn limit_silence(&self, silence_max: Duration) {
        self.state().silence_max = silence_max;
    }

    /// Stops the attempt if that is less than `silence`.
    pub fn stop_if_silent(&self, silence: Duration) {
        let limit = self.state().silence_max;
        if !limit.is_zero() && silence > limit {
            self.stop(&format!(
                "it neither read, wrote nor reported for {limit:?} (--task-timeout)"
            ));
        }
    }

    /// Says how many stored bytes the attempt will read.
    pub fn expect(&self, bytes: u64) {
        self.bytes_expected.store(bytes, Relaxed);
    }

    /// Counts stored bytes that were read.
    pub fn advance(&self, bytes: u64) {
        self.bytes_read.fetch_add(bytes, Relaxed);
    }

    /// The share of its input that it has read, from 0 to 100.
    pub fn percent(&self) -> u8 {
        (self.bytes_read.load(Relaxed) * 100 / self.bytes_expected.load(Relaxed).max(1)).min(100)
            as u8
    }

    /// Adds to a counter.
    pub fn count(&self, name: &str, amount: i64) {
        add_counter(&mut self.state().counters, name, amount);
    }

    /// Its counters.
    pub fn counters(&self) -> Counters {
        self.state().counters.clone()
    }

    /// The status that its command reported last.
    pub fn status(&self) -> String {
        self.state().status.clone()
    }

    /// The end of its commands' standard error.
    pub fn stderr(&self) -> String {
        String::from_utf8_lossy(&self.state().stderr).into_owned()
    }

    /// Takes a line of a command's standard error, which may be a report.
    pub(super) fn take_stderr(&self, line: &[u8]) {
        let text = String::from_utf8_lossy(line);
        let counter = || {
            let (name, amount) = text.strip_prefix("reporter:counter:")?.rsplit_once(',')?;
            let (group, name) = name.split_once(',')?;
            Some((format!("{group}.{name}"), amount.trim().parse().ok()?))
        };
        if let Some((name, amount)) = counter() {
            self.count(&name, amount);
        } else if let Some(status) = text.strip_prefix("reporter:status:") {
            self.state().status = status.trim().chars().take(200).collect();
        } else {
            let stderr = &mut self.state().stderr;
            stderr.extend_from_slice(line);
            stderr.drain(..stderr.len().saturating_sub(STDERR_BYTES_MAX));
        }
        let _ = self.check();
    }

    /// Notes the process group of the command that has started.
    pub(super) fn command_started(&self, group: Pid) {
        let mut state = self.state();
        state.command = Some(group);
        if self.stopped.load(Relaxed) {
            state.kill_command();
        }
    }

    /// Kills whatever is left of the command.
    pub(super) fn kill_command(&self) {
        self.state().kill_command();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn kill_command(&mut self) {
        // The group may have ended by itself.
        let _ = self.command.take().map(|group| kill_process_group(group, Signal::KILL));
    }
}
