//! What a command costs, together with all its descendants.

use crate::machine;
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{fmt, fs, io, thread};

const SAMPLE_EVERY: Duration = Duration::from_millis(50);

/// It is displayed as three cells: seconds, processor seconds and megabytes.
#[derive(Default)]
pub struct Usage {
    pub seconds: f64,
    cpu_seconds: f64,
    peak_bytes: u64,
    /// The servers' share of that peak.
    server_bytes: u64,
}

/// Runs a command that must succeed. The `servers` that work for it are counted too.
pub fn measure(command: &mut Command, servers: &[u32]) -> io::Result<Usage> {
    let (before, began) = (machine::cpu_seconds(servers), Instant::now());
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    let (id, is_over) = (child.id(), AtomicBool::new(false));
    let (output, seconds, mut usage) = thread::scope(|scope| {
        let sampler = scope.spawn(|| sample(id, servers, &is_over));
        let (output, seconds) = (child.wait_with_output(), began.elapsed().as_secs_f64());
        is_over.store(true, Relaxed);
        (output, seconds, sampler.join().expect("sampling does not panic"))
    });
    let output = output?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(format!("{command:?} failed: {stderr}")));
    }
    usage.cpu_seconds += machine::cpu_seconds(servers) - before;
    Ok(Usage { seconds, ..usage })
}

fn sample(root: u32, servers: &[u32], is_over: &AtomicBool) -> Usage {
    let (mut usage, mut cpu_seconds) = (Usage::default(), BTreeMap::<u32, f64>::new());
    while !is_over.load(Relaxed) {
        let processes = with_descendants(root);
        for id in &processes {
            let most = cpu_seconds.entry(*id).or_default();
            *most = most.max(machine::cpu_seconds(&[*id]));
        }
        let server_bytes: u64 = machine::memory(servers).iter().sum();
        let bytes = server_bytes + machine::memory(&processes).iter().sum::<u64>();
        if bytes > usage.peak_bytes {
            (usage.peak_bytes, usage.server_bytes) = (bytes, server_bytes);
        }
        thread::sleep(SAMPLE_EVERY);
    }
    Usage { cpu_seconds: cpu_seconds.values().sum(), ..usage }
}

/// A JVM starts its helpers as copies of itself, so a sample may count it twice. That is rare.
fn with_descendants(root: u32) -> Vec<u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let with_parent = |entry: fs::DirEntry| {
        let id: u32 = entry.file_name().to_str()?.parse().ok().filter(|id| *id != root)?;
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        Some((id, stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse::<u32>().ok()?))
    };
    let (all, mut family, mut next) =
        (Vec::from_iter(entries.filter_map(with_parent)), vec![root], 0);
    while let Some(&parent) = family.get(next) {
        family.extend(all.iter().filter(|(_, it)| *it == parent).map(|(id, _)| *id));
        next += 1;
    }
    family
}

impl Usage {
    pub fn server_megabytes(&self) -> u64 {
        self.server_bytes / 1_000_000
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1} | {:.1} | {}", self.seconds, self.cpu_seconds, self.peak_bytes / 1_000_000)
    }
}
