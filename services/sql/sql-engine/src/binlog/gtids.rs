//! The variables and functions of replication, whose values come from the store.
//!
//! Planning reads variables and cannot wait. So it notes that it has missed them, they are loaded,
//! and the statement is planned again. They are kept until the statement ends.

use crate::session::Session;
use crate::session::binlog::ReplicationVariables;
use sql_query::store_error;
use sql_replication::GtidSet;
use sql_replication::replica::{self, Status};
use sql_store::Isolation;
use sql_types::{Context, Error, Result, Value};
use std::time::Duration;

const COMPUTED: [&str; 5] =
    ["gtid_executed", "gtid_purged", "gtid_slave_pos", "server_id", "server_uuid"];
/// The longest pause of a function that waits for the replica.
const POLL: Duration = Duration::from_millis(100);

/// Called when planning reads a variable.
pub(crate) fn note_read(session: &mut Session, name: &str) {
    if matches!(session.binlog.variables, ReplicationVariables::Unread) && COMPUTED.contains(&name)
    {
        session.binlog.variables = ReplicationVariables::Missed;
    }
}

pub(crate) fn were_missed(session: &Session) -> bool {
    matches!(session.binlog.variables, ReplicationVariables::Missed)
}

pub(crate) fn forget(session: &mut Session) {
    session.binlog.variables = ReplicationVariables::Unread;
}

/// Reads the values of the variables about GTIDs into the session.
pub async fn load(session: &mut Session) -> Result<()> {
    let (identity, store) = (session.engine().identity().await?, &session.engine().store);
    let txn = store.begin(Isolation::RepeatableRead);
    let executed = replica::executed(&txn, &identity).await?;
    let feed_start = store.feed_start().await.map_err(store_error)?;
    let purged = replica::purged(&txn, &identity, feed_start).await?;
    session.binlog.variables = ReplicationVariables::Read { identity, executed, purged };
    Ok(())
}

pub(crate) fn read(session: &Session, name: &str) -> Option<Value> {
    let ReplicationVariables::Read { identity, executed, purged } = &session.binlog.variables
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
pub(crate) async fn assign(session: &Session, name: &str, value: &Value) -> Result<bool> {
    let (replica, text) =
        (&session.engine().replication.replica, value.as_str().unwrap_or_default());
    match name {
        "gtid_purged" => {
            let gtids = text.trim_start().trim_start_matches('+').parse()?;
            let _exclusion = replica.locks.exclude_others().await?;
            replica.control.add_gtids(gtids, session.engine().identity().await?).await?;
            replica::trust_position(replica).await?;
        }
        "gtid_slave_pos" => {
            let _exclusion = replica.locks.exclude_others().await?;
            replica.control.set_domains(text).await?;
            replica::trust_position(replica).await?;
        }
        "sql_replica_skip_counter" | "sql_slave_skip_counter" => {
            let _exclusion = replica.locks.exclude_others().await?;
            replica.control.skip(value.to_u64(&Context::default())?).await?;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// WAIT_FOR_EXECUTED_GTID_SET. Returns whether the time has run out.
pub(crate) async fn wait_for(
    session: &Session,
    gtids: &Value,
    timeout: Option<Duration>,
) -> Result<bool> {
    let wanted: GtidSet = gtids
        .as_str()
        .ok_or_else(|| Error::wrong_arguments("WAIT_FOR_EXECUTED_GTID_SET"))?
        .parse()?;
    let (store, replica) = (&session.engine().store, &session.engine().replication.replica);
    let began = store.database().now();
    session.process().set_state("Waiting for GTID to be committed");
    loop {
        let executed = session.engine().executed().await?;
        let waited = store.database().now() - began;
        if executed.gtids.includes(&wanted) && !replica.copies.is_copying().await? {
            return Ok(false);
        } else if timeout.is_some_and(|timeout| waited >= timeout) {
            return Ok(true);
        }
        store.database().sleep((waited / 10).clamp(POLL / 100, POLL)).await;
    }
}

/// SOURCE_POS_WAIT. Its result is 0 if the replica had applied the position, 1 if it has since, -1
/// if the time has run out, and NULL if no applier runs.
pub(crate) async fn wait_for_position(
    session: &Session,
    (file, offset): (&str, u64),
    timeout: Option<Duration>,
) -> Result<Value> {
    let Some((base, number)) = file_parts(file) else { return Ok(Value::Null) };
    let (replica, database) =
        (&session.engine().replication.replica, session.engine().store.database());
    let (began, mut has_waited) = (database.now(), false);
    session.process().set_state("Waiting for the replica SQL thread to advance position");
    loop {
        let status = replica.control.status().await?.filter(|it| it.applier.run.is_some());
        let Some(Status { applied, copying, .. }) = status else { return Ok(Value::Null) };
        let waited = database.now() - began;
        match file_parts(&applied.file) {
            Some((other, _)) if other != base => return Ok(Value::Null),
            Some((_, reached))
                if (reached, applied.offset) >= (number, offset) && copying.is_empty() =>
            {
                return Ok(Value::Int(i64::from(has_waited)));
            }
            _ if timeout.is_some_and(|timeout| waited >= timeout) => return Ok(Value::Int(-1)),
            _ => has_waited = true,
        }
        database.sleep((waited / 10).clamp(POLL / 100, POLL)).await;
    }
}

/// The name of a binlog file without its number, and that number.
fn file_parts(file: &str) -> Option<(&str, u64)> {
    let (base, number) = file.rsplit_once('.')?;
    Some((base, number.parse().ok()?))
}

/// The GTIDs of one set that another does not have.
pub(crate) fn subtract(all: &Value, removed: &Value, cx: &Context) -> Result<GtidSet> {
    let (all, removed): (GtidSet, GtidSet) =
        (all.to_text(cx).parse()?, removed.to_text(cx).parse()?);
    Ok(all.without(&removed))
}
