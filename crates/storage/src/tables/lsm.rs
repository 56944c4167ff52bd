//! Tables on disk, by the `lsm-tree` crate.
//!
//! That crate is used without its memtables and without any log: runs go in through its ingestion,
//! which writes whole files, syncs them, and then publishes them with one atomic switch of its
//! version file. What it does not do for us is done here:
//!
//! - It tells snapshots apart by sequence numbers, of which every ingestion and every compaction
//!   takes one. A *generation* is the number that was next when an ingestion had ended, and it is
//!   read at the highest number below the next ingestion's, so that a compaction in between gives
//!   its old files up. While an ingestion is under way that number must not move, see
//!   [`State::caught_up`].
//! - Its checksums say that a block is wrong but not in which file; after such an error every file
//!   is compared with the checksum that the version has of it, and the culprit is named.
//! - It does not verify its version file when opened, and would make a new tree where that file is
//!   missing; both are checked here before it is let near them.
//! - Its checksums are of blocks, its errors don't say of which: [`blocks`] finds it.
//! - After a failure it leaves unfinished files until the next start; on a full disk they would be
//!   in the way, so they are removed at once.
//! - It can fail after it has published a [`manifest`], and then goes on with the one before. The
//!   tables then take no more changes, and keep all files for the next start.
//! - It writes manifests that it cannot read if there are too many fresh runs, so those are
//!   [folded](fold).
//!
//! # A full disk
//!
//! What is deleted is freed by merging, and before anything is freed there must be room for a table
//! and for what a merge leaves. That is what the [`reserve`](super::reserve) is lent for. As long as
//! some of it is missing, merging goes for space instead of speed: files of dead ids and
//! [`emptied`] ones go first, which takes no more room than the list of all files; then every delete
//! meets what it deletes, in merges of few files, as [`reclaim`] says. What that can't do, since it
//! covers too much or a reader had still to see what was deleted, rewriting everything may: it leaves
//! what is live, and on a full disk that may be little.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use super::garbage::Garbage;
use super::manifest::{self, CURRENT, Manifest, TABLES};
use super::purge::{Census, Purge};
use super::reserve::{Footprint, Reserve};
use super::runs::Runs;
use super::writeback::{TableFiles, Writeback};
use super::{
    CHECK_DISK, Compacted, DATA_ID_BYTES, Direction, Reserved, Run, Tables, TablesError,
    TablesStats, Visitor, blocks, data_id, emptied, fold, io_error, reclaim,
};
use crate::disk::is_full;
use base::key::prefix_end;
use base::{Key, KeyRange};
use bytes::Bytes;
use lsm_tree::compaction::filter::Context;
use lsm_tree::compaction::{CompactionFilter, Factory, ItemAccessor, Leveled, Verdict};
use lsm_tree::config::{CompressionPolicy, PartitioningPolicy};
use lsm_tree::{
    AbstractTree, AnyTree, Cache, Checksum, CompressionType, Config, Error, Guard,
    SequenceNumberCounter, Slice, Table,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, RwLock, RwLockReadGuard};
use xxhash_rust::xxh3::xxh3_128;

/// The library panics if it is even asked for a longer key. Every row's is shorter.
const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// How the tables are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LsmOptions {
    /// Bytes of the cache of blocks; default 32 MiB, as hot rows are in the engine's row cache.
    pub cache_bytes: u64,
    /// Bytes that a merged file aims at; default 64 MiB.
    pub table_bytes: u64,
    /// Fresh runs from which on they are merged; default 4.
    pub fresh_runs: u8,
    /// Up to this size, everything is rewritten at once to be rid of tombstones, or of rows of dead
    /// ids that no merge reaches; default 1 GiB. Larger tables are purged piece by piece.
    pub rewrite_bytes_max: u64,
    /// Bytes kept for a full disk: for a memtable that must be written out, and for the log if it
    /// can't go on before that. Default 48 MiB, a memtable and a segment.
    pub reserve_bytes: u64,
    /// Whether the blocks of new files are compressed with LZ4; default no.
    pub compresses: bool,
}

impl Default for LsmOptions {
    fn default() -> LsmOptions {
        LsmOptions {
            cache_bytes: 32 << 20,
            table_bytes: 64 << 20,
            fresh_runs: 4,
            rewrite_bytes_max: 1 << 30,
            reserve_bytes: 48 << 20,
            compresses: false,
        }
    }
}

