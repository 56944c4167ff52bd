//! A simple load: each client is a thread that sends its next request when the last one is answered.

use crate::histogram::Histogram;
use crate::machine;
use crate::spread::Spread;
use std::io;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// Requests count only after this time.
const WARM_UP: Duration = Duration::from_secs(1);
const WARMING: u8 = 0;
const COUNTING: u8 = 1;
const OVER: u8 = 2;

/// Sends one request and waits for its answer.
pub type Client<'a> = Box<dyn FnMut() -> io::Result<()> + Send + 'a>;

/// What one measurement showed.
#[derive(Clone, Copy, Debug)]
pub struct Speed {
    /// Requests a second.
    pub rate: f64,
    /// The median latency in milliseconds.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// Microseconds of the servers' processor time for each request.
    pub server_us: f64,
}

/// Runs the clients for a time. Any error ends the measurement.
pub fn measure(clients: Vec<Client<'_>>, time: Duration, servers: &[u32]) -> io::Result<Speed> {
    let stage = AtomicU8::new(WARMING);
    let work = |mut client: Client<'_>| -> io::Result<Vec<Duration>> {
        let mut latencies = Vec::new();
        while stage.load(Relaxed) != OVER {
            let sent = Instant::now();
            client()?;
            if stage.load(Relaxed) == COUNTING {
                latencies.push(sent.elapsed());
            }
        }
        Ok(latencies)
    };
    let (latencies, cpu) = thread::scope(|scope| {
        let threads: Vec<_> = clients.into_iter().map(|it| scope.spawn(|| work(it))).collect();
        thread::sleep(WARM_UP);
        let before = machine::cpu_seconds(servers);
        stage.store(COUNTING, Relaxed);
        thread::sleep(time);
        let cpu = machine::cpu_seconds(servers) - before;
        stage.store(OVER, Relaxed);
        let joined = threads.into_iter().map(|thread| thread.join().expect("a client's thread"));
        (joined.collect::<io::Result<Vec<_>>>(), cpu)
    });
    let mut histogram = Histogram::default();
    latencies?.into_iter().flatten().for_each(|latency| histogram.add(latency));
    Ok(Speed {
        rate: histogram.count() as f64 / time.as_secs_f64(),
        p50_ms: histogram.percentile(50.0) as f64 / 1e3,
        p99_ms: histogram.percentile(99.0) as f64 / 1e3,
        server_us: cpu * 1e6 / histogram.count().max(1) as f64,
    })
}

/// Measures Underpin and a peer in each round, and lets them take turns at going first.
pub fn in_turns<T>(
    rounds: usize,
    mut measure: impl FnMut(bool) -> io::Result<T>,
) -> io::Result<Vec<[T; 2]>> {
    let round = |number: usize| {
        let ours_first = number.is_multiple_of(2);
        let (first, second) = (measure(ours_first)?, measure(!ours_first)?);
        Ok(if ours_first { [first, second] } else { [second, first] })
    };
    (0..rounds).map(round).collect()
}

/// The cells of a table's row: both rates, their ratio, and both 99th percentiles. A request counts
/// as `weight` operations.
pub fn cells(rounds: &[[Speed; 2]], weight: f64) -> String {
    let spread =
        |of: &dyn Fn(&[Speed; 2]) -> f64| Spread::of(rounds.iter().map(of)).unwrap_or_default();
    let [ours, theirs] = [0, 1].map(|side| spread(&|it| it[side].rate * weight));
    let [our_p99, their_p99] = [0, 1].map(|side| spread(&|it| it[side].p99_ms));
    let ratio = spread(&|[ours, theirs]| ours.rate / theirs.rate);
    format!("{ours:.0} | {theirs:.0} | {ratio} | {our_p99:.1} | {their_p99:.1}")
}
