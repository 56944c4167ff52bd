//! How far consumer groups are behind.

use crate::catalog::FAN_OUT;
use crate::{Group, Offset, Offsets, Result, Topic, Topics};
use futures_util::{StreamExt, TryStreamExt, stream};
use handle::db::log::{Bounds, LogId};
use std::collections::{BTreeMap, BTreeSet};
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
    catalog: BTreeMap<String, Arc<Topic>>,
    /// The names of the topics, by their ids.
    names: BTreeMap<u128, String>,
    bounds: BTreeMap<u128, Vec<Bounds>>,
}

impl Position {
    /// How many offsets lie ahead of the group. Deleted ones don't count. Without a commit, all
    /// others do: a consumer that is stuck at its first record never commits.
    pub fn lag(&self) -> u64 {
        let committed = self.committed.as_ref().and_then(|one| u64::try_from(one.offset).ok());
        self.bounds.end.saturating_sub(committed.unwrap_or(0).max(self.bounds.start))
    }
}

impl Survey<'_> {
    pub async fn new(topics: &Topics) -> Result<Survey<'_>> {
        let all = topics.catalog().list().await?;
        let catalog = all.iter().map(|one| (one.name.clone(), one.clone())).collect();
        let names = all.iter().map(|one| (one.id, one.name.clone())).collect();
        Ok(Survey { topics, catalog, names, bounds: BTreeMap::new() })
    }

    /// A group's positions in all partitions of the topics that it subscribes to or has offsets for.
    pub async fn positions(&mut self, name: &str, group: &Group) -> Result<Vec<Position>> {
        let offsets = self.topics.groups().offsets(name).await?;
        let committed = offsets.keys().filter_map(|log| self.names.get(&log.set));
        let read = BTreeSet::from_iter(committed.chain(&group.topics));
        let mut positions = Vec::new();
        for topic in read.into_iter().filter_map(|name| self.catalog.get(name)) {
            let all = match self.bounds.remove(&topic.id) {
                Some(known) => known,
                None => bounds(self.topics, topic).await?,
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