/// Tables on disk, kept by the `lsm-tree` crate.
pub struct LsmTables {
    tree: AnyTree,
    path: PathBuf,
    options: LsmOptions,
    /// The next sequence number of the tree.
    next: SequenceNumberCounter,
    cache: Arc<Cache>,
    dead: Arc<Mutex<BTreeSet<u64>>>,
    garbage: Mutex<Garbage>,
    purge: Mutex<Purge>,
    files: TableFiles,
    ingesting: Mutex<()>,
    compacting: Mutex<()>,
    /// Shared by the reads of ranges, which hold files without holding `state`.
    scanning: RwLock<()>,
    /// The disk may have a newer manifest than the tree.
    is_behind_disk: AtomicBool,
    state: RwLock<State>,
    reserve: Mutex<Reserve>,
}

#[derive(Debug)]
struct State {
    /// The generations that may be read. Never empty.
    readable: BTreeMap<u64, Readable>,
    ingesting: bool,
}

/// How a generation is read: keys at a sequence number, and ranges in its files.
#[derive(Debug)]
struct Readable {
    at: u64,
    runs: Arc<Runs>,
}

impl Readable {
    fn new(at: u64, tree: &AnyTree) -> Readable {
        Readable { at, runs: Arc::new(Runs::of(tree)) }
    }
}

impl State {
    fn newest(&self) -> u64 {
        *self.readable.last_key_value().expect("a generation is always readable").0
    }

    fn oldest(&self) -> u64 {
        *self.readable.first_key_value().expect("a generation is always readable").0
    }

    /// Lets readers of the newest generation see the files that a compaction left. Not during an
    /// ingestion: its number may have been taken already, and its rows are not of this generation.
    fn caught_up(&mut self, next: u64, tree: &AnyTree) {
        if !self.ingesting {
            let newest = self.newest();
            self.readable.insert(newest, Readable::new(next, tree));
        }
    }
}

/// Drops rows of dead ids, and syncs the others as they are written.
struct DeadRows {
    dead: Arc<Mutex<BTreeSet<u64>>>,
    /// Known once the tree is open.
    files: OnceLock<TableFiles>,
}

struct DropDead {
    dead: BTreeSet<u64>,
    writeback: Writeback,
}

impl Factory for DeadRows {
    fn name(&self) -> &str {
        "dead data ids"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let files = self.files.get().expect("only an open tree is compacted").clone();
        Box::new(DropDead { dead: lock(&self.dead).clone(), writeback: Writeback::new(files) })
    }
}

impl CompactionFilter for DropDead {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        if data_id(item.key()).is_some_and(|id| self.dead.contains(&id)) {
            // Older contents of the row may come to light: nobody reads a dead id.
            return Ok(Verdict::Destroy);
        }
        self.writeback.add(item.key().len() + item.value()?.len())?;
        Ok(Verdict::Keep)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

impl LsmTables {
    /// Makes empty tables in a new data directory.
    pub fn create(path: &Path, options: LsmOptions) -> Result<LsmTables, TablesError> {
        if path.join(CURRENT).exists() {
            return Err(TablesError::Io {
                doing: format!("creating tables in {}", path.display()),
                error: "tables are there already; choose an empty directory".to_owned(),
            });
        }
        LsmTables::open_tree(path, options)
    }

    /// Removes tables without any row, which a crash while a directory was formatted may leave.
    /// Others are an error.
    pub fn discard_empty(path: &Path) -> Result<(), TablesError> {
        let doing = || format!("removing the unfinished tables in {}", path.display());
        if !path.exists() {
            return Ok(());
        }
        let files = fs::read_dir(path.join(TABLES)).map(Iterator::count).unwrap_or(0);
        if files > 0 {
            let error = "there are rows in it; choose an empty directory".to_owned();
            return Err(TablesError::Io { doing: doing(), error });
        }
        fs::remove_dir_all(path).map_err(|error| io_error(doing(), &error))
    }

    /// Opens the tables of a data directory.
    pub fn open(path: &Path, options: LsmOptions) -> Result<LsmTables, TablesError> {
        let manifest = Manifest::read(path)?;
        if manifest.levels[0].len() > manifest::RUNS_MAX {
            // The disk may still be full. The reserve grows again once the tables are open.
            let lent =
                Reserve::open(path, options.reserve_bytes).and_then(|mut it| it.lend(u64::MAX));
            lent.map_err(|error| io_error(format!("lending room in {}", path.display()), &error))?;
            let id = manifest::stored_ids(path)?.last().map_or(0, |last| last + 1);
            fold::fold(path, manifest, id).map_err(|error| unopened(path, &error))?;
        }
        LsmTables::open_tree(path, options)
    }

