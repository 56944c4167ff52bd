//! The cluster's own records, kept by the `meta` shard: which nodes there are, which life of which
//! data directory each of them is, which shards there are, and which apply level all nodes share.
//!
//! A node's *incarnation* is drawn when its data directory is formatted. The first one that a node
//! registers with is pinned; another one is refused by name until an operator replaces the node,
//! which declares the old one dead for ever. So a wiped disk never comes back with a vote it forgot.
//!
//! A node that *joins* later gets the next number that no node ever had, so a founder's replicas, which
//! are called by its number, are never taken for a newcomer's. One that is *drained* votes nowhere any
//! more once the leaders have seen to that; then it can be *removed*, which ends its incarnation as a
//! replacement does.
//!
//! The *apply level* is the number of the [`ClusterVersion`]. It is the lowest level that every node
//! has registered, it never sinks, and a node that does not reach it is refused. The checks for
//! lower levels in this module remain because the logs of earlier releases must replay as they did.
//!
//! Everything is small and read on every step of a node, so the [`ClusterMap`] in memory is the
//! whole of it; rows are written for whoever starts next. Only the entries of very many shards lie
//! elsewhere, in the second level of the [`Index`].

mod buckets;
mod caches;
mod delta;
mod index;
mod logs;
mod members;
mod merges;
pub mod meta_rows;
mod pack;
mod pack_index;
mod partial_map;
mod replicas;
mod sharded;
mod successors;

pub use buckets::{BucketRecord, Members, REPLICAS_MAX};
pub use caches::CACHE_BYTES_MIN;
pub use delta::{Delta, FormerSpans};
pub use index::{
    Boundary, Entry, Flush, FlushedBucket, INDEX_LEVEL, Index, META_BUCKET, META_NAME,
    META_REPLICAS,
};
pub use partial_map::GAP;
pub use replicas::{DEFAULT_REPLICAS, Replicated, Scope};
pub use sharded::{GIVEN_FIRST, SHARDS_MAX, SPLIT_BYTES, ShardedRecord, SpanRecord};
pub use successors::{succeeds, successor};

use crate::changes::{Change, Changes, RowKey, Space};
use crate::keyspace::cache::CacheLimit;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, ClusterId, ClusterVersion, Incarnation, NodeId, ReplicaId, ShardId};
use pack::encoded;
use std::collections::{BTreeMap, BTreeSet};

/// The space of the cluster's records.
pub const SPACE: Space = Space(1);

const FORMAT: u8 = 1;
const TAG_CLUSTER: u8 = 1;
const TAG_NODE: u8 = 2;
const TAG_SHARD: u8 = 3;
const TAG_DEAD: u8 = 4;
const TAG_DRAINING: u8 = 5;
const TAG_BUCKET: u8 = 6;
const TAG_SHARDED: u8 = 7;
const TAG_SPAN: u8 = 8;
const TAG_GIVEN: u8 = 9;
const TAG_ZONE: u8 = 10;
const TAG_MERGE: u8 = 11;
const TAG_INDEX: u8 = 12;
const TAG_CHANGED: u8 = 13;
const TAG_GAP: u8 = 14;
const TAG_RETIRED: u8 = 15;
const TAG_FLUSHED_BUCKET: u8 = 16;
const TAG_REPLICAS: u8 = 17;
const TAG_CACHE: u8 = 18;

/// Longest address or name.
const TEXT_BYTES_MAX: usize = 1 << 10;

/// What the cluster knows of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeRecord {
    /// Its id.
    pub node: NodeId,
    /// Its data directory's life; 0 until it registers.
    pub incarnation: Incarnation,
    /// Where peers reach it.
    pub peer_address: String,
    /// Where RESP clients reach it; empty if it did not say.
    pub client_address: String,
    /// Where HTTP clients reach it; empty if it did not say.
    pub http_address: String,
    /// The oldest peer protocol that it speaks.
    pub protocol_min: u32,
    /// The newest peer protocol that it speaks.
    pub protocol_max: u32,
    /// The highest apply level that it agrees to; 0 until it registers.
    pub apply_level: u32,
}

