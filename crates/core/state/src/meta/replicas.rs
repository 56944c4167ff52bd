//! How many replicas the shards of each bucket and topic are to have.
//!
//! A user's bucket has its number in its own record. Topics and system buckets follow the cluster's
//! default, unless they have a setting of their own. The controller adds and removes replicas until
//! every shard has as many as it is to have.
//!
//! Most system buckets describe data that lies elsewhere, such as files that survive the loss of two
//! nodes. They therefore get five replicas as soon as the cluster has five nodes.

use super::pack::{encoded, text};
use super::{Answer, ClusterMap, META_BUCKET, ShardedRecord, SpanRecord, TAG_REPLICAS};
use crate::changes::{Change, Changes, RowKey};
use crate::keyspace::Bucket;
use crate::keyspace::sharded::is_system;
use base::codec::{DecodeError, Reader, Writer};
use std::collections::BTreeSet;

/// The apply level from which on numbers of replicas can be changed.
const REPLICAS_LEVEL: u32 = 17;
/// The default of a new cluster. A smaller cluster has one replica on each node.
pub const DEFAULT_REPLICAS: u8 = 3;
/// How many replicas survive the loss of two nodes.
const METADATA_REPLICAS: u8 = 5;
/// The system bucket that holds users' data itself: the rows of SQL.
const DATA_BUCKET: &str = "_sql";

/// What a command sets the number of replicas of.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Replicated {
    /// The cluster's default.
    Cluster,
    /// The sharded bucket with this name or number.
    Bucket(String),
    /// A set of logs, which need not exist yet.
    Logs(u128),
}

/// What a stored number of replicas applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// Whatever has no setting of its own.
    Cluster,
    /// A system bucket.
    Bucket(u16),
    /// A set of logs.
    Logs(u128),
}

impl ClusterMap {
    /// The cluster's default.
    pub fn default_replicas(&self) -> u8 {
        self.replicas.get(&Scope::Cluster).copied().unwrap_or(DEFAULT_REPLICAS)
    }

    /// How many replicas a shard is to have.
    pub fn replicas_wanted(&self, span: &SpanRecord) -> Option<u8> {
        match span.log() {
            Some(log) => Some(self.replicas_of_logs(log.set)),
            None => self.sharded.get(&span.bucket).map(|bucket| self.replicas_of(bucket)),
        }
    }

    /// The same for the logs of a set.
    pub fn replicas_of_logs(&self, set: u128) -> u8 {
        self.replicas.get(&Scope::Logs(set)).copied().unwrap_or_else(|| self.default_replicas())
    }

    /// The same for the shards of a bucket.
    pub fn replicas_of(&self, bucket: &ShardedRecord) -> u8 {
        let own = self.replicas.get(&Scope::Bucket(bucket.number)).copied();
        own.unwrap_or_else(|| self.replicas_of_new(&bucket.name, bucket.copies))
    }

    /// The same for a bucket that is created with this name and number of copies. Services create
    /// their buckets with [`DEFAULT_REPLICAS`], which leaves the choice to the cluster.
    pub fn replicas_of_new(&self, name: &str, copies: u8) -> u8 {
        let is_chosen = name.starts_with('_') && copies == DEFAULT_REPLICAS;
        match name {
            _ if !is_chosen || self.apply_level < REPLICAS_LEVEL => copies,
            DATA_BUCKET => self.default_replicas(),
            _ if self.nodes.len() >= METADATA_REPLICAS.into() => METADATA_REPLICAS,
            _ => self.default_replicas().max(DEFAULT_REPLICAS),
        }
    }

    /// All numbers of replicas that shards may have.
    pub fn replica_counts(&self) -> BTreeSet<u8> {
        let buckets = self.sharded.values().map(|bucket| self.replicas_of(bucket));
        let logs = self.logs(None).next().map(|_| self.default_replicas());
        buckets.chain(logs).chain(self.replicas.values().copied()).collect()
    }

    /// Sets a number of replicas. 0 stands for the default.
    pub(super) fn set_replicas(
        &mut self,
        of: &Replicated,
        count: u8,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        let scope = match of {
            Replicated::Bucket(name) => return self.set_bucket_replicas(name, count, changes),
            Replicated::Cluster => Scope::Cluster,
            Replicated::Logs(set) => Scope::Logs(*set),
        };
        if !matches!(count, 0 | 1 | 3 | 5) {
            return Err(Answer::Invalid("replicas: the cluster and a topic take 1, 3 or 5"));
        }
        self.put_replicas(scope, count, changes);
        Ok(())
    }

    fn set_bucket_replicas(
        &mut self,
        name: &str,
        count: u8,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        if self.bucket(name.as_bytes()).is_some() {
            return Err(Answer::Invalid(
                "bucket: a leaderless or Paxos bucket keeps the replicas that it was created with",
            ));
        }
        let known = self.sharded_bucket(name.as_bytes()).cloned().ok_or(Answer::UnknownBucket)?;
        if count > super::REPLICAS_MAX {
            return Err(Answer::Invalid("copies: a shard has 1 to 9 replicas"));
        }
        let bucket = Bucket(known.number);
        // Permissions are checked by name, so a number must not reach a system bucket.
        if is_system(bucket) && known.name != name || bucket == META_BUCKET {
            return Err(Answer::UnknownBucket);
        }
        let copies = match count {
            _ if is_system(bucket) => {
                self.put_replicas(Scope::Bucket(known.number), count, changes);
                DEFAULT_REPLICAS
            }
            0 => self.default_replicas(),
            count => count,
        };
        self.put_sharded(ShardedRecord { copies, ..known }, changes);
        Ok(())
    }

