//! Each `open`, write, sync and rename of flushes and merges fails in turn, and whoever uses the tables
//! goes on. The next start must find every run that was acknowledged.

use crate::place::{
    Rows, Scratch, ingest, live_rows, lsm_options, overlapping_run, read_rows, settle,
};
use crate::platter::Image;
use crate::record;
use std::cell::Cell;
use std::ffi::c_int;
use std::ops::Range;
use std::path::Path;
use underpin_storage::tables::{LsmTables, TablesError, TablesOptions};

const EIO: c_int = 5;
const ENOSPC: c_int = 28;

/// Which calls fail.
#[derive(Clone, Copy, Debug)]
struct Faults {
    calls: [u32; 2],
    errno: c_int,
}

thread_local! {
    /// The faults of this thread, and how many calls it has made since they were set.
    static FAULTS: Cell<Option<(Faults, u32)>> = const { Cell::new(None) };
}

/// Counts a call of this thread, and returns its error if it is to fail.
pub fn next() -> Option<c_int> {
    let (faults, made) = FAULTS.try_with(Cell::get).ok()??;
    FAULTS.set(Some((faults, made + 1)));
    faults.calls.contains(&made).then_some(faults.errno)
}

/// What is done to tables that have the runs before `runs` already.
struct History {
    runs: Range<u64>,
    options: TablesOptions,
}

#[test]
fn failed_flushes_and_merges_lose_nothing() {
    // A second fault may hit the next manifest while it overwrites the one that was published.
    let faults = [(0, EIO), (0, ENOSPC), (6, ENOSPC), (9, EIO), (10, ENOSPC)];
    fail_every_call(&History { runs: 4..7, options: lsm_options() }, &faults);
}

#[test]
fn failed_merges_of_many_files_lose_nothing() {
    let options = TablesOptions { file_bytes_max: 1 << 10, ..lsm_options() };
    fail_every_call(&History { runs: 3..5, options }, &[(0, EIO), (0, ENOSPC)]);
}

/// Each of `kinds` says how many calls later a second one fails, and with which error both do.
fn fail_every_call(history: &History, kinds: &[(u32, c_int)]) {
    let scratch = Scratch::new();
    let path = scratch.folder("tables").0;
    let tables = LsmTables::create(&path, history.options.clone()).unwrap();
    for number in 0..history.runs.start {
        ingest(&tables, &overlapping_run(number)).unwrap();
    }
    drop(tables);
    let (image, mut stops) = (record::read(&path), 0);
    let (calls, _) = play(history, &path, &image, Faults { calls: [u32::MAX; 2], errno: EIO });
    for first in 0..calls {
        for &(second, errno) in kinds {
            let faults = Faults { calls: [first, first + second], errno };
            stops += u32::from(play(history, &path, &image, faults).1);
        }
    }
    assert!(stops > calls / 2, "only {stops} faults at {calls} calls have stopped the node");
}

/// Returns how many calls were made, and whether an error would have stopped the node.
fn play(history: &History, path: &Path, image: &Image, faults: Faults) -> (u32, bool) {
    record::restore(path, image);
    let tables = LsmTables::open(path, history.options.clone()).unwrap();
    // The rows that the next start may find, since a run whose flush stops the node may be there.
    let mut possible: Vec<Rows> = vec![live_rows((0..history.runs.start).map(overlapping_run))];
    let mut stops = false;
    FAULTS.set(Some((faults, 0)));
    for run in history.runs.clone().map(overlapping_run) {
        let with_run = possible.iter().map(|rows| live_rows([rows.clone(), run.clone()]));
        let (with_run, flushed) = (Vec::from_iter(with_run), ingest(&tables, &run));
        match flushed {
            Ok(_) => possible = with_run,
            Err(TablesError::Full) => {}
            Err(_) => possible.extend(with_run),
        }
        let merged = settle(&tables);
        stops |=
            [flushed.err(), merged.err()].into_iter().flatten().any(|it| it != TablesError::Full);
    }
    let (_, calls) = FAULTS.take().expect("they were set");
    if !stops {
        assert_eq!(read_rows(&tables).as_ref(), Ok(&possible[0]), "{faults:?}");
    }
    drop(tables);
    let found = LsmTables::open(path, history.options.clone()).and_then(|it| read_rows(&it));
    assert!(found.as_ref().is_ok_and(|rows| possible.contains(rows)), "{faults:?}: {found:?}");
    (calls, stops)
}
