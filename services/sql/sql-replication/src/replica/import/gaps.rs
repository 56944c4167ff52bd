//! What the source's accounts lack here, in the words of a report and of a refused switchover.

use super::accounts;
use super::copy::Copier;
use super::target::{Gap, Target};
use sql_types::{Error, Result};

impl Copier<'_> {
    /// What keeps the accounts from using the followed databases here as they do on the source.
    pub(crate) async fn gaps(&mut self, target: &mut dyn Target) -> Result<Vec<Gap>> {
        let accounts = accounts::list(&mut self.connection, &self.source.filter).await?;
        target.inspect_accounts(&accounts, &self.address()).await
    }

    /// Fails if there are such gaps. All lines of the message but the first are a script that closes them.
    pub(crate) async fn check_accounts(&mut self, target: &mut dyn Target) -> Result<()> {
        let gaps = self.gaps(target).await.map_err(|error| {
            let what = "Nothing was changed, because the source's accounts cannot be checked";
            Error::new(error.code, format!("{what}. {}", error.message))
        })?;
        if gaps.is_empty() {
            return Ok(());
        }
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
        Err(Error::new(1449, message))
    }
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
