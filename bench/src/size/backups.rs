//! What a backup and an archive cost for each GB of a table, and how the archive keeps up with its load.

use super::Options;
use super::keys::random_bytes;
use super::node::Node;
use super::page::{Goal, Page};
use super::watch::{disk_bytes, until_idle};
use crate::machine;
use crate::sql::execute;
use mysql::prelude::Queryable;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, thread};
use underpin_e2e::place;

/// The usual sizes of the table.
const BYTES: [u64; 2] = [500_000_000, 5_000_000_000];
const ROW_BYTES: u64 = 4_000;
const ROWS_AT_ONCE: u64 = 250;
const POINT_WAIT_MAX: Duration = Duration::from_secs(900);
/// Each command with its words before and after the place to which it writes.
const COMMANDS: [(&str, &[&str], &[&str]); 2] =
    [("a backup", &["backup"], &[]), ("an archive's base", &["archive", "run"], &["--once"])];

/// What a command has cost for each GB of the table.
#[derive(Clone, Copy)]
struct Cost {
    /// Of the node and the command together.
    cpu_seconds: f64,
    output_gb: f64,
}

/// Measures both sizes.
pub fn measure(options: &Options, page: &mut Page) -> io::Result<()> {
    let [small, large] = BYTES.map(|bytes| options.scaled(bytes));
    let (small, large) = (measure_size(options, small, page)?, measure_size(options, large, page)?);
    for ((what, ..), (small, large)) in COMMANDS.iter().zip(small.into_iter().zip(large)) {
        for (cost, ratio) in [
            ("processor time", large.cpu_seconds / small.cpu_seconds),
            ("bytes", large.output_gb / small.output_gb),
        ] {
            let name =
                format!("{what}: {cost} for each GB, the large table's over the small one's");
            page.goal(Goal { name, required: 1.0, aim: None }, (ratio * 100.0).round() / 100.0);
        }
    }
    Ok(())
}

fn measure_size(options: &Options, bytes: u64, page: &mut Page) -> io::Result<Vec<Cost>> {
    let (node, gb) = (Node::start(), bytes as f64 / 1e9);
    let (column, folder) = (format!("{gb} GB"), node.servers.home(0).join("copies"));
    fs::create_dir(&folder)?;
    let gap = load_with_archiver(&node, &folder.join("archive"), bytes / ROW_BYTES)?.as_secs_f64();
    let name = format!("the longest time between two points while a table grows to {column}, s");
    page.goal(Goal { name, required: 300.0, aim: Some(60.0) }, gap);
    let written = disk_bytes(&folder, "") as f64 / bytes as f64;
    page.backups.add("the archive of the load: GB written for each GB", &column, Some(written));
    until_idle(node.process(), options.quiet())?;
    let mut costs = Vec::new();
    for (what, before, after) in COMMANDS {
        fs::remove_dir_all(&folder).and_then(|()| fs::create_dir(&folder))?;
        let cpu = || [machine::cpu_seconds(&[node.process()]), machine::children_cpu_seconds()];
        let cpu_before = cpu();
        let output = command(&node, before, &folder.join("copy")).args(after).output()?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(format!("{what} failed: {}", said.trim())));
        }
        let [of_node, own] = [0, 1].map(|at| (cpu()[at] - cpu_before[at]) / gb);
        let output_gb = disk_bytes(&folder, "") as f64 / bytes as f64;
        for (row, value) in [
            ("the node's processor time, s", of_node),
            ("the command's processor time, s", own),
            ("written, GB", output_gb),
        ] {
            page.backups.add(&format!("{what}, for each GB: {row}"), &column, Some(value));
        }
        costs.push(Cost { cpu_seconds: of_node + own, output_gb });
    }
    Ok(costs)
}

/// Returns the longest time between two points, from before the load until one has all rows.
fn load_with_archiver(node: &Node, archive: &Path, rows: u64) -> io::Result<Duration> {
    let mut conn = node.create_table()?;
    // The binlog would be a second copy of the rows.
    execute(&mut conn, "SET sql_log_bin = 0")?;
    let mut archiver =
        command(node, &["archive", "run"], archive).stdout(Stdio::piped()).spawn()?;
    let lines = BufReader::new(archiver.stdout.take().expect("it is piped")).lines();
    let (published, points) = mpsc::channel();
    // Each line of its output is a point.
    thread::spawn(move || {
        lines.map_while(Result::ok).try_for_each(|_| published.send(Instant::now()))
    });
    let next_point = || points.recv_timeout(POINT_WAIT_MAX).map_err(io::Error::other);
    let mut load = || {
        let (mut last, mut longest) = (next_point()?, Duration::ZERO);
        for first in (0..rows).step_by(ROWS_AT_ONCE as usize) {
            let ids = first..rows.min(first + ROWS_AT_ONCE);
            let marks = vec!["(?, ?)"; ids.clone().count()].join(",");
            let row = |id| [mysql::Value::from(id), random_bytes(id, ROW_BYTES).into()];
            let values = ids.flat_map(row);
            conn.exec_drop(format!("INSERT INTO t VALUES {marks}"), Vec::from_iter(values))
                .map_err(io::Error::other)?;
        }
        let ended = Instant::now();
        while last < ended {
            let point = next_point()?;
            (last, longest) = (point, longest.max(point - last));
        }
        // That point may have been taken before the end. With a change, one more follows it.
        execute(&mut conn, "UPDATE t SET body = '' WHERE id = 0")?;
        Ok(longest.max(next_point()? - last))
    };
    let longest = load();
    archiver.kill().and_then(|()| archiver.wait())?;
    longest
}

fn command(node: &Node, words: &[&str], target: &Path) -> Command {
    let mut command = Command::new(place::underpin());
    command.args(words).arg(target).args(["--endpoint", &node.address().to_string()]);
    command
}
