//! The variables and functions of replication, whose values come from the store.
//!
//! Planning reads variables and cannot wait. So it notes that it has missed them, they are loaded,
//! and the statement is planned again. They are kept until the statement ends.

use crate::session::{ReplicationVariables, Session};
use crate::settings::BINLOG_RETENTION;
use replication::GtidSet;
use replication::replica::Replica;
use sql_query::store_error;
use sql_store::Isolation;
use sql_types::{Context, Error, Result, Value};
use std::time::Duration;

const COMPUTED: [&str; 5] =
    ["gtid_executed", "gtid_purged", "gtid_slave_pos", "server_id", "server_uuid"];
/// The longest pause of WAIT_FOR_EXECUTED_GTID_SET.
const POLL: Duration = Duration::from_millis(100);

/// Called when planning reads a variable.
pub fn note_read(session: &mut Session, name: &str) {
    if matches!(session.replication.variables, ReplicationVariables::Unread)
        && COMPUTED.contains(&name)
    {
        session.replication.variables = ReplicationVariables::Missed;
    }
}

pub fn were_missed(session: &Session) -> bool {
    matches!(session.replication.variables, ReplicationVariables::Missed)
}

pub fn forget(session: &mut Session) {
    session.replication.variables = ReplicationVariables::Unread;
}

pub async fn load(session: &mut Session) -> Result<()> {
    let (identity, store) = (session.engine.identity().await?, &session.engine.store);
    let txn = store.begin(Isolation::RepeatableRead);
    let executed = Replica::executed(&txn, &identity).await?;
    let feed_start = store.feed_start().await.map_err(store_error)?;
    let purged = Replica::purged(&txn, &identity, feed_start).await?;
    session.replication.variables = ReplicationVariables::Read { identity, executed, purged };
    Ok(())
}

pub fn read(session: &Session, name: &str) -> Option<Value> {
    if name == "binlog_expire_logs_seconds" {
        return Some((session.engine.context.settings().number(BINLOG_RETENTION) * 3600).into());
    }
    let ReplicationVariables::Read { identity, executed, purged } = &session.replication.variables
    else {
        return None;
    };
    Some(match name {
        "gtid_executed" => executed.gtids.to_string().into(),
        "gtid_purged" => purged.to_string().into(),
        "gtid_slave_pos" => executed.domains_text().into(),
        "server_id" => u64::from(identity.server_id).into(),
        "server_uuid" => identity.uuid.to_string().into(),
        _ => return None,
    })
}

/// Carries out SET GLOBAL if the variable belongs to the replica, and returns whether it does.
pub async fn assign(session: &Session, name: &str, value: &Value) -> Result<bool> {
    let (replica, text) = (&session.engine.replication.replica, value.as_str().unwrap_or_default());
    match name {
        "gtid_purged" => {
            let gtids = text.trim_start().trim_start_matches('+').parse()?;
            replica.add_gtids(gtids, session.engine.identity().await?).await?;
        }
        "gtid_slave_pos" => replica.set_domains(text).await?,
        "sql_replica_skip_counter" | "sql_slave_skip_counter" => {
            replica.skip(value.to_u64(&Context::default())?).await?;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// WAIT_FOR_EXECUTED_GTID_SET. Returns whether the time has run out.
pub async fn wait_for(session: &Session, gtids: &Value, timeout: Option<Duration>) -> Result<bool> {
    let wanted: GtidSet = gtids
        .as_str()
        .ok_or_else(|| Error::wrong_arguments("WAIT_FOR_EXECUTED_GTID_SET"))?
        .parse()?;
    let (identity, store) = (session.engine.identity().await?, &session.engine.store);
    let began = store.database().now();
    session.process.set_state("Waiting for GTID to be committed");
    loop {
        let executed =
            Replica::executed(&store.begin(Isolation::RepeatableRead), &identity).await?;
        let waited = store.database().now() - began;
        if executed.gtids.includes(&wanted) {
            return Ok(false);
        } else if timeout.is_some_and(|timeout| waited >= timeout) {
            return Ok(true);
        }
        store.database().sleep((waited / 10).clamp(POLL / 100, POLL)).await;
    }
}