/// What a shard is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ShardKind {
    /// The cluster's own records.
    Meta,
    /// Key-value buckets and sessions.
    Kv,
    /// A coordination tree.
    Tree,
    /// A partition of a topic.
    Log,
}

impl ShardKind {
    /// "meta", "kv", "tree" or "log".
    pub fn name(self) -> &'static str {
        match self {
            ShardKind::Meta => "meta",
            ShardKind::Kv => "kv",
            ShardKind::Tree => "tree",
            ShardKind::Log => "log",
        }
    }
}

/// What the cluster knows of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ShardRecord {
    /// Its id.
    pub shard: ShardId,
    /// What it is for.
    pub kind: ShardKind,
    /// Its name, for people.
    pub name: String,
}

/// A command of the `meta` shard.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// Makes the cluster; once. A repeat changes nothing.
    Init {
        /// The cluster.
        cluster: ClusterId,
        /// Its nodes; an incarnation of 0 is pinned when the node registers.
        nodes: Vec<NodeRecord>,
        /// Its shards.
        shards: Vec<ShardRecord>,
    },
    /// A node says how it is.
    Register(NodeRecord),
    /// An operator says that a node's data directory is a new one.
    Replace {
        /// The node.
        node: NodeId,
        /// The new directory's life.
        incarnation: Incarnation,
    },
    /// A new node comes, and is given its number. A repeat answers the same one.
    Join {
        /// Its data directory's life.
        incarnation: Incarnation,
        /// Where peers will reach it.
        peer_address: String,
    },
    /// A node is to have no vote any more, so that it can be stopped; or may have some again.
    Drain {
        /// The node.
        node: NodeId,
        /// Whether it is to be drained.
        draining: bool,
    },
    /// A node fails together with the others of a zone.
    Zone {
        /// The node.
        node: NodeId,
        /// The zone's name; empty: none.
        zone: String,
    },
    /// An operator ends an upgrade: every node has this apply level, also those that held it back.
    Finalize {
        /// The level.
        level: u32,
    },
    /// A drained node leaves for good.
    Remove {
        /// The node.
        node: NodeId,
    },
    /// Makes a bucket without a leader; its number is given out here. A repeat answers the same one.
    CreateBucket(BucketRecord),
    /// Copies that agree are to lie on these nodes; none: they do now.
    MoveBucket {
        /// The bucket.
        number: u16,
        /// The epoch that this follows; in any other nothing happens.
        epoch: u64,
        /// The nodes.
        next: Members,
    },
    /// Makes a bucket with shards of its own; its number is given out here. A repeat answers the same one.
    CreateSharded {
        /// Its name.
        name: String,
        /// Whether its keys lie in their own order, and not in that of a hash.
        ordered: bool,
        /// On how many nodes each shard is to be.
        copies: u8,
        /// A shard is split when it has more than so many bytes.
        split_bytes: u64,
        /// For each of its shards, where it is. An ordered bucket begins with one.
        nodes: Vec<Vec<NodeId>>,
    },
    /// A shard gives what it has from a key on to a new one.
    SplitSpan {
        /// The shard.
        shard: ShardId,
        /// The new one's first key.
        at: Bytes,
        /// The new one's nodes.
        nodes: Vec<NodeId>,
    },
    /// That is done.
    EndSplit {
        /// The new shard.
        shard: ShardId,
    },
    /// A shard gives all its keys to the one before it.
    Merge {
        /// The shard.
        shard: ShardId,
    },
    /// That is done, and the shard is removed.
    EndMerge {
        /// The shard that has given its keys away.
        shard: ShardId,
    },
    /// A shard is to have its replicas on these nodes.
    PlaceSpan {
        /// The shard.
        shard: ShardId,
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// A shard's leader says that those who are leaving it vote no more.
    EndMove {
        /// The shard.
        shard: ShardId,
        /// The epoch of the record that it looked at.
        epoch: u64,
    },
    /// Drops one with all that it holds.
    DropBucket {
        /// Its name or number.
        name: String,
    },
    /// Creates the logs that a set does not have yet.
    CreateLogs {
        /// The set.
        set: u128,
        /// For each of its logs, where it is to be. Those that exist stay where they are.
        nodes: Vec<Vec<NodeId>>,
    },
    /// Deletes the logs of a set.
    DropLogs {
        /// The set.
        set: u128,
    },
    /// Deletes the logs of a set, unless one of them is newer than a shard.
    DropLogsUpTo {
        /// The set.
        set: u128,
        /// The shard. Numbers of shards only grow.
        newest: ShardId,
    },
    /// Sets how many replicas shards are to have.
    SetReplicas {
        /// Which shards.
        of: Replicated,
        /// How many; 0 for the default.
        count: u8,
    },
    /// Sets or lifts the size limit of a cache.
    SetCache {
        /// The number of a database, or the name or number of a bucket.
        name: String,
        /// The limit.
        limit: Option<CacheLimit>,
    },
    /// Gives the index its second level.
    CreateMeta {
        /// A Meta shard is split when it has more than so many bytes.
        split_bytes: u64,
        /// Where the first one is to be.
        nodes: Vec<NodeId>,
    },
    /// Entries have been written to Meta, and leave Root.
    EndFlush(Flush),
    /// A command about a shard, with the entries that Root needs for it.
    WithEntries {
        /// The version of the index in which the entries were true.
        version: u64,
        /// The entries.
        entries: Vec<Entry>,
        /// The command.
        command: Box<Command>,
    },
}

