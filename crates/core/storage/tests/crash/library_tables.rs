//! Up to release 0.3.0, `lsm-tree` flushed and merged the tables itself. They still open whole.

use crate::many_runs::library;
use crate::place::{Rows, Scratch, ingest, live_rows, lsm_options, read_rows, settle};
use base::{Bytes, Key, Random};
use lsm_tree::AbstractTree;
use lsm_tree::compaction::Leveled;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use underpin_storage::tables::{LsmTables, Retention, Tables, Urgency};

fn key(id: u64, name: u64) -> Key {
    [id, name].map(u64::to_be_bytes).concat().into()
}

fn draw_run(random: &mut Random) -> Rows {
    let row = |_| {
        let value = random.chance(3, 4).then(|| Bytes::from(random.u64().to_string().repeat(5)));
        (key(random.between(1, 3), random.below(200)), value)
    };
    (0..60).map(row).collect()
}

/// Flushes and merges as 0.3.0 does.
fn write_in_0_3(path: &Path, run: &Rows) {
    let next = library(path).unwrap().get_highest_persisted_seqno().map_or(1, |last| last + 1);
    let numbers = lsm_tree::SequenceNumberCounter::new(next);
    let tree = lsm_tree::Config::new(path, numbers, Default::default()).open().unwrap();
    let mut ingestion = tree.ingestion().unwrap();
    for (key, value) in run.clone() {
        match value {
            Some(value) => ingestion.write(key, value).unwrap(),
            None => ingestion.write_tombstone(key).unwrap(),
        }
    }
    ingestion.finish().unwrap();
    // It keeps the older rows of a key, as during a backup.
    let strategy = Leveled::default().with_l0_threshold(2).with_table_target_size(4 << 10);
    (0..3).for_each(|_| tree.compact(Arc::new(strategy.clone()), 0).unwrap());
}

#[test]
fn tables_of_0_3_open_whole_and_take_further_rows() {
    for seed in 0..24 {
        let (scratch, mut random) = (Scratch::new(), Random::new(seed));
        let (path, mut rows) = (scratch.folder("tables").0, Rows::new());
        for _ in 0..random.between(1, 12) {
            let run = draw_run(&mut random);
            write_in_0_3(&path, &run);
            rows = live_rows([rows, run]);
        }
        for _ in 0..3 {
            let tables = LsmTables::open(&path, lsm_options()).unwrap();
            assert_eq!(read_rows(&tables).as_ref(), Ok(&rows), "seed {seed}");
            for _ in 0..random.below(6) {
                let run = draw_run(&mut random);
                ingest(&tables, &run).unwrap();
                rows = live_rows([rows, run]);
                if random.chance(1, 6) {
                    settle(&tables).unwrap();
                }
            }
        }
    }
}

#[test]
fn a_dead_id_in_the_middle_of_a_file_of_0_3_gives_its_space_back() {
    let scratch = Scratch::new();
    let path = scratch.folder("tables").0;
    drop(library(&path).unwrap());
    let row = |id, name| (key(id, name), Some(Bytes::from(vec![7; 100])));
    let kept = Rows::from([row(1, 0), row(3, 0)]);
    write_in_0_3(&path, &(0..500).map(|name| row(2, name)).chain(kept.clone()).collect());
    let tables = LsmTables::open(&path, lsm_options()).unwrap();
    let retention = Retention::since(tables.generation(), BTreeSet::from([2]));
    tables.compact(&retention, Urgency::Idle).unwrap();
    assert_eq!(read_rows(&tables), Ok(kept));
}
