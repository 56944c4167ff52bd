//! The follower's side of a snapshot.

use super::REFUSED;
use super::chunk::{Chunk, Row};
use crate::core::Core;
use crate::core::descriptor::engine_key;
use crate::core::peer::Message;
use crate::replica::flush::Flush;
use crate::replica::scan::Scans;
use crate::replica::segments::{Outcome, Transfers};
use crate::replica::{Replicas, disk_space};
use base::log::LogStart;
use base::{Bytes, NodeId, ReplicaId, ShardId};
use state::hash::StateHash;
use state::{ShardKind, Space};
use std::collections::BTreeMap;
use topic_log::Partition;

/// What receiving a snapshot changes.
pub(crate) struct Context<'a> {
    pub core: &'a mut Core,
    pub replicas: &'a mut Replicas,
    pub scans: &'a mut Scans,
    pub flush: &'a mut Flush,
    pub transfers: &'a mut Transfers,
}

/// The snapshots that this node receives.
#[derive(Debug, Default)]
pub(crate) struct Receiver {
    incoming: BTreeMap<ShardId, Incoming>,
    /// Acknowledgements that wait for a flush or for the merges.
    owed: Vec<(NodeId, Message)>,
    /// How many were refused because the disk was full.
    pub refused_for_space: u64,
}

#[derive(Debug)]
struct Incoming {
    stream: u64,
    next: u64,
    log_start: LogStart,
    hash: StateHash,
    spaces: BTreeMap<Space, u64>,
    /// About the space that it has yet to take.
    bytes_left: u64,
    /// All rows are here and the descriptor points at them; once that is durable, the answer to
    /// this node is due.
    flipped: Option<NodeId>,
    /// Of a `log` shard: the state that its rows so far describe.
    partition: Option<Box<Partition>>,
    /// All rows are here, and blocks are being fetched from this node.
    fetches_from: Option<NodeId>,
}

impl Receiver {
    /// A chunk arrived.
    pub fn chunk(&mut self, cx: &mut Context, from: NodeId, message: ChunkMessage) {
        let ChunkMessage { shard: id, to, stream, number, data } = message;
        let Some(shard) = cx.replicas.get(&id) else { return };
        if shard.data.descriptor.replica != to {
            return;
        }
        let next = match Chunk::decode(data) {
            Ok(chunk) => self.take_chunk(cx, from, id, stream, number, chunk),
            Err(error) => {
                tracing::error!(node = %cx.core.me, shard = %id, "snapshot chunk {number}: {error}");
                Some(REFUSED)
            }
        };
        if let Some(next) = next {
            self.acknowledge(cx, from, Message::ChunkAck { shard: id, to, stream, next });
        }
    }

    /// While flushes or merges are behind, the sender has to wait. Otherwise its rows would raise this
    /// node's [pressure](crate::core::throttle) until the writes to its other replicas stop.
    fn acknowledge(&mut self, cx: &mut Context, to: NodeId, message: Message) {
        if cx.core.flushes_lag() || cx.core.throttle.debt > 0 {
            self.owed.push((to, message));
        } else {
            cx.core.send(to, &message);
        }
    }

    /// Writes a chunk's rows; which chunk is wanted next, unless that can't be said yet.
    fn take_chunk(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        id: ShardId,
        stream: u64,
        number: u64,
        chunk: Chunk,
    ) -> Option<u64> {
        if let Some(log_start) = chunk.log_start.clone()
            && self.incoming.get(&id).is_none_or(|incoming| incoming.stream != stream)
            && !self.begin_incoming(
                cx,
                (from, id),
                stream,
                log_start,
                chunk.disk_bytes.unwrap_or(0),
            )
        {
            return Some(REFUSED);
        }
        let Some(incoming) = self.incoming.get_mut(&id) else { return Some(REFUSED) };
        if incoming.stream != stream || number > incoming.next {
            return Some(REFUSED);
        }
        if number < incoming.next {
            return incoming.flipped.or(incoming.fetches_from).is_none().then_some(incoming.next);
        }
        if !has_room(cx, id, 0) {
            self.refuse_for_room(cx, from, id);
            return Some(REFUSED);
        }
        let next = number + 1;
        incoming.next = next;
        chunk.rows.iter().for_each(|(space, key, row)| incoming.hash.add(*space, key, row));
        let is_readable = incoming.partition.as_mut().is_none_or(|partition| {
            chunk.rows.iter().all(|(_, key, row)| partition.load(key, row.clone()).is_ok())
        });
        if !is_readable || chunk.last && incoming.hash.finish() != chunk.hash {
            tracing::error!(node = %cx.core.me, shard = %id, "snapshot: its rows are damaged");
            self.drop_incoming(cx, id);
            return Some(REFUSED);
        }
        incoming.write(cx.core, chunk.rows);
        if !chunk.last {
            return Some(next);
        }
        if !self.fetch_blocks(cx, from, id) {
            self.flip(cx, from, id);
        }
        None
    }

