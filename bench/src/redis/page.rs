//! The tables.

use super::Subject::{self, Redis, ThreeNodes, Underpin, Valkey};
use super::{CONNECTIONS, Figures, ON_THREE_NODES, PIPELINES, Row};
use crate::spread::Spread;
use serde_json::json;
use std::fmt::Write;

const HEAD: &str = "# Redis commands

Every server syncs a write before it acknowledges it: Underpin with its default settings, and Redis \
and Valkey with `appendfsync always`. Values have 100 bytes, and there are 100,000 keys or members. \
Once a set has them all, a SADD finds its member and writes nothing, which is true of most SADDs. \
Cells show the median of the rounds, and ratios also the lowest and highest.";

/// What is said when Valkey cannot be installed.
pub const WITHOUT_VALKEY: &str =
    "Valkey is not measured, because micromamba, which installs it, was not found.";
/// A cell of a server that was not measured.
const NOT_MEASURED: &str = "–";

struct Page<'a> {
    text: String,
    figures: &'a Figures,
}

impl Page<'_> {
    fn table(&mut self, title: &str, columns: &[&str]) {
        let (names, rule) = (columns.join(" | "), " --- |".repeat(columns.len() + 1));
        let _ = write!(self.text, "\n\n## {title}\n\n| | {names} |\n|{rule}");
    }

    fn line(&mut self, name: &str, cells: &[String]) {
        let _ = write!(self.text, "\n| {name} | {} |", cells.join(" | "));
    }

    fn medians<const N: usize>(&self, row: Row, of: [Subject; N], digits: usize) -> Vec<String> {
        let spread = |subject| Spread::of(self.figures.get(&(row, subject))?.iter().copied());
        let cell = |spread: Spread| format!("{:.digits$}", spread.median);
        of.map(|subject| spread(subject).map_or(NOT_MEASURED.into(), cell)).into()
    }

    fn ratio(&self, row: Row, ours: Subject, theirs: Subject) -> Option<Spread> {
        let rounds = self.figures[&(row, ours)].iter().zip(self.figures.get(&(row, theirs))?);
        Spread::of(rounds.map(|(ours, theirs)| ours / theirs))
    }

    fn ratios(&self, row: Row, ours: Subject) -> Vec<String> {
        let cell = |ratio: Spread| format!("{ratio:.2}");
        [Redis, Valkey]
            .map(|peer| self.ratio(row, ours, peer).map_or(NOT_MEASURED.into(), cell))
            .into()
    }
}

/// Rates with their ratios for each command, latencies, and the large sorted set.
pub fn write(cases: &[&'static str], figures: &Figures) -> String {
    let (mut page, single) = (Page { text: HEAD.into(), figures }, [Underpin, Redis, Valkey]);
    let rates = ["Underpin, a second", "Redis", "Valkey", "ratio to Redis", "ratio to Valkey"];
    for pipeline in PIPELINES {
        let title = format!("{CONNECTIONS} connections, {pipeline} in flight on each");
        page.table(&title, &[&rates[..], &["Underpin, CPU µs", "Redis", "Valkey"]].concat());
        for case in cases {
            let (rate, cpu) = (Row::Rate(case, pipeline), Row::Cpu(case, pipeline));
            let cells = [page.medians(rate, single, 0), page.ratios(rate, Underpin)].concat();
            page.line(case, &[cells, page.medians(cpu, single, 1)].concat());
        }
    }
    let [redis, valkey] = [Redis, Valkey].map(|peer| {
        let rows = cases.iter().flat_map(|case| PIPELINES.map(|it| Row::Rate(case, it)));
        let log = |row| Some(page.ratio(row, Underpin, peer)?.median.ln());
        let logs: Vec<f64> = rows.map(log).collect::<Option<_>>()?;
        Some((logs.iter().sum::<f64>() / logs.len() as f64).exp())
    });
    let redis = redis.expect("Redis is always measured");
    let valkey =
        valkey.map_or(format!(". {WITHOUT_VALKEY}"), |it| format!(" and {it:.2} of Valkey."));
    let _ =
        write!(page.text, "\n\nThe geometric mean of both tables is {redis:.2} of Redis{valkey}");
    page.table("The leader of three nodes", &[&rates[..], &["three nodes, CPU µs"]].concat());
    for case in cases.iter().filter(|case| ON_THREE_NODES.contains(case)) {
        for pipeline in PIPELINES {
            let (rate, cpu) = (Row::Rate(case, pipeline), Row::Cpu(case, pipeline));
            let rates = page.medians(rate, [ThreeNodes, Redis, Valkey], 0);
            let cells = [rates, page.ratios(rate, ThreeNodes), page.medians(cpu, [ThreeNodes], 1)];
            page.line(&format!("{case}, {pipeline} in flight"), &cells.concat());
        }
    }
    let latencies = ["Underpin, p50 ms", "Redis", "Valkey", "Underpin, p99 ms", "Redis", "Valkey"];
    page.table("One client", &latencies);
    for case in cases {
        let cells = [50, 99].map(|percent| page.medians(Row::Latency(case, percent), single, 2));
        page.line(case, &cells.concat());
    }
    page.table("A large sorted set, one client", &[&["Underpin"], &rates[1..]].concat());
    for (row, subject) in figures.keys() {
        if let (Row::Large(fact), Underpin) = (row, subject) {
            let cells = [page.medians(*row, single, 2), page.ratios(*row, Underpin)];
            page.line(&fact.name(), &cells.concat());
        }
    }
    page.text + "\n\n"
}

/// The same as raw data, a line for each figure.
pub fn raw(figures: &Figures) -> String {
    let line = |((row, subject), rounds): (&(Row, Subject), &Vec<f64>)| {
        let (figure, subject) = (format!("{row:?}"), format!("{subject:?}"));
        format!("{}\n", json!({ "figure": figure, "subject": subject, "rounds": rounds }))
    };
    figures.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::super::large::Fact;
    use super::*;

    #[test]
    fn ratios_are_of_a_round() {
        let of = |pipeline| [Row::Rate("SPOP", pipeline), Row::Cpu("SPOP", pipeline)];
        let others = [50, 99].map(|percent| Row::Latency("SPOP", percent));
        let rows = PIPELINES.into_iter().flat_map(of).chain(others);
        let rounds = [(Underpin, [10.0, 30.0]), (Redis, [20.0, 40.0]), (Valkey, [5.0, 15.0])];
        let mut figures: Figures = (rows.chain([Row::Large(Fact::Took("ZRANK", 50))]))
            .flat_map(|row| rounds.map(|(subject, rounds)| ((row, subject), rounds.into())))
            .collect();
        let page = write(&["SPOP"], &figures);
        let line = "| SPOP | 20 | 30 | 10 | 0.62 [0.50–0.75] | 2.00 [2.00–2.00] | 20.0 |";
        assert!(page.contains(line), "{page}");
        assert!(page.contains(" of Redis and 2.00 of Valkey"), "{page}");
        assert!(page.contains("| ZRANK, p50, ms | 20.00 | 30.00 | 10.00 | 0.62 "), "{page}");

        figures.retain(|(_, subject), _| *subject != Valkey);
        let page = write(&["SPOP"], &figures);
        assert!(page.contains("| SPOP | 20 | 30 | – | 0.62 [0.50–0.75] | – | 20.0 |"), "{page}");
        assert!(page.contains(&format!(" of Redis. {WITHOUT_VALKEY}")), "{page}");
    }
}
