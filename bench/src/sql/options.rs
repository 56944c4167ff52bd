//! What the SQL benchmarks measure, as their command lines say.

use super::large::Kind;
use super::subject::{CACHES, Caches};
use super::workloads::Workload;
use crate::options::{Timed, list, number, numbers, pairs};

/// InnoDB rounds the size of its buffer pool up to this.
const POOL_STEP_MIB: usize = 128;

/// The options of `sql`.
#[derive(Clone, Debug)]
pub struct Sysbench {
    /// The length of a turn, and where the results go.
    pub timed: Timed,
    /// The rows of the table.
    pub rows: usize,
    /// The shards that hold them.
    pub shards: usize,
    /// The clients of each subject.
    pub connections: usize,
    /// Those of Underpin.
    pub nodes: usize,
    /// The lines of the table.
    pub only: Vec<Workload>,
    /// Whether Galera runs too.
    pub has_galera: bool,
    /// Those of each server.
    pub caches: Caches,
}

impl Sysbench {
    /// Reads the words after `sql`.
    pub fn parse(words: &[String]) -> Result<Sysbench, String> {
        let timed = Timed::new("sql", 10, 3);
        let mut found = Sysbench {
            timed,
            rows: 100_000,
            shards: 16,
            connections: 32,
            nodes: 3,
            only: Workload::ALL.into(),
            has_galera: true,
            caches: CACHES,
        };
        for (flag, value) in pairs(words)? {
            match flag {
                "--rows" => found.rows = number(flag, value)?,
                "--nodes" => found.nodes = number(flag, value)?,
                "--shards" => found.shards = number(flag, value)?,
                "--cache" => found.caches.mib = number(flag, value)?,
                "--row-cache" => found.caches.rows_mib = Some(number(flag, value)?),
                "--only" => found.only = list(flag, value, Workload::named)?,
                "--galera" if matches!(value, "yes" | "no") => found.has_galera = value == "yes",
                "--galera" => return Err(format!("{flag} {value}: expected yes or no")),
                "--connections" => found.connections = number(flag, value)?,
                _ => found.timed.take(flag, value)?,
            }
        }
        let Caches { mib, rows_mib } = found.caches;
        if let Some(rows_mib) = rows_mib.filter(|it| *it >= mib) {
            return Err(format!("--row-cache {rows_mib}: expected less than the {mib} of --cache"));
        }
        if !mib.is_multiple_of(POOL_STEP_MIB) {
            return Err(format!("--cache {mib}: InnoDB needs a multiple of {POOL_STEP_MIB} MiB"));
        }
        match found.shards <= found.rows {
            true => Ok(found),
            false => Err(format!("--shards {}: each shard needs a row", found.shards)),
        }
    }
}

/// The options of `sql-orders`.
#[derive(Clone, Debug)]
pub struct Orders {
    /// The length of a turn, and where the results go.
    pub timed: Timed,
    /// How many warehouses there are.
    pub warehouses: usize,
    /// The items, customers and orders of a warehouse, in percent of TPC-C's.
    pub size: usize,
    /// The clients of each subject.
    pub connections: usize,
}

impl Orders {
    /// Reads the words after `sql-orders`.
    pub fn parse(words: &[String]) -> Result<Orders, String> {
        let timed = Timed::new("sql-orders", 15, 2);
        let mut found = Orders { timed, warehouses: 4, size: 10, connections: 12 };
        for (flag, value) in pairs(words)? {
            match flag {
                "--warehouses" => found.warehouses = number(flag, value)?,
                "--size" => found.size = number(flag, value)?,
                "--connections" => found.connections = number(flag, value)?,
                _ => found.timed.take(flag, value)?,
            }
        }
        Ok(found)
    }
}

/// The options of `sql-large`.
#[derive(Clone, Debug)]
pub struct Large {
    /// How long small commits run alone, and where the results go.
    pub timed: Timed,
    /// The statements that are measured.
    pub only: Vec<Kind>,
    /// The numbers of rows that each is run on.
    pub rows: Vec<usize>,
}

impl Large {
    /// Reads the words after `sql-large`.
    pub fn parse(words: &[String]) -> Result<Large, String> {
        let mut found = Large {
            timed: Timed::new("sql-large", 5, 1),
            only: Kind::ALL.into(),
            rows: vec![20_000, 1_000_000],
        };
        let kind = |name: &str| Kind::ALL.into_iter().find(|kind| kind.name() == name);
        for (flag, value) in pairs(words)? {
            match flag {
                "--only" => found.only = list(flag, value, kind)?,
                "--rows" => found.rows = numbers(flag, value)?,
                _ => found.timed.take(flag, value)?,
            }
        }
        Ok(found)
    }
}

/// The options of `sql-scale`.
#[derive(Clone, Debug)]
pub struct Scale {
    /// The measured time of each cluster, and where the results go.
    pub timed: Timed,
    /// The sizes of the clusters.
    pub nodes: Vec<usize>,
    /// The commits a second in each cluster.
    pub rate: usize,
    /// The seconds of load that are not measured.
    pub warmup: usize,
}

impl Scale {
    /// Reads the words after `sql-scale`.
    pub fn parse(words: &[String]) -> Result<Scale, String> {
        let timed = Timed::new("sql-scale", 15, 1);
        let mut found = Scale { timed, nodes: vec![3, 5, 9], rate: 200, warmup: 20 };
        for (flag, value) in pairs(words)? {
            match flag {
                "--nodes" => found.nodes = numbers(flag, value)?,
                "--rate" => found.rate = number(flag, value)?,
                "--warmup" => found.warmup = number(flag, value)?,
                _ => found.timed.take(flag, value)?,
            }
        }
        match found.nodes.iter().find(|count| !(3..=32).contains(*count)) {
            None => Ok(found),
            Some(count) => Err(format!("--nodes {count}: a number from 3 to 32 is needed")),
        }
    }
}
