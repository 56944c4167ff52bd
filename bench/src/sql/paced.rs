//! Commits at a fixed rate beside some other work. Latency counts from when a commit was due.

use crate::closed_loop::Client;
use crate::histogram::Histogram;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use std::{io, thread};

/// Lets the clients send `rate` requests a second together, in equal shares, until `work` has ended.
/// Every request that was due by then is still sent. `work` must not panic.
pub fn during<T>(
    clients: &mut [Client<'_>],
    rate: usize,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<(T, Histogram)> {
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
        let result = work();
        end.get_or_init(Instant::now);
        let mut histogram = Histogram::default();
        for thread in threads {
            thread.join().expect("a client's thread")?.into_iter().for_each(|it| histogram.add(it));
        }
        Ok((result?, histogram))
    })
}