/// What a command of the `meta` shard answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// Done, or done before.
    Done,
    /// The number of a node that joins.
    Joined(NodeId),
    /// The number of a bucket that was made.
    Bucket(u16),
    /// No log was deleted, because the set has one in this newer shard.
    NewerLog(ShardId),
    /// There is a bucket of that name, with other settings.
    BucketTaken,
    /// There is no such bucket.
    UnknownBucket,
    /// Another node has that address.
    AddressTaken(NodeId),
    /// It was not drained before.
    NotDrained(NodeId),
    /// It is the only one that is not drained.
    LastNode(NodeId),
    /// The cluster is another one.
    OtherCluster(ClusterId),
    /// There is no such node.
    UnknownNode(NodeId),
    /// The node is pinned to another life of its data directory.
    OtherIncarnation {
        /// The node.
        node: NodeId,
        /// The life that it is pinned to.
        pinned: Incarnation,
    },
    /// This life of the node's data directory was replaced; it never comes back.
    DeadIncarnation {
        /// The node.
        node: NodeId,
        /// The life that it is pinned to now.
        pinned: Incarnation,
    },
    /// The cluster's apply level is higher than what the node supports.
    LevelTooLow {
        /// The cluster's.
        needed: u32,
        /// The node's.
        supported: u32,
    },
    /// Root lacks an entry that the command needs. It may be sent again.
    Stale,
    /// The record can't be right.
    Invalid(&'static str),
}

/// The cluster's records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterMap {
    /// The cluster; `None` until it is made.
    pub cluster: Option<ClusterId>,
    /// What every node can apply.
    pub apply_level: u32,
    /// Its nodes.
    pub nodes: BTreeMap<NodeId, NodeRecord>,
    /// Its shards.
    pub shards: BTreeMap<ShardId, ShardRecord>,
    /// Lives of data directories that were replaced; 0 for a founder that never came.
    pub dead: BTreeSet<(NodeId, Incarnation)>,
    /// Nodes that are to have no vote.
    pub draining: BTreeSet<NodeId>,
    /// The zones of nodes that have one.
    pub zones: BTreeMap<NodeId, String>,
    /// Buckets that were made, dropped ones too.
    pub buckets: BTreeMap<u16, BucketRecord>,
    /// Buckets with shards of their own, dropped ones too.
    pub sharded: BTreeMap<u16, ShardedRecord>,
    /// Their shards.
    pub spans: BTreeMap<ShardId, SpanRecord>,
    /// The shards and [gaps](GAP) by what they have: the bucket, and its first position.
    pub starts: BTreeMap<(u16, Bytes), ShardId>,
    /// Those among them that are being given what they are to have.
    pub moving: BTreeSet<ShardId>,
    /// The shards that are being merged, each with the shard that gets its keys.
    pub merges: BTreeMap<ShardId, ShardId>,
    /// The last number that was given to a shard or a replica.
    pub given: u64,
    /// The second level of the index.
    pub index: Index,
    /// The numbers of replicas that were set, other than those of users' buckets.
    pub replicas: BTreeMap<Scope, u8>,
    /// The size limits of caches, by the number of their database or bucket.
    pub caches: BTreeMap<u16, CacheLimit>,
}

