//! Finishes a large transaction of release 0.1, which had committed and was not applied yet. Its
//! chunks are applied before any other commit, together with the head.

use super::unfinished::Writer;
use crate::layout::batch::{Batch, replaced_versions};
use crate::layout::{self, BUCKET, FEED, FeedChunk, Field, Head, KeyWrite, Pending, Staged};
use crate::manager::tenure::{self, Replaced};
use crate::manager::writer::Failure;
use bytes::Bytes;

/// Applies the rest of a large transaction. It has committed, so there is no giving up.
pub async fn finish(writer: &mut Writer<'_>) -> Result<(), Replaced> {
    while let Some(pending) = writer.head.pending.clone() {
        match apply_chunk(writer, pending).await {
            Ok(()) => {}
            Err(Failure::Replaced) => return Err(Replaced),
            Err(Failure::Refused(why)) => {
                tracing::error!("a committed SQL transaction cannot be applied yet: {why}");
                writer.db.sleep(writer.options.client_timeout).await;
            }
        }
    }
    Ok(())
}

async fn apply_chunk(writer: &mut Writer<'_>, pending: Pending) -> Result<(), Failure> {
    let Pending { holder, staged, next_chunk, time_ms, target } = pending;
    let Staged { write_chunks, event_chunks, .. } = staged;
    let mut batch = Batch::default();
    if next_chunk == write_chunks + event_chunks {
        let head = Head { applied: target, pending: None, ..writer.head.clone() };
        return writer.write(batch, head).await;
    }
    let key = layout::staged_key(holder, next_chunk);
    let Some(chunk) = writer.db.get(&BUCKET, &key).await?.map(|it| it.value) else {
        if tenure::is_own(writer.db, writer.head.epoch).await != Ok(true) {
            return Err(Failure::Replaced);
        }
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
    writer: &mut Writer<'_>,
    mut rows: &[KeyWrite],
) -> Result<Batch, Failure> {
    loop {
        let mut batch = Batch::default();
        let stored = replaced_versions(writer.db, writer.options, rows).await?;
        let piece = rows.split_off(..stored.len()).unwrap_or_default();
        batch.add_rows(piece, stored, writer.head.applied.timestamp + 1)?;
        if rows.is_empty() {
            return Ok(batch);
        }
        writer.write(batch, writer.head.clone()).await?;
    }
}
