//! The files of the binlog. They are not stored: a file is a stretch of the feed's bytes.
//!
//! A transaction belongs to the file in whose stretch it begins. It may end beyond that stretch,
//! and then the first transaction of the next file begins that much after the file's header. A
//! file whose whole stretch it covers does not exist.
//!
//! A restore skips many files, so that no position after the backup is used a second time.

use crate::binlog::event::FILE_HEADER_BYTES;
use sql_query::store_error;
use sql_store::Store;
use sql_types::{Error, Result};
use std::time::Duration;

/// With the largest transaction on top, a position still fits in 32 bits.
const FILE_BYTES: u64 = 1 << 30;
/// A restore skips at least this many files. The original cluster would have to write 4 TiB after
/// the backup to get there.
const SKIPPED_FILES_MIN: u64 = 4096;

/// A place in the binlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The number of the file, from 1.
    file: u64,
    /// The offset in that file.
    pub offset: u64,
}

impl Position {
    /// Where a transaction begins that has this offset in the feed.
    pub fn of(feed_offset: u64) -> Position {
        let offset = FILE_HEADER_BYTES + feed_offset % FILE_BYTES;
        Position { file: 1 + feed_offset / FILE_BYTES, offset }
    }

    pub(super) fn parse(name: &str, offset: u64) -> Option<Position> {
        let file: u32 = name.strip_prefix("binlog.")?.parse().ok().filter(|file| *file > 0)?;
        Some(Position {
            file: file.into(),
            offset: offset.clamp(FILE_HEADER_BYTES, u32::MAX.into()),
        })
    }

    /// The name of its file.
    pub fn file_name(self) -> String {
        format!("binlog.{:06}", self.file)
    }

    pub(super) fn is_in_file_of(self, other: Position) -> bool {
        self.file == other.file
    }

    pub(super) fn feed_offset(self) -> u64 {
        (self.file - 1) * FILE_BYTES + self.offset - FILE_HEADER_BYTES
    }
}

/// The end of each file that has not been purged.
pub async fn files(store: &Store) -> Result<Vec<Position>> {
    let first = Position::of(store.seek_feed(0).await.map_err(store_error)?.1);
    let last = Position::of(store.newest().await.map_err(store_error)?.feed_bytes);
    let (mut ends, mut file) = (Vec::new(), first.file);
    while file < last.file {
        let (sequence, offset) = store.seek_feed(file * FILE_BYTES).await.map_err(store_error)?;
        let (next, mut bytes) = (Position::of(offset).file, FILE_BYTES);
        if next > file + 1 {
            bytes = end_of(store, sequence - 1).await? - (file - 1) * FILE_BYTES;
        }
        ends.push(Position { file, offset: FILE_HEADER_BYTES + bytes });
        file = next;
    }
    ends.push(last);
    Ok(ends)
}

/// The offset in the feed at which a committed transaction ends.
pub(super) async fn end_of(store: &Store, sequence: u64) -> Result<u64> {
    let entries = store.read_feed(sequence, Duration::ZERO).await.map_err(store_error)?;
    Ok(entries[0].offset + entries[0].length)
}

/// The offset at which a restored feed goes on, if the backup's ends at `end`. It is drawn at
/// random, so that two restores of one backup differ too.
pub fn offset_after_restore(end: u64) -> u64 {
    let skipped = SKIPPED_FILES_MIN + crate::system_random() % (8 * SKIPPED_FILES_MIN);
    (end / FILE_BYTES + skipped) * FILE_BYTES
}

/// The sequence number of the first transaction in the named file.
pub async fn start_of_file(store: &Store, name: &str) -> Result<u64> {
    let known = files(store).await?;
    let start = Position::parse(name, 0).filter(|it| known.iter().any(|end| end.file == it.file));
    let start = start.ok_or_else(|| Error::new(1373, "Target log not found in binlog index"))?;
    Ok(store.seek_feed(start.feed_offset()).await.map_err(store_error)?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_transaction_and_the_start_of_the_next_file_are_the_same_place() {
        let end = Position::parse("binlog.000001", FILE_HEADER_BYTES + FILE_BYTES + 40).unwrap();
        let start = Position::of(end.feed_offset());
        assert_eq!((&*start.file_name(), start.offset), ("binlog.000002", FILE_HEADER_BYTES + 40));
        assert_eq!(start.feed_offset(), end.feed_offset());
    }

    #[test]
    fn the_longest_transaction_ends_at_a_position_of_32_bits_three_files_later() {
        let (start, length) = (Position::of(FILE_BYTES - 1), sql_store::EVENT_BYTES_MAX as u64);
        let offset = u32::try_from(start.offset + length).unwrap();
        let end = Position::parse(&start.file_name(), offset.into()).unwrap();
        assert_eq!(end.feed_offset(), FILE_BYTES - 1 + length);
        assert_eq!(Position::of(end.feed_offset()).file_name(), "binlog.000004");
    }
}
