//! A group's queue in the terms of Kafka's share groups: a start offset in each partition.

use super::rows::{BUCKET, ENTRY, Entry};
use super::{Position, Progress, Queue, Queues, decode_cursor};
use crate::Result;
use crate::catalog::encode_row;
use handle::Pending;
use handle::db::{Range, Transaction};
use std::collections::BTreeMap;

/// How many unacknowledged messages one transaction forgets.
const PAGE: usize = 256;

/// How far a group is in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// All messages before this offset are done.
    pub start: u64,
    /// The offsets that it has not reached, and up to [`Progress::COUNT_MAX`] unacknowledged ones.
    pub lag: u64,
}

impl Queues {
    /// The groups, each with the ids of the topics that it has read. Some of these may be deleted.
    pub async fn groups(&self) -> Result<BTreeMap<String, Vec<u128>>> {
        let (mut range, mut groups) = (Range::prefix("").limit(1), BTreeMap::<_, Vec<_>>::new());
        while let Some((key, _)) = self.topics.database().range(&BUCKET, &range).await?.pop() {
            let Some((topic, rest)) = key.split_first_chunk::<16>() else { break };
            let name = rest.split(|byte| *byte == 0).next().unwrap_or_default();
            range = range.after([topic, name, &[1]].concat());
            let name = String::from_utf8_lossy(name).into_owned();
            groups.entry(name).or_default().push(u128::from_be_bytes(*topic));
        }
        Ok(groups)
    }
}

impl Queue {
    /// Whether the group has read this topic.
    pub async fn has_begun(&self) -> Result<bool> {
        Ok(!self.db().range(&BUCKET, &self.keys.all().limit(1)).await?.is_empty())
    }

    /// How far a group that [has begun](Queue::has_begun) is in a partition.
    pub async fn standing(&self, partition: u32) -> Result<Standing> {
        let bounds = self.queues.topics.partition(&self.topic, partition)?.bounds().await?;
        // In this order, a message that is received meanwhile does not seem to be done.
        let cursor = self.db().get(&BUCKET, self.keys.cursor(partition)).await?;
        let cursor = decode_cursor(cursor.map(|row| row.value))?.max(bounds.start);
        let entries =
            self.db().range(&BUCKET, &self.entries(partition, Progress::COUNT_MAX)).await?;
        let first = entries.first().map(|(_, row)| Entry::decode(row.clone())).transpose()?;
        Ok(Standing {
            start: first.map_or(cursor, |entry| entry.position.offset.clamp(bounds.start, cursor)),
            lag: bounds.stable.saturating_sub(cursor) + entries.len() as u64,
        })
    }

    /// Makes a partition continue at an offset, or at its end if that comes first. Its
    /// unacknowledged messages are forgotten. The group's consumers must be stopped.
    pub fn seek(&self, to: Position) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            let topics = &self.queues.topics;
            let end = topics.partition(&self.topic, to.partition)?.bounds().await?.stable;
            if !self.has_begun().await? {
                self.begin().await?;
            }
            let now_ms = topics.now_ms().await?;
            let step = |txn: Transaction| async move {
                let page = txn.range(&BUCKET, &self.entries(to.partition, PAGE)).await?;
                for (_, row) in &page {
                    // Removing an entry changes the next one with its key.
                    let position = Entry::decode(row.clone())?.position;
                    if let Some(entry) = self.keys.read(&txn, position).await? {
                        self.keys.remove(&txn, &entry, now_ms).await?;
                    }
                }
                let cursor = encode_row(|row| row.u64(to.offset.min(end)));
                txn.set(&BUCKET, self.keys.cursor(to.partition), cursor);
                Result::Ok(page.len() < PAGE)
            };
            while !self.db().transact(step).await? {}
            Ok(())
        })
    }

    /// Forgets that the group has read this topic, so that its start applies again.
    pub async fn forget(&self) -> Result<()> {
        Ok(self.db().delete_range(&BUCKET, &self.keys.all()).await.map(drop)?)
    }

    fn entries(&self, partition: u32, count: usize) -> Range {
        Range::prefix([&self.keys.prefix(ENTRY)[..], &partition.to_be_bytes()].concat())
            .limit(count)
    }
}