    /// Begins to fetch the blocks that a log's snapshot refers to. Returns false if none is lacking.
    fn fetch_blocks(&mut self, cx: &mut Context, from: NodeId, id: ShardId) -> bool {
        let incoming = self.incoming.get_mut(&id).expect("the caller has it");
        let Some(partition) = incoming.partition.take() else { return false };
        let bytes = cx.transfers.begin_snapshot(&cx.replicas[&id], from, &partition);
        let stored = partition.bounds().bytes;
        tracing::info!(node = %cx.core.me, shard = %id, "fetching {bytes} of the log's {stored} bytes");
        incoming.fetches_from = (bytes > 0).then_some(from);
        cx.transfers.request_all(cx.core, cx.replicas);
        bytes > 0
    }

    /// The blocks of a log's snapshot are here, or cannot be had.
    pub fn blocks_fetched(&mut self, cx: &mut Context, id: ShardId, outcome: &Outcome) {
        let Some(incoming) = self.incoming.get_mut(&id) else { return };
        let Some(from) = incoming.fetches_from.take() else { return };
        let (stream, shard) = (incoming.stream, &cx.replicas[&id]);
        if *outcome == Outcome::Complete && !shard.leads() {
            return self.flip(cx, from, id);
        }
        let to = shard.data.descriptor.replica;
        self.drop_incoming(cx, id);
        cx.core.send(from, &Message::ChunkAck { shard: id, to, stream, next: REFUSED });
    }

    /// The disk has no room for a snapshot. What is there of it goes at once, since the next flush may
    /// need that room.
    fn refuse_for_room(&mut self, cx: &mut Context, from: NodeId, id: ShardId) {
        let replica = cx.replicas.get_mut(&id).expect("the caller has it");
        if !replica.member.is_stuck() {
            tracing::warn!(node = %cx.core.me, shard = %id, "the disk has no room for a snapshot");
        }
        self.refused_for_space += 1;
        disk_space::note_refusal(cx.core, replica, from);
        let has_rows = self.incoming.get(&id).is_some_and(|incoming| !incoming.spaces.is_empty());
        self.drop_incoming(cx, id);
        if has_rows {
            cx.flush.tell_retention(cx.core, cx.scans);
        }
    }

    fn begin_incoming(
        &mut self,
        cx: &mut Context,
        (from, id): (NodeId, ShardId),
        stream: u64,
        log_start: LogStart,
        disk_bytes: u64,
    ) -> bool {
        let shard = &cx.replicas[&id];
        if shard.data.installing.is_some() || log_start.index <= shard.applied() || shard.leads() {
            return false;
        }
        let partition = (shard.data.descriptor.kind == ShardKind::Log).then(Box::default);
        // A log that is being loaded does not know yet which blocks it has.
        let is_early = partition.is_some() && shard.data.loading.is_some();
        if is_early {
            return false;
        }
        // A log fetches only the batches that it lacks.
        let stored = shard.data.partition().map_or(0, |partition| partition.bounds().bytes);
        let bytes_left = disk_bytes.saturating_sub(stored);
        let member = &mut cx.replicas.get_mut(&id).expect("just seen").member;
        member.leader_commit = member.leader_commit.max(log_start.index);
        self.drop_incoming(cx, id);
        let promised = self.incoming.values().map(|incoming| incoming.bytes_left);
        if !has_room(cx, id, promised.fold(bytes_left, u64::saturating_add)) {
            self.refuse_for_room(cx, from, id);
            return false;
        }
        let (hash, spaces) = (StateHash::new(), BTreeMap::new());
        let incoming = Incoming {
            stream,
            next: 0,
            log_start,
            hash,
            spaces,
            bytes_left,
            flipped: None,
            partition,
            fetches_from: None,
        };
        self.incoming.insert(id, incoming);
        true
    }

    /// Discards a snapshot that has not been installed.
    pub fn drop_incoming(&mut self, cx: &mut Context, id: ShardId) {
        if let Some(shard) = cx.replicas.get(&id) {
            cx.transfers.abandon_snapshot(shard);
        }
        if let Some(incoming) = self.incoming.remove(&id) {
            cx.flush.unused.extend(incoming.spaces.values());
            incoming.spaces.into_values().for_each(|data| cx.core.ids.release(data));
        }
    }

