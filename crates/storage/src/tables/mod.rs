//! Rows on disk: sorted runs, merged in the background.
//!
//! The rest of the product knows the tables by the trait [`Tables`]. [`LsmTables`] keeps their files
//! in a folder, and [`ModelTables`] keeps them in memory. All else is the same for both, so the
//! simulator runs the code that ships.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `file`, `summary`, `version` | a file, what it holds of each data id, and the stack of sorted runs |
//! | `store`, `merged` | the versions that may be read, reads, and the publishing of changes |
//! | `estimate` | the size of a range, from the files' metadata |
//! | `planner` | which files to merge next |
//! | `output`, `merge` | how flushes and merges write their files |
//! | `upkeep`, `space`, `scrub` | when all that is done, the disk's space, and the search for damage |
//! | `manifest`, `medium`, `lsm`, `model` | how the files are listed, and where they are kept |
//!
//! The contract:
//!
//! - A run goes in whole, or after a crash not at all; once [`Tables::ingest`] has returned it is
//!   durable. Each run is one *generation*, numbered upwards.
//! - A read names a generation and sees exactly the runs up to it, until a [`Retention`] gives it up.
//! - Row keys begin with a data id, eight bytes big-endian. Rows of a dead id may go at any time;
//!   nobody may read them any more.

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

/// About what a row takes in a file that is not compressed.
pub fn row_bytes(key: &[u8], value: &[u8]) -> u64 {
    const OVERHEAD_BYTES: usize = 8;
    (OVERHEAD_BYTES + key.len() + value.len()) as u64
}

/// A sorted run: rows in strictly ascending order of their keys; `None` deletes the row.
pub type Run<'r, 'a> = &'r mut (dyn Iterator<Item = (&'a Key, Option<&'a Bytes>)> + 'r);

/// Takes a row, or `None` for a tombstone that no compaction has removed yet, and returns whether it
/// wants the next. The row may share its memory with a whole block, so whoever keeps it should copy it.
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

/// How much one read of a range may bring.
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
    /// All rows before this key are in; `None` if all of the range are.
    pub covered_until: Option<Key>,
    /// The tombstones that were passed.
    pub tombstones: u64,
}

/// How the tables are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TablesOptions {
    /// Bytes of the cache of blocks; default 32 MiB, as hot rows are in the engine's row cache.
    pub cache_bytes: u64,
    /// The size of the largest files, from which all other sizes of files and merges follow; default
    /// 64 MiB.
    pub file_bytes_max: u64,
    /// Bytes kept for a full disk: for a memtable that must be written out, and for the log if it
    /// can't go on before that. Default 48 MiB, a memtable and a segment. Large tables keep more, for
    /// a merge, unless this is zero.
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

/// What a node still reads of its tables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// All of this generation, and of the later ones.
    pub from: u64,
    /// These keys of some older generations.
    pub older: BTreeMap<u64, Vec<KeyRange>>,
    /// No rows of these data ids.
    pub dead: BTreeSet<u64>,
}

impl Retention {
    /// All of a generation and of the later ones, except for the rows of the dead ids.
    pub fn since(from: u64, dead: BTreeSet<u64>) -> Retention {
        Retention { from, older: BTreeMap::new(), dead }
    }
}

/// The tables in numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TablesStats {
    /// Files.
    pub tables: usize,
    /// Sorted runs; many of them make reads slow.
    pub runs: usize,
    /// Bytes of the newest generation's files.
    pub disk_bytes: u64,
    /// About how many of those merging everything would free.
    pub garbage_bytes: u64,
    /// Rows, versions and deletions counted each.
    pub rows: u64,
    /// Bytes that flushes have written since the tables were opened.
    pub flushed_bytes: u64,
    /// The same of merges.
    pub merged_bytes: u64,
}

/// Why the tables could not do something. Either way the node stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TablesError {
    /// The disk has no room; nothing changed. The only one after which the node goes on.
    Full,
    /// The operating system failed.
    Io {
        /// What was being done.
        doing: String,
        /// What it said.
        error: String,
    },
    /// Bytes that were durable have changed.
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
    /// The read's generation was given up, or does not exist.
    NoSuchGeneration {
        /// The one asked for.
        asked: u64,
        /// Those that can be read.
        kept: Vec<u64>,
    },
    /// The read needs a file that its generation has given up.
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

/// Rows on disk; see the [module](self). Every call may take long: none is made on a node's thread.
pub trait Tables: Send + Sync {
    /// What does the work.
    fn store(&self) -> &Store;

    /// Adds a run, durably and whole, and returns its generation. An empty run changes nothing but
    /// the number.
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

    /// Gives up what nobody reads any more.
    fn retain(&self, retention: &Retention) {
        self.store().retain(retention);
    }

    /// Carries out a job of the planner. Jobs may run beside each other, and beside a flush.
    fn merge(&self, job: &Job) -> Result<(), TablesError> {
        self.store().merge(job)
    }

    /// Does all that the planner finds to do, one job after the other. It is for drivers that have no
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

    /// The tables in numbers.
    fn stats(&self) -> TablesStats {
        self.store().stats()
    }
}
