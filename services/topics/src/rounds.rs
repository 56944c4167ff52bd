//! Batches that a backup has, although its snapshot says that their sender may send them again.
//!
//! A changefeed, or the release of held messages, first notes a *round* in a row, then appends it as
//! an idempotent producer, and then notes that it is done. A consumer may have read the batch by the
//! time of a snapshot in between, so the backup keeps it. A restored log knows no producers, and
//! would take it a second time. So the restore notes each such batch in a row, which the sender reads.

use crate::catalog::encode_row;
use crate::compaction::CHECKPOINTS;
use crate::records::{Batch, Compression, Producer};
use crate::{Record, Result};
use base::codec::DecodeError;
use bytes::Bytes;
use handle::db::Database;
use handle::db::log::LogId;
use serde::{Deserialize, Serialize};

const KEY_SUFFIX: &[u8] = b"round";

/// The batch of one round in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// The id with which it was sent.
    pub producer: u64,
    /// The sequence number of its first record.
    pub sequence: u32,
}

impl Round {
    /// A sender's id, from a random number. Kafka's producers count theirs from 0, so it lies in the
    /// upper half of the positive ones.
    pub fn producer_id(random: u64) -> u64 {
        1 << 62 | random >> 2
    }

    /// Its batch, which a log takes only once.
    pub fn batch(self, epoch: i16, records: &[Record]) -> Batch {
        let (id, sequence) = (self.producer.cast_signed(), self.sequence.cast_signed());
        Batch::encode(records, Compression::None)
            .produced_by(Producer { id, epoch, sequence }, false)
    }

    /// Whether a restore has put it into this partition.
    pub async fn is_restored(self, db: &Database, log: LogId) -> Result<bool> {
        Ok(db.get(&CHECKPOINTS, self.key(log)).await?.is_some())
    }

    /// Notes that it has. The row goes with the topic.
    pub(crate) async fn note_restored(self, db: &Database, log: LogId) -> Result<()> {
        db.set(&CHECKPOINTS, self.key(log), encode_row(|_| {})).await?;
        Ok(())
    }

    pub(crate) fn is_key(key: &[u8]) -> bool {
        key.ends_with(KEY_SUFFIX)
    }

    pub(crate) fn encode(self) -> Bytes {
        [&self.producer.to_be_bytes()[..], &self.sequence.to_be_bytes()].concat().into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> std::result::Result<Round, DecodeError> {
        let invalid = || DecodeError::Invalid("round");
        let (producer, sequence) = bytes.split_first_chunk().ok_or_else(invalid)?;
        let sequence = u32::from_be_bytes(sequence.try_into().map_err(|_| invalid())?);
        Ok(Round { producer: u64::from_be_bytes(*producer), sequence })
    }

    fn key(self, log: LogId) -> Vec<u8> {
        [&log.key()[..], &self.encode(), KEY_SUFFIX].concat()
    }
}
