//! What the source's accounts lack here, in the words of a report and of a refused switchover.

use sql_types::Error;

/// What an account of the source lacks here.
#[derive(Default)]
pub struct Gap {
    /// Its quoted name.
    pub account: String,
    /// Whether programs or views run as it.
    pub is_definer: bool,
    /// A clause that names it and says what it is needed for.
    pub purpose: String,
    /// Whether it is missing, and `COPY ACCOUNTS FROM REPLICATION SOURCE` creates it.
    pub needs_copy: bool,
    /// What else is wrong.
    pub obstacles: Vec<String>,
    /// The statements that remove those obstacles.
    pub statements: Vec<String>,
}

impl Gap {
    /// What a copy of the accounts does not settle, with the statements that do.
    pub fn remedy(&self) -> Option<String> {
        let (obstacles, statements) = (self.obstacles.join("; "), self.statements.join("; "));
        (!statements.is_empty())
            .then(|| format!("{obstacles}. Before a switchover, run here: {statements};"))
    }

    /// Its text in a report.
    pub(crate) fn effect(&self) -> String {
        let copy = self.needs_copy.then(|| "--accounts copies it".to_owned());
        Vec::from_iter([self.purpose.clone()].into_iter().chain(copy).chain(self.remedy()))
            .join("; ")
    }
}

/// The error of a switchover. All of its lines but the first are a script that closes the gaps.
pub(super) fn refusal(gaps: &[Gap]) -> Error {
    // A name may have a line break, which would end the comment.
    let comment = |text: String| format!("-- {}", text.replace(char::is_control, " "));
    let copied = gaps.iter().filter(|it| it.needs_copy);
    let mut lines = Vec::from_iter(copied.map(|it| comment(it.purpose.clone())));
    if !lines.is_empty() {
        lines.push("COPY ACCOUNTS FROM REPLICATION SOURCE;".into());
    }
    for gap in gaps.iter().filter(|it| !it.statements.is_empty()) {
        lines.push(comment(format!("{}; {}", gap.purpose, gap.obstacles.join("; "))));
        lines.extend(gap.statements.iter().map(|statement| format!("{statement};")));
    }
    // MySQL's protocol carries only the first 512 bytes.
    let message = format!(
        "Nothing was changed, because accounts are missing here or lack privileges. To do \
             without one that is no definer, lock it on the source, or create it here with ACCOUNT \
             LOCK. Otherwise run these statements here; `underpin sql switchover` shows them in \
             full:\n{}",
        lines.join("\n")
    );
    Error::new(1449, message)
}
