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
//! | `transfer` | fetching blocks from other replicas |
//! | `scrub` | finding damage before a consumer does |
//!
//! Queries and long polls are in `machine/log.rs`, and the helper thread's jobs in
//! `core/segment_files.rs`.

mod scrub;
mod transfer;

pub(crate) use scrub::Scrubber;
pub(crate) use transfer::{Outcome, Transfers};

use super::Replicas;
use crate::core::peer::{BlockMessage, Message};
use crate::core::segment_files::Reader;
use crate::core::{Core, TRY_AGAIN};
use api::Reply;
use storage::segments::Damage;
use topic_log::Batch;

/// Delivers batches that the helper thread has read, and starts a repair if they are damaged.
pub(super) fn batches_read(
    core: &mut Core,
    shards: &Replicas,
    (transfers, scrubber): (&mut Transfers, &mut Scrubber),
    number: u64,
    result: Result<Vec<Batch>, Damage>,
) {
    let (owner, reader) = core.files.end_read(number, &mut core.effects);
    // A file that was deleted since the read began is not damaged.
    if let Err(Damage { extent, text }) = &result
        && let Some(shard) = shards.get(&owner.0)
        && shard.data.owner() == owner
        && shard.data.holds(*extent)
    {
        if matches!(reader, Reader::Peer(..)) {
            // A replica that is ahead may have asked before this one had applied the batches.
            core.files.read(owner, vec![*extent], Reader::Recheck, &mut core.effects);
        } else if transfers.repair(shard, *extent) {
            tracing::error!(node = %core.me, shard = %shard.id, "{text}; the segment will be \
                    fetched again from another replica, and cannot be read here until then");
            core.files.damaged += 1;
            transfers.request(core, shard);
        }
    }
    match reader {
        Reader::Client(origin, plan) => {
            let answer = result.map(|batches| Reply::Log(Box::new(plan.finish(batches))));
            core.reply(origin, answer.map_err(|_| TRY_AGAIN));
        }
        Reader::Peer(node, extent) => {
            let response = BlockMessage::Response(extent, result.ok());
            core.send(node, &Message::Block(owner.0, response));
        }
        Reader::Scrubber => scrubber.read_ended(),
        Reader::Recheck => {}
    }
}
