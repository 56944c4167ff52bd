//! How far consumer groups are behind.

use crate::catalog::FAN_OUT;
use crate::{Offset, Offsets, Result, Topic, Topics};
use futures_util::{StreamExt, TryStreamExt, stream};
use handle::db::log::{Bounds, LogId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A group's place in one partition.
#[derive(Clone, Debug)]
pub struct Position {
    pub topic: Arc<Topic>,
    pub partition: u32,
    /// What the group has committed, if anything.
    pub committed: Option<Offset>,
    pub bounds: Bounds,
}

/// Finds the positions of groups. It asks each partition once, however many groups read it.
pub struct Survey<'a> {
    topics: &'a Topics,
    catalog: BTreeMap<u128, Arc<Topic>>,
    bounds: BTreeMap<u128, Vec<Bounds>>,
}

impl Position {
    /// How many offsets lie ahead of the group. Deleted ones don't count. A partition without a
    /// commit has no lag, because it is unknown where the group would begin.
    pub fn lag(&self) -> u64 {
        let committed = self.committed.as_ref().and_then(|one| u64::try_from(one.offset).ok());
        committed.map_or(0, |offset| self.bounds.end.saturating_sub(offset.max(self.bounds.start)))
    }
}

impl Survey<'_> {
    pub async fn new(topics: &Topics) -> Result<Survey<'_>> {
        let catalog =
            topics.catalog().list().await?.iter().map(|one| (one.id, one.clone())).collect();
        Ok(Survey { topics, catalog, bounds: BTreeMap::new() })
    }

    /// A group's positions in all partitions of the topics for which it has offsets.
    pub async fn positions(&mut self, group: &str) -> Result<Vec<Position>> {
        let offsets = self.topics.groups().offsets(group).await?;
        let read = offsets.keys().filter_map(|log| self.catalog.get(&log.set));
        let read: BTreeMap<_, _> = read.map(|topic| (topic.name.clone(), topic.clone())).collect();
        let mut positions = Vec::new();
        for topic in read.into_values() {
            let all = match self.bounds.remove(&topic.id) {
                Some(known) => known,
                None => bounds(self.topics, &topic).await?,
            };
            positions.extend((0..).zip(&all).map(|(partition, bounds)| {
                let committed = offsets.get(&LogId { set: topic.id, partition }).cloned();
                Position { topic: topic.clone(), partition, committed, bounds: *bounds }
            }));
            self.bounds.insert(topic.id, all);
        }
        Ok(positions)
    }
}

/// The bounds of each partition of a topic.
pub async fn bounds(topics: &Topics, topic: &Arc<Topic>) -> Result<Vec<Bounds>> {
    let partitions = stream::iter(topics.partitions(topic));
    partitions.map(|one| async move { one.bounds().await }).buffered(FAN_OUT).try_collect().await
}

/// The backlog of the slowest consumer group that has committed an offset in a topic. Without such
/// a group, the whole topic waits for the first one.
pub async fn largest_backlog(topics: &Topics, topic: &Arc<Topic>) -> Result<u64> {
    let mut largest = None;
    for (group, _) in topics.groups().list().await? {
        let offsets = topics.groups().offsets(&group).await?;
        if offsets.keys().any(|log| log.set == topic.id) {
            largest = largest.max(Some(backlog(topics, topic, &offsets).await?));
        }
    }
    match largest {
        Some(largest) => Ok(largest),
        None => backlog(topics, topic, &Offsets::new()).await,
    }
}

async fn backlog(topics: &Topics, topic: &Arc<Topic>, offsets: &Offsets) -> Result<u64> {
    let mut sum = 0;
    for partition in topics.partitions(topic) {
        let bounds = partition.bounds().await?;
        let committed = offsets.get(&partition.id()).and_then(|it| u64::try_from(it.offset).ok());
        let rest = partition.fetch(committed.unwrap_or(0).min(bounds.end), 1, 0).await?;
        // Some clients never commit past a transaction's marker.
        let next = rest.records.first().map_or(rest.next, |record| record.offset);
        sum += bounds.end.saturating_sub(next);
    }
    Ok(sum)
}
