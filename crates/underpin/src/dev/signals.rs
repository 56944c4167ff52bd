//! The signals that `dev` passes on to its command.

use super::Event;
use crate::report::{Exit, Failed};
use rustix::process::Signal;
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use std::sync::mpsc::Sender;

/// Sends an event for each signal that would otherwise end this process without a cleanup.
pub fn watch(to: Sender<Event>) -> Result<(), Failed> {
    let failed = |error| Failed::new(Exit::No, format!("cannot watch for signals: {error}"));
    let hangup = (!ignores_hangups()).then_some(Signal::HUP);
    let watched = [Signal::INT, Signal::TERM, Signal::QUIT].into_iter().chain(hangup);
    let mut signals =
        SignalsInfo::<WithRawSiginfo>::new(watched.map(Signal::as_raw)).map_err(failed)?;
    let watching = move || {
        for info in signals.forever() {
            let signal = Signal::from_named_raw(info.si_signo).expect("it is a watched one");
            // A positive code means the kernel, which sends a terminal's keys to the whole group.
            let is_typed = info.si_code > 0 && signal != Signal::HUP;
            drop(to.send(if is_typed { Event::Typed(signal) } else { Event::Signal(signal) }));
        }
    };
    std::thread::Builder::new().name("signals".into()).spawn(watching).map(drop).map_err(failed)
}

/// Whether this process was started with `nohup`. Its command then inherits that.
fn ignores_hangups() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|it| it & 1 == 1)
}
