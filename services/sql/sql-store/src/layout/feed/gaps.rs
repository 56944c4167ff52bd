//! The marks of commits whose changes are missing in the feed.
//!
//! Whoever replays the feed on saved rows must know what it lacks. So such a commit also writes a mark
//! for each *subject* that it has changed. A mark is an ordinary key with an empty value:
//!
//! ```text
//! PREFIX | sequence | subject | session
//! ```
//!
//! The commit came after the entry with that sequence number, and the timestamp of the key's version
//! says which snapshots have it. With the session in the key, no commit waits for another's mark.

use crate::Result;
use crate::layout::{self, BUCKET, Field, Version, delete_keys};
use bytes::Bytes;
use handle::db::{Database, Error, Range, Transaction};

/// No other key may begin with this.
const PREFIX: &[u8] = b"\0gap/";
const SESSION_BYTES: usize = 16;
const MARKS_IN_PAGE: usize = 500;

/// A change that the feed lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// What was changed, as [`Transaction::note_gap`](crate::Transaction::note_gap) was told.
    pub subject: Bytes,
    /// It came after the entry with this number, and perhaps after later ones.
    pub after: u64,
}

impl Gap {
    /// The key of its mark.
    pub(crate) fn key(&self, (client, session): (u64, u64)) -> Bytes {
        let session = [client, session].map(u64::to_be_bytes);
        [&first_key(self.after)[..], &self.subject, session.as_flattened()].concat().into()
    }

    /// The inverse of [`Gap::key`]. It returns `None` for any other key.
    pub(crate) fn of_key(key: &[u8]) -> Option<Gap> {
        let (after, rest) = key.strip_prefix(PREFIX)?.split_first_chunk()?;
        let (subject, _) = rest.split_last_chunk::<SESSION_BYTES>()?;
        Some(Gap { subject: Bytes::copy_from_slice(subject), after: u64::from_be_bytes(*after) })
    }
}

pub fn is_mark(key: &[u8]) -> bool {
    key.starts_with(PREFIX)
}

/// Where the marks with this sequence number begin in the bucket.
pub(crate) fn stored_key(sequence: u64) -> Bytes {
    layout::data_key(&first_key(sequence))
}

/// Deletes the marks from before the feed's `start`, and those from a sequence number on that a newer
/// mark of the same gap makes needless. Returns the number for the next call.
///
/// No transaction reads marks, so they are deleted without a commit.
pub async fn collect(db: &Database, start: u64, from: u64) -> Result<u64> {
    let pages = |from, end| Range::between(stored_key(from), stored_key(end)).limit(MARKS_IN_PAGE);
    let expired = pages(0, start.saturating_sub(1));
    while let page @ [_, ..] = &db.range(&BUCKET, &expired).await?[..] {
        delete_keys(db, &Vec::from_iter(page.iter().map(|(key, _)| key.clone()))).await?;
    }
    let (mut range, mut newest) = (pages(from, u64::MAX), None::<Mark>);
    loop {
        let (page, mut needless) = (db.range(&BUCKET, &range).await?, Vec::new());
        let Some((last, _)) = page.last() else {
            return Ok(newest.map_or(from, |mark| mark.gap.after));
        };
        range = range.after(last.clone());
        for (key, stored) in page {
            let Some(gap) = Gap::of_key(&key[1..]) else { continue };
            let timestamp = Version::decode(stored.clone())?.timestamp;
            let mut mark = Mark { gap, timestamp, key, stored };
            if let Some(mut other) = newest.take().filter(|it| it.gap == mark.gap) {
                if other.timestamp > mark.timestamp {
                    std::mem::swap(&mut other, &mut mark);
                }
                needless.push(other);
            }
            newest = Some(mark);
        }
        delete_unchanged(db, &needless).await?;
    }
}

struct Mark {
    gap: Gap,
    timestamp: u64,
    key: Bytes,
    stored: Bytes,
}

/// A session may have written its mark again meanwhile.
async fn delete_unchanged(db: &Database, marks: &[Mark]) -> Result<()> {
    if marks.is_empty() {
        return Ok(());
    }
    let delete = |txn: Transaction| async move {
        let keys = marks.iter().map(|mark| mark.key.clone()).collect();
        let found = txn.get_many(&BUCKET, keys).await?;
        let unchanged =
            marks.iter().zip(found).filter(|(it, now)| now.as_ref() == Some(&it.stored));
        unchanged.for_each(|(mark, _)| txn.delete(&BUCKET, &mark.key));
        Ok::<(), Error>(())
    };
    Ok(db.transact(delete).await?)
}

fn first_key(sequence: u64) -> Vec<u8> {
    [PREFIX, &sequence.to_be_bytes()].concat()
}