    fn open_tree(path: &Path, options: LsmOptions) -> Result<LsmTables, TablesError> {
        let next = SequenceNumberCounter::new(1);
        let cache = Arc::new(Cache::with_capacity_bytes(options.cache_bytes));
        let dead = Arc::new(Mutex::new(BTreeSet::new()));
        let filters = Arc::new(DeadRows { dead: dead.clone(), files: OnceLock::new() });
        let compression =
            if options.compresses { CompressionType::Lz4 } else { CompressionType::None };
        let opened = Config::new(path, next.clone(), SequenceNumberCounter::default())
            .use_cache(cache.clone())
            .data_block_compression_policy(CompressionPolicy::all(compression))
            // The whole filter or index of a large file can be too large for the cache. Every
            // point read would then load it again.
            .filter_block_partitioning_policy(PartitioningPolicy::all(true))
            .index_block_partitioning_policy(PartitioningPolicy::all(true))
            .with_compaction_filter_factory(Some(filters.clone()))
            .open();
        let tree = opened.map_err(|error| unopened(path, &error))?;
        let AnyTree::Standard(standard) = &tree else { unreachable!("no blob tree is configured") };
        let files =
            TableFiles { folder: path.join(TABLES), ids: standard.table_id_counter.clone() };
        filters.files.get_or_init(|| files.clone());
        let newest = if tree.table_count() == 0 {
            0
        } else {
            tree.get_highest_persisted_seqno().unwrap_or(0) + 1
        };
        next.fetch_max(newest.max(1));
        let readable = [(newest, Readable::new(newest.max(1), &tree))].into();
        let reserve = Reserve::open(path, options.reserve_bytes).map_err(|error| {
            io_error(format!("opening the reserve in {}", path.display()), &error)
        })?;
        Ok(LsmTables {
            tree,
            path: path.to_owned(),
            options,
            next,
            cache,
            dead,
            garbage: Mutex::default(),
            purge: Mutex::default(),
            files,
            ingesting: Mutex::new(()),
            compacting: Mutex::new(()),
            scanning: RwLock::new(()),
            is_behind_disk: AtomicBool::new(false),
            state: RwLock::new(State { readable, ingesting: false }),
            reserve: Mutex::new(reserve),
        })
    }

    /// Reads every file whole and compares it with its checksum.
    pub fn verify(&self) -> Result<(), TablesError> {
        for table in self.tree.current_version().iter_tables() {
            let path = table.path.display().to_string();
            let content = fs::read(&*table.path)
                .map_err(|error| io_error(format!("reading {path}"), &error))?;
            let (expected, seen) = (table.checksum().into_u128(), xxh3_128(&content));
            if expected != seen {
                let offset = Some(blocks::first_bad(&content));
                let expected = format!("checksum {expected:032x}");
                let seen = format!("{seen:032x}");
                return Err(TablesError::Corrupt { path, offset, expected, seen });
            }
        }
        Ok(())
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().expect("no holder of this lock panics")
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut self.state.write().expect("no holder of this lock panics"))
    }

    /// The sequence number at which `generation` is read, valid while the guard is held.
    fn readable(&self, asked: u64) -> Result<(RwLockReadGuard<'_, State>, u64), TablesError> {
        let state = self.state();
        match state.readable.get(&asked) {
            Some(readable) => {
                let at = readable.at;
                Ok((state, at))
            }
            None => {
                let (oldest, newest) = (state.oldest(), state.newest());
                Err(TablesError::NoSuchGeneration { asked, oldest, newest })
            }
        }
    }

    /// What an error of the tree means to us.
    fn explain(&self, doing: &str, error: Error) -> TablesError {
        if let Error::Io(cause) = &error
            && !misled(&error)
        {
            return io_error(format!("{doing} in {}", self.path.display()), cause);
        }
        match self.verify() {
            Err(culprit) => culprit,
            Ok(()) => TablesError::Corrupt {
                path: self.path.join(TABLES).display().to_string(),
                offset: None,
                expected: "readable tables".to_owned(),
                seen: error.to_string(),
            },
        }
    }

