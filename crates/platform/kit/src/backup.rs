//! What a service adds to `underpin backup` and `underpin restore`.
//!
//! System buckets are part of every backup, so most services declare nothing. A service that keeps
//! data elsewhere, in logs or on the nodes' disks, declares a [`Backup`]. Its functions run in the
//! command's process, and reach the cluster through the service's own HTTP routes.
//!
//! A backup calls [`Backup::begin`], opens a snapshot of all buckets, and calls [`Saver::cut`] at
//! once. It then copies the snapshot, and calls [`Saver::save`], which writes blocks. An archive
//! does the same for each of its points, and keeps the blocks of the points before. A restore stores
//! the buckets' rows, passes the blocks to [`Restorer::store`] in the order of their series, and then
//! stores the rows that must [follow them](Rows::AfterBlocks).

use crate::cli::report::Failed;
use crate::cli::{Remote, Session};
use base::Bytes;
use base::codec::DecodeError;
use handle::db::Bucket;
use handle::db::log::LogId;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The kinds of blocks that services may use. The others belong to the file format.
pub const BLOCK_KINDS: RangeInclusive<u8> = 20..=253;

/// A service's part of a backup.
#[derive(Clone, Copy, Debug)]
pub struct Backup {
    /// The flag of `backup` and `restore` that leaves this part out, such as `without-files`.
    pub flag: &'static str,
    /// The flag's help.
    pub flag_help: &'static str,
    /// The number that marks its blocks in the file. It is one of [`BLOCK_KINDS`], no other service
    /// has it, and it never changes. Services save their blocks in the order of these numbers.
    pub block_kind: u8,
    /// Its system buckets whose rows are not simply copied.
    pub buckets: &'static [(Bucket, Rows)],
    /// Runs before the snapshot is taken.
    pub begin: Begin,
    /// Checks that a block can be decoded, and returns how many bytes of users' data it holds.
    pub check_block: fn(Bytes) -> Result<u64, DecodeError>,
    /// Takes the note that a point of an archive has for a series, and a block of that series which
    /// may be from an earlier point. Returns the block as it is restored.
    pub amend_block: fn(&[u8], Bytes) -> Result<Bytes, DecodeError>,
    /// Says what the series with this name and note holds, such as `partition 0 of the topic "a"`.
    pub describe_series: fn(&[u8], &[u8]) -> String,
    /// What follows the sum of those bytes in the summary of a backup, such as `in large files`.
    pub size_label: Option<&'static str>,
    /// Makes what stores the blocks of one restore.
    pub restorer: fn() -> Box<dyn Restorer>,
    /// What keeps a standby's copy equal to an archive's series.
    pub follower: &'static dyn Follower,
}

/// Prepares a service's part of one backup.
pub type Begin = fn(&dyn Remote) -> Result<Box<dyn Saver>, Failed>;

/// What happens to the rows of a system bucket.
#[derive(Clone, Copy, Debug)]
pub enum Rows {
    /// They list the data that the blocks hold, and mean nothing in another cluster. A backup
    /// passes them to [`Saver::index_row`] instead of writing them. The flag leaves the bucket out.
    ///
    /// A series must be named by the key of its row. An archive passes only the rows that have
    /// changed, and removes a series with its row.
    Index {
        /// Checks a key and value that a backup has nevertheless, because an older version wrote
        /// it. Such a row is not restored.
        check: fn(&[u8], Bytes) -> Result<(), Failed>,
    },
    /// Some of them refer to the data in the blocks, so the service restores those itself. The flag
    /// leaves the bucket out.
    References {
        /// Whether the row with this key is one of those.
        selects: fn(&[u8]) -> bool,
        /// Stores some of them.
        restore: fn(&dyn Session, &[Row]) -> Result<(), Failed>,
    },
    /// They are positions in the blocks' data, such as a group's offsets. They are simply copied, but
    /// the flag leaves the bucket out, because a reader at an old position would skip new data.
    Positions,
    /// They are restored after all blocks. The flag does not leave them out.
    AfterBlocks,
}

/// A key and its value.
pub type Row = (Bytes, Bytes);

/// A service's state during one backup. It is dropped after [`save`](Saver::save), or when the
/// backup fails.
pub trait Saver {
    /// Takes a row of an [index](Rows::Index), as of the snapshot. The error says why it cannot
    /// be read.
    fn index_row(&mut self, _key: &[u8], _value: Bytes) -> Result<(), String> {
        Ok(())
    }

    /// Whether its data lies in logs, so that the snapshot must [have their ends](Snapshot::log_end).
    fn reads_logs(&self) -> bool {
        false
    }

