//! What a node does for its `log` shards, whose batches lie in segment files and not in rows.
//!
//! Applying an entry hands its batches to a helper thread. They are synced before the next flush,
//! and files are deleted after it, so the rows on disk never refer to bytes that are not there.
//!
//! A snapshot carries only the rows, which list the blocks. The receiver then fetches the blocks
//! that it lacks, and installs the snapshot when it has them all. A replica that was away is
//! therefore sent only what it missed, and one that counts towards a majority has every batch.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `files` | writes, syncs and reads that are with the helper thread |
//! | `transfer` | fetching blocks from other replicas |
//! | `scrub` | finding damage before a consumer does |
//!
//! Queries and long polls at a replica are in `shard/log.rs`.

mod files;
mod scrub;
mod transfer;

pub(crate) use files::{Files, Reader};
pub(crate) use scrub::Scrubber;
pub(crate) use transfer::{BlockMessage, Outcome, Transfers};

use crate::core::Origin;
use crate::effect::Effect;
use crate::node::{META, Node};
use crate::peer::Message;
use api::log::{Call, Location};
use api::{Reply, Request};
use base::{Failure, NodeId, NotDone, ShardId};
use partition::{Batch, Write};
use state::Command;
use state::meta::SpanRecord;
use std::collections::BTreeSet;
use storage::segments::{Damage, Done, Job};

/// Makes the caller try again soon.
pub(crate) const TRY_AGAIN: Failure = Failure::NotDone(NotDone::Busy { retry_after_ms: 20 });

impl Node {
    /// The shard that answers a request. Only the leader of `meta` can tell that a log which this
    /// node does not know does not exist.
    pub(crate) fn shard_for_log(&self, call: &Call) -> ShardId {
        call.log().and_then(|log| self.map.shard_of_log(log)).unwrap_or(META)
    }

    /// Answers a request for the list of logs.
    pub(crate) fn list_logs(&mut self, request: &Request, set: Option<u128>) {
        let locate = |span: &SpanRecord| {
            let leader = self.leader_of(span.shard).map(|(node, _)| node);
            let nodes = span.copies.values().map(|(node, _)| *node).collect();
            Some(Location { log: span.log()?, leader, nodes })
        };
        let logs = self.map.logs(set).filter_map(locate).collect();
        self.core.reply(Origin::Client(request.conn, request.seq), Ok(Reply::Logs(logs)));
    }

    /// How many damaged segment files this node has found since it started.
    pub fn damaged_segments(&self) -> u64 {
        self.core.files.damaged
    }

    /// At the start, deletes the files of replicas that were dropped just before a crash.
    pub(crate) fn remove_orphaned_segments(&mut self) {
        let owners = self.shards.values().map(|shard| shard.owner()).collect();
        self.core.effects.push(Effect::Segments(Job::RetainOwners(owners)));
    }

    /// The periodic work: retention, transfers that have stalled, and scrubbing.
    pub(crate) fn tend_logs(&mut self, round: &BTreeSet<ShardId>) {
        for id in round {
            if self.shards.get(id).is_some_and(|shard| shard.has_expired_batches(&self.core))
                && let Some(shard) = self.shards.get_mut(id)
            {
                shard.propose(Origin::Own, Command::Log(Box::new(Write::Expire)));
            }
        }
        self.flush.hasten_removals(&mut self.core);
        self.request_blocks();
        self.scrubber.step(&mut self.core, &self.shards);
    }

    pub(crate) fn request_blocks(&mut self) {
        for shard in self.transfers.shards().iter().filter_map(|id| self.shards.get(id)) {
            self.transfers.request(&mut self.core, shard);
        }
    }

    /// The helper thread has finished a job.
    pub(crate) fn segments_done(&mut self, done: Done) {
        match done {
            Done::Synced(number) => {
                self.core.files.note_synced(number);
                self.flush.hand_out(&mut self.core);
                self.request_blocks();
            }
            Done::Read(number, result) => self.batches_read(number, result),
        }
    }

    fn batches_read(&mut self, number: u64, result: Result<Vec<Batch>, Damage>) {
        let (owner, reader) = self.core.files.end_read(number, &mut self.core.effects);
        // A file that was deleted since the read began is not damaged.
        if let Err(Damage { extent, text }) = &result
            && let Some(shard) = self.shards.get(&owner.0)
            && shard.owner() == owner
            && shard.holds(*extent)
        {
            let core = &mut self.core;
            if matches!(reader, Reader::Peer(..)) {
                // A replica that is ahead may have asked before this one had applied the batches.
                core.files.read(owner, vec![*extent], Reader::Recheck, &mut core.effects);
            } else if self.transfers.repair(shard, *extent) {
                tracing::error!(node = %core.me, shard = %shard.id, "{text}; the segment will be \
                    fetched again from another replica, and cannot be read here until then");
                core.files.damaged += 1;
                self.transfers.request(core, shard);
            }
        }
        match reader {
            Reader::Client(origin, plan) => {
                let answer = result.map(|batches| Reply::Log(Box::new(plan.finish(batches))));
                self.core.reply(origin, answer.map_err(|_| TRY_AGAIN));
            }
            Reader::Peer(node, extent) => {
                let response = BlockMessage::Response(extent, result.ok());
                self.core.send(node, &Message::Block(owner.0, response));
            }
            Reader::Scrubber => self.scrubber.read_ended(),
            Reader::Recheck => {}
        }
    }

    /// Another replica asks for a block, or sends one.
    pub(crate) fn block_message(&mut self, from: NodeId, id: ShardId, message: BlockMessage) {
        let core = &mut self.core;
        match (message, self.shards.get(&id)) {
            (BlockMessage::Request(extent), Some(shard)) => {
                let reader = Reader::Peer(from, extent);
                core.files.read(shard.owner(), vec![extent], reader, &mut core.effects);
            }
            (BlockMessage::Request(extent), None) => {
                core.send(from, &Message::Block(id, BlockMessage::Response(extent, None)));
            }
            (BlockMessage::Response(extent, batches), Some(shard)) => {
                if let Some(outcome) = self.transfers.receive(core, shard, extent, batches) {
                    self.blocks_fetched(id, &outcome);
                }
                self.request_blocks();
            }
            (BlockMessage::Response(..), None) => {}
        }
    }
}
