//! The store's list of locks in the terms of SQL: tables, indexes and pairs of conflicting locks.

use bytes::Bytes;
use sql_engine::catalog::Catalog;
use sql_engine::session::Session;
use sql_query::schema::{Index, IndexId, Table, TableId};
use sql_query::{layout, store_error};
use sql_store::{Lock, LockHolder, LockObject, Mode};
use sql_types::Result;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// The locks of the whole cluster at one instant.
pub struct LockTable<'a> {
    pub holders: Vec<LockHolder>,
    pub waits: Vec<Wait>,
    /// A table is also found under the id of its rebuild.
    tables: BTreeMap<TableId, &'a Arc<Table>>,
}

/// A request for a key or a range, and one lock or earlier request that is in its way.
pub struct Wait {
    /// The positions of the two holders.
    pub waiter: usize,
    pub blocker: usize,
    pub wanted: Lock,
    pub blocking: Lock,
}

impl<'a> LockTable<'a> {
    pub async fn load(session: &Session, catalog: &'a Catalog) -> Result<LockTable<'a>> {
        let mut holders = session.engine().store.locks().await.map_err(store_error)?.holders;
        let mut tables = BTreeMap::new();
        for stored in catalog.tables() {
            let ids = stored.rebuild.iter().map(|rebuild| rebuild.id).chain([stored.table.id]);
            tables.extend(ids.map(|id| (id, &stored.table)));
        }
        let waits = find_waits(&mut holders);
        Ok(LockTable { holders, waits, tables })
    }

    /// The table of a lock on keys, unless they are those of a temporary table or of the catalog.
    pub fn table_of(&self, lock: &Lock) -> Option<&'a Arc<Table>> {
        self.tables.get(&layout::locate(first_key(lock)?)?.0).copied()
    }

    /// Its index, unless the table has no primary key and it is on rows.
    pub fn index_of(&self, lock: &Lock) -> Option<&'a Index> {
        let (table, index) = layout::locate(first_key(lock)?)?;
        let table = self.tables.get(&table).filter(|it| it.id == table)?;
        table.indexes.iter().find(|it| Some(it.id) == index)
    }

    pub fn index_name(&self, lock: &Lock) -> Option<&'a str> {
        let is_on_rows = layout::locate(first_key(lock)?)?.1 == Some(IndexId::PRIMARY);
        self.index_of(lock).map(|index| &*index.name).or(is_on_rows.then_some("GEN_CLUST_INDEX"))
    }

    /// The tables in which a holder has or wants locks on keys, each with the strongest mode.
    pub fn tables_of(&self, holder: &LockHolder) -> BTreeMap<TableId, (&'a Arc<Table>, Mode)> {
        let mut tables = BTreeMap::new();
        for (lock, _) in locks_of(holder) {
            if let Some(table) = self.table_of(lock) {
                let (_, mode) = tables.entry(table.id).or_insert((table, lock.mode));
                *mode = lock.mode.max(*mode);
            }
        }
        tables
    }
}

/// What a holder waits for and what it has, each with whether it is granted.
pub fn locks_of(holder: &LockHolder) -> impl Iterator<Item = (&Lock, bool)> {
    let wanted = holder.waiting.iter().map(|wait| (&wait.lock, false));
    wanted.chain(holder.locks.iter().map(|lock| (lock, true)))
}

/// The key of a lock or the start of its range. A lock on a name has none.
pub fn first_key(lock: &Lock) -> Option<&Bytes> {
    match &lock.object {
        LockObject::Key(key) => Some(key),
        LockObject::Range(range) => Some(&range.start),
        LockObject::Name(_) => None,
    }
}

/// A number that a holder's lock has in every listing, so that queries can join them.
pub fn instance(holder: &LockHolder, lock: &Lock) -> u64 {
    let mut hasher = DefaultHasher::new();
    (holder.id, lock.mode == Mode::Shared).hash(&mut hasher);
    match &lock.object {
        LockObject::Key(key) => (0, key).hash(&mut hasher),
        LockObject::Range(range) => (1, &range.start, &range.end).hash(&mut hasher),
        LockObject::Name(name) => (2, name).hash(&mut hasher),
    }
    // Some clients read all integers as doubles.
    hasher.finish() >> 11
}

/// Gives a blocker its conflicting lock if the listing has left that out.
fn find_waits(holders: &mut [LockHolder]) -> Vec<Wait> {
    let positions = BTreeMap::from_iter(holders.iter().enumerate().map(|(at, it)| (it.id, at)));
    let mut waits = Vec::new();
    for waiter in 0..holders.len() {
        let wait = holders[waiter].waiting.clone();
        let Some(wait) = wait.filter(|wait| first_key(&wait.lock).is_some()) else { continue };
        for &blocker in wait.blockers.iter().filter_map(|id| positions.get(id)) {
            let LockHolder { locks, waiting, .. } = &mut holders[blocker];
            let mut known = locks.iter().chain(waiting.iter().map(|it| &it.lock));
            let blocking =
                known.find(|it| conflict(it, &wait.lock)).cloned().unwrap_or_else(|| {
                    let assumed = Lock { mode: Mode::Exclusive, ..wait.lock.clone() };
                    locks.push(assumed.clone());
                    assumed
                });
            waits.push(Wait { waiter, blocker, wanted: wait.lock.clone(), blocking });
        }
    }
    waits
}

fn conflict(one: &Lock, other: &Lock) -> bool {
    use LockObject::{Key, Range};
    one.mode.max(other.mode) == Mode::Exclusive
        && match (&one.object, &other.object) {
            (Key(one), Key(other)) => one == other,
            (Key(key), Range(range)) | (Range(range), Key(key)) => range.contains(key),
            (Range(one), Range(other)) => !one.and(other).is_empty(),
            _ => false,
        }
}
