//! The cluster's records as bytes: in rows, in logs and between nodes.

use super::sharded::Host;
use super::{
    BucketRecord, ClusterMap, Command, Entry, FORMAT, Flush, Members, NodeRecord, Replicated,
    ShardKind, ShardRecord, ShardedRecord, SpanRecord,
};
use crate::keyspace::cache::CacheLimit;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, ClusterId, Incarnation, NodeId, ReplicaId, ShardId};
use std::collections::BTreeMap;

const WITH_ENTRIES: u8 = 21;

impl ClusterMap {
    /// Appends the whole map to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.option(self.cluster, |out, cluster| out.u128(cluster.0));
        out.u32(self.apply_level);
        out.u32(self.nodes.len() as u32);
        self.nodes.values().for_each(|node| node.encode(out));
        out.u32(self.shards.len() as u32);
        self.shards.values().for_each(|shard| shard.encode(out));
        out.u32(self.dead.len() as u32);
        for (node, incarnation) in &self.dead {
            out.u64(node.0);
            out.u64(incarnation.0);
        }
        // Versions before expect nothing behind that; they know no cluster that has some.
        let more = [
            !self.draining.is_empty(),
            !self.buckets.is_empty(),
            self.given > 0,
            !self.zones.is_empty(),
            !self.merges.is_empty(),
            self.has_meta_shards() || !self.replicas.is_empty() || !self.caches.is_empty(),
        ];
        if more.contains(&true) {
            out.u32(self.draining.len() as u32);
            self.draining.iter().for_each(|node| out.u64(node.0));
        }
        if more[1..].contains(&true) {
            out.u32(self.buckets.len() as u32);
            self.buckets.values().for_each(|bucket| bucket.encode(out));
        }
        if more[2..].contains(&true) {
            out.u64(self.given);
            out.u32(self.sharded.len() as u32);
            self.sharded.values().for_each(|bucket| bucket.encode(out));
            out.u32(self.spans.len() as u32);
            self.spans.values().for_each(|span| span.encode(out));
        }
        if more[3..].contains(&true) {
            out.u32(self.zones.len() as u32);
            for (node, zone) in &self.zones {
                out.u64(node.0);
                out.blob(zone.as_bytes());
            }
        }
        if more[4..].contains(&true) {
            out.u32(self.merges.len() as u32);
            for (from, into) in &self.merges {
                out.u64(from.0);
                out.u64(into.0);
            }
        }
        if more[5] {
            self.encode_index(out);
        }
        if !self.replicas.is_empty() || !self.caches.is_empty() {
            self.encode_replicas(out);
        }
        if !self.caches.is_empty() {
            out.u32(self.caches.len() as u32);
            for (number, limit) in &self.caches {
                out.u16(*number);
                limit.encode(out);
            }
        }
    }

    /// The inverse of [`ClusterMap::encode`].
    pub fn decode(r: &mut Reader) -> Result<ClusterMap, DecodeError> {
        let cluster = r.option(|r| Ok(ClusterId(r.u128()?)))?;
        let mut map = ClusterMap { cluster, apply_level: r.u32()?, ..ClusterMap::default() };
        for _ in 0..r.u32()? {
            let node = NodeRecord::decode(r)?;
            map.nodes.insert(node.node, node);
        }
        for _ in 0..r.u32()? {
            let shard = ShardRecord::decode(r)?;
            map.shards.insert(shard.shard, shard);
        }
        for _ in 0..r.u32()? {
            map.dead.insert((NodeId(r.u64()?), Incarnation(r.u64()?)));
        }
        if r.left() > 0 {
            let count = r.count(8)?;
            for _ in 0..count {
                map.draining.insert(NodeId(r.u64()?));
            }
        }
        if r.left() > 0 {
            let count = r.count(23)?;
            for _ in 0..count {
                let bucket = BucketRecord::decode(r)?;
                map.buckets.insert(bucket.number, bucket);
            }
        }
        if r.left() > 0 {
            map.given = r.u64()?;
            for _ in 0..r.count(4)? {
                let bucket = ShardedRecord::decode(r)?;
                map.sharded.insert(bucket.number, bucket);
            }
            for _ in 0..r.count(19)? {
                map.learn_span(SpanRecord::decode(r)?);
            }
        }
        if r.left() > 0 {
            for _ in 0..r.count(9)? {
                map.zones.insert(NodeId(r.u64()?), text(r)?);
            }
        }
        if r.left() > 0 {
            for _ in 0..r.count(16)? {
                map.merges.insert(ShardId(r.u64()?), ShardId(r.u64()?));
            }
        }
        if r.left() > 0 {
            map.decode_index(r)?;
        }
        if r.left() > 0 {
            map.decode_replicas(r)?;
        }
        if r.left() > 0 {
            for _ in 0..r.count(11)? {
                map.caches.insert(r.u16()?, CacheLimit::decode(r)?);
            }
        }
        Ok(map)
    }
}