impl ClusterMap {
    /// The map that `rows` (keys in [`SPACE`] with their rows) hold.
    pub fn load(rows: impl Iterator<Item = (Bytes, Bytes)>) -> Result<ClusterMap, DecodeError> {
        let mut map = ClusterMap::default();
        for (key, row) in rows {
            map.load_row(key, row)?;
        }
        Ok(map)
    }

    fn load_row(&mut self, key: Bytes, row: Bytes) -> Result<(), DecodeError> {
        let (mut key, mut row) = (Reader::new(key), Reader::new(row));
        let format = row.u8()?;
        if format != FORMAT {
            return Err(DecodeError::unknown("cluster record format", format));
        }
        match key.u8()? {
            TAG_CLUSTER => {
                self.cluster = Some(ClusterId(row.u128()?));
                self.apply_level = row.u32()?;
            }
            TAG_NODE => {
                let node = NodeRecord::decode(&mut row)?;
                self.nodes.insert(node.node, node);
            }
            TAG_SHARD => {
                let shard = ShardRecord::decode(&mut row)?;
                self.shards.insert(shard.shard, shard);
            }
            TAG_DEAD => {
                let (node, incarnation) = (crate::keyspace::row::big_endian(&mut key)?, row.u64()?);
                self.dead.insert((NodeId(node), Incarnation(incarnation)));
            }
            TAG_DRAINING => {
                self.draining.insert(NodeId(crate::keyspace::row::big_endian(&mut key)?));
            }
            TAG_ZONE => {
                self.zones.insert(
                    NodeId(crate::keyspace::row::big_endian(&mut key)?),
                    pack::text(&mut row)?,
                );
            }
            TAG_BUCKET => {
                let bucket = BucketRecord::decode(&mut row)?;
                self.buckets.insert(bucket.number, bucket);
            }
            TAG_SHARDED => {
                let sharded = ShardedRecord::decode(&mut row)?;
                self.sharded.insert(sharded.number, sharded);
            }
            TAG_SPAN => self.learn_span(SpanRecord::decode(&mut row)?),
            TAG_MERGE => {
                self.merges.insert(
                    ShardId(crate::keyspace::row::big_endian(&mut key)?),
                    ShardId(row.u64()?),
                );
            }
            TAG_REPLICAS => _ = self.replicas.insert(Scope::decode(&mut key)?, row.u8()?),
            TAG_CACHE => {
                let number = crate::keyspace::row::big_endian(&mut key)? as u16;
                self.caches.insert(number, CacheLimit::decode(&mut row)?);
            }
            TAG_GIVEN => self.given = row.u64()?,
            tag @ TAG_INDEX..=TAG_FLUSHED_BUCKET => self.load_index_row(tag, &mut key, &mut row)?,
            seen => return Err(DecodeError::unknown("cluster record", seen)),
        }
        row.end()
    }

    /// The release whose formats the cluster may use.
    pub fn version(&self) -> ClusterVersion {
        ClusterVersion::of_level(self.apply_level)
    }

    /// Whether every node has registered with a release that may be a peer. Until then no shard is
    /// created or moved. It is also false for a map that has not been read yet.
    pub fn is_formed(&self) -> bool {
        self.apply_level >= ClusterVersion::PREVIOUS.level()
    }

    /// Whether a replica lived in a data directory that was replaced, and so is gone for good.
    /// Founders' replicas have their node's number, all later ones the directory's incarnation.
    pub fn is_gone(&self, replica: ReplicaId, node: NodeId) -> bool {
        let comes_from = |first| replica == ReplicaId(first) || succeeds(replica, ReplicaId(first));
        let here = |incarnation: Incarnation| comes_from(node.0) || comes_from(incarnation.0);
        self.dead.iter().any(|(dead, incarnation)| *dead == node && here(*incarnation))
    }

