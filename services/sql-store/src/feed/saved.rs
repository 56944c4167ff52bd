//! Reads the change feed from the rows of a backup, without a cluster.

use crate::layout::{self, EVENTS, FEED, FeedChunk, Field, HEAD, Head};
use crate::{FeedEntry, Snapshot};
use base::codec::DecodeError;
use bytes::Bytes;
use kit::cli::report::{Exit, Failed};
use std::ops::Range;
use std::time::Duration;

type Done = Result<(), Failed>;
/// Passes on the saved rows from one key to before another, in order.
type Scan<'a> = &'a dyn Fn(&[u8], &[u8], &mut dyn FnMut(Bytes, Bytes) -> Done) -> Done;

impl Snapshot {
    /// The state that saved rows have, and whether it is all that they have. A large transaction may
    /// have committed, and not have its place in the feed yet.
    pub fn of_saved(rows: Scan<'_>) -> Result<(Snapshot, bool), Failed> {
        let mut head = Head::default();
        rows(HEAD.as_bytes(), &[HEAD.as_bytes(), b"\0"].concat(), &mut |_, value| {
            head = Head::decode(value).map_err(unreadable)?;
            Ok(())
        })?;
        Ok((head.applied, head.pending.is_none() && head.reserved.is_empty()))
    }
}

impl FeedEntry {
    /// Passes on the entries with these sequence numbers, unless they had expired.
    pub fn each_saved(
        rows: Scan<'_>,
        sequences: Range<u64>,
        take: &mut dyn FnMut(FeedEntry) -> Done,
    ) -> Done {
        let [from, until] =
            [sequences.start, sequences.end].map(|it| layout::numbered(FEED, &[it]));
        let (mut current, mut pieces) = (0, Vec::new());
        rows(&from, &until, &mut |key, chunk| {
            let sequence = layout::number_in(&key, 0).map_err(unreadable)?;
            let FeedChunk { offset, time_ms, chunks, events, stored_at } =
                FeedChunk::decode(chunk).map_err(unreadable)?;
            if std::mem::replace(&mut current, sequence) != sequence {
                pieces.clear();
            }
            match stored_at {
                Some(timestamp) => pieces = large_pieces(rows, timestamp)?,
                None => pieces.push(events),
            }
            // An entry that was being deleted lacks its first pieces.
            if pieces.len() as u64 != chunks {
                return Ok(());
            }
            let events = std::mem::take(&mut pieces).concat().into();
            take(FeedEntry { sequence, offset, time: Duration::from_millis(time_ms), events })
        })
    }
}

fn large_pieces(rows: Scan<'_>, timestamp: u64) -> Result<Vec<Bytes>, Failed> {
    let [from, until] = [timestamp, timestamp + 1].map(|it| layout::numbered(EVENTS, &[it]));
    let mut pieces = Vec::new();
    rows(&from, &until, &mut |_, piece| {
        pieces.push(<Bytes as Field>::decode(piece).map_err(unreadable)?);
        Ok(())
    })?;
    Ok(pieces)
}

fn unreadable(why: DecodeError) -> Failed {
    Failed::new(Exit::No, format!("the saved binlog cannot be read: {why}"))
}
