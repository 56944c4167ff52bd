//! Messages that a transaction or a script publishes.
//!
//! Such a message must be delivered once, and only if the command takes effect. It is therefore recorded
//! like any other change, as a row that no replica stores. The node that proposed the command publishes
//! these rows in their order when it applies the entry.
//!
//! ```text
//! place   Space(1 + BUCKET): stamp u64 BE | number within the command u64 BE | sharded u8 | channel
//! row     the message
//! ```
//!
//! The stamp keeps the rows of different commands apart, because the log may hold a row as its
//! difference from the previous one.

use super::{Bucket, lock, row};
use crate::changes::RowKey;
use base::codec::{Reader, Writer};
use base::{Bytes, Stamp};

/// Where messages would lie: beside the buckets, and beside what scripts and functions have there.
pub const BUCKET: Bucket = Bucket(lock::BUCKET.0 - 4);

/// The place of a message.
pub(crate) fn place(stamp: Stamp, number: u64, sharded: bool, channel: &[u8]) -> RowKey {
    let mut out = Writer::with_capacity(17 + channel.len());
    out.raw(&stamp.0.to_be_bytes());
    out.raw(&number.to_be_bytes());
    out.bool(sharded);
    out.raw(channel);
    RowKey { space: row::space(BUCKET), key: out.finish() }
}

/// Whether a row is a message; then the channel, and whether that is a sharded one.
pub fn of_place(place: &RowKey) -> Option<(bool, Bytes)> {
    if place.space != row::space(BUCKET) {
        return None;
    }
    let mut reader = Reader::new(place.key.clone());
    reader.raw(16).ok()?;
    Some((reader.bool().ok()?, reader.rest()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_told_from_rows_and_keep_their_order() {
        let first = place(Stamp(5), 1, false, b"z");
        let second = place(Stamp(5), 2, true, b"a");
        assert!(first < second);
        assert_eq!(of_place(&first), Some((false, Bytes::from_static(b"z"))));
        assert_eq!(of_place(&second), Some((true, Bytes::from_static(b"a"))));
        assert_eq!(of_place(&row::place(Bucket(0), b"k")), None);
        assert_eq!(of_place(&row::place(lock::BUCKET, b"k")), None);
    }
}