    fn write_run(&self, run: Run<'_, '_>) -> Result<bool, Error> {
        if self.tree.l0_run_count() >= manifest::RUNS_MAX {
            // Neither a merge nor a fold had room, or a long reader keeps the fold waiting.
            return Err(Error::Io(io::ErrorKind::StorageFull.into()));
        }
        let (mut ingestion, mut writeback) = (None, Writeback::new(self.files.clone()));
        for (key, value) in run {
            writeback.add(key.len() + value.map_or(0, Bytes::len))?;
            let ingestion = match &mut ingestion {
                Some(ingestion) => ingestion,
                none => none.insert(self.tree.ingestion()?),
            };
            let key = Slice::from(key.clone());
            match value {
                Some(value) => ingestion.write(key, Slice::from(value.clone()))?,
                None => ingestion.write_tombstone(key)?,
            }
        }
        match ingestion {
            Some(ingestion) => ingestion.finish().map(|()| true),
            None => Ok(false),
        }
    }

    /// Folds the fresh runs if that is due, and no older generation needs their files. The caller
    /// holds `ingesting`.
    fn fold_if_due(&self) -> Result<(), TablesError> {
        if self.tree.l0_run_count() < fold::RUNS_DUE || self.state().readable.len() > 1 {
            return Ok(());
        }
        let Ok(_nothing_else) = self.compacting.try_lock() else { return Ok(()) };
        let (manifest, id) = (Manifest::read(&self.path)?, self.files.ids.next());
        let folded = self.give_up_old().and_then(|()| fold::fold(&self.path, manifest, id));
        let adopted = folded.and_then(|()| self.adopt_manifest());
        adopted.map_err(|error| self.clean_up("folding tables", id, error))
    }

    /// Gives the tree the manifest on the disk. The library reads one only when it opens a tree, and
    /// then deletes the files that it omits, so no read may be under way.
    fn adopt_manifest(&self) -> Result<(), Error> {
        let _no_scan = self.scanning.write().expect("no holder of this lock panics");
        self.change(|state| {
            let config = Config::new(&self.path, self.next.clone(), Default::default());
            let opened = config.use_cache(self.cache.clone()).open()?;
            // A deleted file takes its room for as long as it is open.
            if let Some(descriptors) = &self.tree.tree_config().descriptor_table {
                for table in self.tree.current_version().iter_tables() {
                    descriptors.remove_for_table(&(self.tree.id(), table.id()).into());
                }
            }
            let version = opened.get_version_history_lock().latest_version();
            self.tree.get_version_history_lock().replace_latest_version(version);
            state.caught_up(self.next.get(), &self.tree);
            Ok(())
        })
    }

    /// After a failure: whether the tree has the manifest that the next start would open. If not, its
    /// next manifest would overwrite that one, and a sweep would delete that one's files.
    fn is_in_step(&self) -> bool {
        let published = manifest::current(&self.path);
        // The tree is asked second, which waits for a manifest that another thread is publishing.
        let known = self.tree.current_version().id();
        let is_behind = !published.is_ok_and(|(number, _)| number <= known);
        !(self.is_behind_disk.fetch_or(is_behind, Ordering::SeqCst) || is_behind)
    }

    /// Refuses a change after a failure that may have published a manifest.
    fn check_in_step(&self, doing: &str) -> Result<(), TablesError> {
        match self.is_behind_disk.load(Ordering::SeqCst) {
            true => Err(self.uncertain(doing, "an earlier change has failed")),
            false => Ok(()),
        }
    }

    fn uncertain(&self, doing: &str, why: impl std::fmt::Display) -> TablesError {
        let error = format!("{why}, and may have taken effect on the disk; {CHECK_DISK}");
        TablesError::Io { doing: format!("{doing} in {}", self.path.display()), error }
    }

    /// Removes what a failed change has left, and explains the failure. Only while nothing is being
    /// written.
    fn clean_up(&self, doing: &str, first: u64, error: Error) -> TablesError {
        if !self.is_in_step() {
            return self.uncertain(doing, format_args!("the change has failed with {error}"));
        }
        self.sweep(first);
        self.explain(doing, error)
    }

