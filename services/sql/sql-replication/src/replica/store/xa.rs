//! The source's XA transactions.
//!
//! A source logs the events of one when it is prepared, and its outcome as a later transaction.
//! The applier stores the events beside its position, and applies them at the commit. The source
//! has kept the changed rows locked until then. It may have released those that were only read, so a
//! statement that reads rows cannot be repeated at the commit. Neither can a cascade, if a session
//! has meanwhile written child rows without checking foreign keys.

use crate::binlog::event::{self, Event, Splitter};
use crate::binlog::query::Query;
use crate::binlog::table::damaged;
use crate::binlog::text;
use crate::replica::sql_text::subject;
use base::codec::DecodeError;
use bytes::Bytes;
use sql_query::store_error;
use sql_store::{Direction, Isolation, KeyRange, Store, Transaction, View};
use sql_types::{Error, Result};

/// An id, a slash and the number of a chunk follow.
const PREFIX: &str = "r/xa/";
/// An id follows. The key exists if child rows were written unchecked while it was prepared.
const OVERTAKEN: &str = "r/xa-overtaken/";
const CHUNK_BYTES: usize = 256 << 10;
/// A transaction with more chunks is not loaded at once.
const LOADED_CHUNKS_MAX: u64 = 4;

/// What a transaction of the binlog is. An id is written as `XA COMMIT` takes it.
pub enum Phase<'a> {
    /// An ordinary transaction, or one that commits in one phase.
    Only(&'a [Event]),
    Prepare(String, &'a [Event]),
    Commit(String),
    Rollback(String),
}

/// Stores the events of a transaction that is being prepared.
pub struct Keeper<'a> {
    txn: &'a Transaction,
    id: &'a str,
    chunks: u64,
}

impl<'a> Keeper<'a> {
    pub async fn begin(txn: &'a Transaction, id: &'a str) -> Result<Keeper<'a>> {
        // The outcome of an earlier one with this id may have been skipped.
        forget(txn, id).await.map(|_| Keeper { txn, id, chunks: 0 })
    }

    pub fn add(&mut self, events: &[Event]) -> Result<()> {
        let mut bytes = Vec::from_iter((self.chunks == 0).then_some(crate::FORMAT));
        events.iter().for_each(|event| bytes.extend_from_slice(&event.encode()));
        for chunk in bytes.chunks(CHUNK_BYTES) {
            let key = chunk_key(self.id, self.chunks);
            self.txn.put(key, Bytes::copy_from_slice(chunk)).map_err(store_error)?;
            self.chunks += 1;
        }
        Ok(())
    }
}

impl Phase<'_> {
    pub fn of(events: &[Event]) -> Result<Phase<'_>> {
        let statement = |event: &Event| {
            let query = (event.kind == event::QUERY).then(|| Query::from_event(event, false));
            Ok::<_, Error>(query.transpose().map_err(damaged)?.map(|(query, _)| query.text))
        };
        match events {
            [changes @ .., end, last] if last.kind == event::XA_PREPARE => {
                let end = statement(end)?.unwrap_or_default();
                let no_end = || damaged(DecodeError::Invalid("XA transaction: it has no end"));
                let id = id(end.strip_prefix(b"XA END ").ok_or_else(no_end)?);
                let is_one_phase = last.body.first() == Some(&1);
                Ok(if is_one_phase { Phase::Only(changes) } else { Phase::Prepare(id, changes) })
            }
            [only] => {
                Ok(statement(only)?.and_then(|it| outcome(&it)).unwrap_or(Phase::Only(events)))
            }
            _ => Ok(Phase::Only(events)),
        }
    }
}

/// What a statement says about the end of a prepared transaction, if anything.
pub fn outcome(statement: &[u8]) -> Option<Phase<'static>> {
    let commit = statement.strip_prefix(b"XA COMMIT ").map(|it| Phase::Commit(id(it)));
    commit.or_else(|| statement.strip_prefix(b"XA ROLLBACK ").map(|it| Phase::Rollback(id(it))))
}

/// Whether a prepared transaction is too large for [`load`].
pub async fn is_large(txn: &Transaction, id: &str) -> Result<bool> {
    Ok(chunk(txn, id, LOADED_CHUNKS_MAX).await?.is_some())
}

pub async fn load(txn: &Transaction, id: &str) -> Result<Option<Vec<Event>>> {
    let (mut splitter, mut events, mut count) = (Splitter::default(), Vec::new(), 0);
    while let Some(bytes) = chunk(txn, id, count).await? {
        events.extend(splitter.add(&bytes).map_err(damaged)?);
        count += 1;
    }
    splitter.end().map(|()| (count > 0).then_some(events)).map_err(damaged)
}

