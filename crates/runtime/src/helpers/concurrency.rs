//! Flushes, compactions and reads on their real threads, with tables that wait when the test says so.

use super::tests::Bench;
use super::*;
use base::{Bytes, Key, KeyRange};
use node::Fetched;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use storage::disk::SimDisk;
use storage::engine::{Engine, EngineOptions};
use storage::tables::{
    Compacted, Direction, ModelTables, Reserved, Run, TablesError, TablesStats, Visitor,
};

const PATIENCE: Duration = Duration::from_secs(60);
const KEY: Bytes = Bytes::from_static(b"12345678key");

/// How a call that waits is to end.
enum Release {
    /// A compaction says whether there is more to do.
    Return {
        more: bool,
    },
    Panic,
}

/// Tables whose compactions and range reads wait until the test releases them.
struct Gated {
    rows: ModelTables,
    fresh_runs: AtomicUsize,
    entered: mpsc::Sender<&'static str>,
    releases: Mutex<mpsc::Receiver<Release>>,
    /// The calls that have changed the tables, in order.
    finished: Mutex<Vec<&'static str>>,
}

impl Gated {
    fn wait(&self, call: &'static str) -> bool {
        self.entered.send(call).unwrap();
        let release = self.releases.lock().unwrap().recv_timeout(PATIENCE);
        match release.expect("the test releases every call") {
            Release::Return { more } => more,
            Release::Panic => panic!("a broken table"),
        }
    }
}

impl Tables for Gated {
    fn ingest(&self, run: Run<'_, '_>) -> Result<u64, TablesError> {
        self.finished.lock().unwrap().push("flush");
        self.rows.ingest(run)
    }

    fn get(&self, keys: &[Key], generation: u64) -> Result<Vec<Option<Bytes>>, TablesError> {
        self.rows.get(keys, generation)
    }

    fn scan(
        &self,
        range: &KeyRange,
        direction: Direction,
        generation: u64,
        visit: Visitor<'_>,
    ) -> Result<(), TablesError> {
        self.wait("range");
        self.rows.scan(range, direction, generation, visit)
    }

    fn compact(&self, _: u64, _: &BTreeSet<u64>) -> Result<Compacted, TablesError> {
        let more = self.wait("compact");
        self.finished.lock().unwrap().push("compact");
        Ok(Compacted { more, gone: BTreeSet::new() })
    }

    fn lend(&self, _: u64) -> Result<u64, TablesError> {
        Ok(0)
    }

    fn tend(&self) -> Result<Reserved, TablesError> {
        Ok(Reserved::Whole)
    }

    fn generation(&self) -> u64 {
        self.rows.generation()
    }

    fn stats(&self) -> TablesStats {
        let fresh_runs = self.fresh_runs.load(Ordering::Relaxed);
        if fresh_runs >= upkeep::FRESH_RUNS_MAX {
            self.entered.send("stats").unwrap();
        }
        TablesStats { fresh_runs, ..self.rows.stats() }
    }
}

struct Fixture {
    bench: Bench,
    tables: Arc<Gated>,
    entered: mpsc::Receiver<&'static str>,
    release: mpsc::Sender<Release>,
}

impl Fixture {
    fn new() -> Fixture {
        let ((entered_in, entered), (release, releases)) = (mpsc::channel(), mpsc::channel());
        let tables = Arc::new(Gated {
            rows: ModelTables::new(),
            fresh_runs: AtomicUsize::new(0),
            entered: entered_in,
            releases: Mutex::new(releases),
            finished: Mutex::default(),
        });
        Fixture { bench: Bench::with(SimDisk::new(), tables.clone()), tables, entered, release }
    }

    fn with_running_compaction() -> Fixture {
        let mut fixture = Fixture::new();
        fixture.bench.helpers().compact(0, Vec::new());
        fixture.expect_call("compact");
        fixture
    }

    fn expect_call(&self, call: &str) {
        assert_eq!(self.entered.recv_timeout(PATIENCE), Ok(call));
    }

    fn release(&self, more: bool) {
        self.release.send(Release::Return { more }).unwrap();
    }

    fn flush(&mut self) {
        let mut engine = Engine::new(EngineOptions::default(), 0);
        engine.write([(KEY, Some(Bytes::from_static(b"value")))]);
        self.bench.helpers().flush(engine.freeze().expect("there is a row"));
    }

    /// The next input for the node, or the reason for which it must stop.
    fn input(&mut self) -> Result<Input, String> {
        loop {
            let report = self.bench.report().expect("a helper thread reports");
            if let Some(input) = self.bench.helpers().reported(report)? {
                return Ok(input);
            }
        }
    }
}

#[test]
fn a_flush_does_not_wait_for_a_compaction() {
    let mut fixture = Fixture::with_running_compaction();
    fixture.flush();
    assert!(matches!(fixture.input(), Ok(Input::Flushed { .. })));
    fixture.release(false);
    fixture.bench.end();
    assert_eq!(*fixture.tables.finished.lock().unwrap(), ["flush", "compact"]);
}

#[test]
fn a_flush_waits_for_the_compaction_when_too_many_runs_are_uncompacted() {
    let mut fixture = Fixture::with_running_compaction();
    fixture.tables.fresh_runs.store(upkeep::FRESH_RUNS_MAX, Ordering::Relaxed);
    fixture.flush();
    fixture.expect_call("stats");
    fixture.release(false);
    assert!(matches!(fixture.input(), Ok(Input::Flushed { .. })));
    assert_eq!(*fixture.tables.finished.lock().unwrap(), ["compact", "flush"]);
    fixture.bench.end();
}

#[test]
fn the_end_of_a_compaction_starts_the_next_one_without_a_new_job() {
    let fixture = Fixture::with_running_compaction();
    for more in [true, true] {
        fixture.release(more);
        fixture.expect_call("compact");
    }
    fixture.release(false);
    fixture.bench.end();
    assert_eq!(*fixture.tables.finished.lock().unwrap(), ["compact"; 3]);
}

#[test]
fn a_panic_in_a_compaction_stops_the_node() {
    let mut fixture = Fixture::with_running_compaction();
    fixture.release.send(Release::Panic).unwrap();
    let fatal = fixture.input().unwrap_err();
    assert!(fatal.contains("a broken table"), "{fatal}");
    fixture.bench.end();
}

#[test]
fn keys_are_read_while_another_thread_of_the_pool_waits_for_the_disk() {
    let mut fixture = Fixture::new();
    fixture.flush();
    let Ok(Input::Flushed { generation, .. }) = fixture.input() else { panic!("no flush") };
    let range = Fetch::Range { generation, range: KeyRange::all(), rows_max: 9, bytes_max: 999 };
    fixture.bench.helpers().fetch(FetchId(1), range);
    fixture.expect_call("range");
    fixture.bench.helpers().fetch(FetchId(2), Fetch::Keys { generation, keys: vec![KEY] });
    let Ok(Input::Fetched(FetchId(2), Fetched::Keys(values))) = fixture.input() else {
        panic!("the keys were not read first");
    };
    assert_eq!(values, [Some(Bytes::from_static(b"value"))]);
    fixture.release(false);
    let Ok(Input::Fetched(FetchId(1), Fetched::Range(storage::tables::RangeSlice { rows, .. }))) =
        fixture.input()
    else {
        panic!("the range was not read");
    };
    assert_eq!(rows.len(), 1);
    fixture.bench.end();
}
