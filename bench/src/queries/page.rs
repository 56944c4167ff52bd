//! The tables of results, and which aims hold.

use super::server::Cost;
use crate::options::Queries as Options;
use std::fmt::Write as _;

const TIME_RATIO_MAX: f64 = 3.0;
const ROWS_RATIO_MAX: f64 = 10.0;

/// One query on both servers.
pub struct Outcome {
    /// What it is called.
    pub name: String,
    /// The costs on Underpin and on MySQL, or why there are none.
    pub costs: Result<[Cost; 2], String>,
}

impl Outcome {
    /// Its row of a table.
    pub fn row(&self) -> String {
        let (name, [ours, mysql]) = match &self.costs {
            Ok(costs) => (&self.name, costs),
            Err(reason) => return format!("| `{}` | {reason} | | | | | |", self.name),
        };
        format!(
            "| `{name}` | {:.2} | {:.2} | {:.2} | {} | {} | {:.1} |",
            ours.seconds * 1e3,
            mysql.seconds * 1e3,
            time_ratio(ours, mysql),
            ours.rows,
            mysql.rows,
            rows_ratio(ours, mysql)
        )
    }
}

/// The whole page, with a table for each part.
pub fn page(options: &Options, parts: &[(&str, Vec<Outcome>)]) -> String {
    let mut page = format!(
        "# SQL queries\n\nUnderpin on {} node(s) beside MySQL 8.4, on generated data of size {}. \
         Both have analyzed the tables, and have run each query once before. Times are the \
         servers' processor time. Rows are `Innodb_rows_read`, and for MySQL also the index \
         entries that a pushed condition rejects.\n",
        options.nodes, options.size
    );
    for (title, outcomes) in parts.iter().filter(|(_, outcomes)| !outcomes.is_empty()) {
        let head = "| query | ms | MySQL's | ratio | rows read | MySQL's | ratio |";
        let _ = writeln!(page, "\n## {title}\n\n{head}\n|{}", " --- |".repeat(7));
        page.extend(outcomes.iter().map(|outcome| outcome.row() + "\n"));
        let _ = writeln!(page, "\n{}.", totals(&Vec::from_iter(outcomes)).1);
    }
    page + &aims(&Vec::from_iter(parts.iter().flat_map(|(_, outcomes)| outcomes)))
}

fn aims(outcomes: &[&Outcome]) -> String {
    // A query that has failed misses every aim.
    let missed_by = |misses: fn(&Cost, &Cost) -> bool| {
        let missing = outcomes.iter().filter(|outcome| match &outcome.costs {
            Ok([ours, mysql]) => misses(ours, mysql),
            Err(_) => true,
        });
        match Vec::from_iter(missing.map(|outcome| format!("`{}`", outcome.name))) {
            names if names.is_empty() => "holds".to_owned(),
            names => format!("missed by {}: {}", names.len(), names.join(", ")),
        }
    };
    let (is_below, totals) = totals(outcomes);
    format!(
        "\n## Aims\n\n| aim | result |\n| --- | --- |\n\
         | Every query gets MySQL's answer | {} |\n\
         | The total time is below MySQL's | {}. {totals} |\n\
         | No query takes over {TIME_RATIO_MAX} times MySQL's time | {} |\n\
         | No query reads over {ROWS_RATIO_MAX} times MySQL's rows | {} |\n\n",
        missed_by(|_, _| false),
        if is_below { "holds" } else { "missed" },
        missed_by(|ours, mysql| time_ratio(ours, mysql) > TIME_RATIO_MAX),
        missed_by(|ours, mysql| rows_ratio(ours, mysql) > ROWS_RATIO_MAX),
    )
}

/// Whether all queries have finished in less time than MySQL's, and a sentence with the sums.
fn totals(outcomes: &[&Outcome]) -> (bool, String) {
    let costs = Vec::from_iter(outcomes.iter().filter_map(|outcome| outcome.costs.as_ref().ok()));
    let [ours, mysql] = [0, 1].map(|who| costs.iter().map(|it| it[who].seconds).sum::<f64>());
    let text = format!(
        "{} of {} queries have finished with MySQL's answer, in {ours:.2} s against MySQL's \
         {mysql:.2} s ({:.2} times)",
        costs.len(),
        outcomes.len(),
        ours / mysql
    );
    (costs.len() == outcomes.len() && ours < mysql, text)
}

fn time_ratio(ours: &Cost, mysql: &Cost) -> f64 {
    ours.seconds / mysql.seconds
}

fn rows_ratio(ours: &Cost, mysql: &Cost) -> f64 {
    ours.rows as f64 / mysql.rows.max(1) as f64
}
