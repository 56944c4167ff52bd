//! The rows of two-phase commit, which lie in a space of their own.
//!
//! ```text
//! 01 | transaction ID   a prepare record: coordinator shard | range taken | keys read | changes
//! 02 | transaction ID   a commit record: the shards that have prepare records
//! 03                    the shard's bounds
//! ```

use crate::changes::{RowKey, Space};
use crate::keyspace::computed::{self, RowChange};
use crate::keyspace::row;
use crate::kv::pack::decode_range;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, KeyRange, ShardId};

/// The space of these rows.
pub const SPACE: Space = Space((1 << 24) + 1);

pub(super) const FORMAT: u8 = 1;
pub(super) const TAG_PREPARE: u8 = 1;
pub(super) const TAG_COMMIT: u8 = 2;
pub(super) const TAG_BOUNDS: u8 = 3;
pub(super) const TAG_ROOM: u8 = 4;

/// A random number of the process that runs the transaction, and a counter there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId(pub u64, pub u64);

pub(super) fn place(tag: u8, TransactionId(life, number): TransactionId) -> RowKey {
    let mut out = Writer::with_capacity(17);
    out.u8(tag);
    out.raw(&life.to_be_bytes());
    out.raw(&number.to_be_bytes());
    RowKey { space: SPACE, key: out.finish() }
}

pub(super) fn of_place(key: &Bytes) -> Result<(u8, TransactionId), DecodeError> {
    let mut reader = Reader::new(key.clone());
    let tag = reader.u8()?;
    Ok((tag, TransactionId(row::big_endian(&mut reader)?, row::big_endian(&mut reader)?)))
}

pub(super) struct PrepareRecord {
    pub(super) coordinator: ShardId,
    pub(super) takes: Option<KeyRange>,
    pub(super) reads: Vec<RowKey>,
    pub(super) changes: Vec<RowChange>,
}

impl PrepareRecord {
    pub(super) fn decode(row: Bytes) -> Result<PrepareRecord, DecodeError> {
        let mut reader = Reader::new(row);
        match reader.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("pledge format", seen)),
        }
        let (coordinator, takes) = (ShardId(reader.u64()?), reader.option(decode_range)?);
        let (reads, changes) = (decode_keys(&mut reader)?, computed::decode(&mut reader)?);
        let record = PrepareRecord { coordinator, takes, reads, changes };
        reader.end()?;
        Ok(record)
    }
}

pub(super) fn encode_keys(keys: &[RowKey], out: &mut Writer) {
    out.u32(keys.len() as u32);
    for key in keys {
        out.u32(key.space.0);
        out.blob(&key.key);
    }
}

pub(super) fn decode_keys(reader: &mut Reader) -> Result<Vec<RowKey>, DecodeError> {
    let count = reader.count(5)?;
    (0..count).map(|_| Ok(RowKey { space: Space(reader.u32()?), key: reader.blob()? })).collect()
}
