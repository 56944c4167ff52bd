//! Executes the relay log.
//!
//! Consecutive transactions of one server are applied as one transaction here, together with the
//! position after them. A statement that changes a definition runs alone, and stores the position
//! through its [`Claim`]. What cannot be applied stops the applier; all before it is committed.

use super::relay::{self, Gtid, Relayed};
use super::state::{self, Applied, CONFIG, Config};
use super::{Replica, is_transient};
use crate::binlog::event::{self, Event, Query};
use crate::binlog::table::{RowChange, Rows, TableMap, damaged};
use crate::binlog::text;
use crate::source::Origin;
use futures_util::future::BoxFuture;
use sql_query::schema::{Table, TableName};
use sql_query::store_error;
use sql_store::{Isolation, Transaction, View};
use sql_types::{Error, Result};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A batch takes further transactions until their events have this size.
const BATCH_BYTES: usize = 256 << 10;
/// How often the applier looks for segments that another node may have written.
const POLL: Duration = Duration::from_secs(1);
/// The source's own tables, which do not exist here.
const SYSTEM_DATABASES: [&str; 3] = ["mysql", "sys", "performance_schema"];

/// What the applier needs of the SQL engine.
pub trait Session: Send {
    /// Locks a table's definition for the transaction, and returns it.
    fn open<'a>(
        &'a mut self,
        txn: &'a Transaction,
        name: &'a TableName,
    ) -> BoxFuture<'a, Result<Arc<Table>>>;

    /// Changes rows of a table that has been opened.
    fn apply<'a>(
        &'a mut self,
        txn: &'a Transaction,
        table: Arc<Table>,
        changes: Vec<RowChange>,
        foreign_key_checks: bool,
    ) -> BoxFuture<'a, Result<()>>;

    /// Runs a statement that changes a definition, and fails for one that changes rows. The
    /// statement must call [`Claim::store`] in the transaction that gives it its effect.
    fn define<'a>(&'a mut self, query: &'a Query, claim: Claim) -> BoxFuture<'a, Result<()>>;
}

/// The step of the applier's position that goes with one statement.
#[derive(Clone)]
pub struct Claim {
    before: Applied,
    after: Applied,
    origin: Origin,
}

impl Claim {
    /// Moves the position in this transaction. It fails if another applier has moved it.
    pub async fn store(&self, txn: &Transaction) -> Result<()> {
        if Applied::lock(txn).await? != self.before {
            return Err(Error::deadlock());
        }
        self.after.write(txn)
    }

    /// Tells the binlog where the statement came from.
    pub fn record_origin(&self, txn: &Transaction) -> Result<()> {
        self.origin.record(txn)
    }
}

pub struct Applier<'a> {
    replica: &'a Replica,
    config: &'a Config,
    session: Box<dyn Session>,
}