/// A row, or what is in it.
pub(super) fn encoded(write: impl FnOnce(&mut Writer)) -> Bytes {
    let mut out = Writer::new();
    out.u8(FORMAT);
    write(&mut out);
    out.finish()
}

pub(super) fn text(reader: &mut Reader) -> Result<String, DecodeError> {
    String::from_utf8(reader.blob()?.to_vec()).map_err(|_| DecodeError::Invalid("text"))
}

impl NodeRecord {
    /// Appends the record to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.u64(self.node.0);
        out.u64(self.incarnation.0);
        out.blob(self.peer_address.as_bytes());
        out.blob(self.client_address.as_bytes());
        out.blob(self.http_address.as_bytes());
        out.u32(self.protocol_min);
        out.u32(self.protocol_max);
        out.u32(self.apply_level);
    }

    /// The inverse of [`NodeRecord::encode`].
    pub fn decode(reader: &mut Reader) -> Result<NodeRecord, DecodeError> {
        Ok(NodeRecord {
            node: NodeId(reader.u64()?),
            incarnation: Incarnation(reader.u64()?),
            peer_address: text(reader)?,
            client_address: text(reader)?,
            http_address: text(reader)?,
            protocol_min: reader.u32()?,
            protocol_max: reader.u32()?,
            apply_level: reader.u32()?,
        })
    }
}

