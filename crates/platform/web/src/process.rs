//! What every program tells Prometheus of its process, under the usual names; where the system tells it
//! (Linux).

use std::fs;

/// Ticks of a processor's time in a second, on every Linux that there is.
const TICKS: f64 = 100.0;

/// A number with its name, kind and description.
pub(crate) type Fact = (&'static str, &'static str, &'static str, String);

/// What there is to tell of a process that started at this time, in milliseconds since the Unix epoch.
pub(crate) fn facts(started_ms: u64) -> Vec<Fact> {
    let read = |name: &str| fs::read_to_string(format!("/proc/{name}")).unwrap_or_default();
    let (stat, limits) = (read("self/stat"), read("self/limits"));
    // The program's name may hold anything; what follows it is numbers, the first of them the third.
    let numbers: Vec<&str> =
        stat.rsplit_once(") ").map(|(_, rest)| rest.split(' ').collect()).unwrap_or_default();
    let number = |place: usize| numbers.get(place - 3)?.parse::<f64>().ok();
    let cpu = number(14).zip(number(15)).map(|(user, kernel)| (user + kernel) / TICKS);
    let started = Some(started_ms as f64 / 1_000.0);
    let resident = read("self/status").lines().find_map(|line| {
        let kib = line.strip_prefix("VmRSS:")?.trim().strip_suffix("kB")?.trim().parse::<f64>();
        kib.ok().map(|kib| kib * 1024.0)
    });
    let open = fs::read_dir("/proc/self/fd").ok().map(|files| files.count() as f64);
    let most = limits.lines().find_map(|line| {
        line.strip_prefix("Max open files")?.split_whitespace().next()?.parse::<f64>().ok()
    });
    [
        ("process_cpu_seconds_total", "counter", "User and system processor time.", cpu),
        ("process_start_time_seconds", "gauge", "Start time, since the Unix epoch.", started),
        ("process_resident_memory_bytes", "gauge", "Resident memory.", resident),
        ("process_open_fds", "gauge", "Open file descriptors.", open),
        ("process_max_fds", "gauge", "The limit on open file descriptors.", most),
    ]
    .into_iter()
    .filter_map(|(name, kind, help, value)| Some((name, kind, help, value?.to_string())))
    .collect()
}
