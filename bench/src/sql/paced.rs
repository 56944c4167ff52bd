//! Commits at a fixed rate beside some other work. Latency counts from when a commit was due.

use crate::closed_loop::Client;
use crate::histogram::Histogram;
use std::panic::{self, AssertUnwindSafe};
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use std::{io, thread};

/// Lets the clients send `rate` requests a second together, in equal shares, until `work` has ended.
/// Every request that was due by then is still sent.
pub fn during<T>(
    clients: &mut [Client<'_>],
    rate: usize,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<(T, Histogram)> {
    let (result, [histogram]) = during_in_groups(clients, rate, work)?;
    Ok((result, histogram))
}

/// The same with a histogram for each of `N` groups. Consecutive clients are in different groups.
pub fn during_in_groups<T, const N: usize>(
    clients: &mut [Client<'_>],
    rate: usize,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<(T, [Histogram; N])> {
    let (start, end, count) = (Instant::now(), OnceLock::<Instant>::new(), clients.len());
    let send = |first: usize, client: &mut Client<'_>| -> io::Result<Vec<Duration>> {
        let mut latencies = Vec::new();
        for number in (first..).step_by(count) {
            let due = start + Duration::from_secs_f64(number as f64 / rate as f64);
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if end.get().is_some_and(|end| due > *end) {
                break;
            }
            client()?;
            latencies.push(due.elapsed());
        }
        Ok(latencies)
    };
    thread::scope(|scope| {
        let (send, clients) = (&send, clients.iter_mut().enumerate());
        let threads = Vec::from_iter(clients.map(|(at, it)| scope.spawn(move || send(at, it))));
        let result = panic::catch_unwind(AssertUnwindSafe(work));
        end.get_or_init(Instant::now);
        let result = result.unwrap_or_else(|panic| panic::resume_unwind(panic));
        let mut histograms = std::array::from_fn(|_| Histogram::default());
        for (at, thread) in threads.into_iter().enumerate() {
            let latencies = thread.join().expect("a client's thread")?;
            latencies.into_iter().for_each(|it| histograms[at % N].add(it));
        }
        Ok((result?, histograms))
    })
}
