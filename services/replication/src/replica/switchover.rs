//! The steps of a planned switchover that come before the promotion.

use super::connection::Connection;
use super::copy::{Copier, Target};
use super::{Mark, fence, hold};
use sql_types::{Error, Result};
use std::time::Duration;

/// InnoDB refreshes `innodb_trx` only if nobody has read it for 100 ms.
const POLL: Duration = Duration::from_millis(150);
/// How long the source's transactions get to end.
const PATIENCE: Duration = Duration::from_secs(3);

impl Copier<'_> {
    /// Compares the tables, makes the source read-only, and applies its last transaction. If that
    /// fails, the source takes writes as before. Returns the views whose comparison is uncertain.
    pub async fn hand_over(&mut self, target: &mut dyn Target) -> Result<Vec<String>> {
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
        self.unfinished_transaction().await?;
        let (uncertain, comparisons): (Vec<_>, Vec<_>) =
            self.compare(target).await?.into_iter().partition(|it| it.result() == "uncertain");
        let mut different = comparisons.iter().filter(|it| it.result() != "same");
        if let Some(first) = different.next() {
            let what = first.differences.as_deref().unwrap_or(first.result());
            let message = format!(
                "Nothing was changed, because {} tables, views or programs are not the same. {}: \
                 {what:.300}",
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
        result.map(|()| uncertain.into_iter().map(|it| it.table).collect())
    }

    async fn apply_the_rest(&mut self) -> Result<()> {
        // A read-only MySQL still prepares and commits an XA transaction that has written before.
        let (db, began) = (&self.replica.db, self.replica.db.now());
        loop {
            db.sleep(POLL).await;
            let Some(what) = self.unfinished_transaction().await? else { break };
            if db.now() > began + PATIENCE {
                return Err(Error::new(1399, format!("The source has {what}; end it first")));
            }
        }
        hold::catch_up(self.replica, &Mark::read(&mut self.connection).await?, None).await?;
        self.replica.forget_prepared().await
    }

    /// What the source may still commit when it is read-only.
    async fn unfinished_transaction(&mut self) -> Result<Option<&'static str>> {
        let explain = |error: Error| {
            let message = format!(
                "The source does not show its transactions; on MySQL, grant PROCESS and \
                 XA_RECOVER_ADMIN to the user. {}",
                error.message
            );
            Error::new(error.code, message)
        };
        let connection = &mut self.connection;
        let is_mysql = connection.flavor.is_mysql();
        // An open transaction may be prepared between the two questions, so it is asked for first.
        let open = match is_mysql {
            true => open_writer(connection, self.replica.db.random()).await.map_err(explain)?,
            false => None,
        };
        if !connection.query("XA RECOVER").await.map_err(explain)?.is_empty() {
            return Ok(Some("a prepared XA transaction"));
        }
        Ok(open)
    }
}

/// MySQL's list of transactions is current only if it shows this very query, which has the marker.
async fn open_writer(connection: &mut Connection, marker: u64) -> Result<Option<&'static str>> {
    let question = format!(
        "SELECT trx_rows_modified > 0 FROM information_schema.innodb_trx \
         WHERE trx_rows_modified > 0 OR trx_query LIKE '%{marker}%'"
    );
    connection.query("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
    let writes = connection.query(&question).await?.concat();
    connection.query("COMMIT").await?;
    Ok(if writes.iter().any(|it| it == "1") {
        Some("an open transaction that has changed rows")
    } else {
        writes.is_empty().then_some("a client that reads innodb_trx too often for it to be current")
    })
}