    /// Whether `incarnation` is the life that `node` is pinned to. What is not pinned yet is.
    pub fn is_pinned(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let pinned = self.nodes.get(&node).map(|record| record.incarnation);
        let dead = self.dead.contains(&(node, incarnation));
        !dead && pinned.is_some_and(|it| it == incarnation || it == Incarnation(0))
    }

    /// Whether this was the map before `node` had its data directory of `incarnation`: of the others it
    /// knows no more than how they were then.
    pub fn is_before(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let over = self.dead.contains(&(node, incarnation));
        !self.nodes.is_empty() && !over && !self.is_pinned(node, incarnation)
    }

    fn execute(&mut self, command: &Command, changes: &mut Changes) -> Answer {
        let done = match command {
            Command::Init { cluster, nodes, shards } => self.init(*cluster, nodes, shards, changes),
            Command::Register(record) => self.register(record, changes),
            Command::Replace { node, incarnation } => self.replace(*node, *incarnation, changes),
            Command::Join { incarnation, peer_address } => {
                let joined = self.join(*incarnation, peer_address, changes);
                return joined.map_or_else(|refused| refused, Answer::Joined);
            }
            Command::Drain { node, draining } => self.drain(*node, *draining, changes),
            Command::Zone { node, zone } => self.set_zone(*node, zone, changes),
            Command::Remove { node } => self.remove(*node, changes),
            Command::Finalize { level } => {
                self.finalize(*level, changes);
                Ok(())
            }
            Command::CreateBucket(wanted) => {
                let made = self.create_bucket(wanted, changes);
                return made.map_or_else(|refused| refused, Answer::Bucket);
            }
            Command::SplitSpan { shard, at, nodes } => self.split_span(*shard, at, nodes, changes),
            Command::EndSplit { shard } => self.end_split(*shard, changes),
            Command::Merge { shard } => self.begin_merge(*shard, changes),
            Command::EndMerge { shard } => {
                self.end_merge(*shard, changes);
                Ok(())
            }
            Command::CreateSharded { name, ordered, copies, split_bytes, nodes } => {
                let about = (&name[..], *ordered, *copies, *split_bytes);
                let made = self.create_sharded(about, nodes, changes);
                return made.map_or_else(|refused| refused, Answer::Bucket);
            }
            Command::PlaceSpan { shard, nodes } => self.place_span(*shard, nodes, changes),
            Command::EndMove { shard, epoch } => {
                self.end_move(*shard, *epoch, changes);
                Ok(())
            }
            Command::DropBucket { name } => self.drop_bucket(name, changes),
            Command::CreateLogs { set, nodes } => self.create_logs(*set, nodes, changes),
            Command::DropLogs { set } => {
                self.drop_logs(*set, changes);
                Ok(())
            }
            Command::DropLogsUpTo { set, newest } => self.drop_logs_up_to(*set, *newest, changes),
            Command::MoveBucket { number, epoch, next } => {
                self.move_bucket(*number, *epoch, next, changes)
            }
            Command::CreateMeta { split_bytes, nodes } => {
                self.create_meta(*split_bytes, nodes, changes)
            }
            Command::SetReplicas { of, count } => self.set_replicas(of, *count, changes),
            Command::SetCache { name, limit } => self.set_cache(name, *limit, changes),
            Command::EndFlush(flush) => {
                self.end_flush(flush, changes);
                Ok(())
            }
            Command::WithEntries { .. } => Err(Answer::Invalid("command: it is wrapped twice")),
        };
        done.err().unwrap_or(Answer::Done)
    }

    fn init(
        &mut self,
        cluster: ClusterId,
        nodes: &[NodeRecord],
        shards: &[ShardRecord],
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        if let Some(known) = self.cluster {
            return if known == cluster { Ok(()) } else { Err(Answer::OtherCluster(known)) };
        }
        nodes.iter().try_for_each(check_node)?;
        if shards.iter().any(|shard| shard.name.len() > TEXT_BYTES_MAX) {
            return Err(Answer::Invalid("name"));
        }
        self.cluster = Some(cluster);
        for record in nodes {
            self.put_node(record.clone(), changes);
        }
        for record in shards {
            let row = encoded(|out| record.encode(out));
            changes.push(Change::Put(place(TAG_SHARD, &[record.shard.0]), row));
            self.shards.insert(record.shard, record.clone());
        }
        self.apply_level = self.shared_level();
        self.put_cluster(changes);
        Ok(())
    }

