//! Release 0.3.0 gave its tables to `lsm-tree` whole. Until an upgrade is finalized, a node may go
//! back to that release and forth again at any time.

use crate::many_runs::library;
use crate::place::{Rows, Scratch, ingest, live_rows, lsm_options, read_rows, settle};
use crate::platter::{Plan, Platter};
use crate::record::{self, Recording};
use base::{Bytes, Key, Random};
use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree, Guard, SeqNo};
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

/// Opens the tables as 0.3.0 does. Its reads of keys go by the order of the runs, and those of ranges
/// by the sequence numbers.
fn rows_in_0_3(tree: &AnyTree) -> Rows {
    let rows = tree.iter(SeqNo::MAX, None).map(|row| row.into_inner().unwrap());
    let rows = Rows::from_iter(rows.map(|(key, value)| (key.into(), Some(value.into()))));
    for key in (1..=3).flat_map(|id| (0..200).map(move |name| key(id, name))) {
        let value = tree.get(&key, SeqNo::MAX).unwrap().map(Bytes::from);
        assert_eq!(value.as_ref(), rows.get(&key).and_then(Option::as_ref));
    }
    rows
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
fn a_node_goes_back_and_forth_between_the_releases() {
    for seed in 0..6 {
        let (scratch, mut random) = (Scratch::new(), Random::new(seed));
        let (path, mut rows) = (scratch.folder("tables").0, Rows::new());
        drop(LsmTables::create(&path, lsm_options()).unwrap());
        for _ in 0..8 {
            let tables = LsmTables::open(&path, lsm_options()).unwrap();
            assert_eq!(read_rows(&tables).as_ref(), Ok(&rows), "seed {seed}");
            for _ in 0..random.below(12) {
                let run = draw_run(&mut random);
                ingest(&tables, &run).unwrap();
                rows = live_rows([rows, run]);
                if random.chance(1, 6) {
                    settle(&tables).unwrap();
                }
            }
            drop(tables);
            assert_eq!(rows_in_0_3(&library(&path).unwrap()), rows, "seed {seed}");
            for _ in 0..random.below(5) {
                let run = draw_run(&mut random);
                write_in_0_3(&path, &run);
                rows = live_rows([rows, run]);
            }
            assert_eq!(rows_in_0_3(&library(&path).unwrap()), rows, "seed {seed}");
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

#[test]
fn release_0_3_opens_our_tables_after_every_crash() {
    let (scratch, mut random) = (Scratch::new(), Random::new(1));
    let (path, crashed) = (scratch.folder("tables").0, scratch.folder("crashed").0);
    let (tables, mut states) =
        (LsmTables::create(&path, lsm_options()).unwrap(), vec![Rows::new()]);
    let recording = Recording::begin(&path);
    for step in 0..8 {
        let run = draw_run(&mut random);
        ingest(&tables, &run).unwrap();
        states.push(live_rows([states[step].clone(), run]));
        if step >= 6 {
            settle(&tables).unwrap();
        }
    }
    let (mut platter, ops) = recording.end();
    let mut seen = BTreeSet::new();
    let mut crash = |platter: &Platter| {
        platter.images(&Plan { limit: 4, samples: 4, torn: true, seed: 1 }, |image| {
            record::restore(&crashed, &image);
            let rows = rows_in_0_3(&library(&crashed).unwrap());
            seen.insert(states.iter().position(|state| *state == rows).expect("rows of a flush"));
        });
    };
    for op in &ops {
        if op.is_sync() {
            crash(&platter);
        }
        platter.apply(op);
    }
    crash(&platter);
    assert_eq!(seen.len(), states.len());
}
