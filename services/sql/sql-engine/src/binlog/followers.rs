//! Knows whether a MySQL server follows the cluster.
//!
//! Some statements work here and on MySQL, and yet would stop a MySQL replica or make it differ.
//! They are refused only while there is one, or while one may return and find its position in the
//! binlog. The catalog has the time at which one was last seen, so the check needs no request. It
//! lies among the global variables, under a name that no variable can have.

use crate::catalog::Edit;
use crate::catalog::stored::Record;
use crate::session::Session;
use crate::settings::BINLOG_RETENTION;
use crate::util::now_micros;
use sql_store::Isolation;
use sql_types::{Error, Result, Value};
use std::time::Duration;
use tokio::time::Instant;

const SEEN: &str = "followed by mysql";
const HOUR_MICROS: i64 = 3_600_000_000;
/// The time is stored again once it is an hour old, and an idle stream wakes at least every hour.
const LAG_HOURS_MAX: i64 = 2;
/// How long a stream waits for the catalog, which FLUSH TABLES WITH READ LOCK holds.
const LOCK_WAIT: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Runs a check if the session's changes go to a MySQL server, or come from one.
pub fn protect(session: &Session, check: impl FnOnce() -> Result<()>) -> Result<()> {
    let replay = &session.replay;
    if replay.copies_rows && !replay.applies_cluster && !replay.replays_saved() {
        return check();
    } else if !session.variables.logs_changes || !is_followed(session) {
        return Ok(());
    }
    check().map_err(|Error { code, message, .. }| {
        let reason = "A MySQL server follows this cluster, or has within the binlog's retention";
        Error::new(code, format!("{message}. {reason}"))
    })
}

/// Keeps the time current while the binlog is sent to a MySQL or MariaDB server.
pub(crate) struct Follower {
    next_check: Instant,
}

impl Follower {
    pub fn of(session: &Session) -> Option<Follower> {
        let is_server = session.binlog.client_program == "mysqld" || super::is_mariadb(session);
        is_server.then(|| Follower { next_check: Instant::now() })
    }

    /// A failure does not end the stream. A later call tries again.
    pub async fn note(&mut self, session: &mut Session) {
        if Instant::now() < self.next_check {
            return;
        } else if let Err(error) = Box::pin(store_time(session)).await {
            tracing::debug!(%error, "the MySQL replica is noted later");
        }
        self.next_check = Instant::now() + CHECK_INTERVAL;
    }
}

async fn store_time(session: &mut Session) -> Result<()> {
    if was_seen_within(session, 1) {
        return Ok(());
    }
    let (engine, txn) = (session.engine(), session.store().begin(Isolation::ReadCommitted));
    let mut edit = Edit::begin_within(LOCK_WAIT, &engine.store, &engine.catalog, &txn).await?;
    edit.put(Record::Global { name: SEEN.into(), value: Value::Int(now_micros()) })?;
    edit.commit().await?;
    session.refresh().await
}

fn is_followed(session: &Session) -> bool {
    session.catalog().globals.contains_key(SEEN) && {
        let retention_hours = session.engine().context.settings().number(BINLOG_RETENTION) as i64;
        was_seen_within(session, retention_hours + LAG_HOURS_MAX)
    }
}

fn was_seen_within(session: &Session, hours: i64) -> bool {
    let since = now_micros().saturating_sub(hours.saturating_mul(HOUR_MICROS));
    matches!(session.catalog().globals.get(SEEN), Some(Value::Int(seen)) if *seen >= since)
}
