//! Writes rows together with the head, until the lanes are open.
//!
//! All commits that queued up during one write form the next batch. They share a timestamp, since
//! their locks keep their keys apart. A batch is one transaction of the handle: the new versions,
//! the replaced ones, the feed entries, the counters and the head.
//!
//! The data of an earlier release may have a large transaction that has committed and is not
//! applied yet. Its chunks are applied before any other commit.

use super::Manager;
use super::writer::{Failure, Replaced, Writer};
use crate::Committed;
use crate::batch::{Batch, STEPS_REPLACED};
use crate::cache::Written;
use crate::feed::CHUNK_BYTES;
use crate::layout::{self, BUCKET, FEED, FeedChunk, Field, Head, KeyWrite, Pending, Staged};
use crate::message::{Body, CommitRequest};
use bytes::Bytes;
use std::collections::BTreeMap;

pub(super) async fn commit_inline(
    writer: &mut Writer,
    requests: &[&CommitRequest],
    time_ms: u64,
) -> Result<Vec<Committed>, Failure> {
    let (mut batch, mut head) = writer.next_head();
    let applied = &mut head.applied;
    applied.timestamp += 1;
    let (mut rows, mut outcomes) = (BTreeMap::new(), Vec::new());
    for (place, request) in (0..).zip(requests) {
        let Body::Inline { writes, events } = &request.body else { unreachable!("not staged") };
        let is_row = |write: &&KeyWrite| !batch.add_message(write, applied.timestamp, place);
        rows.extend(writes.iter().filter(is_row).cloned());
        let (offset, chunks) = (applied.feed_bytes, events.len().div_ceil(CHUNK_BYTES) as u64);
        batch.add_destroys(&request.destroys, applied.timestamp);
        outcomes.push(batch.add_outcome(&request.summary(events.len() as u64), applied));
        for (index, events) in (0..).zip(events.chunks(CHUNK_BYTES).map(|it| events.slice_ref(it)))
        {
            let chunk = FeedChunk { offset, time_ms, chunks, events, stored_at: None };
            batch.set(layout::numbered(FEED, &[applied.feed_sequence, index]), &chunk);
        }
    }
    add_rows(writer, &mut batch, &Vec::from_iter(rows)).await?;
    writer.write(batch, head).await?;
    writer.manager.metrics.batches.add(1);
    Ok(outcomes)
}

/// Applies the rest of a large transaction. It has committed, so there is no giving up.
pub(super) async fn finish_pending(writer: &mut Writer) -> Result<(), Replaced> {
    while let Some(pending) = writer.head.pending.clone() {
        match apply_chunk(writer, pending).await {
            Ok(()) => {}
            Err(Failure::Replaced) => return Err(Replaced),
            Err(Failure::Refused(why)) => {
                tracing::error!("a committed SQL transaction cannot be applied yet: {why}");
                writer.manager.db.sleep(writer.manager.options.client_timeout).await;
            }
        }
    }
    Ok(())
}

async fn apply_chunk(writer: &mut Writer, pending: Pending) -> Result<(), Failure> {
    let Pending { holder, staged, next_chunk, time_ms, target } = pending;
    let Staged { write_chunks, event_chunks, .. } = staged;
    let mut batch = Batch::default();
    if next_chunk == write_chunks + event_chunks {
        let head = Head { applied: target, pending: None, ..writer.head.clone() };
        return writer.write(batch, head).await.map(|()| writer.note_unknown_queues());
    }
    let key = layout::staged_key(holder, next_chunk);
    let Some(chunk) = get(&writer.manager, vec![key.clone()]).await?.pop().flatten() else {
        writer.manager.confirm().await.map_err(|_| Failure::Replaced)?;
        return Err(Failure::Refused(format!("its chunk {next_chunk} is missing")));
    };
    if let Some(index) = next_chunk.checked_sub(write_chunks) {
        let (offset, events) = (writer.head.applied.feed_bytes, Bytes::decode(chunk)?);
        let chunk = FeedChunk { offset, time_ms, chunks: event_chunks, events, stored_at: None };
        batch.set(layout::numbered(FEED, &[target.feed_sequence, index]), &chunk);
    } else {
        batch = apply_all_but_last_piece(writer, &Vec::decode(chunk)?).await?;
    }
    batch.writes.push((key, None));
    let pending = Some(Pending { next_chunk: next_chunk + 1, ..pending });
    writer.write(batch, Head { pending, ..writer.head.clone() }).await
}

/// Splits rows into pieces whose replaced versions fit a write. Usually that is one piece.
async fn apply_all_but_last_piece(
    writer: &mut Writer,
    mut rows: &[KeyWrite],
) -> Result<Batch, Failure> {
    let mut count = rows.len();
    loop {
        let (mut batch, (piece, rest)) = (Batch::default(), rows.split_at(count.min(rows.len())));
        match add_rows(writer, &mut batch, piece).await {
            Err(Failure::Refused(_)) if count > 1 => count /= 2,
            Err(failure) => return Err(failure),
            Ok(()) if rest.is_empty() => return Ok(batch),
            Ok(()) => {
                writer.write(batch, writer.head.clone()).await?;
                rows = rest;
            }
        }
    }
}

/// Adds new versions at the next timestamp, and moves those that they replace aside.
async fn add_rows(writer: &Writer, batch: &mut Batch, rows: &[KeyWrite]) -> Result<(), Failure> {
    let (manager, timestamp) = (&writer.manager, writer.head.applied.timestamp + 1);
    let stored = get(manager, rows.iter().map(|(key, _)| layout::data_key(key)).collect()).await?;
    let bytes: usize = stored.iter().flatten().map(Bytes::len).sum();
    if rows.len() > 1 && bytes > STEPS_REPLACED * manager.options.step_bytes {
        return Err(Failure::Refused("the replaced versions are too large".into()));
    }
    {
        let recent_writes = &mut manager.state().recent_writes;
        rows.iter().for_each(|(key, _)| recent_writes.add(&Written::of(key), timestamp));
    }
    Ok(batch.add_rows(rows, stored, timestamp)?)
}

/// Reads keys, for as long as it takes.
async fn get(manager: &Manager, keys: Vec<Bytes>) -> Result<Vec<Option<Bytes>>, Failure> {
    while !keys.is_empty() {
        match manager.db.get_many(&BUCKET, keys.clone()).await {
            Ok(found) => return Ok(found.into_iter().map(|it| Some(it?.value)).collect()),
            Err(handle::db::Error::Refused(why)) => return Err(Failure::Refused(why)),
            Err(_) => manager.db.sleep(manager.options.tick() / 10).await,
        }
    }
    Ok(Vec::new())
}
