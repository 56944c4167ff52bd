//! The active segment: the newest records, which compaction spares as Kafka's does.
//!
//! It is only a range of offsets, and has nothing to do with the log's files. It is closed when it
//! has `segment.bytes`, or when it is as old as `segment.ms` or `max.compaction.lag.ms`. Its age
//! counts from the round that first saw a record in it, so records' timestamps do not matter.

use super::CHECKPOINTS;
use crate::catalog::{decode_row, encode_row};
use crate::janitor::PAUSE;
use crate::{Config, Result};
use handle::db::log::LogId;
use handle::db::{Database, Version, Write};

/// What follows the log's id in the key of its active segment.
const KEY_SUFFIX: &[u8] = b"segment";

/// A log as a pass has found it.
pub struct Log {
    pub id: LogId,
    pub end: u64,
    /// The size of the part that was never compacted.
    pub dirty_bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Segment {
    start: u64,
    /// When a record was first seen in it.
    opened_ms: Option<u64>,
}

/// Closes the active segment if that is due, and returns the offset at which the active one begins.
pub async fn start(db: &Database, config: &Config, log: Log, now_ms: u64) -> Result<u64> {
    let key = [&log.id.key()[..], KEY_SUFFIX].concat();
    let (stored, version) = match db.get(&CHECKPOINTS, key.clone()).await? {
        Some(row) => (Segment::decode(row.value)?, row.version),
        None => (Segment::default(), Version::ABSENT),
    };
    // A topic that was restored without its records ends before the stored segment.
    let mut segment = if stored.start > log.end { Segment::default() } else { stored };
    if segment.start < log.end {
        let limit = |key| config.number(key).unwrap_or(u64::MAX);
        // The first record may have come right after the round before the one that saw it.
        let opened_ms = *segment.opened_ms.get_or_insert(now_ms);
        let age_ms = now_ms.saturating_sub(opened_ms) + PAUSE.as_millis() as u64;
        if age_ms >= limit("segment.ms").min(limit("max.compaction.lag.ms"))
            || log.dirty_bytes >= limit("segment.bytes")
        {
            segment = Segment { start: log.end, opened_ms: None };
        }
    }
    if segment != stored {
        db.compare_and_set(&CHECKPOINTS, key, version, Write::set(segment.encode())).await?;
    }
    Ok(segment.start)
}

/// The offset at which the active segment begins, which no pass has gone beyond.
pub async fn stored_start(db: &Database, log: LogId) -> Result<u64> {
    let row = db.get(&CHECKPOINTS, [&log.key()[..], KEY_SUFFIX].concat()).await?;
    row.map_or(Ok(0), |row| Ok(Segment::decode(row.value)?.start))
}

/// Whether a key of [`CHECKPOINTS`] is that of an active segment.
pub fn is_segment_key(key: &[u8]) -> bool {
    key.ends_with(KEY_SUFFIX)
}

impl Segment {
    fn encode(self) -> bytes::Bytes {
        encode_row(|row| {
            row.u64(self.start);
            row.option(self.opened_ms, |row, ms| row.u64(ms));
        })
    }

    fn decode(row: bytes::Bytes) -> Result<Segment> {
        decode_row("an active segment", row, |row| {
            Ok(Segment { start: row.u64()?, opened_ms: row.option(|row| row.u64())? })
        })
    }
}
