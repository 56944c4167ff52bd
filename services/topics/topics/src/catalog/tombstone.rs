//! The row `deleted/ID`, which permits deleting what a topic has left behind.
//!
//! A restore can bring a topic back with its id. So each step of a purge checks that the row is
//! unchanged and that the topic is still gone.

use super::{TOPICS, Topic, decode_row, encode_row, id_key, name_key, text};
use crate::{Error, Result};
use base::codec::Reader;
use bytes::Bytes;
use handle::db::log::Generation;
use handle::db::{self, Bucket, Database, Range, Transaction};

/// How many rows one transaction deletes.
const PAGE_ROWS: usize = 500;

/// The row of a deleted topic, as it was read.
#[derive(Clone, Debug)]
pub(crate) struct Tombstone {
    pub db: Database,
    pub topic: u128,
    row: Bytes,
}

impl Tombstone {
    /// Writes one with this time.
    pub fn write(db: &Database, txn: &Transaction, topic: u128, time_ms: u64) -> Tombstone {
        let row = encode_row(|row| row.u64(time_ms));
        txn.set(&TOPICS, id_key("deleted", topic), row.clone());
        Tombstone { db: db.clone(), topic, row }
    }

    /// Those with an earlier time than this, unless their topics are back.
    pub async fn before(db: &Database, time_ms: u64) -> Result<Vec<Tombstone>> {
        let mut found = Vec::new();
        for (key, row) in db.range(&TOPICS, &Range::prefix("deleted/")).await? {
            if decode_row("a deleted topic's row", row.clone(), Reader::u64)? < time_ms
                && let Some(topic) = key.last_chunk().copied().map(u128::from_be_bytes)
                && db.transact(|txn| async move { is_gone(&txn, topic).await }).await?
            {
                found.push(Tombstone { db: db.clone(), topic, row });
            }
        }
        Ok(found)
    }

    /// Writes one with this time, unless the topic exists. That stops the topic's other purges.
    pub async fn renew(db: &Database, topic: u128, time_ms: u64) -> Result<Option<Tombstone>> {
        let renew = |txn: Transaction| async move {
            Ok(is_gone(&txn, topic).await?.then(|| Tombstone::write(db, &txn, topic, time_ms)))
        };
        db.transact(renew).await
    }

    /// Commits some deletions, or fails with a conflict if they are no longer permitted.
    pub async fn commit(&self, delete: &(dyn Fn(&Transaction) -> Result<()> + Sync)) -> Result<()> {
        let commit = |txn: Transaction| async move {
            let row = txn.get(&TOPICS, id_key("deleted", self.topic)).await?;
            if row.as_ref() != Some(&self.row) || !is_gone(&txn, self.topic).await? {
                return Err(Error::Failed(db::Error::Conflict));
            }
            delete(&txn)
        };
        self.db.transact(commit).await
    }

    /// Deletes the rows whose keys have a prefix.
    pub async fn delete_rows(&self, bucket: &Bucket, prefix: &[u8]) -> Result<()> {
        let mut range = Range::prefix(prefix.to_vec()).limit(PAGE_ROWS);
        loop {
            let page = self.db.range(bucket, &range).await?;
            let Some((last, _)) = page.last() else { return Ok(()) };
            range = range.after(last);
            self.delete_keys(bucket, page.into_iter().map(|(key, _)| key).collect()).await?;
        }
    }

    /// Deletes some rows in one transaction.
    pub async fn delete_keys(&self, bucket: &Bucket, keys: Vec<Bytes>) -> Result<()> {
        self.commit(&|txn| {
            keys.iter().for_each(|key| txn.delete(bucket, key));
            Ok(())
        })
        .await
    }

    /// Deletes the topic's logs, or fails with a conflict if that is no longer permitted.
    ///
    /// No transaction covers logs. So each request names a generation that was seen before the last
    /// check, and the logs of a topic that is restored after that check have a later one.
    async fn delete_logs(&self) -> Result<()> {
        let mut seen = Generation::default();
        loop {
            self.commit(&|_| Ok(())).await?;
            match self.db.compare_and_delete_logs(self.topic, seen).await? {
                Some(later) => seen = later,
                None => return Ok(()),
            }
        }
    }

    /// Deletes the logs for the request that has written this tombstone. The topic is deleted by
    /// then, so a failure must not say that nothing was done.
    pub async fn complete_deletion(&self) -> Result<()> {
        match self.delete_logs().await {
            // The logs are now up to a purge, or belong to the restored topic.
            Err(Error::Failed(db::Error::Conflict)) => Ok(()),
            Err(Error::Failed(db::Error::NotDone(why))) => Err(db::Error::Unknown(why).into()),
            result => result,
        }
    }

    /// Deletes any logs that the topic still has, or that a slow node has created again, and then
    /// forgets the topic.
    pub async fn finish(&self) -> Result<()> {
        self.delete_logs().await?;
        for kind in ["sequence", "sent", "deleted"] {
            self.delete_rows(&TOPICS, &id_key(kind, self.topic)).await?;
        }
        Ok(())
    }
}

/// Whether no topic has this id.
pub(crate) async fn is_gone(txn: &Transaction, id: u128) -> Result<bool> {
    let Some(row) = txn.get(&TOPICS, id_key("id", id)).await? else { return Ok(true) };
    let row = txn.get(&TOPICS, name_key(&decode_row("a topic's name", row, text)?)).await?;
    Ok(row.map(Topic::decode).transpose()?.is_none_or(|topic| topic.id != id))
}
