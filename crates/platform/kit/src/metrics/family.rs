//! Writes Prometheus' text format.

use std::fmt::{Display, Write};

/// One metric on a page: its description, and then all of its samples.
#[derive(Debug)]
pub struct Family {
    name: String,
    text: String,
}

impl Family {
    /// A metric without samples. Its kind is `counter`, `gauge` or `histogram`.
    pub fn new(name: &str, kind: &str, help: &str) -> Family {
        Family { name: name.into(), text: format!("# HELP {name} {help}\n# TYPE {name} {kind}\n") }
    }

    /// Adds a sample. The values of its labels may be any text.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        self.line("", labels, value);
    }

    /// Adds a histogram. Each count is that of its own bucket alone, and the last bucket has no bound.
    pub fn histogram(
        &mut self,
        labels: &[(&str, &str)],
        bounds: impl IntoIterator<Item = impl ToString>,
        counts: impl IntoIterator<Item = u64>,
        sum: impl Display,
    ) {
        let bounds = bounds.into_iter().map(|bound| bound.to_string()).chain(["+Inf".into()]);
        let mut below = 0;
        for (bound, count) in bounds.zip(counts) {
            below += count;
            self.line("_bucket", &[labels, &[("le", &*bound)]].concat(), below);
        }
        self.line("_sum", labels, sum);
        self.line("_count", labels, below);
    }

    /// Its lines.
    pub fn text(&self) -> &str {
        &self.text
    }

    fn line(&mut self, suffix: &str, labels: &[(&str, &str)], value: impl Display) {
        self.text.extend([&self.name, suffix]);
        for (at, (label, value)) in labels.iter().enumerate() {
            let value = value.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n");
            self.text.extend([if at == 0 { "{" } else { "," }, label, "=\"", &value, "\""]);
        }
        let close = if labels.is_empty() { "" } else { "}" };
        writeln!(self.text, "{close} {value}").expect("a string takes any text");
    }
}
