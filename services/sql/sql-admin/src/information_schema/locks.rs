//! The rows that show who blocks whom, in the order of the columns in `system_tables`.
//!
//! A thread has the id of its connection, so KILL takes both.

use super::lock_table::{LockTable, Wait, first_key, instance, locks_of};
use bytes::Bytes;
use sql_engine::access;
use sql_engine::catalog::{Catalog, locked_table};
use sql_engine::listing::{Row, row};
use sql_engine::process::ProcessRow;
use sql_engine::schema::system_tables::PERFORMANCE_SCHEMA;
use sql_engine::session::locks::USER_LOCK_PREFIX;
use sql_engine::session::{Session, WRITERS_LOCK};
use sql_engine::text::quote_names;
use sql_query::schema::TableName;
use sql_query::{layout, store_error};
use sql_store::{Isolation, Lock, LockHolder, LockObject, Mode, View};
use sql_types::{Context, DateTime, Result, Time, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const NULL: Value = Value::Null;
const ENGINE: &str = "INNODB";
/// A key cannot be decoded, so its row is read for LOCK_DATA. That is done for so many keys.
const DESCRIBED_KEYS_MAX: usize = 1_000;
/// Rows may be large, so only so many are read at a time.
const KEYS_PER_READ: usize = 16;
/// How many characters of a statement INNODB_TRX shows.
const QUERY_MAX: usize = 1_024;

/// `information_schema.INNODB_TRX`: the holders that use a table, or lock keys.
pub async fn transactions(session: &Session, catalog: &Catalog) -> Result<Vec<Row>> {
    session.access().require_on_server(&access::PROCESS)?;
    let (locks, sessions) =
        (LockTable::load(session, catalog).await?, Sessions::load(session).await);
    let mut rows = Vec::new();
    for holder in &locks.holders {
        let wait = holder.waiting.as_ref().filter(|wait| first_key(&wait.lock).is_some());
        let uses_table = |lock: &Lock| name_of(lock).and_then(locked_table).is_some();
        if wait.is_none()
            && !holder.locks.iter().any(|it| uses_table(it) || first_key(it).is_some())
        {
            continue;
        }
        let state = match () {
            () if wait.is_some() => "LOCK WAIT",
            () if holder.is_committing => "COMMITTING",
            () => "RUNNING",
        };
        let known = sessions.of(holder).map(|it| it.transaction.clone()).unwrap_or_default();
        let (tables, query) = (locks.tables_of(holder).len() as u64, sessions.query(holder));
        let (locked, modified) = (rows_locked(holder), known.rows_modified);
        let mut row = row![holder.id, state, sessions.began(holder.age)];
        row.extend(row![wait.map(|it| lock_id(holder, &it.lock))]);
        row.extend(row![wait.map(|it| sessions.began(it.age)), locked + modified, holder.label]);
        let in_use = if query.is_some() { tables } else { 0 };
        row.extend(row![query, NULL, in_use, tables, locked + tables, 0_u64, locked, modified]);
        row.extend(row![0_u64, known.isolation.as_deref().unwrap_or("READ COMMITTED"), true]);
        row.extend(row![!known.ignores_foreign_keys, NULL, false, 0_u64, known.is_read_only]);
        rows.push([row, row![false, NULL]].concat());
    }
    Ok(rows)
}

/// `performance_schema.data_locks`.
pub async fn data_locks(session: &Session, catalog: &Catalog) -> Result<Vec<Row>> {
    let locks = LockTable::load(session, catalog).await?;
    let (data, mut rows) = (describe_keys(session, &locks).await?, Vec::new());
    for holder in &locks.holders {
        let start = |lock: &Lock, name: Option<&TableName>| {
            let own = row![ENGINE, lock_id(holder, lock), holder.id, thread(holder), NULL];
            [own, row![name.map(|it| &*it.database), name.map(|it| &*it.name), NULL, NULL]].concat()
        };
        for (id, (table, mode)) in locks.tables_of(holder) {
            let name = Bytes::copy_from_slice(&id.0.to_be_bytes());
            let lock = Lock { object: LockObject::Name(name), mode };
            let row = start(&lock, Some(&table.name));
            let mode = if mode == Mode::Shared { "IS" } else { "IX" };
            rows.push(
                [row, row![NULL, instance(holder, &lock), "TABLE", mode, "GRANTED", NULL]].concat(),
            );
        }
        for (lock, is_granted) in locks_of(holder).filter(|(lock, _)| first_key(lock).is_some()) {
            let data = match &lock.object {
                LockObject::Key(key) => data.get(key).cloned(),
                _ => None,
            };
            let status = if is_granted { "GRANTED" } else { "WAITING" };
            let kind = row![locks.index_name(lock), instance(holder, lock), "RECORD"];
            let row = start(lock, locks.table_of(lock).map(|table| &table.name));
            rows.push([row, kind, row![mode_name(lock), status, data]].concat());
        }
    }
    Ok(rows)
}

/// `performance_schema.data_lock_waits`.
pub async fn data_lock_waits(session: &Session, catalog: &Catalog) -> Result<Vec<Row>> {
    let locks = LockTable::load(session, catalog).await?;
    let side = |at: usize, lock: &Lock| {
        let holder = &locks.holders[at];
        row![lock_id(holder, lock), holder.id, thread(holder), NULL, instance(holder, lock)]
    };
    let row = |it: &Wait| {
        [row![ENGINE], side(it.waiter, &it.wanted), side(it.blocker, &it.blocking)].concat()
    };
    Ok(locks.waits.iter().map(row).collect())
}

/// `performance_schema.metadata_locks`.
pub async fn metadata_locks(session: &Session, catalog: &Catalog) -> Result<Vec<Row>> {
    let (locks, mut rows) = (LockTable::load(session, catalog).await?, Vec::new());
    for holder in &locks.holders {
        let tables = locks.tables_of(holder);
        let is_written = |name: &TableName| {
            tables.values().any(|(table, mode)| table.name == *name && *mode == Mode::Exclusive)
        };
        for (lock, is_granted) in locks_of(holder) {
            let (name, is_shared) = (name_of(lock).unwrap_or_default(), lock.mode == Mode::Shared);
            let (object, kind, duration) = if let Some(table) = locked_table(name) {
                let shared = if is_written(&table) { "SHARED_WRITE" } else { "SHARED_READ" };
                let kind = if is_shared { shared } else { "EXCLUSIVE" };
                (row!["TABLE", table.database, table.name], kind, "TRANSACTION")
            } else if let Some(name) = name.strip_prefix(USER_LOCK_PREFIX.as_bytes()) {
                let name = String::from_utf8_lossy(name).into_owned();
                (row!["USER LEVEL LOCK", NULL, name], "EXCLUSIVE", "EXPLICIT")
            } else if name == WRITERS_LOCK && is_shared {
                (row!["GLOBAL", NULL, NULL], "INTENTION_EXCLUSIVE", "TRANSACTION")
            } else if name == WRITERS_LOCK || first_key(lock).is_some_and(Bytes::is_empty) {
                // SET GLOBAL read_only, or FLUSH TABLES WITH READ LOCK.
                (row!["GLOBAL", NULL, NULL], "SHARED", "EXPLICIT")
            } else {
                continue;
            };
            let status = if is_granted { "GRANTED" } else { "PENDING" };
            let rest = row![NULL, instance(holder, lock), kind, duration, status, NULL];
            rows.push([object, rest, row![thread(holder), NULL]].concat());
        }
    }
    Ok(rows)
}

/// `sys.innodb_lock_waits`. In MySQL it is a view, whose user must be allowed to read its tables.
pub async fn innodb_lock_waits(session: &Session, catalog: &Catalog) -> Result<Vec<Row>> {
    session.access().require_on_server(&access::PROCESS)?;
    for name in ["data_lock_waits", "data_locks"] {
        let table = TableName { database: PERFORMANCE_SCHEMA.into(), name: name.into() };
        session.access().require(&access::SELECT, &table)?;
    }
    let (locks, sessions) =
        (LockTable::load(session, catalog).await?, Sessions::load(session).await);
    let work = |holder: &LockHolder| {
        let modified = sessions.of(holder).map_or(0, |it| it.transaction.rows_modified);
        row![sessions.began(holder.age), duration(holder.age), rows_locked(holder), modified]
    };
    let request = |holder: &LockHolder, lock: &Lock| {
        row![holder.label, sessions.query(holder), lock_id(holder, lock), mode_name(lock)]
    };
    let mut rows = Vec::new();
    for Wait { waiter, blocker, wanted, blocking } in &locks.waits {
        let (waiter, blocker) = (&locks.holders[*waiter], &locks.holders[*blocker]);
        let age = waiter.waiting.as_ref().map_or(Duration::ZERO, |wait| wait.age);
        let name = locks.table_of(wanted).map(|table| &table.name);
        let mut row = row![sessions.began(age), duration(age), age.as_secs() as i64];
        row.extend(row![name.map(|it| quote_names([&*it.database, &*it.name], "."))]);
        row.extend(row![name.map(|it| &*it.database), name.map(|it| &*it.name), NULL, NULL]);
        row.extend(row![locks.index_name(wanted), "RECORD", waiter.id]);
        row.extend([work(waiter), request(waiter, wanted), row![blocker.id]].concat());
        row.extend([request(blocker, blocking), work(blocker)].concat());
        row.extend(
            ["KILL QUERY", "KILL"]
                .map(|verb| Value::from(thread(blocker).map(|id| format!("{verb} {id}")))),
        );
        rows.push((age, row));
    }
    rows.sort_by_key(|(age, _)| std::cmp::Reverse(*age));
    Ok(rows.into_iter().map(|(_, row)| row).collect())
}

/// What the nodes know about the sessions of holders.
struct Sessions {
    by_id: BTreeMap<u64, ProcessRow>,
    cx: Context,
}

impl Sessions {
    async fn load(session: &Session) -> Sessions {
        let all = session.engine().processes.list(None).await;
        let by_id = all.into_iter().map(|row| (row.id.into(), row)).collect();
        Sessions { by_id, cx: session.new_context() }
    }

    fn of(&self, holder: &LockHolder) -> Option<&ProcessRow> {
        self.by_id.get(&holder.label)
    }

    fn query(&self, holder: &LockHolder) -> Option<String> {
        Some(self.of(holder)?.text.as_ref()?.chars().take(QUERY_MAX).collect())
    }

    /// The local time at which something of this age began.
    fn began(&self, age: Duration) -> Value {
        let utc = DateTime::from_unix_micros(self.cx.now_micros - age.as_micros() as i64);
        Value::DateTime(DateTime { micros: 0, digits: 0, ..self.cx.zone.to_local(utc) })
    }
}

/// The LOCK_DATA of the keys that have a committed row or entry, first of those that are waited for.
async fn describe_keys(
    session: &Session,
    locks: &LockTable<'_>,
) -> Result<BTreeMap<Bytes, String>> {
    let contended = locks.waits.iter().flat_map(|wait| [&wait.wanted, &wait.blocking]);
    let (mut seen, mut wanted) = (BTreeSet::new(), Vec::new());
    for lock in contended.chain(locks.holders.iter().flat_map(|holder| &holder.locks)) {
        if let (LockObject::Key(key), Some(table), Some(index)) =
            (&lock.object, locks.table_of(lock), locks.index_of(lock))
            && wanted.len() < DESCRIBED_KEYS_MAX
            && seen.insert(key)
        {
            wanted.push((key.clone(), table, index.id));
        }
    }
    let (txn, cx) = (session.store().begin(Isolation::ReadCommitted), session.new_context());
    let mut described = BTreeMap::new();
    for chunk in wanted.chunks(KEYS_PER_READ) {
        let keys = Vec::from_iter(chunk.iter().map(|(key, ..)| key.clone()));
        let values = txn.get_many(&keys, View::Snapshot).await.map_err(store_error)?;
        for ((key, table, index), stored) in chunk.iter().zip(values) {
            let Some(stored) = stored else { continue };
            let values = layout::key_values(table, *index, &stored)?;
            let texts = Vec::from_iter(values.iter().map(|value| value.to_sql(&cx)));
            described.insert(key.clone(), texts.join(", "));
        }
    }
    Ok(described)
}

fn name_of(lock: &Lock) -> Option<&[u8]> {
    match &lock.object {
        LockObject::Name(name) => Some(name),
        _ => None,
    }
}

fn rows_locked(holder: &LockHolder) -> u64 {
    holder.lock_count.saturating_sub(holder.locks.iter().filter_map(name_of).count() as u64)
}

/// A prepared branch has no thread.
fn thread(holder: &LockHolder) -> Option<u64> {
    Some(holder.label).filter(|label| *label != 0)
}

fn lock_id(holder: &LockHolder, lock: &Lock) -> String {
    format!("{}:{}", holder.id, instance(holder, lock))
}

/// A range has the name of InnoDB's next-key lock, which also covers gaps.
fn mode_name(lock: &Lock) -> &'static str {
    match (&lock.object, lock.mode) {
        (LockObject::Key(_), Mode::Shared) => "S,REC_NOT_GAP",
        (LockObject::Key(_), Mode::Exclusive) => "X,REC_NOT_GAP",
        (_, Mode::Shared) => "S",
        (_, Mode::Exclusive) => "X",
    }
}

fn duration(age: Duration) -> Value {
    Value::Time(Time { micros: age.as_secs() as i64 * 1_000_000, digits: 0 })
}