    /// From now on the replica's rows are the snapshot's.
    fn flip(&mut self, cx: &mut Context, from: NodeId, id: ShardId) {
        let incoming = self.incoming.get_mut(&id).expect("the caller has it");
        incoming.flipped = Some(from);
        let shard = cx.replicas.get_mut(&id).expect("the caller has it");
        if incoming.log_start.index <= shard.applied() {
            // The log caught up by itself meanwhile.
            return self.finish_install(cx.core, cx.replicas, id);
        }
        let spaces = std::mem::take(&mut incoming.spaces);
        for old in std::mem::replace(&mut shard.data.descriptor.spaces, spaces).into_values() {
            cx.core.ids.release(old);
        }
        shard.data.descriptor.applied = incoming.log_start.clone();
        shard.data.forget_history(incoming.log_start.stamp);
        cx.core.cached.all_gone(&mut cx.core.effects);
        shard.rows_replaced(cx.core);
        shard.data.installing = Some(incoming.log_start.clone());
        if !shard.data.machine.memory_spans().is_empty() {
            shard.data.loading =
                Some(cx.scans.load(cx.core, &shard.data.descriptor, &shard.data.machine));
            let stamp = shard.data.descriptor.applied.stamp;
            shard.with_driver(cx.core, |driver, cx| driver.rows_replaced(cx, stamp));
        }
        cx.flush.forced = true;
    }

    /// A flush made flips durable, and memtables have room again.
    pub fn installs_flushed(
        &mut self,
        core: &mut Core,
        shards: &mut Replicas,
        installed: Vec<ShardId>,
    ) {
        for id in installed {
            let shard = shards.get_mut(&id).expect("a shard that installs stays");
            shard.installed(core);
            self.finish_install(core, shards, id);
        }
        self.send_owed(core);
    }

    /// Lets each sender go on by one window, so that no snapshot starves on a node that is busy.
    fn send_owed(&mut self, core: &mut Core) {
        for (to, message) in std::mem::take(&mut self.owed) {
            core.send(to, &message);
        }
    }

    fn finish_install(&mut self, core: &mut Core, shards: &Replicas, id: ShardId) {
        let Some(incoming) = self.incoming.remove(&id) else { return };
        incoming.spaces.into_values().for_each(|data| core.ids.release(data));
        let to = shards[&id].data.descriptor.replica;
        if let Some(node) = incoming.flipped {
            let (stream, next) = (incoming.stream, incoming.next);
            core.send(node, &Message::ChunkAck { shard: id, to, stream, next });
        }
    }

    /// Keeps the senders waiting whose snapshots lack only blocks, and answers those that only the
    /// merges hold up.
    pub fn repeat_acknowledgements(&mut self, core: &mut Core, shards: &Replicas) {
        if !core.flushes_lag() {
            self.send_owed(core);
        }
        for (id, incoming) in &self.incoming {
            if let Some(from) = incoming.fetches_from.filter(|_| !core.needs_reserve()) {
                let (to, stream) = (shards[id].data.descriptor.replica, incoming.stream);
                let next = incoming.next - 1;
                core.send(from, &Message::ChunkAck { shard: *id, to, stream, next });
            }
        }
    }
}

impl Incoming {
    /// Puts rows that have come into the memtable.
    fn write(&mut self, core: &mut Core, rows: Vec<Row>) {
        let mut placed = Vec::with_capacity(rows.len());
        for (space, key, row) in rows {
            self.bytes_left = self.bytes_left.saturating_sub((key.len() + row.len()) as u64);
            let data = *self.spaces.entry(space).or_insert_with(|| core.ids.fresh());
            // A copy, so that the memtable does not keep the whole chunk.
            placed.push((engine_key(data, &key), Some(Bytes::copy_from_slice(&row))));
        }
        core.engine.write(placed);
    }
}

/// Whether the disk takes so many more bytes of a shard's snapshot.
fn has_room(cx: &Context, id: ShardId, bytes: u64) -> bool {
    let is_map = cx.replicas[&id].data.descriptor.kind == ShardKind::Meta;
    is_map || !cx.core.needs_reserve() && bytes <= cx.core.tables.spare_bytes
}

/// What a [`Message::Chunk`] says, without its sender.
pub(crate) struct ChunkMessage {
    pub shard: ShardId,
    pub to: ReplicaId,
    pub stream: u64,
    pub number: u64,
    pub data: Bytes,
}