    /// Removes files with numbers from `first` on that did not become part of any generation. Only
    /// while nothing is being written.
    fn sweep(&self, first: u64) {
        if self.is_behind_disk.load(Ordering::SeqCst) {
            return;
        }
        let _no_scan = self.scanning.write().expect("no holder of this lock panics");
        let mut kept = BTreeSet::from_iter(Runs::of(&self.tree).ids());
        self.state().readable.values().for_each(|readable| kept.extend(readable.runs.ids()));
        let last = self.tree.next_table_id();
        for number in (first..=last).filter(|number| !kept.contains(number)) {
            // It may never have been begun; what can't be removed goes with the next start.
            let _ = fs::remove_file(manifest::table_path(&self.path, number));
        }
    }

    /// Lets files go that hold nothing but rows of dead ids, and does one merge.
    fn merge_once(&self, dead: &BTreeSet<u64>) -> Result<bool, Error> {
        let before = self.tree.current_version().id();
        for id in dead.iter().filter(|id| self.has_files_of(**id)) {
            let (start, end) = span(*id);
            self.tree.drop_range::<Bytes, _>((start, end))?;
        }
        if self.is_short()
            && let Ok(_nothing_else) = self.ingesting.try_lock()
        {
            for range in emptied::ranges(&self.tree)? {
                self.tree.drop_range::<Slice, _>(range.min()..=range.max())?;
                self.give_up_old()?;
            }
        }
        // The merge may need the room that they leave.
        self.give_up_old()?;
        if self.is_short() {
            self.reclaim_once(self.options.table_bytes)?;
        } else {
            self.merge_levels(self.options.fresh_runs, self.options.table_bytes)?;
        }
        Ok(self.tree.current_version().id() != before)
    }

    /// Merges what a level has too much of with the next.
    fn merge_levels(&self, fresh_runs: u8, table_bytes: u64) -> Result<bool, Error> {
        let before = self.tree.current_version().id();
        let strategy =
            Leveled::default().with_l0_threshold(fresh_runs).with_table_target_size(table_bytes);
        self.tree.compact(Arc::new(strategy), self.watermark())?;
        Ok(self.tree.current_version().id() != before)
    }