/// Some bytes of a prepared transaction's events, or `None` after its last chunk.
pub async fn chunk(txn: &Transaction, id: &str, number: u64) -> Result<Option<Bytes>> {
    match txn.get(&chunk_key(id, number), View::Newest).await.map_err(store_error)? {
        Some(first) if number == 0 && first.first() == Some(&crate::FORMAT) => {
            Ok(Some(first.slice(1..)))
        }
        Some(_) if number == 0 => Err(damaged(DecodeError::Invalid("format of an XA transaction"))),
        other => Ok(other),
    }
}

/// Whether a transaction was [overtaken](overtake).
pub async fn is_overtaken(txn: &Transaction, id: &str) -> Result<bool> {
    Ok(txn.get(&mark_key(id), View::Newest).await.map_err(store_error)?.is_some())
}

/// Returns whether the transaction was [overtaken](overtake).
pub async fn forget(txn: &Transaction, id: &str) -> Result<bool> {
    let (was_overtaken, mut number) = (is_overtaken(txn, id).await?, 0);
    if was_overtaken {
        txn.delete(mark_key(id)).map_err(store_error)?;
    }
    while txn.get(&chunk_key(id, number), View::Newest).await.map_err(store_error)?.is_some() {
        txn.delete(chunk_key(id, number)).map_err(store_error)?;
        number += 1;
    }
    Ok(was_overtaken)
}

/// Notes for all prepared transactions that child rows have been written without a check.
pub async fn overtake(txn: &Transaction) -> Result<()> {
    let mark = |id: String| txn.put(mark_key(&id), Bytes::new());
    prepared(txn).await?.into_iter().try_for_each(mark).map_err(store_error)
}

pub fn late_cascade() -> Error {
    Error::unsupported(
        "a cascade of a prepared XA transaction, after a session with foreign_key_checks=0 has \
         written child rows that the source's cascade did not see; make its changes here, skip \
         it and COMPARE WITH REPLICATION SOURCE",
    )
}

/// Fails unless a statement of a prepared transaction has the same effect at the commit.
pub fn check_statement(query: &Query) -> Result<()> {
    let words = subject::names(query);
    let has = |word: &&str| words.iter().any(|it| it.eq_ignore_ascii_case(word));
    let inserts = words.first().is_some_and(|it| it.eq_ignore_ascii_case("INSERT"));
    if inserts && !["SELECT", "TABLE", "IGNORE", "DUPLICATE"].iter().any(has) {
        return Ok(());
    }
    Err(Error::unsupported(
        "a statement that reads rows in a prepared XA transaction; set binlog_format to ROW on \
         the source",
    ))
}

pub fn unknown(id: &str) -> Error {
    let message = format!(
        "the XA transaction {id} was prepared before the position at which the replica began; \
         make its changes here, skip it and COMPARE WITH REPLICATION SOURCE"
    );
    Error::new(1397, message)
}

/// The source's prepared transactions.
pub struct Xa(pub(super) Store);

impl Xa {
    /// The ids of the source's XA transactions that are prepared and have not ended.
    pub async fn prepared(&self) -> Result<Vec<String>> {
        prepared(&self.0.begin(Isolation::ReadCommitted)).await
    }

    /// Discards their events, since the replica will not see how they end.
    pub async fn forget_prepared(&self) -> Result<()> {
        let txn = self.0.begin(Isolation::ReadCommitted);
        for id in prepared(&txn).await? {
            forget(&txn, &id).await?;
        }
        txn.commit().await.map(drop).map_err(store_error)
    }
}

async fn prepared(txn: &Transaction) -> Result<Vec<String>> {
    let (mut range, mut ids) = (KeyRange::of_prefix(PREFIX.as_bytes()), Vec::new());
    loop {
        let mut scan = txn.scan(range.clone(), Direction::Forward, View::Newest).expecting(1);
        let Some((key, _)) = scan.next().await.map_err(store_error)? else { return Ok(ids) };
        let Some(id) = key[PREFIX.len()..].strip_suffix(b"/000000") else {
            return Err(damaged(DecodeError::Invalid("XA transaction: it has no start")));
        };
        ids.push(text(id));
        // Its other chunks may be many, and are passed over.
        range.start = [PREFIX.as_bytes(), id, b"/\xff"].concat().into();
    }
}

fn id(written: &[u8]) -> String {
    text(written.trim_ascii()).to_uppercase()
}

fn chunk_key(id: &str, number: u64) -> Bytes {
    format!("{PREFIX}{id}/{number:06}").into()
}

fn mark_key(id: &str) -> Bytes {
    format!("{OVERTAKEN}{id}/").into()
}
