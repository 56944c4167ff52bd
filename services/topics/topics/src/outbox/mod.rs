//! A transactional outbox: messages that commit with a service's own rows.
//!
//! [`Outbox::send`] adds a message to any transaction. If that commits, the message is a
//! [held](crate::held) one that is due, so it is released into its partition exactly once, a backup
//! has it either held or released, and it is dropped with its topic.
//!
//! Messages with the same key enter their partition in the order of their commits, whatever the
//! nodes' clocks say. Timers are released in the order of their time and id. While a key has a
//! message waiting, its next one gets the same time and the next id:
//!
//! ```text
//! id = hash of the key (56 bits) | time in milliseconds (44 bits) | counter (28 bits)
//! ```
//!
//! No other timer can lie between the two, so a scan that finds the second has found the first,
//! unless that is released already. Transactions that send with the same key conflict, and others
//! do not.

mod rows;
#[cfg(test)]
mod tests;

use crate::quota::{self, Stored};
use crate::records::{Batch, Compression};
use crate::{Partition, Record, Result, Topics};
use handle::Pending;
use handle::db::Transaction;
use rows::Id;

/// Sends messages as part of transactions. It checks no permissions, and it is cheap to clone.
#[derive(Clone, Debug)]
pub struct Outbox {
    topics: Topics,
}

impl Outbox {
    /// The outbox of these topics.
    pub fn new(topics: &Topics) -> Outbox {
        Outbox { topics: topics.clone() }
    }

    /// Checks that a topic exists, and that its configuration allows such a record.
    pub fn check<'a>(&'a self, topic: &'a str, record: &'a Record) -> Pending<'a, Result<()>> {
        Box::pin(async move { self.admit(topic, record).await.map(drop) })
    }

    /// Sends a record to the partition of its key if the transaction commits. Records without a key
    /// count as having the empty one.
    ///
    /// # Errors
    ///
    /// If the topic is missing or full, or does not allow the record. Once the transaction has
    /// committed, only the deletion of the topic can keep the record from its partition.
    pub fn send<'a>(
        &'a self,
        txn: &'a Transaction,
        topic: &'a str,
        record: &'a Record,
    ) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            let (to, batch) = self.admit(topic, record).await?;
            let bytes = batch.bytes().len() as u64;
            Box::pin(quota::charge(&self.topics, &to, Stored::Held, bytes)).await?;
            let key = record.key.as_deref().unwrap_or_default();
            let id = match rows::last_waiting(txn, &to, key).await? {
                Some(last) => last.next()?,
                None => {
                    Id::first(key, self.topics.now_ms().await?, self.topics.database().random())
                }
            };
            rows::insert(txn, &to, id, &batch);
            Ok(())
        })
    }

    async fn admit(&self, topic: &str, record: &Record) -> Result<(Partition, Batch)> {
        // A cached topic may have been deleted, and its messages would be dropped.
        let topic = self.topics.catalog().get(topic).await?;
        let index = topic.partition_of(record.key.as_deref().unwrap_or_default());
        let to = self.topics.partition(&topic, index)?;
        let batch = Batch::encode(std::slice::from_ref(record), Compression::None);
        to.admit(&batch).await?;
        Ok((to, batch))
    }
}
