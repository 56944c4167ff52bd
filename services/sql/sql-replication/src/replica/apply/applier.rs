//! Executes the relay log.
//!
//! Consecutive transactions of one server are applied as one transaction here, together with the
//! position after them. Such a batch locks each of its tables once and reads all its rows with one
//! request, so its cost in requests does not grow with its size.
//!
//! A large transaction runs alone. It is decoded and applied a piece at a time, and commits once.
//!
//! A statement that changes a definition runs alone, and stores the position through its
//! [`Checkpoint`]. What cannot be applied stops the applier; all before it is committed.
//!
//! The events of tables that are being [copied again](crate::replica::store::recopy) are skipped up to the copy's
//! snapshot. After it, their row events are deferred, and statements wait for the end of the copy.

use super::actions::{self, Action, Encoded};
use super::schema_change::{SchemaChange, check_filter};
use super::session::{Changes, Checkpoint, Session};
use super::verifier::Verifier;
use crate::binlog::event::Event;
use crate::binlog::query::Query;
use crate::binlog::table::{Gaps, RowChange};
use crate::replica::client::environment::Environment;
use crate::replica::client::filter::Filter;
use crate::replica::import::renames;
use crate::replica::sql_text::subject::{self, Subject, Trigger};
use crate::replica::store::handle::Replica;
use crate::replica::store::recopy::{ForeignKey, Recopy};
use crate::replica::store::relay::{self, Gtid, Relayed};
use crate::replica::store::state::{Applied, Config};
use crate::replica::store::stream::EventStream;
use crate::replica::store::xa::{self, Keeper, Phase};
use crate::source::Origin;
use crate::{database_error, is_transient};
use sql_query::schema::{Table, TableName};
use sql_query::store_error;
use sql_store::{Isolation, Savepoint, Transaction, View};
use sql_types::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A batch takes further transactions until their events have this size.
const BATCH_BYTES: usize = 256 << 10;
/// How often the applier looks for segments that another node may have written.
const POLL: Duration = Duration::from_secs(1);
/// How often it looks whether a barrier has ended.
const BARRIER_POLL: Duration = Duration::from_millis(20);
/// The most segments that are read at once.
const SEGMENTS_MAX: usize = 64;
/// The code of the error with which a step says that its transaction must wait for a copy.
const AWAITS_COPY: u16 = 3016;

pub struct Applier<'a> {
    replica: &'a Replica,
    config: &'a Config,
    session: Box<dyn Session>,
    /// The tables that the current batch has locked.
    tables: BTreeMap<TableName, Arc<Table>>,
    /// As of the current batch.
    env: Environment,
    /// The XA transactions that the current batch prepares, or with `None` ends.
    prepared: BTreeMap<String, Option<Vec<Event>>>,
    verifier: Verifier,
    /// As of the current batch, with that batch's changes.
    recopy: Recopy,
    /// The foreign keys with which `recopy` was completed, unless a definition has run since.
    foreign_keys: Option<Vec<ForeignKey>>,
}

/// Consecutive segments of the relay log.
struct Window {
    first: u64,
    segments: Vec<Vec<Relayed>>,
}

/// A transaction of a batch.
struct Member<'a> {
    relayed: &'a Relayed,
    actions: Vec<Action<Changes>>,
    /// The position and the origin of the batch if it ends before this transaction.
    before: (Applied, Option<Origin>),
}

/// What the actions of one transaction have done so far.
struct Effects {
    savepoints: BTreeMap<Vec<u8>, Savepoint>,
    /// Whether it is a prepared transaction that was [overtaken](xa::overtake).
    is_overtaken: bool,
    has_unchecked_children: bool,
}

impl Effects {
    fn begin(txn: &Transaction) -> Effects {
        let savepoints = BTreeMap::from([(Vec::new(), txn.savepoint())]);
        Effects { savepoints, is_overtaken: false, has_unchecked_children: false }
    }

    async fn end(self, txn: &Transaction) -> Result<()> {
        if self.has_unchecked_children { xa::overtake(txn).await } else { Ok(()) }
    }
}

impl Window {
    fn segment(&self, applied: &Applied) -> Option<&[Relayed]> {
        Some(self.segments.get(usize::try_from(applied.segment.checked_sub(self.first)?).ok()?)?)
    }

