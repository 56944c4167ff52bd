//! The locks that a session holds beyond its transactions.
//!
//! LOCK TABLES ... WRITE is the table's metadata lock, and READ is a shared lock on all its keys.
//! Both stop writers. A SELECT outside of a transaction takes no lock, so it is never stopped, and
//! reads the last committed state.
//!
//! These locks are lost if the node that keeps them fails. In MySQL that means the end of the
//! connection, and programs rely on it. So a session's writes commit only while it has its locks,
//! and a session that has lost them is closed.

use super::Session;
use crate::access;
use crate::catalog::{Object, metadata_lock};
use crate::syntax::cursor::Name;
use sql_query::schema::TableName;
use sql_query::{layout, store_error};
use sql_store::{Isolation, KeyRange, Mode, NamedLock, Transaction, Wait};
use sql_types::{Error, Result};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Locks {
    /// The transaction that holds the locks of LOCK TABLES, and whether each is for writing.
    tables: Option<(Transaction, BTreeMap<TableName, bool>)>,
    /// The transaction that holds the lock of FLUSH TABLES WITH READ LOCK.
    everything: Option<Transaction>,
    /// A lock that is taken before those two, and so is lost whenever they are.
    witness: Option<NamedLock>,
    /// The locks of GET_LOCK, each with the number of times that it was taken.
    pub named: BTreeMap<String, (NamedLock, u64)>,
}

impl Locks {
    /// Lets a transaction commit only while the session has its locks.
    pub fn fence(&self, txn: &Transaction) {
        self.fences().for_each(|lock| txn.require(lock));
    }

    pub async fn are_lost(&self) -> bool {
        for lock in self.fences().collect::<Vec<_>>() {
            if lock.is_held().await == Ok(false) {
                return true;
            }
        }
        false
    }

    pub fn has_tables(&self) -> bool {
        self.tables.is_some() || self.everything.is_some()
    }

    fn fences(&self) -> impl Iterator<Item = &NamedLock> {
        let witness = self.witness.iter().filter(|_| self.has_tables());
        witness.chain(self.named.values().map(|(lock, _)| lock))
    }

    /// Fails if the session has locked a table only for reading.
    pub fn check_write(&self, table: &TableName) -> Result<()> {
        if self.tables.as_ref().and_then(|(_, tables)| tables.get(table)) != Some(&false) {
            return Ok(());
        }
        let message =
            format!("Table '{}' was locked with a READ lock and can't be updated", table.name);
        Err(Error::new(1099, message))
    }

    /// Fails if the session holds the lock of FLUSH TABLES WITH READ LOCK.
    pub fn check_not_frozen(&self) -> Result<()> {
        let message = "Can't execute the query because you have a conflicting read lock";
        if self.everything.is_some() { Err(Error::new(1223, message)) } else { Ok(()) }
    }

    /// Releases the locks of LOCK TABLES.
    pub async fn unlock_named_tables(&mut self) {
        if let Some((txn, _)) = self.tables.take() {
            txn.rollback().await;
        }
    }

    pub async fn unlock_tables(&mut self) {
        self.unlock_named_tables().await;
        self.witness = None;
        if let Some(txn) = self.everything.take() {
            txn.rollback().await;
        }
    }

    /// Releases the locks of GET_LOCK, and returns how often they were taken.
    pub async fn release_all(&mut self) -> u64 {
        let mut count = 0;
        while let Some((_, (lock, times))) = self.named.pop_first() {
            lock.release().await;
            count += times;
        }
        count
    }
}

pub async fn lock_tables(session: &mut Session, wanted: &[(Name, bool)]) -> Result<()> {
    session.transactions.commit().await?;
    session.locks.unlock_named_tables().await;
    let mut tables = BTreeMap::new();
    for (name, writes) in wanted {
        let name = session.resolve(name)?;
        if !session.temporary.contains_key(&name) {
            session.access.require(&access::LOCK, &name)?;
            *tables.entry(name).or_default() |= *writes;
        }
    }
    let txn = begin_locking(session).await?;
    let wait = Wait::For(session.variables.metadata_lock_wait());
    session.process.set_state("Waiting for table metadata lock");
    for (name, writes) in &tables {
        let (lock, mode) =
            (metadata_lock(name), if *writes { Mode::Exclusive } else { Mode::Shared });
        session
            .process
            .interruptible(txn.lock_name(&lock, mode, wait))
            .await?
            .map_err(store_error)?;
        session.catch_up(txn.catalog_version()).await?;
        if let (Object::Table(stored), false) = (session.catalog.object(name)?, writes) {
            let locked = txn.lock_range(layout::table_range(stored.table.id), mode, wait);
            session.process.interruptible(locked).await?.map_err(store_error)?;
        }
    }
    session.locks.tables = Some((txn, tables));
    Ok(())
}

/// FLUSH TABLES WITH READ LOCK.
pub async fn lock_all(session: &mut Session) -> Result<()> {
    session.access.require_on_server(&access::ADMIN)?;
    session.transactions.commit().await?;
    // mysqldump reads the GTIDs under this lock, when the identity could not be created.
    crate::replication::identity(&session.engine).await?;
    let txn = begin_locking(session).await?;
    let wait = Wait::For(session.variables.metadata_lock_wait());
    let locked = txn.lock_range(KeyRange::of_prefix(b""), Mode::Shared, wait);
    session.process.interruptible(locked).await?.map_err(store_error)?;
    session.locks.everything = Some(txn);
    Ok(())
}

pub async fn unlock_tables(session: &mut Session) -> Result<()> {
    if session.locks.tables.is_some() {
        session.transactions.commit().await?;
    }
    session.locks.unlock_tables().await;
    Ok(())
}

/// Returns a transaction to hold the locks of tables.
async fn begin_locking(session: &mut Session) -> Result<Transaction> {
    if session.locks.everything.is_none() {
        let witness = session.store.lock_name(b"witness", Mode::Shared, Wait::No).await;
        session.locks.witness = Some(witness.map_err(store_error)?);
    }
    Ok(session.store.begin(Isolation::ReadCommitted))
}