    /// Notes how far its data goes, right after the snapshot was opened. It must be quick:
    /// what clients write elsewhere until then may be saved although the snapshot lacks its causes.
    fn cut(&mut self, _cluster: &dyn Remote, _snapshot: &mut dyn Snapshot) -> Result<(), Failed> {
        Ok(())
    }

    /// Writes the service's blocks, after the snapshot has been copied.
    fn save(&mut self, cluster: &dyn Remote, blocks: &mut dyn Blocks) -> Result<(), Failed>;
}

/// A service's state during one restore. After a failure with the exit code of a conflict, the
/// restore goes on, and reports it at its end.
pub trait Restorer {
    /// Stores a block in the cluster. A repeated restore brings the same blocks again.
    fn store(&mut self, session: &dyn Session, block: Bytes) -> Result<(), Failed>;

    /// Reports the conflicts that show only after the last block.
    fn conflicts(&self) -> Vec<Failed> {
        Vec::new()
    }
}

/// Writes to a [standby](crate::standby). Its buckets get the archive's rows as they are, so nothing is
/// compared or counted. Each call may be repeated.
pub trait Follower: std::fmt::Debug + Sync {
    /// Takes changed rows of an [index](Rows::Index), before any block of their point. A deleted
    /// row has no value, and may come back within the same point.
    fn index(
        &self,
        _session: &dyn Session,
        _rows: &[(Bytes, Option<Bytes>)],
    ) -> Result<(), Failed> {
        Ok(())
    }

    /// Stores a block, unless the standby has it. Provisional blocks come only at a promotion.
    fn store(&self, session: &dyn Session, block: Bytes) -> Result<(), Failed>;

    /// The position before which a series with this note has nothing that could be replaced.
    fn start(&self, note: &[u8]) -> u64;

    /// Takes the changed note of a series that has no new block.
    fn note(&self, _session: &dyn Session, _series: &[u8], _note: &[u8]) -> Result<(), Failed> {
        Ok(())
    }

    /// Names the series that can only be removed together with this one.
    fn unit<'a>(&self, series: &'a [u8]) -> &'a [u8];

    /// Removes these units, or with `None` all that the standby has.
    fn remove(&self, session: &dyn Session, units: Option<&[Bytes]>) -> Result<(), Failed>;
}

/// Where a service writes its blocks.
///
/// Blocks belong to *series*, such as the partitions of topics. An archive keeps a series from one
/// point to the next, so that only new blocks are written. A backup file has no earlier point, and
/// needs only [`put`](Blocks::put).
pub trait Blocks {
    /// Turns to a series, and returns the note with which it was last closed. If nothing is written
    /// now, it stays as it is. A series that is not opened ends, unless it has a row in an index.
    fn open(&mut self, _series: &[u8]) -> Option<Bytes> {
        None
    }

    /// Drops the series' provisional blocks, and those that were settled up to this position.
    fn rewind(&mut self, _position: u64) {}

    /// Appends a provisional block. A restore holds a whole block in memory.
    fn put(&mut self, block: Bytes) -> Result<(), Failed>;

    /// Makes the blocks so far final. They end at a position, which must not fall.
    fn settle(&mut self, _position: u64) {}

    /// Publishes the changes of the series, with a note for the next point and for a restore.
    fn close(&mut self, _note: Bytes) {}
}

/// The system buckets as of a backup's snapshot. A bucket that does not exist is empty.
pub trait Snapshot {
    /// The first rows whose keys begin with a prefix, up to a number.
    fn scan(&mut self, bucket: &Bucket, prefix: &[u8], limit: usize) -> Result<Vec<Row>, Failed>;

    /// Where a log ended. It may be unknown for a log that has just been created.
    fn log_end(&self, _log: LogId) -> Option<u64> {
        None
    }

    /// What all services know about their [producers](Producer).
    fn producers(&mut self) -> Result<Vec<Producer>, Failed>;
}

/// Reads a service's producers from a snapshot.
pub type Producers = fn(&mut dyn Snapshot) -> Result<Vec<Producer>, Failed>;

/// How far a producer had come in a snapshot. A log may be ahead of its producer's rows, so a
/// backup leaves out the batches that the restored service would abort, or append again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Producer {
    /// One with transactions.
    Transactional {
        /// Its id.
        id: u64,
        /// The number of its last transaction that was decided.
        decided: u64,
        /// The logs of that transaction, if it is committed and they may still lack its marker.
        committing: Vec<LogId>,
    },
    /// One that resumes at sequence numbers which it keeps in its rows.
    Resuming {
        /// Its id.
        id: u64,
        /// By partition, the sequence number at which it resumes. The default is 0.
        sequences: BTreeMap<u32, u32>,
    },
}