impl<'a> Applier<'a> {
    pub fn new(replica: &'a Replica, config: &'a Config, session: Box<dyn Session>) -> Applier<'a> {
        Applier { replica, config, session }
    }

    /// Runs until something fails.
    pub async fn run(&mut self) -> Result<()> {
        let (db, epoch) = (&self.replica.db, self.config.epoch);
        let (mut deleted_at, mut has_garbage) = (db.now(), true);
        let mut applied = Applied::read(&self.begin(), View::Newest).await?.within(self.config);
        loop {
            let number = applied.segment;
            if has_garbage && db.now() >= deleted_at + POLL {
                relay::delete_before(db, epoch, number).await?;
                (deleted_at, has_garbage) = (db.now(), false);
            }
            let Some(segment) = relay::read(db, epoch, number).await? else {
                if db.within(POLL, self.replica.received.notified()).await.is_none() {
                    applied = Applied::read(&self.begin(), View::Newest).await?.within(self.config);
                }
                continue;
            };
            while applied.segment == number {
                applied = self.step(number, &segment).await?;
            }
            has_garbage = true;
        }
    }

    /// Applies one batch or one statement, and returns the position afterwards.
    async fn step(&mut self, number: u64, segment: &[Relayed]) -> Result<Applied> {
        let txn = self.begin();
        let stored = Applied::lock(&txn).await?;
        // STOP REPLICA changes the configuration first, and then waits for this lock.
        let config: Option<Config> = state::read(&self.replica.db, CONFIG).await?;
        if config.is_none_or(|config| config.applier.run != self.config.applier.run) {
            return Err(Error::deadlock());
        }
        let (mut applied, mut origin, mut bytes) = (stored.clone().within(self.config), None, 0);
        let first = applied.transaction;
        while applied.segment == number && bytes < BATCH_BYTES {
            let (relayed, is_first) = (&segment[applied.transaction], applied.transaction == first);
            let events = remaining_events(relayed, &mut applied);
            if !events.is_empty() {
                let Some(joined) = join(origin, relayed) else { break };
                if let Some(query) = definition(&events[0]).map_err(|it| explain(relayed, it))? {
                    if !is_first {
                        break;
                    }
                    txn.rollback().await;
                    applied.event += 1;
                    if events.len() == 1 {
                        finish(&mut applied, segment);
                    }
                    let claim = Claim { before: stored, after: applied, origin: joined };
                    return self.define(&query, claim).await.map_err(|it| explain(relayed, it));
                }
                let savepoint = txn.savepoint();
                match self.apply(&txn, events).await {
                    Ok(()) => origin = Some(joined),
                    Err(error) if is_first || is_transient(&error) => {
                        return Err(explain(relayed, error));
                    }
                    // The next step meets the error again.
                    Err(_) => {
                        txn.rollback_to(savepoint);
                        break;
                    }
                }
                bytes += events.iter().map(Event::size).sum::<usize>();
            }
            finish(&mut applied, segment);
        }
        origin.map(|origin| origin.record(&txn)).transpose()?;
        applied.write(&txn)?;
        txn.commit().await.map(|_| applied).map_err(store_error)
    }

    async fn apply(&mut self, txn: &Transaction, events: &[Event]) -> Result<()> {
        let (mut maps, mut savepoints) = (BTreeMap::new(), BTreeMap::new());
        savepoints.insert(Vec::new(), txn.savepoint());
        for event in events {
            match event.kind {
                event::TABLE_MAP => {
                    let map = TableMap::from_event(event).map_err(damaged)?;
                    maps.insert(map.id, map);
                }
                kind if Rows::is_rows(kind) => {
                    let rows = Rows::from_event(event).map_err(damaged)?;
                    let no_map = || Error::new(1610, "a row event has no table map");
                    if !rows.is_empty() {
                        let map = maps.get(&rows.table_id).ok_or_else(no_map)?;
                        self.apply_rows(txn, map, rows).await.map_err(|error| {
                            let TableName { database, name } = &map.name;
                            Error::new(
                                error.code,
                                format!("table {database}.{name}: {}", error.message),
                            )
                        })?;
                    }
                }
                event::QUERY => match control(&Query::from_event(event).map_err(damaged)?.0.text) {
                    Some(Control::Savepoint(name)) => savepoints.extend([(name, txn.savepoint())]),
                    Some(Control::RollbackTo(name)) if savepoints.contains_key(&name) => {
                        txn.rollback_to(savepoints[&name]);
                    }
                    _ => return Err(unsupported(event)),
                },
                _ => return Err(unsupported(event)),
            }
        }
        Ok(())
    }

    async fn apply_rows(&mut self, txn: &Transaction, map: &TableMap, rows: Rows) -> Result<()> {
        let TableName { database, name } = &map.name;
        if SYSTEM_DATABASES.contains(&database.as_str()) {
            tracing::debug!("changes of the source's system table {database}.{name} are left out");
            return Ok(());
        }
        let (table, checks) = (self.session.open(txn, &map.name).await?, rows.foreign_key_checks);
        let changes = rows.decode(map, &table)?;
        self.session.apply(txn, table, changes, checks).await
    }

    async fn define(&mut self, query: &Query, claim: Claim) -> Result<Applied> {
        let result = self.session.define(query, claim.clone()).await;
        let txn = self.begin();
        let stored = Applied::lock(&txn).await?;
        let next = match &result {
            // The statement had no effect, and so no transaction.
            Ok(()) if stored == claim.before => &claim.after,
            // An index build has claimed the statement and then failed.
            Err(error) if stored == claim.after && is_build_failure(error) => &claim.before,
            Err(_) if stored == claim.before => return result.map(|()| stored),
            // This statement has moved the position, or another applier has.
            _ => return Ok(stored.within(self.config)),
        };
        next.write(&txn)?;
        txn.commit().await.map_err(store_error)?;
        result.map(|()| claim.after)
    }

    fn begin(&self) -> Transaction {
        self.replica.store.begin(Isolation::ReadCommitted)
    }
}

