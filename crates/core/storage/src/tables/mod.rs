//! Rows on disk: sorted runs, merged in the background.
//!
//! Other crates use the tables through the trait [`Tables`]. [`LsmTables`] keeps the files in a
//! folder, and [`ModelTables`] keeps them in memory. They share all other code, so the simulator
//! tests the code that ships.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `file`, `summary`, `version` | a file, what it holds of each data id, and the stack of sorted runs |
//! | `store`, `merged` | the versions that may be read, reads, and the publishing of changes |
//! | `estimate` | the size of a range, from the files' metadata |
//! | `planner` | which files to merge next |
//! | `output`, `merge` | how flushes and merges write their files |
//! | `upkeep`, `space`, `scrub` | scheduling, the budget of disk space, and background checks for corruption |
//! | `manifest`, `medium`, `lsm`, `model` | how the files are listed, and where they are kept |
//!
//! The contract:
//!
//! - A run is added atomically, and is durable once [`Tables::ingest`] has returned. Each run
//!   starts a new *generation*, with the next higher number.
//! - A read names a generation and sees exactly the runs up to it, until a [`Retention`] releases
//!   that generation.
//! - Row keys begin with a data id of eight bytes, big-endian. The rows of a *dead* id must not be
//!   read any more, and may be removed at any time.

#[cfg(test)]
mod driver;
mod estimate;
mod file;
#[cfg(test)]
mod full;
mod lsm;
mod manifest;
mod medium;
mod merge;
mod merged;
mod model;
mod output;
mod planner;
mod scrub;
#[cfg(test)]
mod simulation;
mod space;
mod store;
mod summary;
#[cfg(test)]
mod tests;
pub mod upkeep;
mod version;

pub use lsm::LsmTables;
pub use model::{ModelTables, Prepared};
pub use planner::{Job, Urgency};
pub use store::{Snapshot, Store};

use crate::disk::is_full;
use base::{Key, KeyRange};
use bytes::Bytes;
use planner::Situation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use std::{fmt, io};

/// Bytes of the data id that each row key begins with.
pub const DATA_ID_BYTES: usize = 8;

/// The data id that a row key begins with; `None` if it is too short to have one.
pub fn data_id(key: &[u8]) -> Option<u64> {
    key.first_chunk::<DATA_ID_BYTES>().map(|id| u64::from_be_bytes(*id))
}

/// The approximate size of a row in an uncompressed file.
pub fn row_bytes(key: &[u8], value: &[u8]) -> u64 {
    const OVERHEAD_BYTES: usize = 8;
    (OVERHEAD_BYTES + key.len() + value.len()) as u64
}

/// A sorted run: rows in strictly ascending order of their keys; `None` deletes the row.
pub type Run<'r, 'a> = &'r mut (dyn Iterator<Item = (&'a Key, Option<&'a Bytes>)> + 'r);

/// Takes a row, or `None` for a tombstone that no compaction has removed yet, and returns whether
/// it wants the next. The row may share its memory with a whole block, so copy it before keeping
/// it.
pub type Visitor<'v> = &'v mut dyn FnMut(&Key, Option<&Bytes>) -> bool;

/// The order in which a range is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Ascending, from its start.
    Forward,
    /// Descending, from its end.
    Backward,
}

impl Direction {
    /// The other one.
    #[must_use]
    pub fn reversed(self) -> Direction {
        match self {
            Direction::Forward => Direction::Backward,
            Direction::Backward => Direction::Forward,
        }
    }

    /// Whether `one` is read before `other`.
    pub fn precedes(self, one: &[u8], other: &[u8]) -> bool {
        match self {
            Direction::Forward => one < other,
            Direction::Backward => one > other,
        }
    }

    /// The boundary between the keys that are read before `key` and the rest, which includes `key`.
    /// It is the rest's start when reading forwards, and the rest's end when reading backwards.
    pub fn boundary_before(self, key: &[u8]) -> Key {
        match self {
            Direction::Forward => Bytes::copy_from_slice(key),
            Direction::Backward => [key, &[0]].concat().into(),
        }
    }
}

