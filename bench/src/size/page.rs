//! Collects the figures of all rounds, and prints them beside their goals.

use super::MIB;
use super::options::{Options, Scenario};
use crate::table::{Bounds, Goals, Table};
use std::io;

/// Upper bounds for a figure.
#[derive(Clone, Debug, PartialEq)]
pub struct Goal {
    /// What is measured, with its unit.
    pub name: String,
    /// The bound that must hold.
    pub required: f64,
    /// A lower one that we would like to reach.
    pub aim: Option<f64>,
}

/// Everything that was measured.
#[derive(Default)]
pub struct Page {
    /// The overwrites, with a column for each server and size.
    pub overwrites: Table,
    /// The same for the SQL table.
    pub rows: Table,
    /// The costs of backups and archives.
    pub backups: Table,
    /// The long run.
    pub long: Table,
    /// The cluster, with a column for each phase.
    pub cluster: Table,
    goals: Goals,
    failures: Vec<String>,
}

impl Page {
    /// Adds one round's value for a goal.
    pub fn goal(&mut self, Goal { name, required, aim }: Goal, value: f64) {
        self.goals.add(&name, Bounds::at_most(Some(required), aim), value);
    }

    /// Remembers that a scenario has failed, if it has.
    pub fn note_failure(&mut self, scenario: Scenario, done: io::Result<()>) {
        self.failures.extend(done.err().map(|it| format!("`{}` failed: {it}", scenario.name())));
    }

    /// Fails if a scenario has failed. A missed goal is no failure.
    pub fn outcome(&self) -> io::Result<()> {
        match self.failures.is_empty() {
            true => Ok(()),
            false => Err(io::Error::other(self.failures.join("\n"))),
        }
    }

    /// The page in Markdown.
    pub fn text(&self, options: &Options) -> String {
        let mut text = format!(
            "# Tables as the data grows\n\nOne node has default settings and 1 GiB of \
             `storage.memory_bytes`. Values are 1 KiB of random bytes. Kvrocks runs without syncs, \
             compression or an archive of its log. MySQL 8.4 has a buffer pool of 1 GiB, and writes its \
             binlog, as Underpin does. A row has 200 bytes and an index on a random number, and an \
             `INSERT` has 1,000 rows. A server is idle after {} s in which it wrote at most 256 KiB a \
             second.\n\n",
            options.timed.seconds
        );
        text.extend(self.failures.iter().map(|failure| format!("**{failure}**\n\n")));
        let tables = [
            ("Goals", self.goals.text()),
            ("Overwrites", self.overwrites.text()),
            ("A SQL table", self.rows.text()),
            ("Backups and archives", self.backups.text()),
            ("The long run", self.long.text()),
            ("A cluster whose replicas move", self.cluster.text()),
        ];
        for (title, table) in tables {
            text.extend(table.map(|table| format!("## {title}\n\n{table}\n")));
        }
        text
    }
}

/// Bytes in MiB.
pub fn mib(bytes: u64) -> f64 {
    bytes as f64 / MIB as f64
}