    fn register(&mut self, record: &NodeRecord, changes: &mut Changes) -> Result<(), Answer> {
        check_node(record)?;
        let node = record.node;
        let Some(known) = self.nodes.get(&node) else { return Err(Answer::UnknownNode(node)) };
        let pinned = known.incarnation;
        if self.dead.contains(&(node, record.incarnation)) {
            return Err(Answer::DeadIncarnation { node, pinned });
        }
        if pinned != Incarnation(0) && pinned != record.incarnation {
            return Err(Answer::OtherIncarnation { node, pinned });
        }
        if record.incarnation == Incarnation(0) {
            return Err(Answer::Invalid("incarnation"));
        }
        if record.apply_level < self.apply_level {
            let (needed, supported) = (self.apply_level, record.apply_level);
            return Err(Answer::LevelTooLow { needed, supported });
        }
        self.put_node(record.clone(), changes);
        self.raise_level(changes);
        Ok(())
    }

    fn finalize(&mut self, apply_level: u32, changes: &mut Changes) {
        let behind = self.nodes.values().filter(|record| record.apply_level < apply_level);
        for record in Vec::from_iter(behind.cloned()) {
            self.put_node(NodeRecord { apply_level, ..record }, changes);
        }
        self.raise_level(changes);
    }

    fn raise_level(&mut self, changes: &mut Changes) {
        if self.shared_level() > self.apply_level {
            self.apply_level = self.shared_level();
            self.put_cluster(changes);
        }
    }

    fn replace(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        let Some(known) = self.nodes.get(&node) else { return Err(Answer::UnknownNode(node)) };
        let pinned = known.incarnation;
        if pinned == incarnation {
            return Ok(());
        }
        if incarnation == Incarnation(0) {
            return Err(Answer::Invalid("incarnation"));
        }
        if self.dead.contains(&(node, incarnation)) {
            return Err(Answer::DeadIncarnation { node, pinned });
        }
        // Of a node that never came, it is the founder it would have been (0): its replicas, too,
        // must make way for fresh ones.
        let record = NodeRecord { incarnation, ..known.clone() };
        self.release_pages(node, pinned, changes);
        self.put_node(record, changes);
        Ok(())
    }

    /// A data directory's life is over.
    fn release_pages(&mut self, node: NodeId, incarnation: Incarnation, changes: &mut Changes) {
        self.dead.insert((node, incarnation));
        let row = encoded(|out| out.u64(incarnation.0));
        changes.push(Change::Put(place(TAG_DEAD, &[node.0, incarnation.0]), row));
    }

    /// The lowest level that every node supports.
    fn shared_level(&self) -> u32 {
        self.nodes.values().map(|record| record.apply_level).min().unwrap_or(0)
    }

    fn put_node(&mut self, record: NodeRecord, changes: &mut Changes) {
        let row = encoded(|out| record.encode(out));
        changes.push(Change::Put(place(TAG_NODE, &[record.node.0]), row));
        self.nodes.insert(record.node, record);
    }

    fn put_cluster(&self, changes: &mut Changes) {
        let Some(cluster) = self.cluster else { return };
        let row = encoded(|out| {
            out.u128(cluster.0);
            out.u32(self.apply_level);
        });
        changes.push(Change::Put(place(TAG_CLUSTER, &[]), row));
    }
}

fn check_node(record: &NodeRecord) -> Result<(), Answer> {
    let texts = [&record.peer_address, &record.client_address, &record.http_address];
    if texts.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
        return Err(Answer::Invalid("address"));
    }
    if record.protocol_min > record.protocol_max {
        return Err(Answer::Invalid("protocol range"));
    }
    Ok(())
}

fn place(tag: u8, numbers: &[u64]) -> RowKey {
    let mut out = Writer::with_capacity(17);
    out.u8(tag);
    numbers.iter().for_each(|number| out.raw(&number.to_be_bytes()));
    RowKey { space: SPACE, key: out.finish() }
}