    /// How many segments of this size make a batch.
    fn next_count(&self) -> usize {
        let events = self.segments.iter().flatten().flat_map(|relayed| &relayed.events);
        let bytes: usize = events.map(Event::size).sum();
        (BATCH_BYTES * self.segments.len() / bytes.max(1)).clamp(1, SEGMENTS_MAX)
    }
}

impl<'a> Applier<'a> {
    pub fn new(replica: &'a Replica, config: &'a Config, session: Box<dyn Session>) -> Applier<'a> {
        let (tables, env, prepared, verifier, recopy, foreign_keys) = Default::default();
        Applier { replica, config, session, tables, env, prepared, verifier, recopy, foreign_keys }
    }

    /// One for [`Applier::apply_deferred`], whose tables have just been copied.
    pub fn for_copies(
        replica: &'a Replica,
        config: &'a Config,
        mut session: Box<dyn Session>,
        tables: BTreeSet<TableName>,
    ) -> Applier<'a> {
        let verifier = Verifier::trusting(&tables);
        session.set_copied(tables);
        Applier { verifier, env: config.env.clone(), ..Applier::new(replica, config, session) }
    }

    /// Applies row events that another applier has deferred.
    pub async fn apply_deferred(
        &mut self,
        txn: &Transaction,
        reader: &mut actions::Reader,
        relayed: &Relayed,
        events: &[Event],
    ) -> Result<()> {
        self.tables.clear();
        let actions = reader.read(relayed, events, &self.env, &Filter::default())?;
        let actions = self.decode_rows(txn, (relayed, 0), actions, false).await?;
        self.session.prefetch(txn, &rows_of(&actions), false).await?;
        self.apply_whole(txn, &actions).await
    }

    /// Runs until something fails.
    pub async fn run(&mut self) -> Result<()> {
        let (db, epoch) = (&self.replica.db, self.config.epoch);
        let (mut deleted_at, mut has_garbage, mut count) = (db.now(), true, 1);
        let mut applied = Applied::read(&self.begin(), View::Newest).await?.within(self.config);
        check_filter(&mut *self.session, self.config.filter()).await?;
        loop {
            let number = applied.segment;
            if has_garbage && db.now() >= deleted_at + POLL {
                relay::delete_before(db, epoch, number).await?;
                (deleted_at, has_garbage) = (db.now(), false);
            }
            let segments = relay::read(db, epoch, number, count).await?;
            if segments.is_empty() {
                if db.within(POLL, self.replica.received.notified()).await.is_none() {
                    applied = Applied::read(&self.begin(), View::Newest).await?.within(self.config);
                }
                continue;
            }
            let window = Window { first: number, segments };
            while window.segment(&applied).is_some() {
                match self.step(&window).await {
                    Err(error) if error.code == AWAITS_COPY => self.await_copy().await?,
                    next => applied = next?,
                }
            }
            (has_garbage, count) = (true, window.next_count());
        }
    }

    /// Waits until the copy that is under way has ended or failed.
    async fn await_copy(&mut self) -> Result<()> {
        let id = self.recopy.snapshot_id();
        self.replica.copies.awaited_snapshot.store(id.unwrap_or_default(), Ordering::Relaxed);
        while self.replica.copies.recopy().await?.snapshot_id() == id {
            self.replica.db.sleep(POLL / 10).await;
        }
        Ok(())
    }

    /// Takes the tables that are being copied, and adds those that cascades link with them.
    async fn set_recopy(&mut self, mut recopy: Recopy) -> Result<()> {
        let known = self.recopy.names();
        if recopy.is_empty() {
            self.foreign_keys = None;
        } else if self.foreign_keys.is_none() || recopy.names() != known {
            let keys = self.foreign_keys.insert(self.session.foreign_keys().await?);
            recopy.complete(keys, self.config.filter());
        }
        if recopy.names() != known {
            self.session.set_copied(recopy.names());
        }
        self.recopy = recopy;
        Ok(())
    }

    /// Applies one batch or one statement, and returns the position afterwards.
    async fn step(&mut self, window: &Window) -> Result<Applied> {
        let txn = self.begin();
        let stored = Applied::lock(&txn).await?;
        // STOP REPLICA changes the configuration first, and then waits for this lock.
        let config = self.replica.control.config().await?;
        let config = config.filter(|config| config.applier.run == self.config.applier.run);
        let Config { env, mut barrier, .. } = config.ok_or_else(Error::deadlock)?;
        if barrier.is_some() {
            let now = self.replica.db.time().await.map_err(database_error)?;
            barrier.take_if(|it| it.has_expired(now));
        }
        self.env = env;
        self.tables.clear();
        self.prepared.clear();
        let stored_recopy = Recopy::load(&txn).await?;
        self.set_recopy(stored_recopy.clone()).await?;
        let (mut applied, mut origin, mut bytes) = (stored.clone().within(self.config), None, 0);
        let (mut batch, mut is_first) = (Vec::new(), true);
        while let Some(segment) = window.segment(&applied).filter(|_| bytes < BATCH_BYTES) {
            let relayed = &segment[applied.transaction];
            if barrier.as_ref().is_some_and(|it| it.keeps_back(relayed)) {
                if !is_first {
                    break;
                }
                txn.rollback().await;
                self.replica.db.sleep(BARRIER_POLL).await;
                return Ok(applied);
            }
            let events = remaining_events(relayed, &mut applied);
            if !events.is_empty() {
                let Some(joined) = join(origin, relayed) else { break };
                let definition = match relayed.pieces {
                    Some(pieces) if pieces.at == applied.event => Ok(None),
                    _ => actions::definition(relayed, &events[0], &self.env),
                };
                let is_large = self.is_large(&txn, relayed, events).await?;
                let decoded = match definition {
                    Ok(None) if is_large && !is_first => break,
                    Ok(None) if is_large => {
                        let result = Box::pin(self.apply_large(&txn, relayed, &applied)).await;
                        result.map_err(|it| explain(relayed, it))?;
                        origin = Some(joined);
                        finish(&mut applied, segment);
                        break;
                    }
                    Ok(None) => self.decode(&txn, (relayed, applied.segment), events).await,
                    Ok(Some(_)) if !is_first => break,
                    Ok(Some(query)) => {
                        txn.rollback().await;
                        let subject = Subject::of(&query);
                        if subject != Subject::Other && self.recopy.is_after_snapshot(relayed) {
                            return Err(awaits_copy());
                        }
                        let checked = renames::check_definition(&self.replica.db, relayed).await;
                        checked.map_err(|it| explain(relayed, it))?;
                        applied.event += 1;
                        if events.len() == 1 {
                            finish(&mut applied, segment);
                        }
                        let checkpoint =
                            Checkpoint { before: stored, after: applied, origin: joined };
                        let defined = Box::pin(self.define((relayed, query), &subject, checkpoint));
                        return defined.await.map_err(|it| explain(relayed, it));
                    }
                    Err(error) => Err(error),
                };
                let Some(actions) = postpone(decoded, relayed, is_first)? else { break };
                batch.push(Member { relayed, actions, before: (applied.clone(), origin) });
                origin = Some(joined);
                bytes += events.iter().map(Event::size).sum::<usize>();
            }
            finish(&mut applied, segment);
            is_first = false;
        }
        if let Some(earlier) = self.apply_batch(&txn, batch, &stored).await? {
            (applied, origin) = earlier;
        }
        origin.map(|origin| origin.record(&txn)).transpose()?;
        if self.recopy != stored_recopy {
            self.recopy.write(&txn)?;
        }
        applied.write(&txn)?;
        txn.commit().await.map(|_| applied).map_err(store_error)
    }

    /// Whether a transaction has pieces, or commits a large prepared one.
    async fn is_large(
        &mut self,
        txn: &Transaction,
        relayed: &Relayed,
        events: &[Event],
    ) -> Result<bool> {
        match Phase::of(events) {
            Ok(Phase::Commit(id)) if !self.prepared.contains_key(&id) => {
                xa::is_large(txn, &id).await
            }
            _ => Ok(relayed.pieces.is_some()),
        }
    }

    /// Applies the rest of the large transaction at a position.
    async fn apply_large(
        &mut self,
        txn: &Transaction,
        relayed: &Relayed,
        at: &Applied,
    ) -> Result<()> {
        let (replica, place, mut effects) =
            (self.replica, (relayed, at.segment), Effects::begin(txn));
        let pieces = ((at.epoch, at.segment), relayed.pieces.unwrap_or_default());
        match Phase::of(&relayed.events[at.event..])? {
            Phase::Only(events) => {
                let stream = EventStream::relayed(&replica.db, pieces, events, at.event)?;
                self.apply_stream(txn, place, (stream, false), &mut effects).await?;
            }
            Phase::Prepare(id, events) => {
                let mut stream = EventStream::relayed(&replica.db, pieces, events, at.event)?;
                let mut keeper = Keeper::begin(txn, &id).await?;
                while let Some(events) = stream.next().await? {
                    keeper.add(&events)?;
                }
            }
            Phase::Commit(id) => {
                effects.is_overtaken = xa::is_overtaken(txn, &id).await?;
                let stream = EventStream::prepared(txn, &id);
                self.apply_stream(txn, place, (stream, true), &mut effects).await?;
                xa::forget(txn, &id).await?;
            }
            Phase::Rollback(id) => drop(xa::forget(txn, &id).await?),
        }
        effects.end(txn).await
    }

    async fn apply_stream(
        &mut self,
        txn: &Transaction,
        place: (&Relayed, u64),
        (mut stream, was_prepared): (EventStream<'_>, bool),
        effects: &mut Effects,
    ) -> Result<()> {
        let (mut reader, mut continues) = (actions::Reader::default(), false);
        if stream.may_roll_back() {
            let mut ahead = stream.clone();
            while let Some(events) = ahead.next().await? {
                reader.look_ahead(&events);
            }
        }
        while let Some(events) = stream.next().await? {
            let actions = reader.read(place.0, &events, &self.env, self.config.filter())?;
            let actions = self.decode_rows(txn, place, actions, was_prepared).await?;
            self.session.prefetch(txn, &rows_of(&actions), continues).await?;
            self.apply(txn, &actions, effects).await?;
            continues = true;
        }
        // The session may have temporary files for this transaction.
        self.session.prefetch(txn, &[], false).await
    }

    /// `segment` is the number of the one that has the transaction.
    async fn decode(
        &mut self,
        txn: &Transaction,
        (relayed, segment): (&Relayed, u64),
        events: &[Event],
    ) -> Result<Vec<Action<Changes>>> {
        let (kept, mut decoded);
        let events = match Phase::of(events)? {
            Phase::Only(events) => {
                decoded = Vec::new();
                events
            }
            Phase::Prepare(id, events) => {
                self.prepared.insert(id.clone(), Some(events.to_vec()));
                return Ok(vec![Action::Prepare(id, events.to_vec())]);
            }
            Phase::Rollback(id) => {
                self.prepared.insert(id.clone(), None);
                return Ok(vec![Action::Forget(id)]);
            }
            Phase::Commit(id) => {
                kept = match self.prepared.insert(id.clone(), None) {
                    Some(events) => events,
                    None => xa::load(txn, &id).await?,
                };
                let events = kept.as_deref().ok_or_else(|| xa::unknown(&id))?;
                decoded = vec![Action::Forget(id)];
                events
            }
        };
        let (was_prepared, mut reader) = (!decoded.is_empty(), actions::Reader::default());
        reader.look_ahead(events);
        let actions = reader.read(relayed, events, &self.env, self.config.filter())?;
        decoded.extend(self.decode_rows(txn, (relayed, segment), actions, was_prepared).await?);
        Ok(decoded)
    }

    async fn decode_rows(
        &mut self,
        txn: &Transaction,
        (relayed, segment): (&Relayed, u64),
        actions: Vec<Action<Encoded>>,
        was_prepared: bool,
    ) -> Result<Vec<Action<Changes>>> {
        let mut decoded = Vec::new();
        for action in actions {
            decoded.push(match action {
                Action::Rows((map, _, events)) if self.recopy.has(&map.name) => {
                    match self.recopy.is_after_snapshot(relayed) {
                        true => Action::Defer(events),
                        false => continue,
                    }
                }
                Action::Rows((map, rows, _)) => {
                    let (name, foreign_key_checks) = (&map.name, rows.foreign_key_checks);
                    if !self.tables.contains_key(name) {
                        let table = self.session.open(txn, name).await;
                        self.tables.insert(name.clone(), table.map_err(|it| within(name, it))?);
                    }
                    let table = Arc::clone(&self.tables[name]);
                    let (lacks_transactions, may_replace, is_from_cluster) =
                        (rows.lacks_transactions, rows.may_replace, rows.is_from_cluster);
                    let is_mariadb = matches!(relayed.gtid, Gtid::MariaDb { .. });
                    let may_be_buffered = is_mariadb && !foreign_key_checks && !rows.unique_checks;
                    let place = (relayed, segment);
                    let known = self.verifier.mismatches(self.replica, &table, place).await?;
                    let (rows, gaps) =
                        rows.decode(&map, &table, &known).map_err(|it| within(name, it))?;
                    // MariaDB does not always log the columns that a trigger has set.
                    let fires = |it: &Trigger| it.table == *name && it.event == "UPDATE";
                    if is_mariadb
                        && (may_replace
                            || self.env.functions.may_change_rows()
                            || self.env.triggers().known.iter().any(fires))
                    {
                        check_replacement(&table, &rows, &gaps).map_err(|it| within(name, it))?;
                    }
                    Action::Rows(Changes {
                        table,
                        rows,
                        gaps,
                        foreign_key_checks,
                        lacks_transactions,
                        may_be_buffered,
                        is_mariadb,
                        is_from_cluster,
                    })
                }
                Action::Statement(statement) => {
                    if !self.recopy.is_empty() && self.skips(relayed, &statement.query).await? {
                        continue;
                    } else if was_prepared {
                        xa::check_statement(&statement.query)?;
                    }
                    Action::Statement(statement)
                }
                Action::Savepoint(name) => Action::Savepoint(name),
                Action::RollbackTo(name) => Action::RollbackTo(name),
                Action::Prepare(id, events) => Action::Prepare(id, events),
                Action::Forget(id) => Action::Forget(id),
                Action::Defer(events) => Action::Defer(events),
            });
        }
        Ok(decoded)
    }

    /// Whether a statement event depends on a table that is being copied. Its own is copied too then.
    async fn skips(&mut self, relayed: &Relayed, query: &Query) -> Result<bool> {
        let (words, recopy) = (subject::names(query), &self.recopy);
        let written =
            if let Subject::Rows(table) = Subject::of(query) { Some(table) } else { None };
        let keys = self.foreign_keys.iter().flatten();
        let links = keys.flat_map(|key| [(&key.child, &key.parent), (&key.parent, &key.child)]);
        let linked =
            links.filter(|it| written.as_ref() == Some(it.0)).find_map(|it| recopy.get(it.1));
        let named = recopy.tables().find(|it| words.contains(&it.name.name));
        let Some(known) = named.or(linked) else {
            return Ok(false);
        };
        if recopy.is_after_snapshot(relayed) {
            return Err(awaits_copy());
        }
        let Some(written) = written else {
            return Err(Error::unsupported(
                "a statement event on several tables while one of them is copied again; set \
                 binlog_format=ROW on the source",
            ));
        };
        self.env.check_confined(query, Some(&written))?;
        let mut recopy = recopy.clone();
        recopy.add_beside(&written, &known.name);
        self.set_recopy(recopy).await.map(|()| true)
    }

    /// Returns where the batch ends if a transaction after the position `stored` has failed.
    async fn apply_batch(
        &mut self,
        txn: &Transaction,
        batch: Vec<Member<'_>>,
        stored: &Applied,
    ) -> Result<Option<(Applied, Option<Origin>)>> {
        let rows = Vec::from_iter(batch.iter().flat_map(|member| rows_of(&member.actions)));
        self.session.prefetch(txn, &rows, false).await?;
        let start = stored.clone().within(self.config);
        for Member { relayed, actions, before } in batch {
            let savepoint = txn.savepoint();
            if postpone(self.apply_whole(txn, &actions).await, relayed, before.0 == start)?
                .is_none()
            {
                txn.rollback_to(savepoint);
                return Ok(Some(before));
            }
        }
        Ok(None)
    }

    async fn apply_whole(&mut self, txn: &Transaction, actions: &[Action<Changes>]) -> Result<()> {
        let mut effects = Effects::begin(txn);
        self.apply(txn, actions, &mut effects).await?;
        effects.end(txn).await
    }

    async fn apply(
        &mut self,
        txn: &Transaction,
        actions: &[Action<Changes>],
        effects: &mut Effects,
    ) -> Result<()> {
        let Effects { savepoints, is_overtaken, has_unchecked_children } = effects;
        *has_unchecked_children |= actions.iter().any(writes_unchecked_children);
        for action in actions {
            match action {
                Action::Rows(changes) if *is_overtaken && self.session.may_cascade(changes) => {
                    return Err(within(&changes.table.name, xa::late_cascade()));
                }
                Action::Rows(changes) => {
                    let applied = self.session.apply(txn, changes).await;
                    applied.map_err(|error| within(&changes.table.name, error))?;
                }
                Action::Statement(statement) => {
                    self.session.execute(txn, statement, self.env.triggers()).await?;
                }
                Action::Savepoint(name) => savepoints.extend([(name.clone(), txn.savepoint())]),
                Action::RollbackTo(name) => {
                    let unknown = || Error::new(1305, "a savepoint does not exist");
                    txn.rollback_to(*savepoints.get(name).ok_or_else(unknown)?);
                }
                Action::Prepare(id, events) => Keeper::begin(txn, id).await?.add(events)?,
                Action::Forget(id) => *is_overtaken = xa::forget(txn, id).await?,
                Action::Defer(events) => self.recopy.defer(txn, events)?,
            }
        }
        Ok(())
    }

    async fn define(
        &mut self,
        (relayed, query): (&Relayed, Query),
        subject: &Subject,
        checkpoint: Checkpoint,
    ) -> Result<Applied> {
        let Applier { replica, config, env, recopy, session, .. } = self;
        let session = &mut **session;
        let change = SchemaChange { replica, config, env, recopy, session, relayed, checkpoint };
        let after = change.apply(query, subject).await?;
        self.verifier.note(subject);
        self.foreign_keys = None;
        check_filter(&mut *self.session, self.config.filter()).await.map(|()| after)
    }

    fn begin(&self) -> Transaction {
        self.replica.store.begin(Isolation::ReadCommitted)
    }
}

