//! Loads keys and overwrites them at full speed, in Underpin and then in Kvrocks.

use super::Options;
use super::keys::{Keys, VALUE_BYTES, Writes};
use super::node::Node;
use super::page::{Goal, Page, mib};
use super::watch::{disk_bytes, peaks, until_idle};
use crate::machine;
use crate::servers::kvrocks::Kvrocks;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// The counters of written bytes, each with its row.
pub const WORK: [(&str, &str); 4] = [
    ("underpin_log_written_bytes_total", "written by the log, MiB"),
    ("underpin_flush_written_bytes_total", "written by flushes, MiB"),
    ("underpin_compaction_written_bytes_total", "written by merges, MiB"),
    ("underpin_split_copied_bytes_total", "copied by splits (part of log and flushes), MiB"),
];
/// The gauges, each with its row and the divisor for its unit.
const GAUGES: [(&str, &str, u64); 4] = [
    ("underpin_tables_bytes", "tables by the node's count, MiB", super::MIB),
    ("underpin_tables_garbage_bytes", "garbage in the tables, MiB", super::MIB),
    ("underpin_tables_runs", "sorted runs", 1),
    ("underpin_write_pressure_percent", "write pressure, %", 1),
];

/// What one server showed.
#[derive(Default)]
struct Turn {
    writes: Writes,
    rate: f64,
    generator_percent: f64,
    written_bytes: u64,
    disk_bytes: u64,
    table_bytes: u64,
    /// The rows of the server's own metrics.
    metrics: Vec<(String, Option<f64>)>,
}

/// Measures both servers with `count` keys. Their order changes with each round.
pub fn measure(options: &Options, count: u64, round: usize, page: &mut Page) -> io::Result<()> {
    let first = round.is_multiple_of(2).then(|| kvrocks(options, count)).transpose()?;
    let ours = underpin(options, count)?;
    ours.report(&format!("Underpin, {count} keys"), count, page);
    let theirs = first.map_or_else(|| kvrocks(options, count), Ok)?;
    theirs.report(&format!("Kvrocks, {count} keys"), count, page);
    let ratio = |of: fn(&Turn) -> u64| of(&ours) as f64 / of(&theirs) as f64;
    for (name, value, required, aim) in [
        ("writes refused with `TRYAGAIN`", ours.writes.refused as f64, 0.0, None),
        ("the longest wait of a write, s", ours.writes.longest.as_secs_f64(), 1.0, Some(0.1)),
        ("bytes written until idle, over Kvrocks'", ratio(|it| it.written_bytes), 1.2, Some(0.7)),
        ("the data directory, over Kvrocks'", ratio(|it| it.disk_bytes), 1.1, Some(1.0)),
        ("the table files alone, over Kvrocks'", ratio(|it| it.table_bytes), 1.1, Some(1.0)),
    ] {
        page.goal(Goal { name: format!("{count} keys: {name}"), required, aim }, value);
    }
    Ok(())
}

fn underpin(options: &Options, count: u64) -> io::Result<Turn> {
    let node = Node::start();
    let gauges = || node.metrics(GAUGES.map(|it| it.0));
    let work = || write(options, node.address(), node.process(), count);
    let ((turn, keys), highest) = peaks(Duration::from_secs(1), gauges, work)?;
    let counters = WORK.iter().zip(node.metrics(WORK.map(|it| it.0)));
    let mut metrics = Vec::from_iter(counters.map(|(it, bytes)| (it.1.into(), bytes.map(mib))));
    for (when, values) in [("at the peak", highest), ("afterwards", gauges())] {
        metrics.extend(GAUGES.iter().zip(values).map(|((_, row, unit), value)| {
            (format!("{when}: {row}"), value.map(|it| it as f64 / *unit as f64))
        }));
    }
    let turn =
        Turn { disk_bytes: node.disk_bytes(), table_bytes: node.table_bytes(), metrics, ..turn };
    keys.check().map(|()| turn)
}

fn kvrocks(options: &Options, count: u64) -> io::Result<Turn> {
    let server = Kvrocks::start();
    let (turn, keys) = write(options, server.address, server.process.id(), count)?;
    let [disk_bytes, table_bytes] = ["", ".sst"].map(|suffix| disk_bytes(&server.data(), suffix));
    keys.check().map(|()| Turn { disk_bytes, table_bytes, ..turn })
}

/// Writes all keys, overwrites random ones, and waits until the server is idle.
fn write(options: &Options, at: SocketAddr, process: u32, count: u64) -> io::Result<(Turn, Keys)> {
    let keys = Keys::new(at, count);
    let (started, cpu_before) = (Instant::now(), machine::own_cpu_seconds());
    let writes = keys.load()?.and(keys.overwrite(all_writes(count) - count)?);
    let seconds = started.elapsed().as_secs_f64();
    let generator_percent = 100.0 * (machine::own_cpu_seconds() - cpu_before) / seconds;
    let rate = all_writes(count) as f64 / seconds;
    let written_bytes = until_idle(process, options.quiet())?;
    Ok((Turn { writes, rate, generator_percent, written_bytes, ..Turn::default() }, keys))
}

fn all_writes(keys: u64) -> u64 {
    keys * 5 / 2
}

impl Turn {
    fn report(&self, column: &str, count: u64, page: &mut Page) {
        let over = |bytes: u64, values: u64| bytes as f64 / (values * VALUE_BYTES) as f64;
        for (row, value) in [
            ("writes a second", self.rate),
            ("the generator's share of a core, %", self.generator_percent),
            ("writes refused with `TRYAGAIN`", self.writes.refused as f64),
            ("writes answered with `UNKNOWN`", self.writes.unknown as f64),
            ("the longest wait of a write, s", self.writes.longest.as_secs_f64()),
            ("the data directory afterwards, MiB", mib(self.disk_bytes)),
            ("the table files alone, MiB", mib(self.table_bytes)),
            ("the table files, over the live values", over(self.table_bytes, count)),
            ("bytes written, over the values sent", over(self.written_bytes, all_writes(count))),
            ("written until idle, MiB", mib(self.written_bytes)),
        ] {
            page.overwrites.add(row, column, Some(value));
        }
        self.metrics.iter().for_each(|(row, value)| page.overwrites.add(row, column, *value));
    }
}
