//! Measures how much of its machine the node uses, for placement.

use super::conns::resident_bytes;
use crate::clock::thread_cpu;
use crate::options::Limits;
use node::planning::load::Usage;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// How often it measures.
const PERIOD: Duration = Duration::from_secs(3);

/// It must be used on the node's thread, whose processor time it reads.
pub(super) struct Gauge {
    directory: PathBuf,
    at: Instant,
    cpu: Duration,
}

impl Gauge {
    pub fn new(directory: PathBuf) -> Gauge {
        Gauge { directory, at: Instant::now(), cpu: thread_cpu() }
    }

    /// The usage since the last measurement, if one is due.
    pub fn measure(&mut self, limits: &Limits) -> Option<Usage> {
        let elapsed = Some(self.at.elapsed()).filter(|elapsed| *elapsed >= PERIOD)?;
        let before = std::mem::replace(&mut self.cpu, thread_cpu());
        self.at = Instant::now();
        let disk = rustix::fs::statvfs(&self.directory).ok()?;
        let memory = resident_bytes().zip(limits.memory_bytes);
        Some(Usage {
            cpu_percent: (self.cpu.saturating_sub(before).as_micros() * 100 / elapsed.as_micros())
                as u64,
            memory_percent: memory.map_or(0, |(used, limit)| used * 100 / limit.max(1)),
            disk_bytes: limits.capacity_bytes.unwrap_or(disk.f_blocks * disk.f_frsize),
            disk_free_bytes: disk.f_bavail * disk.f_frsize,
        })
    }
}