/// The most that one read of a range may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeLimit {
    /// Rows.
    pub rows: usize,
    /// Bytes of keys and values; one row may exceed it.
    pub bytes: usize,
}

/// A part of a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeSlice {
    /// Its rows, in order.
    pub rows: Vec<(Key, Bytes)>,
    /// The slice has all rows before this key; `None` if it has all rows of the range.
    pub covered_until: Option<Key>,
    /// The tombstones that were passed.
    pub tombstones: u64,
}

/// The options of the tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TablesOptions {
    /// Bytes of the cache of blocks; default 32 MiB, as hot rows are in the engine's row cache.
    pub cache_bytes: u64,
    /// The size of the largest files, from which all other sizes of files and merges follow; default
    /// 64 MiB.
    pub file_bytes_max: u64,
    /// The size of the reserve for a full disk. It must hold the flush of one memtable, and a
    /// segment of the log in case the log blocks first; default 48 MiB. Large tables reserve more,
    /// enough for a merge, unless this is zero.
    pub reserve_bytes: u64,
    /// Whether the blocks of new files are compressed with LZ4; default no.
    pub compresses: bool,
    /// How many files stay open for reads; default 256.
    pub open_files_max: usize,
    /// The scrubber reads every file once in this time, if the tables are small enough; default a day.
    pub scrub_period: Duration,
}

impl Default for TablesOptions {
    fn default() -> TablesOptions {
        TablesOptions {
            cache_bytes: 32 << 20,
            file_bytes_max: 64 << 20,
            reserve_bytes: 48 << 20,
            compresses: false,
            open_files_max: 256,
            scrub_period: Duration::from_secs(24 * 3_600),
        }
    }
}

/// The generations and keys that a node may still read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// All keys of this generation and of later ones may be read.
    pub from: u64,
    /// Of these older generations, only the given ranges may be read.
    pub older: BTreeMap<u64, Vec<KeyRange>>,
    /// The data ids whose rows are never read again.
    pub dead: BTreeSet<u64>,
}

impl Retention {
    /// All of a generation and of the later ones, except for the rows of the dead ids.
    pub fn since(from: u64, dead: BTreeSet<u64>) -> Retention {
        Retention { from, older: BTreeMap::new(), dead }
    }
}

/// Statistics of the tables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TablesStats {
    /// Files.
    pub tables: usize,
    /// Sorted runs; many of them make reads slow.
    pub runs: usize,
    /// Bytes of the newest generation's files.
    pub disk_bytes: u64,
    /// About how many of those bytes a full merge would free.
    pub garbage_bytes: u64,
    /// Rows in all files, including old versions and tombstones.
    pub rows: u64,
    /// Bytes that flushes have written since the tables were opened.
    pub flushed_bytes: u64,
    /// Bytes that merges have written since then.
    pub merged_bytes: u64,
}

/// Why an operation on the tables failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TablesError {
    /// The disk is full, and nothing has changed. After any other error, the node stops.
    Full,
    /// The operating system failed.
    Io {
        /// What was being done.
        doing: String,
        /// The operating system's error, with advice for the operator.
        error: String,
    },
    /// Stored data is corrupt.
    Corrupt {
        /// The file.
        path: String,
        /// The first byte of it that is known to be wrong, or the beginning of the block around it.
        offset: Option<u64>,
        /// What should be there.
        expected: String,
        /// What is there.
        seen: String,
    },
    /// The read's generation was released, or does not exist.
    NoSuchGeneration {
        /// The one asked for.
        asked: u64,
        /// Those that can be read.
        kept: Vec<u64>,
    },
    /// The read needs a file that its generation has released.
    Released {
        /// The file's id.
        file: u64,
    },
}

impl fmt::Display for TablesError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TablesError::Full => {
                f.write_str("the disk is full: rows stay in memory; free some space on it")
            }
            TablesError::Io { doing, error } => write!(f, "{doing}: {error}"),
            TablesError::Corrupt { path, offset, expected, seen } => {
                let at = offset.map(|offset| format!(" at byte {offset}")).unwrap_or_default();
                write!(
                    f,
                    "{path}{at}: expected {expected}, saw {seen}; the disk has changed what was \
                     durable, so run \"underpin node rebuild\" on this node"
                )
            }
            TablesError::NoSuchGeneration { asked, kept } => {
                write!(f, "a read of table generation {asked}, but only {kept:?} are kept")
            }
            TablesError::Released { file } => {
                write!(f, "a read of table file {file}, which its readers have given up")
            }
        }
    }
}

