//! A manifest has one byte for a level's number of runs. We never exceed it, and open the tables in
//! which release 0.3.0 did.

use crate::place::{Scratch, ingest, live_rows, lsm_options, overlapping_run, read_rows, settle};
use crate::platter::{Plan, Platter};
use crate::record::{self, Recording};
use lsm_tree::{AbstractTree, AnyTree, Config, SequenceNumberCounter};
use std::path::Path;
use underpin_storage::tables::{LsmTables, Tables, TablesError};

/// The runs below the fresh ones.
const MERGED: u64 = 40;

pub fn library(path: &Path) -> lsm_tree::Result<AnyTree> {
    Config::new(path, SequenceNumberCounter::new(1), SequenceNumberCounter::default()).open()
}

/// Flushes as 0.3.0 did, straight into the library.
fn write_as_0_3(path: &Path, fresh_runs: u64) {
    let tree = library(path).unwrap();
    for number in 0..MERGED + fresh_runs {
        if number == MERGED {
            tree.major_compact(1 << 10, 0).unwrap();
        }
        let mut ingestion = tree.ingestion().unwrap();
        for (key, value) in overlapping_run(number) {
            match value {
                Some(value) => ingestion.write(key, value).unwrap(),
                None => ingestion.write_tombstone(key).unwrap(),
            }
        }
        ingestion.finish().unwrap();
        tree.get_version_history_lock().maintenance(path, u64::MAX).unwrap();
    }
    assert_eq!(tree.l0_run_count() as u64, fresh_runs);
}

fn assert_has_runs(tables: &dyn Tables, runs: u64) {
    assert_eq!(read_rows(tables), Ok(live_rows((0..runs).map(overlapping_run))), "{runs} runs");
}

#[test]
fn tables_whose_manifest_has_overflowed_open_whole() {
    for fresh_runs in [255, 256, 260, 267, 515] {
        let (scratch, runs) = (Scratch::new(), MERGED + fresh_runs);
        let path = scratch.folder("tables").0;
        write_as_0_3(&path, fresh_runs);
        let tables = LsmTables::open(&path, lsm_options()).unwrap();
        assert_has_runs(&tables, runs);
        ingest(&tables, &overlapping_run(runs)).unwrap();
        drop(tables);

        let tables = LsmTables::open(&path, lsm_options()).unwrap();
        settle(&tables).unwrap();
        assert_has_runs(&tables, runs + 1);
        tables.verify().unwrap();
    }
}

#[test]
fn an_overflowed_manifest_with_a_missing_file_is_refused_and_nothing_is_deleted() {
    let scratch = Scratch::new();
    let path = scratch.folder("tables").0;
    write_as_0_3(&path, 267);
    std::fs::remove_file(path.join("tables/200")).unwrap();
    let before = record::read(&path);
    let error = LsmTables::open(&path, lsm_options()).err().expect("a file is missing");
    assert!(error.to_string().contains("tables/200: expected a table that"), "{error}");
    assert!(record::read(&path) == before, "the directory has changed");
}

#[test]
fn every_crash_while_an_overflowed_manifest_is_repaired_is_recovered_from() {
    let scratch = Scratch::new();
    let (path, crashed) = (scratch.folder("tables").0, scratch.folder("crashed").0);
    write_as_0_3(&path, 267);
    let recording = Recording::begin(&path);
    drop(LsmTables::open(&path, lsm_options()).unwrap());
    let (mut platter, ops) = recording.end();
    let mut images = 0;
    let mut crash = |platter: &Platter| {
        platter.images(&Plan { limit: 8, samples: 8, torn: true, seed: 1 }, |image| {
            images += 1;
            record::restore(&crashed, &image);
            assert_has_runs(&LsmTables::open(&crashed, lsm_options()).unwrap(), MERGED + 267);
        });
    };
    for op in &ops {
        if op.is_sync() {
            crash(&platter);
        }
        platter.apply(op);
    }
    crash(&platter);
    assert!(images > 20, "only {images} images");
}

#[test]
fn flushes_wait_for_a_merge_when_the_manifest_can_list_no_more_runs() {
    let scratch = Scratch::new();
    let path = scratch.folder("tables").0;
    let tables = LsmTables::create(&path, lsm_options()).unwrap();
    let fit = (0..300).take_while(|number| ingest(&tables, &overlapping_run(*number)).is_ok());
    assert_eq!(fit.count(), 261, "255 in the first level, and one in each of the others");
    assert_eq!(ingest(&tables, &overlapping_run(261)), Err(TablesError::Full));
    for number in 261..300 {
        settle(&tables).unwrap();
        ingest(&tables, &overlapping_run(number)).unwrap();
        assert_has_runs(&tables, number + 1);
    }
    let files = std::fs::read_dir(path.join("tables")).unwrap().count();
    assert!(files <= 16 && files == tables.stats().tables, "{files} files");
    drop(tables);
    assert_has_runs(&LsmTables::open(&path, lsm_options()).unwrap(), 300);
}
