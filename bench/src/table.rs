//! Tables in Markdown that collect a value in each round, and show the medians.

use crate::spread::Spread;
use std::fmt::Write;

/// The bounds of a figure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bounds {
    required: Option<f64>,
    aim: Option<f64>,
    are_upper: bool,
}

impl Bounds {
    /// An upper bound that must hold, and a lower one that we would like to reach.
    pub const fn at_most(required: Option<f64>, aim: Option<f64>) -> Bounds {
        Bounds { required, aim, are_upper: true }
    }

    /// The same for a figure that should be high.
    pub const fn at_least(required: Option<f64>, aim: Option<f64>) -> Bounds {
        Bounds { required, aim, are_upper: false }
    }

    fn verdict(self, value: f64) -> &'static str {
        let holds = |bound| if self.are_upper { value <= bound } else { value >= bound };
        match self.required {
            _ if !value.is_finite() => "too little data",
            _ if self.aim.is_some_and(holds) => "aim met",
            None => "aim missed",
            Some(required) if holds(required) => "met",
            Some(_) => "**missed**",
        }
    }
}

/// Figures beside their bounds, in the order of their first use.
#[derive(Default)]
pub struct Goals(Vec<(String, Bounds, f64)>);

impl Goals {
    /// Adds one round's value.
    pub fn add(&mut self, name: &str, bounds: Bounds, value: f64) {
        self.0.push((name.into(), bounds, value));
    }

    /// The table, unless it is empty.
    pub fn text(&self) -> Option<String> {
        let mut text = header(&["measured", "required", "aim", "verdict"]);
        for (name, bounds) in distinct(self.0.iter().map(|(name, bounds, _)| (name, bounds))) {
            let spread = Spread::of(self.0.iter().filter(|it| it.0 == *name).map(|it| it.2))?;
            let (measured, verdict) = (cell(Some(spread)), bounds.verdict(spread.median));
            let [required, aim] =
                [bounds.required, bounds.aim].map(|it| it.map_or_default(|it| it.to_string()));
            let _ = writeln!(text, "| {name} | {measured} | {required} | {aim} | {verdict} |");
        }
        (!self.0.is_empty()).then_some(text)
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

    /// The table, unless it is empty.
    pub fn text(&self) -> Option<String> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_follows_the_direction_of_its_bounds() {
        let verdicts = |bounds: Bounds| [1.0, 3.0, 5.0].map(|value| bounds.verdict(value));
        let (low, high) = (Some(2.0), Some(4.0));
        assert_eq!(verdicts(Bounds::at_most(high, low)), ["aim met", "met", "**missed**"]);
        assert_eq!(verdicts(Bounds::at_least(low, high)), ["**missed**", "met", "aim met"]);
        assert_eq!(verdicts(Bounds::at_most(None, low)), ["aim met", "aim missed", "aim missed"]);
    }
}
