//! Collects the figures of all rounds, and prints them beside their goals.

use super::MIB;
use super::options::{Options, Scenario};
use crate::spread::Spread;
use std::fmt::Write;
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
    goals: Vec<(Goal, f64)>,
    failures: Vec<String>,
}

impl Page {
    /// Adds one round's value for a goal.
    pub fn goal(&mut self, goal: Goal, value: f64) {
        self.goals.push((goal, value));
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
            ("Goals", self.goals_text()),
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

    fn goals_text(&self) -> Option<String> {
        let mut text = header(&["measured", "required", "aim", "verdict"]);
        for goal in distinct(self.goals.iter().map(|(goal, _)| goal)) {
            let spread = Spread::of(self.goals.iter().filter(|it| it.0 == *goal).map(|it| it.1))?;
            let verdict = match spread.median {
                value if !value.is_finite() => "too little data",
                value if goal.aim.is_some_and(|aim| value <= aim) => "aim met",
                value if value <= goal.required => "met",
                _ => "**missed**",
            };
            let (Goal { name, required, aim }, measured) = (goal, cell(Some(spread)));
            let aim = aim.map(|it| it.to_string()).unwrap_or_default();
            let _ = writeln!(text, "| {name} | {measured} | {required} | {aim} | {verdict} |");
        }
        (!self.goals.is_empty()).then_some(text)
    }
}

/// Values by row and column, which appear in the order of their first use.
#[derive(Default)]
pub struct Table(Vec<(String, String, Option<f64>)>);

impl Table {
    /// Adds one round's value. A cell without any is printed as a dash.
    pub fn add(&mut self, row: &str, column: &str, value: Option<f64>) {
        self.0.push((row.into(), column.into(), value));
    }

    fn text(&self) -> Option<String> {
        let columns = distinct(self.0.iter().map(|it| it.1.as_str()));
        let mut text = header(&columns);
        for row in distinct(self.0.iter().map(|it| it.0.as_str())) {
            let cells = columns.iter().map(|column| {
                let rounds = self.0.iter().filter(|it| it.0 == row && it.1 == *column);
                cell(Spread::of(rounds.filter_map(|it| it.2)))
            });
            let _ = writeln!(text, "| {row} | {} |", Vec::from_iter(cells).join(" | "));
        }
        (!self.0.is_empty()).then_some(text)
    }
}

/// Bytes in MiB.
pub fn mib(bytes: u64) -> f64 {
    bytes as f64 / MIB as f64
}

fn header(columns: &[&str]) -> String {
    format!("| | {} |\n|{}\n", columns.join(" | "), " --- |".repeat(columns.len() + 1))
}

fn cell(spread: Option<Spread>) -> String {
    let Some(spread) = spread else { return "–".into() };
    let is_whole = [spread.low, spread.median, spread.high].iter().all(|it| it.fract() == 0.0);
    let digits = if is_whole || spread.median >= 100.0 { 0 } else { 2 };
    match spread.low == spread.high {
        true => format!("{:.digits$}", spread.median),
        false => format!("{spread:.digits$}"),
    }
}

fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut found = Vec::new();
    for item in items {
        if !found.contains(&item) {
            found.push(item);
        }
    }
    found
}
