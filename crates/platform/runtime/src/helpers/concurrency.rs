//! Flushes, compactions and reads on their real threads, with tables that wait when the test says so.

use super::tests::Bench;
use super::*;
use base::{Bytes, KeyRange};
use node::Fetched;
use std::sync::Mutex;
use storage::disk::SimDisk;
use storage::engine::{Engine, EngineOptions};
use storage::tables::{Direction, Job, ModelTables, Run, Store, TablesError, Visitor};

const PATIENCE: Duration = Duration::from_secs(60);
const KEY: Bytes = Bytes::from_static(b"12345678key");

/// How a call that waits is to end.
enum Release {
    Return,
    Panic,
}

/// Tables whose compactions and range reads wait until the test releases them.
struct Gated {
    rows: ModelTables,
    entered: mpsc::Sender<&'static str>,
    releases: Mutex<mpsc::Receiver<Release>>,
    /// The calls that have changed the tables, in order.
    finished: Mutex<Vec<&'static str>>,
}

impl Gated {
    fn wait(&self, call: &'static str) {
        self.entered.send(call).unwrap();
        let release = self.releases.lock().unwrap().recv_timeout(PATIENCE);
        match release.expect("the test releases every call") {
            Release::Return => {}
            Release::Panic => panic!("a broken table"),
        }
    }
}

impl Tables for Gated {
    fn store(&self) -> &Store {
        self.rows.store()
    }

    fn ingest(&self, run: Run<'_, '_>) -> Result<u64, TablesError> {
        self.finished.lock().unwrap().push("flush");
        self.rows.ingest(run)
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

    fn merge(&self, job: &Job) -> Result<(), TablesError> {
        self.wait("compact");
        self.finished.lock().unwrap().push("compact");
        self.rows.merge(job)
    }
}

struct Fixture {
    bench: Bench,
    tables: Arc<Gated>,
    entered: mpsc::Receiver<&'static str>,
    release: mpsc::Sender<Release>,
}

impl Fixture {
    /// With so many runs in the tables, all of the same key.
    fn with_runs(runs: usize) -> Fixture {
        let (rows, key, value) = (ModelTables::new(), KEY, Bytes::new());
        for _ in 0..runs {
            rows.ingest(&mut std::iter::once((&key, Some(&value)))).unwrap();
        }
        let ((entered_in, entered), (release, releases)) = (mpsc::channel(), mpsc::channel());
        let tables = Arc::new(Gated {
            rows,
            entered: entered_in,
            releases: Mutex::new(releases),
            finished: Mutex::default(),
        });
        Fixture { bench: Bench::with(SimDisk::new(), tables.clone()), tables, entered, release }
    }

    fn with_running_compaction() -> Fixture {
        let fixture = Fixture::with_runs(5);
        fixture.expect_call("compact");
        fixture
    }

    fn expect_call(&self, call: &str) {
        assert_eq!(self.entered.recv_timeout(PATIENCE), Ok(call));
    }

    fn release(&self) {
        self.release.send(Release::Return).unwrap();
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
            match self.bench.helpers().reported(report)? {
                None | Some(Input::Tables(_) | Input::Debt(_)) => {}
                Some(input) => return Ok(input),
            }
        }
    }
}

#[test]
fn a_flush_does_not_wait_for_a_compaction() {
    let mut fixture = Fixture::with_running_compaction();
    fixture.flush();
    assert!(matches!(fixture.input(), Ok(Input::Flushed { .. })));
    fixture.release();
    fixture.bench.end();
    assert_eq!(*fixture.tables.finished.lock().unwrap(), ["flush", "compact"]);
}

#[test]
fn compactions_run_side_by_side_and_the_end_of_one_starts_the_next() {
    // One compaction takes at most fifteen runs.
    let fixture = Fixture::with_runs(35);
    (0..2).for_each(|_| fixture.expect_call("compact"));
    fixture.release();
    fixture.expect_call("compact");
    // The last ones merge what these have left.
    (0..8).for_each(|_| fixture.release());
    fixture.bench.end();
    assert!(fixture.tables.finished.lock().unwrap().len() >= 3);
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
    let mut fixture = Fixture::with_runs(0);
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
    fixture.release();
    let Ok(Input::Fetched(FetchId(1), Fetched::Range(storage::tables::RangeSlice { rows, .. }))) =
        fixture.input()
    else {
        panic!("the range was not read");
    };
    assert_eq!(rows.len(), 1);
    fixture.bench.end();
}