    pub(super) fn put_replicas(&mut self, scope: Scope, count: u8, changes: &mut Changes) {
        let mut key = Writer::new();
        key.u8(TAG_REPLICAS);
        scope.encode(&mut key);
        let place = RowKey { space: super::SPACE, key: key.finish() };
        if count > 0 {
            self.replicas.insert(scope, count);
            changes.push(Change::Put(place, encoded(|out| out.u8(count))));
        } else if self.replicas.remove(&scope).is_some() {
            changes.push(Change::Delete(place));
        }
    }

    pub(super) fn encode_replicas(&self, out: &mut Writer) {
        out.u32(self.replicas.len() as u32);
        for (scope, count) in &self.replicas {
            scope.encode(out);
            out.u8(*count);
        }
    }

    pub(super) fn decode_replicas(&mut self, reader: &mut Reader) -> Result<(), DecodeError> {
        for _ in 0..reader.count(2)? {
            self.replicas.insert(Scope::decode(reader)?, reader.u8()?);
        }
        Ok(())
    }
}

impl Scope {
    fn encode(self, out: &mut Writer) {
        match self {
            Scope::Cluster => out.u8(0),
            Scope::Bucket(number) => {
                out.u8(1);
                out.u16(number);
            }
            Scope::Logs(set) => {
                out.u8(2);
                out.u128(set);
            }
        }
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Scope, DecodeError> {
        match reader.u8()? {
            0 => Ok(Scope::Cluster),
            1 => Ok(Scope::Bucket(reader.u16()?)),
            2 => Ok(Scope::Logs(reader.u128()?)),
            seen => Err(DecodeError::unknown("scope of a number of replicas", seen)),
        }
    }
}

impl Replicated {
    pub(super) fn encode(&self, out: &mut Writer) {
        match self {
            Replicated::Cluster => out.u8(0),
            Replicated::Bucket(name) => {
                out.u8(1);
                out.blob(name.as_bytes());
            }
            Replicated::Logs(set) => {
                out.u8(2);
                out.u128(*set);
            }
        }
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Replicated, DecodeError> {
        match reader.u8()? {
            0 => Ok(Replicated::Cluster),
            1 => Ok(Replicated::Bucket(text(reader)?)),
            2 => Ok(Replicated::Logs(reader.u128()?)),
            seen => Err(DecodeError::unknown("target of a number of replicas", seen)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::cache::{CacheLimit, Policy};
    use crate::meta::{Command, NodeRecord};
    use base::{ClusterId, Incarnation, NodeId};
    use std::collections::BTreeMap;

    #[test]
    fn settings_outlive_a_restart_and_a_message_with_and_without_meta_shards() {
        let node = NodeRecord {
            node: NodeId(1),
            incarnation: Incarnation(7),
            apply_level: REPLICAS_LEVEL,
            ..NodeRecord::default()
        };
        let (name, nodes) = ("_files".to_owned(), vec![vec![NodeId(1)]]);
        let set = |of, count| Command::SetReplicas { of, count };
        let limit = CacheLimit { bytes: 1 << 30, policy: Policy::VolatileTtl };
        let commands = [
            Command::Init { cluster: ClusterId(1), nodes: vec![node], shards: Vec::new() },
            Command::SetCache { name: "3".into(), limit: Some(limit) },
            set(Replicated::Cluster, 5),
            Command::CreateSharded { name, ordered: true, copies: 3, split_bytes: 1, nodes },
            set(Replicated::Bucket("_files".into()), 7),
            set(Replicated::Logs(8), 1),
            set(Replicated::Logs(9), 3),
            Command::CreateMeta { split_bytes: 1, nodes: vec![NodeId(1)] },
            Command::DropLogs { set: 8 },
        ];
        let (mut map, mut rows) = (ClusterMap::default(), BTreeMap::new());
        for command in commands {
            let (mut changes, mut out) = (Vec::new(), Writer::new());
            assert!(matches!(map.apply(&command, &mut changes), Answer::Done | Answer::Bucket(_)));
            for change in changes {
                match change {
                    Change::Put(at, row) => drop(rows.insert(at.key, row)),
                    Change::Delete(at) => drop(rows.remove(&at.key)),
                    Change::Reset(_) => unreachable!("nobody empties the cluster's records"),
                }
            }
            command.encode(&mut out);
            map.encode(&mut out);
            let mut reader = Reader::new(out.finish());
            assert_eq!(Command::decode(&mut reader).unwrap(), command);
            assert_eq!(ClusterMap::decode(&mut reader).unwrap(), map);
            assert_eq!(ClusterMap::load(rows.clone().into_iter()).unwrap(), map);
        }
        assert_eq!([8, 9].map(|set| map.replicas_of_logs(set)), [5, 3]);
        assert_eq!(map.replicas_of(map.sharded_bucket(b"_files").unwrap()), 7);
    }
}
