//! Batches that a backup has, although its snapshot says that their sender may send them again.
//!
//! A consumer may have read a [sender](crate::sender)'s round before the sender notes that it is done,
//! so the backup keeps it. A restored log knows no producers, and would take it a second time. So the
//! restore notes each such batch in a row, which the sender reads.

use crate::Result;
use crate::catalog::encode_row;
use crate::compaction::CHECKPOINTS;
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
    /// Whether a restore has put it into this partition.
    pub async fn is_restored(self, db: &Database, log: LogId) -> Result<bool> {
        Ok(db.get(&CHECKPOINTS, self.key(log)).await?.is_some())
    }

    /// Notes that it has. The row goes with the topic.
    pub async fn note_restored(self, db: &Database, log: LogId) -> Result<()> {
        db.set(&CHECKPOINTS, self.key(log), encode_row(|_| {})).await?;
        Ok(())
    }

    pub fn is_key(key: &[u8]) -> bool {
        key.ends_with(KEY_SUFFIX)
    }

    pub fn encode(self) -> Bytes {
        [&self.producer.to_be_bytes()[..], &self.sequence.to_be_bytes()].concat().into()
    }

    pub fn decode(bytes: &[u8]) -> std::result::Result<Round, DecodeError> {
        let invalid = || DecodeError::Invalid("round");
        let (producer, sequence) = bytes.split_first_chunk().ok_or_else(invalid)?;
        let sequence = u32::from_be_bytes(sequence.try_into().map_err(|_| invalid())?);
        Ok(Round { producer: u64::from_be_bytes(*producer), sequence })
    }

    fn key(self, log: LogId) -> Vec<u8> {
        [&log.key()[..], &self.encode(), KEY_SUFFIX].concat()
    }
}
