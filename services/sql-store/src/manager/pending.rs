//! Finishes a large transaction of release 0.1, which had committed and was not applied yet. Its
//! chunks are applied before any other commit, together with the head.

use super::writer::{Failure, Replaced, Writer};
use crate::layout::batch::{Batch, replaced_versions};
use crate::layout::{self, BUCKET, FEED, FeedChunk, Field, Head, KeyWrite, Pending, Staged};
use bytes::Bytes;

/// Applies the rest of a large transaction. It has committed, so there is no giving up.
pub(super) async fn finish(writer: &mut Writer) -> Result<(), Replaced> {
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
    let Some(chunk) = writer.manager.db.get(&BUCKET, &key).await?.map(|it| it.value) else {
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
    loop {
        let (manager, mut batch) = (&writer.manager, Batch::default());
        let stored = replaced_versions(&manager.db, &manager.options, rows).await?;
        let piece = rows.split_off(..stored.len()).unwrap_or_default();
        batch.add_rows(piece, stored, writer.head.applied.timestamp + 1)?;
        if rows.is_empty() {
            return Ok(batch);
        }
        writer.write(batch, writer.head.clone()).await?;
    }
}
