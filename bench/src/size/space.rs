//! Four situations in which tables can write or keep far more than their data.

use super::MIB;
use super::keys::{Keys, VALUE_BYTES, random_bytes};
use super::node::Node;
use super::options::{Options, Scenario};
use super::page::{Goal, mib};
use super::watch::{OFTEN, beside, peaks, until_idle};
use crate::sql::execute;
use mysql::prelude::Queryable;
use std::io::{self, Read};
use std::process::Stdio;
use std::thread;
use std::time::Duration;

/// A goal, and the value that was measured for it.
type Figure = io::Result<(Goal, f64)>;
type Measure = fn(&Options) -> Figure;

/// Each scenario with its function.
pub const SCENARIOS: [(Scenario, Measure); 4] = [
    (Scenario::Backup, slow_backup),
    (Scenario::Optimize, optimize_table),
    (Scenario::Drop, drop_table),
    (Scenario::Cache, cache),
];

/// About what a key with its value takes in a table.
const STORED_BYTES: u64 = VALUE_BYTES + 40;
/// A slow backup is read in so many pieces, [`OFTEN`], which would take ten minutes.
const BACKUP_PIECES: u64 = 12_000;
const AFTER_DROP: Duration = Duration::from_secs(45);

fn slow_backup(options: &Options) -> Figure {
    let (node, bytes) = (Node::start(), options.scaled(125 * MIB));
    let keys = Keys::new(node.address(), bytes / STORED_BYTES);
    keys.load()?;
    until_idle(node.process(), options.quiet())?;
    let before = node.table_bytes();
    let mut backup = node.start_backup(Stdio::piped())?;
    let mut pipe = backup.0.stdout.take().expect("the output is piped");
    let mut read = |most: u64| io::copy(&mut pipe.by_ref().take(most), &mut io::sink());
    // Once rows arrive, and not only a header, the backup has its snapshot.
    read(bytes / 100)?;
    let read_slowly = |is_over: &dyn Fn(Duration) -> bool| {
        while !is_over(OFTEN) {
            read(bytes / BACKUP_PIECES)?;
        }
        read(u64::MAX)
    };
    let overwritten = options.scaled(100 * MIB);
    let overwrite = || {
        keys.overwrite(overwritten / VALUE_BYTES)?;
        until_idle(node.process(), options.quiet())
    };
    let ((_, [peak]), rest) =
        beside(read_slowly, || peaks(OFTEN, || [node.table_bytes()], overwrite))?;
    backup.finish()?;
    if rest == 0 {
        return Err(io::Error::other("the backup ended before the node was idle"));
    }
    keys.check()?;
    let name = format!(
        "growth of {:.0} MiB of tables for {:.0} MiB of overwrites during a slow backup, MiB",
        mib(bytes),
        mib(overwritten),
    );
    Ok((Goal { name, required: 275.0, aim: None }, mib(peak.saturating_sub(before))))
}

fn optimize_table(options: &Options) -> Figure {
    let (node, bytes) = (Node::start(), options.scaled(195 * MIB));
    let mut conn = node.create_table()?;
    execute(&mut conn, "INSERT INTO t VALUES (1, 'one'), (2, 'two')")?;
    Keys::new(node.address(), bytes / VALUE_BYTES).load()?;
    let before = until_idle(node.process(), options.quiet())?;
    execute(&mut conn, "OPTIMIZE TABLE t")?;
    let written = until_idle(node.process(), options.quiet())? - before;
    let name = format!(
        "written for `OPTIMIZE TABLE` of two rows, beside {:.0} MiB of keys, MiB",
        mib(bytes)
    );
    Ok((Goal { name, required: 50.0, aim: None }, mib(written)))
}

fn drop_table(options: &Options) -> Figure {
    let (node, rows) = (Node::start(), options.scaled(1_600));
    let mut keys = Keys::new(node.address(), options.scaled(100_000));
    keys.value_bytes = 16;
    keys.load()?;
    let mut conn = node.create_table()?;
    // The binlog would keep a copy of the rows for a week.
    execute(&mut conn, "SET sql_log_bin = 0")?;
    let values = (0..rows).map(|id| (id, random_bytes(id, 100_000)));
    conn.exec_batch("INSERT INTO t VALUES (?, ?)", values).map_err(io::Error::other)?;
    until_idle(node.process(), options.quiet())?;
    let before = node.table_bytes();
    execute(&mut conn, "DROP TABLE t")?;
    thread::sleep(AFTER_DROP);
    let percent = 100.0 * node.table_bytes() as f64 / before as f64;
    keys.check()?;
    let name = format!(
        "tables 45 s after dropping {rows} rows of 100 KB, beside {} small keys, %",
        keys.count()
    );
    Ok((Goal { name, required: 50.0, aim: Some(10.0) }, percent))
}

fn cache(options: &Options) -> Figure {
    let (node, limit) = (Node::start(), options.scaled(128 * MIB));
    let mut keys = Keys::new(node.address(), 5 * limit / VALUE_BYTES);
    keys.connect()?.accepted(&["UNDERPIN.BUCKET", "LIMIT", "1", &limit.to_string(), "allkeys-lru"]);
    keys.database = "1";
    let fill = || keys.load_scattered().and_then(|_| until_idle(node.process(), options.quiet()));
    let (_, [peak]) = peaks(OFTEN, || [node.table_bytes()], fill)?;
    let name = format!("a cache's tables at their peak, over its limit of {:.0} MiB", mib(limit));
    Ok((Goal { name, required: 2.0, aim: Some(1.5) }, peak as f64 / limit as f64))
}