    fn footprint(&self) -> Footprint<'_> {
        let fresh_bytes = self.tree.current_version().l0().size();
        Footprint { bytes: self.tree.disk_space(), fresh_bytes, folder: &self.files.folder }
    }

    fn is_short(&self) -> bool {
        lock(&self.reserve).is_short()
    }

    /// Brings deletes nearer to what they delete; whether it could.
    fn reclaim_once(&self, table_bytes: u64) -> Result<bool, Error> {
        if reclaim::must_be_cut(&self.tree) {
            self.cover_fresh()?;
        }
        Ok(reclaim::step(&self.tree, table_bytes, self.watermark())? || self.widen_last_level()?)
    }

    /// Makes the last level [wide enough](reclaim::missing_edge) for the next step; whether there is one.
    fn widen_last_level(&self) -> Result<bool, Error> {
        let Some(edge) = reclaim::missing_edge(&self.tree) else { return Ok(false) };
        // The tombstone must be the only fresh run, since all of those are moved.
        let put_aside = reclaim::merge_fresh(&self.tree, self.watermark())?;
        let Ok(_nothing_else) = self.ingesting.try_lock() else { return Ok(true) };
        if self.tree.l0_run_count() == 0 {
            self.write_run(&mut std::iter::once((&edge, None)))?;
            reclaim::move_level(&self.tree, (0, reclaim::LAST), self.watermark())?;
            if let Some(level) = put_aside {
                // Only fresh runs can be cut into pieces.
                reclaim::move_level(&self.tree, (level, 0), self.watermark())?;
            }
        }
        Ok(true)
    }

    /// Cuts the only level above the last into pieces, if its files are large. Returns whether there
    /// are more files now, which need not be so where single rows are larger than a piece.
    fn recut(&self) -> Result<bool, Error> {
        let before = self.tree.table_count();
        {
            let Ok(_nothing_else) = self.ingesting.try_lock() else { return Ok(false) };
            if !reclaim::is_coarse(&self.tree, self.options.table_bytes) {
                return Ok(false);
            }
            reclaim::move_level(&self.tree, (reclaim::ABOVE_LAST, 0), self.watermark())?;
        }
        self.cover_fresh()?;
        self.reclaim_once(self.options.table_bytes)?;
        Ok(self.tree.table_count() > before)
    }

    /// Writes a row of the fresh run once more, as it is. Two runs with a row in common are merged,
    /// and cut thereby, where one would only be moved.
    fn cover_fresh(&self) -> Result<(), Error> {
        // Nobody may change the row meanwhile. Whoever has this lock may wait for a merge to end.
        let Ok(_nothing_else) = self.ingesting.try_lock() else { return Ok(()) };
        let version = self.tree.current_version();
        let Some(fresh) = version.l0().first_run().and_then(|run| run.first()) else {
            return Ok(());
        };
        let key = copied(fresh.metadata.key_range.min());
        let value = {
            let state = self.state();
            self.tree.get(&key, state.readable[&state.newest()].at)?.as_ref().map(copied)
        };
        self.write_run(&mut std::iter::once((&key, value.as_ref())))?;
        Ok(())
    }

    /// Rewrites everything, if that isn't too much and there is something to gain.
    fn rewrite(&self) -> Result<bool, Error> {
        let worth = reclaim::is_worth_rewriting(&self.tree)
            && self.tree.disk_space() <= self.options.rewrite_bytes_max;
        if worth {
            let table_bytes = reclaim::table_bytes(self.options.table_bytes);
            self.tree.major_compact(table_bytes, self.watermark())?;
            self.give_up_old()?;
        }
        Ok(worth)
    }

    /// One merge; on a full disk, if it has no room or there is none, whatever else may free some.
    fn merge_or_rewrite(&self, dead: &BTreeSet<u64>, first: u64) -> Result<bool, Error> {
        let merged = self.merge_once(dead);
        if !self.is_short() || !self.was_in_vain(&merged) {
            return merged;
        }
        self.sweep_unless_ingesting(first);
        // Fresh deletes may end fresh rows before they come to the others.
        let table_bytes = reclaim::roomy_table_bytes(&self.tree, self.options.table_bytes);
        let fresh = self.merge_levels(1, table_bytes).and_then(|done| Ok(self.recut()? || done));
        if !self.was_in_vain(&fresh) {
            return fresh;
        }
        self.sweep_unless_ingesting(first);
        match self.rewrite()? {
            true => Ok(false),
            false => merged,
        }
    }

    /// Whether a merge has found no work or no room, so that another kind may be tried.
    fn was_in_vain(&self, merged: &Result<bool, Error>) -> bool {
        match merged {
            Ok(has_merged) => !has_merged,
            Err(Error::Io(error)) => is_full(error) && self.is_in_step(),
            Err(_) => false,
        }
    }

    fn sweep_unless_ingesting(&self, first: u64) {
        if let Ok(_nothing_else) = self.ingesting.try_lock() {
            self.sweep(first);
        }
    }

    /// What is older than this may be merged away.
    fn watermark(&self) -> u64 {
        let state = self.state();
        state.readable[&state.oldest()].at
    }

    /// Whether some file has nothing but rows of `id`: it can go without being read. The tree makes
    /// a new version of itself even when asked to drop nothing, and merging would never end.
    fn has_files_of(&self, id: u64) -> bool {
        let version = self.tree.current_version();
        version.iter_tables().any(|table| {
            let keys = &table.metadata.key_range;
            data_id(keys.min()) == Some(id) && data_id(keys.max()) == Some(id)
        })
    }

    /// The rows of a data id in the newest generation.
    fn rows_of(&self, id: u64) -> impl Iterator<Item: Guard> {
        let state = self.state();
        self.tree.range::<Bytes, _>(span(id), state.readable[&state.newest()].at, None)
    }

    /// Whether to rewrite all tables to be rid of the rows of the dead ids that are not gone.
    fn is_garbage_worth_rewriting(&self, lingering: &BTreeSet<u64>) -> Result<bool, Error> {
        let (bytes, ids) = (self.tree.disk_space(), lingering.iter().copied());
        if lingering.is_empty() || bytes > self.options.rewrite_bytes_max {
            return Ok(false);
        }
        Ok(self.is_short() || lock(&self.garbage).pays_for(bytes, ids, |id| self.rows_of(id))?)
    }

    /// Dead ids of which no row is left in the newest generation.
    fn gone(&self, dead: &BTreeSet<u64>) -> Result<BTreeSet<u64>, Error> {
        let mut gone = BTreeSet::new();
        for id in dead {
            if self.rows_of(*id).next().map(Guard::into_inner).transpose()?.is_none() {
                gone.insert(*id);
            }
        }
        Ok(gone)
    }

    /// Lets the files go that no readable generation needs.
    fn give_up_old(&self) -> Result<(), Error> {
        let mut state = self.state.write().expect("no holder of this lock panics");
        // Asked for under the lock: outside, an ingestion could come and go in between.
        state.caught_up(self.next.get(), &self.tree);
        let watermark = state.readable[&state.oldest()].at;
        // Readers take their version under the other side of this lock.
        self.tree.get_version_history_lock().maintenance(&self.path, watermark)
    }

    fn compact_locked(
        &self,
        oldest: u64,
        dead: &BTreeSet<u64>,
        first: u64,
    ) -> Result<Compacted, Error> {
        self.change(|state| {
            let newest = state.newest();
            state.readable.retain(|generation, _| *generation >= oldest || *generation == newest);
        });
        self.dead_are(dead);
        let more = self.merge_or_rewrite(dead, first)?;
        self.give_up_old()?;
        let mut gone = self.gone(dead)?;
        if !more && self.is_garbage_worth_rewriting(&(dead - &gone))? {
            self.tree.major_compact(self.options.table_bytes, self.watermark())?;
            self.give_up_old()?;
            gone = self.gone(dead)?;
        }
        Ok(Compacted { more, gone })
    }

    /// One piece of a [purge](super::purge), if one is due; whether there is more.
    fn purge_locked(&self) -> Result<bool, Error> {
        let census = self.census();
        if self.is_short() || !lock(&self.purge).is_due(census) {
            return Ok(false);
        }
        let more = match self.tree.disk_space() <= self.options.rewrite_bytes_max {
            true => {
                self.tree.major_compact(self.options.table_bytes, self.watermark()).map(|()| false)
            }
            // Pieces of a quarter of the usual size.
            false => self.reclaim_once(4 * self.options.table_bytes),
        };
        if !matches!(more, Ok(true)) {
            lock(&self.purge).end(census);
        }
        let more = more?;
        self.give_up_old().map(|()| more)
    }

    fn census(&self) -> Census {
        let (rows, tombstones) = reclaim::count(&self.tree);
        let state = self.state();
        Census { rows, tombstones, generations: (state.oldest(), state.newest()) }
    }

    /// Runs a merge, which is told the number of its first file, and cleans up if it fails.
    fn merging<T>(&self, merge: impl FnOnce(u64) -> Result<T, Error>) -> Result<T, TablesError> {
        let one = lock(&self.compacting);
        self.check_in_step("merging tables")?;
        let first = self.tree.next_table_id();
        // A flush that is about to begin must know at once.
        let merged = merge(first).inspect_err(|_| _ = self.is_in_step());
        // A failed ingestion waits for this lock while it holds its own.
        drop(one);
        merged.map_err(|error| {
            let _nothing_else = (lock(&self.ingesting), lock(&self.compacting));
            self.clean_up("merging tables", first, error)
        })
    }

    fn dead_are(&self, dead: &BTreeSet<u64>) {
        lock(&self.dead).clone_from(dead);
    }
}

