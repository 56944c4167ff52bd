//! Prepared transactions: the branches of a two-phase commit that somebody else coordinates.
//!
//! To prepare, a transaction commits a record of its writes and locks instead of the writes, and
//! the manager hands its locks over to the branch. A new manager restores them from the record
//! before it serves anything. To finish the branch, a later transaction deletes the record, with
//! or without the writes, and its commit releases the locks.

use crate::layout::{Field, KeyWrite};
use crate::lock::branch::{LOCKS, NOTE, WRITES, key, name_lock, pieces_prefix};
use crate::message::BranchStep;
use crate::{Direction, Error, Isolation, Mode, Result, Session, Store, Transaction, View, Wait};
use base::KeyRange;
use bytes::Bytes;
use handle::{Later, Pending};

const PIECE_BYTES: usize = 256 << 10;

/// A transaction that can be prepared. While it lasts, no other branch can have its name.
pub struct Branch {
    txn: Transaction,
    name: Bytes,
}

impl Branch {
    /// Makes a transaction a branch. Returns `None` if the name is in use. Its writes and locks
    /// stay in memory, because the manager takes the locks over from its node.
    pub async fn begin(txn: &Transaction, name: Bytes) -> Result<Option<Branch>> {
        txn.keep_in_memory()?;
        match txn.lock_name(&key(NOTE, &name), Mode::Exclusive, Wait::No).await {
            Err(Error::WouldWait) => return Ok(None),
            other => other?,
        }
        let is_free = txn.get(&key(NOTE, &name), View::Newest).await?.is_none();
        Ok(is_free.then(|| Branch { txn: txn.clone(), name }))
    }

    /// Ends the transaction, and keeps its writes and locks until [`Branch::finish`], whatever
    /// fails meanwhile. After any error but [`Error::Unknown`], it has been rolled back.
    pub fn prepare(self, note: Bytes) -> Later<Result<()>> {
        Box::pin(async move {
            let stored = self.write_record(note).await;
            if stored.is_err() {
                self.txn.rollback().await;
            }
            stored?;
            self.txn.commit_as(BranchStep::Prepare(self.name)).await
        })
    }

    /// The names and notes of all prepared branches.
    pub fn list(store: &Store) -> Pending<'_, Result<Vec<(Bytes, Bytes)>>> {
        Box::pin(async move {
            let (txn, start) = (store.begin(Isolation::RepeatableRead), key(NOTE, b""));
            let notes = txn.scan(KeyRange::of_prefix(&start), Direction::Forward, View::Snapshot);
            let notes = notes.collect().await?.into_iter();
            Ok(notes.map(|(key, note)| (key.slice(start.len()..), note)).collect())
        })
    }

    /// Commits or rolls back a prepared branch. Returns false if there is none with this name
    /// whose note `accepts` approves of.
    pub async fn finish(
        session: &Session,
        name: Bytes,
        commit: bool,
        accepts: impl Fn(&[u8]) -> bool,
    ) -> Result<bool> {
        let (txn, note_key) = (session.begin(Isolation::ReadCommitted), key(NOTE, &name));
        // The lock of a branch that is not prepared yet is not waited for.
        if txn.get(&note_key, View::Snapshot).await?.is_none() {
            return Ok(false);
        }
        txn.lock_name(&note_key, Mode::Exclusive, txn.lock_wait()).await?;
        if !txn.get(&note_key, View::Newest).await?.is_some_and(|note| accepts(&note)) {
            txn.rollback().await;
            return Ok(false);
        }
        txn.delete(note_key)?;
        take_pieces(&txn, LOCKS, &name).await?;
        let body = take_pieces(&txn, WRITES, &name).await?;
        if commit {
            let decoded = <(Vec<KeyWrite>, Vec<Bytes>)>::decode(body);
            if decoded.is_err() {
                // If the lock has been lost, another session may have deleted the pieces meanwhile.
                txn.begin_statement();
                txn.check_locks().await?;
            }
            let (writes, events) = decoded?;
            for (key, value) in writes {
                match value {
                    Some(value) => txn.put(key, value)?,
                    None => txn.delete(key)?,
                }
            }
            events.into_iter().try_for_each(|event| txn.append_event(event))?;
        }
        txn.commit_as(BranchStep::Finish(name)).await.map(|()| true)
    }

    async fn write_record(&self, note: Bytes) -> Result<()> {
        let Branch { txn, name } = self;
        let (writes, events) = txn.take_contents()?;
        let rows = writes.iter().filter(|(key, _)| !crate::layout::queue::is_message(key));
        let keys: Vec<Bytes> = rows.map(|(key, _)| key.clone()).collect();
        txn.lock(&keys, Mode::Exclusive, txn.lock_wait()).await?;
        let (mut locks, own) = (txn.locks(), name_lock(name));
        locks.retain(|(target, _)| *target != own);
        for (kind, bytes) in [(LOCKS, locks.encode()), (WRITES, (writes, events).encode())] {
            for (index, piece) in (0_u32..).zip(bytes.chunks(PIECE_BYTES)) {
                let key = [&pieces_prefix(kind, name)[..], &index.to_be_bytes()].concat();
                txn.put(key.into(), bytes.slice_ref(piece))?;
            }
        }
        txn.put(key(NOTE, name), note)
    }
}

/// Deletes the pieces of one kind, and returns them joined.
async fn take_pieces(txn: &Transaction, kind: u8, name: &[u8]) -> Result<Bytes> {
    let (range, mut bytes) = (KeyRange::of_prefix(&pieces_prefix(kind, name)), Vec::new());
    let mut scan = txn.scan(range, Direction::Forward, View::Newest);
    while let Some((key, piece)) = scan.next().await? {
        bytes.extend(piece);
        txn.delete(key)?;
    }
    Ok(bytes.into())
}
