//! The cluster's records of `log` shards.
//!
//! A log is placed, moved and drained like a shard of a bucket, so it has a [`SpanRecord`] too. The
//! record names a bucket number that no bucket has, and its first position is the log's name.

use super::{Answer, ClusterMap, Scope, SpanRecord};
use crate::ShardKind;
use crate::changes::Changes;
use crate::keyspace::bucket::END;
use base::{NodeId, ShardId};
use topic_log::{LogId, PARTITIONS_MAX};

/// The most logs in a cluster. Nodes send each other the whole map in one message.
const LOGS_MAX: usize = 16_384;
/// What the record of a log has in the place of a bucket's number.
const LOGS: u16 = END;

impl SpanRecord {
    /// The log that this shard is, if it is one.
    pub fn log(&self) -> Option<LogId> {
        LogId::of_key(&self.start).filter(|_| self.bucket == LOGS)
    }

    /// The kind of this shard.
    pub fn kind(&self) -> ShardKind {
        if self.bucket == LOGS { ShardKind::Log } else { ShardKind::Kv }
    }
}

impl ClusterMap {
    /// The shard of a log.
    pub fn shard_of_log(&self, log: LogId) -> Option<ShardId> {
        self.starts.get(&(LOGS, log.key())).copied()
    }

    /// The logs of one set or of all sets, in order.
    pub fn logs(&self, set: Option<u128>) -> impl Iterator<Item = &SpanRecord> {
        let first = LogId { set: set.unwrap_or(0), partition: 0 };
        let last = LogId { set: set.unwrap_or(u128::MAX), partition: u32::MAX };
        let shards = self.starts.range((LOGS, first.key())..=(LOGS, last.key()));
        shards.filter_map(|(_, shard)| self.spans.get(shard))
    }

    /// The shard of the log that a set has gained last.
    pub fn newest_log(&self, set: u128) -> Option<ShardId> {
        self.logs(Some(set)).map(|span| span.shard).max()
    }

    /// Creates those logs of a set that it does not have yet, each on its nodes.
    pub(super) fn create_logs(
        &mut self,
        set: u128,
        nodes: &[Vec<NodeId>],
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        if !(1..=PARTITIONS_MAX as usize).contains(&nodes.len()) {
            return Err(Answer::Invalid("partitions: a topic has 1 to 4096"));
        }
        let known = self.logs(Some(set)).count();
        let Some(new) = nodes.get(known..).filter(|new| !new.is_empty()) else { return Ok(()) };
        // Counting visits every log, so it is left out while all shards together are too few.
        let is_full = |count: usize| count + new.len() > LOGS_MAX;
        if is_full(self.spans.len()) && is_full(self.logs(None).count()) {
            return Err(Answer::Invalid(
                "partitions: a cluster has at most 16384 in all its topics",
            ));
        }
        new.iter().try_for_each(|nodes| self.check_hosts(nodes))?;
        for (partition, nodes) in (known as u32..).zip(new) {
            let shard = ShardId(self.give());
            let replicas = self.replicas_on(nodes)?;
            let name = LogId { set, partition }.key();
            self.put_span(SpanRecord::new(shard, LOGS, name, replicas), changes);
        }
        self.put_given(changes);
        Ok(())
    }

    pub(super) fn drop_logs(&mut self, set: u128, changes: &mut Changes) {
        for span in self.logs(Some(set)).cloned().collect::<Vec<_>>() {
            self.remove_span(span, changes);
        }
        self.put_replicas(Scope::Logs(set), 0, changes);
    }

    /// Deletes all logs of a set or none, so that its partitions never have a gap.
    pub(super) fn drop_logs_up_to(
        &mut self,
        set: u128,
        newest: ShardId,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        match self.newest_log(set) {
            Some(shard) if shard > newest => return Err(Answer::NewerLog(shard)),
            Some(_) => self.drop_logs(set, changes),
            // Its number of replicas stays, since that may be meant for logs that are about to come.
            None => {}
        }
        Ok(())
    }
}