/// The keys of a data id.
fn span(id: u64) -> (Bound<Bytes>, Bound<Bytes>) {
    let start = Bytes::copy_from_slice(&id.to_be_bytes()[..DATA_ID_BYTES]);
    let end = prefix_end(&start).map_or(Bound::Unbounded, Bound::Excluded);
    (Bound::Included(start), end)
}

/// Whether a system call failed because of what a damaged file made us ask for.
fn misled(error: &Error) -> bool {
    match error {
        Error::Io(error) => matches!(
            error.kind(),
            io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData
        ),
        _ => true,
    }
}

/// Why the tables can't be opened: the first file that can't be read alone, if there is one.
fn unopened(path: &Path, error: &Error) -> TablesError {
    if let Error::Io(cause) = error
        && !misled(error)
    {
        return io_error(format!("opening the tables in {}", path.display()), cause);
    }
    let corrupt = |path: PathBuf, error: &Error| TablesError::Corrupt {
        path: path.display().to_string(),
        offset: fs::read(&path).ok().map(|content| blocks::first_bad(&content)),
        expected: "a readable table".to_owned(),
        seen: error.to_string(),
    };
    let cache = Arc::new(Cache::with_capacity_bytes(0));
    let files = fs::read_dir(path.join(TABLES)).into_iter().flatten().flatten();
    for file in files.map(|file| file.path()) {
        // The checksum and the numbers are only noted, not looked at.
        let (checksum, cache) = (Checksum::from_raw(0), cache.clone());
        let table = Table::recover(file.clone(), checksum, 0, 0, cache, None, true, true);
        if let Err(error) = table {
            return corrupt(file, &error);
        }
    }
    corrupt(path.join(TABLES), error)
}