impl BucketRecord {
    pub(super) fn encode(&self, out: &mut Writer) {
        out.u16(self.number);
        out.blob(self.name.as_bytes());
        out.u8(self.copies);
        out.u8(self.read);
        out.u8(self.write);
        out.bool(self.agrees);
        out.u64(self.epoch);
        encode_members(&self.members, out);
        encode_members(&self.next, out);
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<BucketRecord, DecodeError> {
        Ok(BucketRecord {
            number: reader.u16()?,
            name: text(reader)?,
            copies: reader.u8()?,
            read: reader.u8()?,
            write: reader.u8()?,
            agrees: reader.bool()?,
            epoch: reader.u64()?,
            members: decode_members(reader)?,
            next: decode_members(reader)?,
        })
    }
}

impl ShardedRecord {
    pub(super) fn encode(&self, out: &mut Writer) {
        out.u16(self.number);
        out.blob(self.name.as_bytes());
        out.u8(self.copies);
        out.u64(self.split_bytes);
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<ShardedRecord, DecodeError> {
        let (number, name, copies) = (reader.u16()?, text(reader)?, reader.u8()?);
        Ok(ShardedRecord { number, name, copies, split_bytes: reader.u64()? })
    }
}

impl SpanRecord {
    pub(super) fn encode(&self, out: &mut Writer) {
        out.u64(self.shard.0);
        out.u16(self.bucket);
        out.blob(&self.start);
        out.option(self.from, |out, from| out.u64(from.0));
        out.u32(self.founders.len() as u32);
        for (replica, node) in &self.founders {
            out.u64(replica.0);
            out.u64(node.0);
        }
        if self.epoch > 0 {
            // No shard is without copies, so this tells the record from one of before there were epochs.
            encode_hosts(&BTreeMap::new(), out);
            out.u64(self.epoch);
            encode_hosts(&self.leaving, out);
        }
        encode_hosts(&self.copies, out);
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<SpanRecord, DecodeError> {
        let (shard, bucket, start) = (ShardId(reader.u64()?), reader.u16()?, reader.blob()?);
        let from = reader.option(|reader| Ok(ShardId(reader.u64()?)))?;
        let count = reader.count(16)?;
        let founder = |_| Ok((ReplicaId(reader.u64()?), NodeId(reader.u64()?)));
        let founders = (0..count).map(founder).collect::<Result<_, DecodeError>>()?;
        let (epoch, leaving, copies) = match decode_hosts(reader)? {
            mark if mark.is_empty() => {
                (reader.u64()?, decode_hosts(reader)?, decode_hosts(reader)?)
            }
            copies => (0, BTreeMap::new(), copies),
        };
        Ok(SpanRecord { shard, bucket, start, founders, copies, leaving, epoch, from })
    }
}

fn encode_hosts(homes: &BTreeMap<ReplicaId, Host>, out: &mut Writer) {
    out.u32(homes.len() as u32);
    for (replica, (node, incarnation)) in homes {
        out.u64(replica.0);
        out.u64(node.0);
        out.u64(incarnation.0);
    }
}

fn decode_hosts(reader: &mut Reader) -> Result<BTreeMap<ReplicaId, Host>, DecodeError> {
    let count = reader.count(24)?;
    let home = |_| {
        let replica = ReplicaId(reader.u64()?);
        Ok((replica, (NodeId(reader.u64()?), Incarnation(reader.u64()?))))
    };
    (0..count).map(home).collect()
}

fn encode_nodes(nodes: &[NodeId], out: &mut Writer) {
    out.u32(nodes.len() as u32);
    nodes.iter().for_each(|node| out.u64(node.0));
}

fn decode_nodes(reader: &mut Reader) -> Result<Vec<NodeId>, DecodeError> {
    let count = reader.count(8)?;
    (0..count).map(|_| Ok(NodeId(reader.u64()?))).collect()
}

fn encode_members(members: &Members, out: &mut Writer) {
    out.u32(members.len() as u32);
    for (node, incarnation) in members {
        out.u64(node.0);
        out.u64(incarnation.0);
    }
}

fn decode_members(reader: &mut Reader) -> Result<Members, DecodeError> {
    let count = reader.count(16)?;
    (0..count).map(|_| Ok((NodeId(reader.u64()?), Incarnation(reader.u64()?)))).collect()
}

impl ShardRecord {
    pub(super) fn encode(&self, out: &mut Writer) {
        out.u64(self.shard.0);
        out.u8(match self.kind {
            ShardKind::Meta => 0,
            ShardKind::Kv => 1,
            ShardKind::Tree => 2,
            ShardKind::Log => 3,
        });
        out.blob(self.name.as_bytes());
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<ShardRecord, DecodeError> {
        let shard = ShardId(reader.u64()?);
        let kind = match reader.u8()? {
            0 => ShardKind::Meta,
            1 => ShardKind::Kv,
            2 => ShardKind::Tree,
            3 => ShardKind::Log,
            seen => return Err(DecodeError::unknown("shard kind", seen)),
        };
        Ok(ShardRecord { shard, kind, name: text(reader)? })
    }
}

impl Command {
    /// Appends the command to `out`.
    pub fn encode(&self, out: &mut Writer) {
        match self {
            Command::Init { cluster, nodes, shards } => {
                out.u8(0);
                out.u128(cluster.0);
                out.u32(nodes.len() as u32);
                nodes.iter().for_each(|node| node.encode(out));
                out.u32(shards.len() as u32);
                shards.iter().for_each(|shard| shard.encode(out));
            }
            Command::Register(record) => {
                out.u8(1);
                record.encode(out);
            }
            Command::Replace { node, incarnation } => {
                out.u8(2);
                out.u64(node.0);
                out.u64(incarnation.0);
            }
            Command::Join { incarnation, peer_address } => {
                out.u8(3);
                out.u64(incarnation.0);
                out.blob(peer_address.as_bytes());
            }
            Command::Drain { node, draining } => {
                out.u8(4);
                out.u64(node.0);
                out.bool(*draining);
            }
            Command::Zone { node, zone } => {
                out.u8(13);
                out.u64(node.0);
                out.blob(zone.as_bytes());
            }
            Command::Remove { node } => {
                out.u8(5);
                out.u64(node.0);
            }
            Command::Finalize { level } => {
                out.u8(24);
                out.u32(*level);
            }
            Command::CreateBucket(record) => {
                out.u8(6);
                record.encode(out);
            }
            Command::DropBucket { name } => {
                out.u8(7);
                out.blob(name.as_bytes());
            }
            Command::MoveBucket { number, epoch, next } => {
                out.u8(8);
                out.u16(*number);
                out.u64(*epoch);
                encode_members(next, out);
            }
            Command::SplitSpan { shard, at, nodes } => {
                out.u8(11);
                out.u64(shard.0);
                out.blob(at);
                encode_nodes(nodes, out);
            }
            Command::EndSplit { shard } => {
                out.u8(12);
                out.u64(shard.0);
            }
            Command::CreateSharded { name, ordered, copies, split_bytes, nodes } => {
                out.u8(9);
                out.blob(name.as_bytes());
                out.bool(*ordered);
                out.u8(*copies);
                out.u64(*split_bytes);
                out.u32(nodes.len() as u32);
                nodes.iter().for_each(|nodes| encode_nodes(nodes, out));
            }
            Command::CreateLogs { set, nodes } => {
                out.u8(15);
                out.u128(*set);
                out.u32(nodes.len() as u32);
                nodes.iter().for_each(|nodes| encode_nodes(nodes, out));
            }
            Command::Merge { shard } => {
                out.u8(17);
                out.u64(shard.0);
            }
            Command::EndMerge { shard } => {
                out.u8(18);
                out.u64(shard.0);
            }
            Command::CreateMeta { split_bytes, nodes } => {
                out.u8(19);
                out.u64(*split_bytes);
                encode_nodes(nodes, out);
            }
            Command::EndFlush(flush) => {
                out.u8(20);
                flush.encode(out);
            }
            Command::WithEntries { version, entries, command } => {
                out.u8(WITH_ENTRIES);
                out.u64(*version);
                Entry::encode_all(entries, out);
                command.encode(out);
            }
            Command::SetReplicas { of, count } => {
                out.u8(22);
                of.encode(out);
                out.u8(*count);
            }
            Command::SetCache { name, limit } => {
                out.u8(25);
                out.blob(name.as_bytes());
                out.option(*limit, |out, limit| limit.encode(out));
            }
            Command::DropLogs { set } => {
                out.u8(16);
                out.u128(*set);
            }
            Command::DropLogsUpTo { set, newest } => {
                out.u8(23);
                out.u128(*set);
                out.u64(newest.0);
            }
            Command::EndMove { shard, epoch } => {
                out.u8(14);
                out.u64(shard.0);
                out.u64(*epoch);
            }
            Command::PlaceSpan { shard, nodes } => {
                out.u8(10);
                out.u64(shard.0);
                encode_nodes(nodes, out);
            }
        }
    }