impl std::error::Error for TablesError {}

/// What to do when the operating system failed.
const CHECK_DISK: &str = "check the disk, then start the node again; if the disk is broken, run \
                          \"underpin node replace\" on a new one";

fn io_error(doing: String, error: &io::Error) -> TablesError {
    if is_full(error) {
        return TablesError::Full;
    }
    TablesError::Io { doing, error: format!("{error}; {CHECK_DISK}") }
}

/// Rows on disk; see the [module](self). Any call may block for a long time, so none is made on a
/// node's thread.
pub trait Tables: Send + Sync {
    /// The store that implements the other methods.
    fn store(&self) -> &Store;

    /// Adds a run atomically and durably, and returns its generation. An empty run only advances
    /// the generation.
    fn ingest(&self, run: Run<'_, '_>) -> Result<u64, TablesError> {
        self.store().ingest(run)
    }

    /// The rows of `keys` as of `generation`.
    fn get(&self, keys: &[Key], generation: u64) -> Result<Vec<Option<Bytes>>, TablesError> {
        self.store().get(keys, generation)
    }

    /// The newest generation, for a short read that no [`Retention`] knows of. It takes no time.
    fn snapshot(&self) -> Snapshot {
        self.store().snapshot()
    }

    /// Hands the rows of `range` as of `generation` to `visit`, for as long as it wants more.
    fn scan(
        &self,
        range: &KeyRange,
        direction: Direction,
        generation: u64,
        visit: Visitor<'_>,
    ) -> Result<(), TablesError> {
        self.store().scan(range, direction, generation, visit)
    }

    /// The first rows of `range` as of `generation`.
    fn range(
        &self,
        range: &KeyRange,
        generation: u64,
        limit: RangeLimit,
    ) -> Result<RangeSlice, TablesError> {
        let (mut slice, mut bytes) = (RangeSlice::default(), 0);
        self.scan(range, Direction::Forward, generation, &mut |key, value| {
            let Some(value) = value else {
                slice.tombstones += 1;
                return true;
            };
            if slice.rows.len() >= limit.rows || bytes >= limit.bytes {
                slice.covered_until = Some(Bytes::copy_from_slice(key));
                return false;
            }
            bytes += key.len() + value.len();
            slice.rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            true
        })?;
        Ok(slice)
    }

    /// About the bytes of the rows that a range of one data id has as of `generation`, if the `newer`
    /// rows of that range lie on top. It counts them before compression, and reads only a sample.
    fn estimate(
        &self,
        range: &KeyRange,
        generation: u64,
        newer: Run<'_, '_>,
    ) -> Result<u64, TablesError> {
        estimate::size(&*self.store().version(generation)?, range, newer)
    }

    /// Releases the generations and files that `retention` does not need.
    fn retain(&self, retention: &Retention) {
        self.store().retain(retention);
    }

    /// Carries out a job of the planner. Jobs may run beside each other, and beside a flush.
    fn merge(&self, job: &Job) -> Result<(), TablesError> {
        self.store().merge(job)
    }

    /// Runs all jobs that the planner finds, one after the other. It is for drivers that have no
    /// [`Upkeep`](upkeep::Upkeep).
    fn compact(&self, retention: &Retention, urgency: Urgency) -> Result<(), TablesError> {
        self.retain(retention);
        let (store, dead) = (self.store(), self.store().dead());
        let plan = || planner::plan(&store.newest().1, &Situation::alone(store, urgency, &dead));
        while let Some(job) = plan() {
            self.merge(&job)?;
            drop(job);
            store.sweep();
        }
        Ok(())
    }

    /// The newest generation; zero says that there are no rows.
    fn generation(&self) -> u64 {
        self.store().newest().0
    }

    /// Statistics of the tables.
    fn stats(&self) -> TablesStats {
        self.store().stats()
    }
}