/// A duplicate in a unique index, or a KILL.
fn is_build_failure(error: &Error) -> bool {
    matches!(error.code, 1062 | 1317)
}

/// The events to apply: none if the transaction has been applied before or is to be skipped.
fn remaining_events<'a>(relayed: &'a Relayed, applied: &mut Applied) -> &'a [Event] {
    let gtids = &applied.coordinates.gtids;
    let is_applied =
        matches!(relayed.gtid, Gtid::MySql(uuid, number) if gtids.contains(uuid, number));
    if is_applied || relayed.events.is_empty() {
        return &[];
    }
    if applied.skip > 0 {
        tracing::warn!("skipping the {}, as sql_replica_skip_counter says", relayed.describe());
        applied.skip -= 1;
        return &[];
    }
    &relayed.events[applied.event..]
}

/// Moves the position past its transaction.
fn finish(applied: &mut Applied, segment: &[Relayed]) {
    segment[applied.transaction].advance(&mut applied.coordinates);
    (applied.transaction, applied.event) = (applied.transaction + 1, 0);
    if applied.transaction == segment.len() {
        (applied.segment, applied.transaction) = (applied.segment + 1, 0);
    }
}

/// The origin of a batch with one more transaction, unless that does not continue it.
fn join(batch: Option<Origin>, next: &Relayed) -> Option<Origin> {
    let gtid = if let Gtid::MySql(uuid, number) = next.gtid { Some((uuid, number)) } else { None };
    let gtids = match (batch.map(|batch| batch.gtids), gtid) {
        (None, gtid) => gtid.map(|(uuid, number)| (uuid, number, number)),
        (Some(None), None) => None,
        (Some(Some((uuid, first, last))), gtid) if gtid == Some((uuid, last + 1)) => {
            Some((uuid, first, last + 1))
        }
        _ => return None,
    };
    let is_same_server = batch.is_none_or(|batch| batch.server_id == next.server_id);
    is_same_server.then_some(Origin { server_id: next.server_id, gtids })
}

enum Control {
    Savepoint(Vec<u8>),
    /// An empty name stands for the start of the transaction.
    RollbackTo(Vec<u8>),
}

fn control(statement: &[u8]) -> Option<Control> {
    let name = |prefix: &[u8]| statement.strip_prefix(prefix).map(<[u8]>::to_ascii_lowercase);
    let rollback = name(b"ROLLBACK TO ").or_else(|| name(b"ROLLBACK").filter(Vec::is_empty));
    name(b"SAVEPOINT ").map(Control::Savepoint).or(rollback.map(Control::RollbackTo))
}

/// The statement of an event, unless it only controls a transaction.
fn definition(event: &Event) -> Result<Option<Query>> {
    if event.kind != event::QUERY {
        return Ok(None);
    }
    let (mut query, error) = Query::from_event(event).map_err(damaged)?;
    if error != 0 {
        let statement = text(&query.text);
        let message =
            format!("'{statement:.200}' failed part way on the source, with error {error}");
        return Err(Error::new(13146, message));
    }
    // MySQL logs CREATE TABLE ... SELECT as such a statement, followed by the rows.
    if let Some(create) = query.text.strip_suffix(b" START TRANSACTION") {
        query.text = query.text.slice_ref(create);
    }
    Ok(control(&query.text).is_none().then_some(query))
}

fn unsupported(event: &Event) -> Error {
    let what = match event.kind {
        event::QUERY | 5 | 13 | 14 | 17 | 18 => {
            "statement events; set binlog_format=ROW on the source"
        }
        26 => "an incident event; the source has lost changes, so copy its data again",
        event::XA_PREPARE => "replicated XA transactions",
        39 => "partial JSON updates; set binlog_row_value_options='' on the source",
        event::TRANSACTION_PAYLOAD | 165..=171 => {
            "compressed events; turn compression off on the source"
        }
        other => return Error::unsupported(format!("binlog events of type {other}")),
    };
    Error::unsupported(what)
}

fn explain(relayed: &Relayed, error: Error) -> Error {
    Error::new(error.code, format!("Could not apply the {}: {}", relayed.describe(), error.message))
}
