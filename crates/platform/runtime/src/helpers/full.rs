//! What happens on a full disk, with the log and tables of one node on it.

use super::tests::{Bench, SEGMENT};
use super::*;
use base::{Bytes, Index, LogStart, ShardId, Term};
use storage::disk::SimDisk;
use storage::engine::{Engine, EngineOptions};
use storage::tables::ModelTables;

/// Bytes of a row; the reserve has room for a table of one, and for a segment.
const ROW: u64 = 100 << 10;
const RESERVE: u64 = 2 * ROW + SEGMENT;

/// A node's helpers with the reserve whole and one row in the tables, on a disk whose other room
/// somebody else has taken.
fn bench() -> (Bench, ModelTables) {
    let disk = SimDisk::new();
    let tables = ModelTables::on(disk.clone(), ModelTables::options(RESERVE));
    tables
        .ingest(&mut *std::mem::ManuallyDrop::new(memtable(b"old", Some(2 * ROW)).rows.rows()))
        .unwrap();
    let bench = Bench::with(disk.clone(), Arc::new(tables.clone()));
    let whole = RESERVE + tables.stats().disk_bytes;
    wait_for("a reserve, which the directory did not have", || disk.external_bytes() == whole);
    wait_for("the log's reserve", || disk.used() >= 2 * SEGMENT);
    disk.set_capacity(Some(disk.used() + whole));
    (bench, tables)
}

fn wait_for(what: &str, mut there: impl FnMut() -> bool) {
    let started = std::time::Instant::now();
    while !there() {
        assert!(started.elapsed().as_secs() < 60, "{what} does not come");
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
}

/// Gives a key a value of so many bytes, or deletes it.
fn memtable(key: &[u8], bytes: Option<u64>) -> FlushJob {
    let mut engine = Engine::new(EngineOptions::default(), 0);
    engine.write([(
        [b"12345678", key].concat().into(),
        bytes.map(|it| Bytes::from(vec![0; it as usize])),
    )]);
    engine.freeze().expect("there is something to flush")
}

/// Deletes the first row as a node does.
fn delete_old(bench: &mut Bench, tables: &ModelTables) {
    bench.helpers().flush(memtable(b"old", None));
    flushed(bench);
    bench.helpers().retain(Retention::since(tables.generation(), Default::default()));
}

/// Takes reports in until a flush is told.
fn flushed(bench: &mut Bench) {
    loop {
        let report = bench.report().expect("the flush is told");
        if let Ok(Some(Input::Flushed { .. })) = bench.helpers().reported(report) {
            return;
        }
    }
}

fn until_room(bench: &mut Bench, room: Room) {
    while bench.helpers().room() != room {
        let report = bench.report().unwrap_or_else(|| panic!("nobody says that it is {room:?}"));
        bench.helpers().reported(report).unwrap();
    }
}

#[test]
fn a_memtable_that_does_not_fit_is_written_into_the_reserve_and_merging_brings_it_back() {
    let (mut bench, tables) = bench();
    bench.helpers().flush(memtable(b"new", Some(ROW)));
    flushed(&mut bench);
    until_room(&mut bench, Room::Reserve);
    assert_eq!(tables.stats().rows, 2);
    // Not until all of it is there again are clients told to go on.
    delete_old(&mut bench, &tables);
    until_room(&mut bench, Room::Ample);
    assert_eq!(tables.stats().rows, 1);
    bench.end();
}

/// The log is full to the end of its own reserve, and the flush that would free it may not go before
/// what waits there: the log is lent a segment, the flush the rest, and both go on unaided.
#[test]
fn a_flush_behind_a_blocked_log_gets_through_and_frees_it() {
    let (mut bench, tables) = bench();
    bench.blocked();
    let last = bench.ticket;
    bench.helpers().flush(memtable(b"new", Some(ROW)));
    assert_eq!(bench.helpers().waiting.len(), 1, "it waits for the log");
    bench.durable(last);
    flushed(&mut bench);
    // As the node does it: what the table holds may leave the log, and the table may be merged.
    let start = LogStart { index: Index(last), term: Term(1), ..LogStart::default() };
    bench.give(Record::LogStart { shard: ShardId(1), start });
    delete_old(&mut bench, &tables);
    until_room(&mut bench, Room::Ample);
    bench.end();
}
