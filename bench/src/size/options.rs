//! What the benchmark of sizes measures, as its command line says.

use crate::options::{Timed, list, number, numbers, pairs};
use std::time::Duration;

/// A part of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    Overwrites,
    Rows,
    Backup,
    Optimize,
    Drop,
    Cache,
    Backups,
    Long,
    Cluster,
}

impl Scenario {
    const ALL: [Scenario; 9] = [
        Self::Overwrites,
        Self::Rows,
        Self::Backup,
        Self::Optimize,
        Self::Drop,
        Self::Cache,
        Self::Backups,
        Self::Long,
        Self::Cluster,
    ];

    /// Whether it takes so much time and space that it runs only if it is named.
    fn needs_request(self) -> bool {
        matches!(self, Self::Long | Self::Cluster)
    }

    /// Its name in `--only`.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// The options of `size`.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seconds after which a server counts as idle, and where the results go.
    pub timed: Timed,
    /// The numbers of keys that are overwritten.
    pub keys: Vec<usize>,
    /// The numbers of rows that are loaded and dropped.
    pub rows: Vec<usize>,
    /// The data of the scenarios that count bytes, in percent of their usual size.
    pub size: usize,
    /// The data of the long run.
    pub megabytes: usize,
    only: Vec<Scenario>,
}

impl Options {
    /// Reads the words after `size`.
    pub fn parse(words: &[String]) -> Result<Options, String> {
        let mut found = Options {
            // The merges of an idle node begin after 10 s.
            timed: Timed::new("size", 15, 1),
            keys: vec![400_000, 4_000_000],
            rows: vec![500_000, 5_000_000],
            size: 100,
            megabytes: 20_000,
            only: Scenario::ALL.into_iter().filter(|it| !it.needs_request()).collect(),
        };
        let scenario = |name: &str| Scenario::ALL.into_iter().find(|it| it.name() == name);
        for (flag, value) in pairs(words)? {
            match flag {
                "--only" => found.only = list(flag, value, scenario)?,
                "--keys" => found.keys = numbers(flag, value)?,
                "--rows" => found.rows = numbers(flag, value)?,
                "--size" => found.size = number(flag, value)?,
                "--megabytes" => found.megabytes = number(flag, value)?,
                _ => found.timed.take(flag, value)?,
            }
        }
        match found.keys.iter().find(|count| **count < 100) {
            None => Ok(found),
            Some(count) => Err(format!("--keys {count}: a number from 100 up is needed")),
        }
    }

    /// Whether a scenario was asked for.
    pub fn has(&self, scenario: Scenario) -> bool {
        self.only.contains(&scenario)
    }

    /// A server is idle when it has written next to nothing for this long.
    pub fn quiet(&self) -> Duration {
        Duration::from_secs(self.timed.seconds as u64)
    }

    /// An amount, scaled by `--size`.
    pub fn scaled(&self, amount: u64) -> u64 {
        amount * self.size as u64 / 100
    }
}
