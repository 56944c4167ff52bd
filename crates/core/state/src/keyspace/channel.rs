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

/// The channels of Sentinel's events, on which clients trust what they hear. Sentinel does not use
/// the last four, but go-redis and Lettuce subscribe to them.
const EVENTS: &str = "+switch-master +reset-master +sdown -sdown +odown -odown +slave +sentinel \
    -dup-sentinel +sentinel-address-switch +sentinel-address-update +sentinel-invalid-addr +monitor \
    -monitor +set +reboot +role-change -role-change +new-epoch +vote-for-leader +try-failover \
    +elected-leader +selected-slave +promoted-slave +convert-to-slave +fix-slave-config \
    +config-update-from +slave-reconf-sent +slave-reconf-sent-be +slave-reconf-inprog \
    +slave-reconf-done -slave-reconf-sent-timeout +failover-detected +failover-end \
    +failover-end-for-timeout +failover-state-select-slave +failover-state-send-slaveof-noone \
    +failover-state-wait-promotion +failover-state-reconf-slaves -failover-abort-not-elected \
    -failover-abort-no-good-slave -failover-abort-slave-timeout +tilt -tilt \
    +replica-reconf-done failover-end failover-end-for-timeout fix-slave-config";

/// Whether only the server may publish on a channel. A client that hears of a new master connects
/// to that address, and sends its password there.
pub fn is_event_channel(channel: &[u8]) -> bool {
    matches!(channel, [b'+' | b'-', b'a'..=b'z', ..] | [b'f', b'a' | b'i', ..])
        && EVENTS.split(' ').any(|event| event.as_bytes() == channel)
}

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
