//! The steps of a planned switchover that come before the promotion.

use super::copy::{Copier, Target};
use super::{Mark, fence, hold};
use sql_types::{Error, Result};

impl Copier<'_> {
    /// Compares the tables, makes the source read-only, and applies its last transaction. If that
    /// fails, the source takes writes as before.
    pub async fn hand_over(&mut self, target: &mut dyn Target) -> Result<()> {
        if !self.replica.config().await?.is_some_and(|config| config.is_running()) {
            return Err(Error::new(
                1872,
                "A switchover needs a running replica; run START REPLICA",
            ));
        } else if self.source.filter.is_selective() {
            return Err(Error::unsupported(
                "a switchover with a filter, since it makes the whole source read-only; stop the \
                 writers of these tables, COMPARE WITH REPLICATION SOURCE and PROMOTE REPLICA",
            ));
        }
        // A missing privilege shows before the long comparison.
        self.has_prepared_transactions().await?;
        let comparisons = self.compare(target).await?;
        let mut different = comparisons.iter().filter(|it| it.result() != "same");
        if let Some(first) = different.next() {
            let what = first.differences.as_deref().unwrap_or(first.result());
            let message = format!(
                "Nothing was changed, because {} tables are not the same. {}: {what:.300}",
                1 + different.count(),
                first.table
            );
            return Err(Error::new(1032, message));
        }
        target.report("making the source read-only".into());
        let was_writable = self.connection.first_row("SELECT @@global.read_only").await? == ["0"];
        fence::make_read_only(&mut self.connection).await?;
        let result = self.apply_the_rest().await;
        if result.is_err() && was_writable {
            self.connection.query("SET GLOBAL read_only = OFF").await?;
        }
        result
    }

    async fn apply_the_rest(&mut self) -> Result<()> {
        // A read-only server prepares no more, but it still commits those that are prepared.
        if self.has_prepared_transactions().await? {
            return Err(Error::new(
                1399,
                "An XA transaction is prepared on the source; end it first",
            ));
        }
        hold::catch_up(self.replica, &Mark::read(&mut self.connection).await?, None).await?;
        self.replica.forget_prepared().await
    }

    async fn has_prepared_transactions(&mut self) -> Result<bool> {
        let explain = |error: Error| {
            let advice = "on MySQL, grant XA_RECOVER_ADMIN to the user";
            let message = format!("XA RECOVER fails on the source; {advice}. {}", error.message);
            Error::new(error.code, message)
        };
        Ok(!self.connection.query("XA RECOVER").await.map_err(explain)?.is_empty())
    }
}
