//! Sending requests, and timing them.
//!
//! A client that waits for each answer sends less while the server stalls, and so hides the stall
//! from its percentiles (coordinated omission). Such clients are used only to find the peak rate.
//! Latencies come from steps in which every request is due at a fixed time, and is timed from then.

use crate::Run;
use kit::cli::report::{Exit, Failed};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// The steps, as shares of the peak rate.
const SHARES: [f64; 4] = [0.25, 0.5, 0.75, 0.9];
const WARM_UP: Duration = Duration::from_millis(200);
/// How long after the end of a step its overdue requests are still sent.
const GRACE: Duration = Duration::from_secs(1);

/// Sends the request with this number, and waits for its answer.
pub type Client = Box<dyn FnMut(u64) -> Result<(), Failed> + Send>;

/// The latency of one operation at rising rates.
#[derive(Debug)]
pub struct Curve {
    pub operation: &'static str,
    /// Requests a second. It is not measured if the user has chosen the rates.
    pub peak: Option<f64>,
    pub steps: Vec<Step>,
}

/// The result of one rate.
#[derive(Debug, Default)]
pub struct Step {
    /// Requests a second that were due.
    pub offered: f64,
    /// Requests a second that succeeded.
    pub achieved: f64,
    /// Requests that failed, or were never sent because all clients were busy.
    pub failed: u64,
    /// In microseconds, sorted. One that was never sent counts with the time that it has waited.
    pub latencies: Vec<u32>,
}

/// The value below which this share of the sorted microseconds lies, in milliseconds.
pub fn percentile_ms(sorted: &[u32], share: f64) -> f64 {
    let rank = (share * sorted.len() as f64).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).map_or(0.0, |micros| f64::from(*micros) / 1e3)
}

pub fn micros(time: Duration) -> u32 {
    time.as_micros().try_into().unwrap_or(u32::MAX)
}

/// Runs all steps. Returns nothing if the user has interrupted them.
pub fn curve(
    run: &Run,
    operation: &'static str,
    mut clients: Vec<Client>,
) -> Result<Option<Curve>, Failed> {
    let (time, stop) = (run.step_time(), &|| run.is_interrupted());
    // The first request of each client connects and logs in.
    (0..).zip(&mut clients).try_for_each(|(number, client)| client(number))?;
    let (peak, rates): (_, Vec<f64>) = if run.args.rate.is_empty() {
        peak_rate(&mut clients, WARM_UP, stop)?;
        let peak = peak_rate(&mut clients, time, stop)?;
        (Some(peak), SHARES.iter().map(|share| (share * peak).max(1.0)).collect())
    } else {
        (None, run.args.rate.iter().map(|rate| f64::from(*rate)).collect())
    };
    let steps = rates.into_iter().map(|rate| scheduled(&mut clients, rate, time, stop)).collect();
    Ok((!stop()).then_some(Curve { operation, peak, steps }))
}

type Stop<'a> = &'a (dyn Fn() -> bool + Sync);

fn on_threads<T: Send>(clients: &mut [Client], work: impl Fn(&mut Client) -> T + Sync) -> Vec<T> {
    thread::scope(|scope| {
        let threads: Vec<_> = clients.iter_mut().map(|it| scope.spawn(|| work(it))).collect();
        threads.into_iter().map(|it| it.join().expect("a client does not panic")).collect()
    })
}

/// Every client sends its next request as soon as it has an answer.
fn peak_rate(clients: &mut [Client], time: Duration, stop: Stop) -> Result<f64, Failed> {
    let (began, next, done) = (Instant::now(), AtomicU64::new(0), AtomicU64::new(0));
    let results = on_threads(clients, |client| {
        while began.elapsed() < time && !stop() {
            match client(next.fetch_add(1, Relaxed)) {
                Ok(()) => drop(done.fetch_add(1, Relaxed)),
                Err(failed) if matches!(failed.exit, Exit::Unavailable | Exit::Unknown) => {}
                Err(failed) => return Err(failed),
            }
        }
        Ok(())
    });
    results.into_iter().collect::<Result<(), Failed>>()?;
    Ok(done.into_inner() as f64 / began.elapsed().as_secs_f64())
}

/// Requests are due at even intervals, and the next free client sends each.
fn scheduled(clients: &mut [Client], rate: f64, time: Duration, stop: Stop) -> Step {
    let count = (rate * time.as_secs_f64()).ceil() as u64;
    let (began, next) = (Instant::now(), AtomicU64::new(0));
    let results = on_threads(clients, |client| {
        let (mut latencies, mut failed) = (Vec::new(), 0);
        loop {
            let number = next.fetch_add(1, Relaxed);
            if number >= count {
                return (latencies, failed);
            }
            let due = began + Duration::from_secs_f64(number as f64 / rate);
            while !stop() && Instant::now() < due {
                thread::sleep(due.saturating_duration_since(Instant::now()).min(WARM_UP));
            }
            let is_too_late = stop() || began.elapsed() > time + GRACE;
            failed += u64::from(is_too_late || client(number).is_err());
            latencies.push(micros(due.elapsed()));
        }
    });
    let seconds = began.elapsed().max(time).as_secs_f64();
    let mut step = Step { offered: rate, ..Step::default() };
    for (latencies, failed) in results {
        step.latencies.extend(latencies);
        step.failed += failed;
    }
    step.latencies.sort_unstable();
    step.achieved = (count - step.failed) as f64 / seconds;
    step
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_delays_every_request_that_was_due_during_it() {
        let stalls_once: Client = Box::new(|number| {
            thread::sleep(Duration::from_millis(if number == 0 { 200 } else { 0 }));
            Ok(())
        });
        let step = scheduled(&mut [stalls_once], 1_000.0, Duration::from_millis(200), &|| false);
        assert_eq!(step.latencies.len(), 200);
        assert!(percentile_ms(&step.latencies, 0.5) >= 100.0);
    }

    #[test]
    fn percentiles_are_nearest_ranks() {
        let sorted = [15_000, 20_000, 35_000, 40_000, 50_000];
        let found = [0.05, 0.3, 0.4, 0.5, 1.0].map(|share| percentile_ms(&sorted, share));
        assert_eq!(found, [15.0, 20.0, 20.0, 35.0, 50.0]);
    }
}
