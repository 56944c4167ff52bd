//! Merges small fresh runs with each other, so that a [manifest](super::manifest) can count them.
//!
//! A node on a full disk flushes every second, and each flush adds a run. `lsm-tree` merges fresh runs
//! only all at once, for which there may be no room if a few of them are large. A *fold* merges only
//! the neighbouring runs that have the fewest bytes, and puts the new file in their place.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use super::manifest::{Listed, Manifest, table_path};
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::{BoxedIterator, Cache, Checksum, DescriptorTable, Error, Table};
use std::fs;
use std::path::Path;
use std::sync::Arc;

/// A fold is due at so many fresh runs. Merges that have room never leave more than sixteen.
pub(super) const RUNS_DUE: usize = 64;
/// How many are left afterwards.
const RUNS_LEFT: usize = 32;
/// The most files that a fold keeps open. A store of 0.3.0 can have a run for each second of a day.
const OPEN_FILES: usize = 64;

/// Folds into the new file `id`, and publishes the result. The folded files stay until the library
/// next opens the tables.
pub(super) fn fold(path: &Path, mut manifest: Manifest, id: u64) -> Result<(), Error> {
    let fresh = &mut manifest.levels[0];
    let bytes_of = |file: &Listed| Ok(fs::metadata(table_path(path, file.id))?.len());
    let sizes = fresh.iter().map(|run| run.iter().map(bytes_of).sum());
    let sizes = sizes.collect::<Result<Vec<u64>, Error>>()?;
    let count = fresh.len() + 1 - RUNS_LEFT;
    let first = (0..RUNS_LEFT).min_by_key(|&first| sizes[first..][..count].iter().sum::<u64>());
    let folded = first.map(|first| first..first + count).expect("some runs are left");
    let merged = merge(path, &fresh[folded.clone()], id).inspect_err(|_| {
        // No manifest lists it yet. If it stays, the library deletes it.
        let _ = fs::remove_file(table_path(path, id));
    })?;
    fresh.splice(folded, [vec![merged]]);
    manifest.publish(path)
}

/// Writes the newest row or tombstone of each key, with its sequence number.
fn merge(path: &Path, runs: &[Vec<Listed>], id: u64) -> Result<Listed, Error> {
    let cache = Arc::new(Cache::with_capacity_bytes(0));
    let descriptors = Some(Arc::new(DescriptorTable::new(OPEN_FILES)));
    let open = |file: &Listed| {
        let (path, checksum) = (table_path(path, file.id), Checksum::from_raw(file.checksum));
        let (cache, descriptors) = (cache.clone(), descriptors.clone());
        Table::recover(path, checksum, file.sequence, 0, cache, descriptors, false, false)
    };
    let tables = runs.iter().flatten().map(open).collect::<Result<Vec<Table>, Error>>()?;
    let readers = tables.iter().map(|table| -> BoxedIterator { Box::new(table.range(..)) });
    let writer = lsm_tree::table::Writer::new(table_path(path, id), id, 0)?;
    let mut writer = writer.use_partitioned_index().use_partitioned_filter();
    MvccStream::new(Merger::new(readers.collect())).try_for_each(|row| writer.write(row?))?;
    let (_, checksum) = writer.finish()?.expect("every table has a row");
    Ok(Listed { id, checksum: checksum.into_u128(), sequence: 0 })
}