fn copied(bytes: &Slice) -> Bytes {
    // A copy, so that a row does not keep its whole block in memory.
    Bytes::copy_from_slice(bytes)
}

impl Tables for LsmTables {
    fn ingest(&self, run: Run<'_, '_>) -> Result<u64, TablesError> {
        let _one = lock(&self.ingesting);
        self.check_in_step("flushing")?;
        match self.fold_if_due() {
            Ok(()) | Err(TablesError::Full) => {}
            Err(error) => return Err(error),
        }
        let first = self.tree.next_table_id();
        self.change(|state| state.ingesting = true);
        // A merge that is about to begin must know at once.
        let written = self.write_run(run).inspect_err(|_| _ = self.is_in_step());
        let added = written.as_ref().is_ok_and(|added| *added);
        if !added {
            // An empty run is a generation too.
            let _taken = self.next.next();
        }
        let generation = self.next.get();
        self.change(|state| {
            state.ingesting = false;
            if written.is_ok() {
                state.readable.insert(generation, Readable::new(generation, &self.tree));
            }
        });
        match written {
            Ok(_) => Ok(generation),
            Err(error) => {
                let _nothing_else = lock(&self.compacting);
                Err(self.clean_up("flushing", first, error))
            }
        }
    }

    fn get(&self, keys: &[Key], generation: u64) -> Result<Vec<Option<Bytes>>, TablesError> {
        let (_guard, at) = self.readable(generation)?;
        keys.iter()
            .map(|key| match key.len() {
                0..=KEY_BYTES_MAX => Ok(self.tree.get(key, at)?.as_ref().map(copied)),
                _ => Ok(None),
            })
            .collect::<Result<_, Error>>()
            .map_err(|error| self.explain("reading rows", error))
    }

    fn scan(
        &self,
        range: &KeyRange,
        direction: Direction,
        generation: u64,
        visit: Visitor<'_>,
    ) -> Result<(), TablesError> {
        let cut = |key: &Key| key.slice(..key.len().min(KEY_BYTES_MAX));
        let range = KeyRange { start: cut(&range.start), end: range.end.as_ref().map(cut) };
        if range.is_empty() {
            return Ok(());
        }
        let _files_stay = self.scanning.read().expect("no holder of this lock panics");
        let runs = Arc::clone(&self.readable(generation)?.0.readable[&generation].runs);
        let passed = runs.scan(&range, direction, visit);
        let passed = passed.map_err(|error| self.explain("reading a range", error))?;
        if passed > 0 {
            lock(&self.purge).add_passed(passed);
        }
        Ok(())
    }

    fn compact(&self, oldest: u64, dead: &BTreeSet<u64>) -> Result<Compacted, TablesError> {
        self.merging(|first| self.compact_locked(oldest, dead, first))
    }

    fn purge(&self) -> Result<bool, TablesError> {
        self.merging(|_| self.purge_locked())
    }

    fn request_purge(&self) {
        let newest = self.generation();
        lock(&self.purge).request(newest);
    }

    fn lend(&self, bytes: u64) -> Result<u64, TablesError> {
        let lent = lock(&self.reserve).lend(bytes);
        lent.map_err(|error| io_error(format!("lending room in {}", self.path.display()), &error))
    }

    fn has_ample_room(&self) -> bool {
        lock(&self.reserve).fits_easily(self.footprint())
    }

    fn has_half_headroom(&self) -> bool {
        lock(&self.reserve).has_half_headroom(self.footprint())
    }

    fn tend(&self) -> Result<Reserved, TablesError> {
        let (footprint, mut reserve) = (self.footprint(), lock(&self.reserve));
        let stands = reserve.tend().map_err(|error| {
            io_error(format!("writing the reserve in {}", self.path.display()), &error)
        })?;
        let is_tight = stands == Reserved::Whole && !reserve.has_headroom(footprint);
        Ok(if is_tight { Reserved::Short } else { stands })
    }

    fn generation(&self) -> u64 {
        self.state().newest()
    }

    fn stats(&self) -> TablesStats {
        TablesStats {
            tables: self.tree.table_count(),
            fresh_runs: self.tree.l0_run_count(),
            disk_bytes: self.tree.disk_space(),
            rows: self.tree.approximate_len() as u64,
            cache_bytes: self.cache.size(),
        }
    }
}
