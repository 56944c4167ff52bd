//! A progress bar, for a person who watches a long command.

use indicatif::{HumanBytes, ProgressBar, ProgressDrawTarget, ProgressStyle};
use kit::cli::report::say;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

/// Progress on stderr. A bar shows only on a terminal and only once the work takes longer than a
/// blink; the last line stays in every case.
pub struct Progress {
    bar: ProgressBar,
    started: Instant,
    doing: &'static str,
    /// What is counted, of which there may be one.
    what: &'static str,
    count: u64,
    /// Bytes that came and were not looked at yet.
    behind: Option<u64>,
    shown: bool,
}

const BLINK: Duration = Duration::from_millis(300);

impl Progress {
    /// Progress of `doing` ("imported", "exported"); `bytes` if the total is known.
    pub fn new(doing: &'static str, bytes: Option<u64>) -> Progress {
        let bar = ProgressBar::with_draw_target(bytes, ProgressDrawTarget::hidden());
        let style = match bytes {
            Some(_) => "{bar:32} {percent}%  {msg}  {binary_bytes_per_sec}, {eta} left",
            None => "{spinner} {msg}",
        };
        bar.set_style(ProgressStyle::with_template(style).expect("a valid template"));
        let (started, what) = (Instant::now(), "key");
        Progress { bar, started, doing, what, count: 0, behind: None, shown: false }
    }

    /// The same of something else than keys.
    pub fn of(self, what: &'static str) -> Progress {
        Progress { what, ..self }
    }

    /// So many do not count: they come again.
    pub fn take_back(&mut self, count: u64) {
        self.count -= count;
    }

    /// So many bytes came and wait.
    pub fn behind(&mut self, bytes: u64) {
        self.behind = Some(bytes);
    }

    /// So many more, and bytes of the total.
    pub fn add(&mut self, count: u64, bytes: u64) {
        self.count += count;
        self.bar.inc(bytes);
        if !self.shown && self.started.elapsed() > BLINK {
            self.shown = true;
            if std::io::stderr().is_terminal() {
                self.bar.set_draw_target(ProgressDrawTarget::stderr());
            }
        }
        if self.shown {
            let behind = self.behind.map(|bytes| format!(", {} behind", HumanBytes(bytes)));
            self.bar.set_message(self.counted() + &behind.unwrap_or_default());
        }
    }

    fn counted(&self) -> String {
        let more = if self.count == 1 { "" } else { "s" };
        format!("{} {}{more}", self.count, self.what)
    }

    /// The last line.
    pub fn finish(self) {
        self.bar.finish_and_clear();
        let took = self.started.elapsed().as_secs_f64();
        let rate = self.count as f64 / took.max(0.001);
        say(&format!("{} {} in {took:.1} s, {rate:.0} a second", self.doing, self.counted()));
    }

    /// No last line: there is something better to say.
    pub fn clear(self) {
        self.bar.finish_and_clear();
    }
}