    /// The inverse of [`Command::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Command, DecodeError> {
        match reader.u8()? {
            WITH_ENTRIES => {
                let (version, entries) = (reader.u64()?, Entry::decode_all(reader)?);
                let command = Box::new(Command::decode_unwrapped(reader.u8()?, reader)?);
                Ok(Command::WithEntries { version, entries, command })
            }
            tag => Command::decode_unwrapped(tag, reader),
        }
    }

    fn decode_unwrapped(tag: u8, reader: &mut Reader) -> Result<Command, DecodeError> {
        Ok(match tag {
            0 => {
                let cluster = ClusterId(reader.u128()?);
                let count = reader.count(31)?;
                let nodes = (0..count).map(|_| NodeRecord::decode(reader));
                let nodes = nodes.collect::<Result<_, _>>()?;
                let count = reader.count(10)?;
                let shards = (0..count).map(|_| ShardRecord::decode(reader));
                Command::Init { cluster, nodes, shards: shards.collect::<Result<_, _>>()? }
            }
            1 => Command::Register(NodeRecord::decode(reader)?),
            2 => Command::Replace {
                node: NodeId(reader.u64()?),
                incarnation: Incarnation(reader.u64()?),
            },
            3 => Command::Join {
                incarnation: Incarnation(reader.u64()?),
                peer_address: text(reader)?,
            },
            4 => Command::Drain { node: NodeId(reader.u64()?), draining: reader.bool()? },
            5 => Command::Remove { node: NodeId(reader.u64()?) },
            6 => Command::CreateBucket(BucketRecord::decode(reader)?),
            7 => Command::DropBucket { name: text(reader)? },
            8 => Command::MoveBucket {
                number: reader.u16()?,
                epoch: reader.u64()?,
                next: decode_members(reader)?,
            },
            9 => {
                let (name, ordered, copies) = (text(reader)?, reader.bool()?, reader.u8()?);
                let split_bytes = reader.u64()?;
                let count = reader.count(4)?;
                let nodes = (0..count).map(|_| decode_nodes(reader));
                let nodes = nodes.collect::<Result<_, _>>()?;
                Command::CreateSharded { name, ordered, copies, split_bytes, nodes }
            }
            11 => {
                let (shard, at) = (ShardId(reader.u64()?), reader.blob()?);
                Command::SplitSpan { shard, at, nodes: decode_nodes(reader)? }
            }
            13 => Command::Zone { node: NodeId(reader.u64()?), zone: text(reader)? },
            12 => Command::EndSplit { shard: ShardId(reader.u64()?) },
            10 => {
                let shard = ShardId(reader.u64()?);
                Command::PlaceSpan { shard, nodes: decode_nodes(reader)? }
            }
            14 => Command::EndMove { shard: ShardId(reader.u64()?), epoch: reader.u64()? },
            15 => {
                let (set, count) = (reader.u128()?, reader.count(4)?);
                let nodes = (0..count).map(|_| decode_nodes(reader));
                Command::CreateLogs { set, nodes: nodes.collect::<Result<_, _>>()? }
            }
            16 => Command::DropLogs { set: reader.u128()? },
            17 => Command::Merge { shard: ShardId(reader.u64()?) },
            18 => Command::EndMerge { shard: ShardId(reader.u64()?) },
            19 => Command::CreateMeta { split_bytes: reader.u64()?, nodes: decode_nodes(reader)? },
            20 => Command::EndFlush(Flush::decode(reader)?),
            22 => Command::SetReplicas { of: Replicated::decode(reader)?, count: reader.u8()? },
            23 => Command::DropLogsUpTo { set: reader.u128()?, newest: ShardId(reader.u64()?) },
            24 => Command::Finalize { level: reader.u32()? },
            25 => {
                Command::SetCache { name: text(reader)?, limit: reader.option(CacheLimit::decode)? }
            }
            seen => return Err(DecodeError::unknown("cluster command", seen)),
        })
    }
}