/// MariaDB may log a REPLACE as an update that lacks the columns which have got their defaults.
fn check_replacement(table: &Table, rows: &[RowChange], gaps: &Gaps) -> Result<()> {
    let is_update = rows.first().is_some_and(|it| it.before.is_some() && it.after.is_some());
    if is_update && gaps.after.iter().any(|at| table.columns[*at].generated.is_none()) {
        return Err(Error::unsupported(
            "an update without all columns that may stand for MariaDB's REPLACE, or lack what a \
             trigger has set; set binlog_row_image=FULL on the source",
        ));
    }
    Ok(())
}

fn rows_of(actions: &[Action<Changes>]) -> Vec<&Changes> {
    let rows = actions.iter().map(|it| if let Action::Rows(rows) = it { Some(rows) } else { None });
    rows.flatten().collect()
}

/// Whether an action may give a child to a row that the source has deleted or changed.
fn writes_unchecked_children(action: &Action<Changes>) -> bool {
    match action {
        Action::Rows(Changes { table, foreign_key_checks, .. }) => {
            !foreign_key_checks && table.foreign_keys.iter().any(|key| key.changes_rows())
        }
        Action::Statement(statement) => !statement.query.foreign_key_checks,
        _ => false,
    }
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

/// Leaves the failure of a transaction that is not its batch's first to the next batch, so that
/// those before it are committed.
fn postpone<T>(result: Result<T>, relayed: &Relayed, is_first: bool) -> Result<Option<T>> {
    match result {
        Err(error) if is_first || is_transient(&error) => Err(explain(relayed, error)),
        result => Ok(result.ok()),
    }
}

fn awaits_copy() -> Error {
    Error::new(AWAITS_COPY, "the transaction waits for the end of a copy")
}

fn within(TableName { database, name }: &TableName, error: Error) -> Error {
    Error::new(error.code, format!("table {database}.{name}: {}", error.message))
}

fn explain(relayed: &Relayed, error: Error) -> Error {
    Error::new(error.code, format!("Could not apply the {}: {}", relayed.describe(), error.message))
}
