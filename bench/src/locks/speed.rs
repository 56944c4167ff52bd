//! What a lock costs: one owner by itself, and fifty that all want it.

use super::lock_servers::LockServers;
use crate::machine;
use crate::spread::Spread;
use lock::{Lock, Settings};
use serde_json::{Value, json};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Owners in the crowd.
pub const CROWD: usize = 50;
/// Who waits longer waits in vain.
const PATIENCE: Duration = Duration::from_secs(60);

/// Acquisitions by some owners.
#[derive(Clone, Copy, Debug, Default)]
pub struct Speed {
    /// Acquisitions a second, each released at once.
    pub rate: f64,
    /// Microseconds of the servers' processors for each.
    pub server_us: f64,
    /// From the beginning of a release until the next owner has the lock, in milliseconds: the median, and
    /// the longest. For a single owner, from one acquisition to the next.
    pub handover_ms: (f64, f64),
    /// The fewest acquisitions of an owner, by the mean: 1 is fair.
    pub fewest: f64,
    /// The longest that an owner waited for its turn, in milliseconds.
    pub longest_ms: f64,
}

/// What one owner did.
#[derive(Default)]
struct Owner {
    count: u64,
    handovers_ms: Vec<f64>,
    longest: Duration,
}

/// So many owners take the lock and give it back, again and again.
pub fn measure(lock_servers: &LockServers, owners: usize, each: Duration) -> io::Result<Speed> {
    let addresses = lock_servers.addresses();
    let name = format!("speed of {owners}");
    let mut locks: Vec<Box<dyn Lock>> = (0..owners)
        .map(|owner| {
            // Clients go to the first server that is there, and not all to the same. Redlock's go to all.
            let mut at = addresses.clone();
            at.rotate_left(owner % addresses.len());
            lock_servers.kind.lock(&at, &name, Settings::default())
        })
        .collect();
    for lock in &mut locks {
        // Connections, tables and code that is compiled while it runs are there before it counts.
        once(lock.as_mut())?;
    }
    let (done, released) = (AtomicBool::new(false), AtomicU64::new(0));
    let (cpu, started) = (machine::cpu_seconds(&lock_servers.processes()), Instant::now());
    let work = |lock: &mut dyn Lock| -> io::Result<Owner> {
        let mut owner = Owner::default();
        while !done.load(Ordering::Relaxed) {
            let asked = Instant::now();
            if !lock.acquire(PATIENCE).map_err(io::Error::other)? {
                return Err(io::Error::other(format!("no turn within {PATIENCE:?}")));
            }
            let before = released.load(Ordering::SeqCst);
            if before > 0 {
                let now = started.elapsed().as_nanos() as u64;
                owner.handovers_ms.push(now.saturating_sub(before) as f64 / 1e6);
            }
            owner.count += 1;
            owner.longest = owner.longest.max(asked.elapsed());
            released.store(started.elapsed().as_nanos() as u64, Ordering::SeqCst);
            lock.release().map_err(io::Error::other)?;
        }
        Ok(owner)
    };
    let (result, elapsed, cpu) = thread::scope(|scope| {
        let work = &work;
        let threads: Vec<_> =
            locks.iter_mut().map(|lock| scope.spawn(move || work(lock.as_mut()))).collect();
        thread::sleep(each);
        // Before connections end, and their processes with them.
        let (elapsed, cpu) =
            (started.elapsed(), machine::cpu_seconds(&lock_servers.processes()) - cpu);
        done.store(true, Ordering::Relaxed);
        let joined = threads.into_iter().map(|thread| thread.join().expect("an owner"));
        (joined.collect::<io::Result<Vec<Owner>>>(), elapsed, cpu)
    });
    let result = result?;
    let total: u64 = result.iter().map(|owner| owner.count).sum();
    let fewest = result.iter().map(|owner| owner.count).min().unwrap_or(0);
    let longest = result.iter().map(|owner| owner.longest).max().unwrap_or_default();
    let handovers = Spread::of(result.into_iter().flat_map(|owner| owner.handovers_ms));
    let handovers = handovers.unwrap_or_default();
    Ok(Speed {
        rate: total as f64 / elapsed.as_secs_f64(),
        server_us: cpu * 1e6 / total.max(1) as f64,
        handover_ms: (handovers.median, handovers.high),
        fewest: fewest as f64 * owners as f64 / total.max(1) as f64,
        longest_ms: longest.as_secs_f64() * 1e3,
    })
}

fn once(lock: &mut dyn Lock) -> io::Result<()> {
    lock.acquire(PATIENCE).map_err(io::Error::other)?;
    lock.release().map_err(io::Error::other)?;
    Ok(())
}

impl Speed {
    /// As raw data.
    pub fn json(&self) -> Value {
        json!({
            "rate": self.rate,
            "server_us": self.server_us,
            "handover_ms": [self.handover_ms.0, self.handover_ms.1],
            "fewest": self.fewest,
            "longest_ms": self.longest_ms,
        })
    }
}
