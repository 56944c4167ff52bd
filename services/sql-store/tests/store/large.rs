//! Large transactions beside other commits.

use crate::clock::{database, run, sleep, slow_world, world};
use crate::process::Process;
use crate::transactions::{MINUTE, all, b, get, stored};
use futures_util::FutureExt;
use handle::Task;
use handle::db::{Bucket, Database, Memory, Range};
use handle::peers::{Network, Node, Peers};
use std::sync::Arc;
use std::time::Duration;
use underpin_sql_store::Isolation::{ReadCommitted, RepeatableRead};
use underpin_sql_store::{Committed, Error, Mode, Options, Session, Store, View, Wait};

const ROWS: usize = 400;
const ELECTIONS: Bucket = Bucket::system("_elections");

fn options() -> Options {
    Options { step_bytes: 1_000, ..Options::default() }
}

/// Each request takes a few milliseconds.
fn slow_database() -> Database {
    Database::new(world(), Arc::new(Memory::new(slow_world())))
}

fn open(options: Options) -> Store {
    Store::new(slow_database(), None, options, &Default::default())
}

/// Commits rows in the background, with the value as their event.
fn write(session: &Session, table: &str, rows: usize, value: &str) -> Task<Committed> {
    let txn = session.begin(RepeatableRead);
    (0..rows).for_each(|row| txn.put(b(format!("{table}/{row:04}")), b(value)).unwrap());
    txn.append_event(b(value)).unwrap();
    database().spawn(async move { txn.commit().await.unwrap() })
}

/// Waits until the first row of a second version of the table `t` has been written.
async fn until_applying(store: &Store) {
    while stored(store.database(), "u").await == 0 {}
}

#[test]
fn small_and_medium_commits_pass_a_large_one_and_come_first_in_the_feed() {
    run(async {
        let store = open(options());
        write(&store.session(), "t", ROWS, "old").await;
        let mut large = write(&store.session(), "t", ROWS, "new");
        until_applying(&store).await;
        for _ in 0..5 {
            write(&store.session(), "small", 1, "small").await;
        }
        write(&store.session(), "medium", 20, "medium").await;

        let reader = store.begin(RepeatableRead);
        for view in [View::Snapshot, View::Newest] {
            assert_eq!(reader.get(b"t/0000", view).await, Ok(Some(b("old"))));
        }
        assert!(!reader.has_read_past_snapshot() && (&mut large).now_or_never().is_none());
        assert_eq!(large.await.feed_sequence, Some(8));
        assert_eq!(get(&reader, "t/0399").await, Some(b("old")));
        assert_eq!(reader.get(b"t/0000", View::Newest).await, Ok(Some(b("new"))));
        assert_eq!(get(&store.begin(RepeatableRead), "t/0000").await, Some(b("new")));

        let mut events = Vec::new();
        while events.len() < 8 {
            let entries = store.read_feed(events.len() as u64 + 1, Duration::ZERO).await.unwrap();
            events.extend(entries.into_iter().map(|entry| entry.events));
        }
        assert_eq!(events.concat(), format!("old{}mediumnew", "small".repeat(5)).as_bytes());
        drop(reader);
        sleep(2 * MINUTE).await;
        assert_eq!(stored(store.database(), "gsu").await, 0);
    });
}

#[test]
fn a_step_writes_a_bounded_number_of_rows_however_many_its_chunk_has() {
    run(async {
        let store = open(Options { step_bytes: 20_000, step_rows: 7, ..Options::default() });
        write(&store.session(), "t", ROWS, "old").await;
        write(&store.session(), "t", ROWS, "new").await;
        // Each step that replaces rows leaves a record.
        let records = stored(store.database(), "g").await;
        assert!(records >= ROWS / 7, "{records} records");
        assert_eq!(stored(store.database(), "u").await, ROWS);
        let rows = all(&store.begin(RepeatableRead)).await;
        assert!(rows.len() == ROWS && rows.iter().all(|(_, value)| value == "new"));
    });
}

#[test]
fn commits_wait_when_the_timestamps_before_a_large_one_are_used_up() {
    run(async {
        let store = open(Options { timestamps_ahead: 0, ..options() });
        // Its steps must outlast 64 small commits.
        write(&store.session(), "t", 3 * ROWS, "old").await;
        let large = write(&store.session(), "t", 3 * ROWS, "new");
        until_applying(&store).await;
        let mut timestamps = Vec::new();
        for _ in 0..70 {
            timestamps.push(write(&store.session(), "small", 1, "small").await.timestamp);
            let rows = all(&store.begin(ReadCommitted)).await;
            assert!(rows[1..].iter().all(|(_, value)| *value == rows[1].1));
        }
        let large = large.await.timestamp;
        assert!(
            timestamps.contains(&(large - 1)) && !timestamps.contains(&large),
            "{timestamps:?}"
        );
    });
}

#[test]
fn a_session_that_does_not_await_its_large_commit_still_writes_after_it() {
    run(async {
        let store = open(options());
        let session = store.session();
        write(&session, "t", ROWS, "old").await;
        let large = write(&session, "t", ROWS, "new");
        until_applying(&store).await;
        let later = write(&session, "t", 1, "later").await;
        assert!(large.await.timestamp < later.timestamp);
        assert_eq!(get(&store.begin(RepeatableRead), "t/0000").await, Some(b("later")));
    });
}

/// Kills a node while a large transaction is written, and returns a store that is left. Node 0 has
/// the manager.
async fn kill_during_commit(options: Options, writer: usize, victim: usize) -> (Network, Store) {
    let (memory, network) = (Arc::new(Memory::new(slow_world())), Network::default());
    let mut nodes = Vec::from_iter((1..=3).map(|id| {
        let process = Process::new(world());
        let db = Database::new(Arc::new(process.clone()), memory.clone());
        let transport = network.join(Node { id, alive: true, ..Node::default() }, &db);
        let peers = Some(Peers::new(transport, "sql"));
        (Store::new(db, peers, options.clone(), &Default::default()), process, id)
    }));
    write(&nodes[0].0.session(), "t", 20 * ROWS, "old").await;
    write(&nodes[0].0.session(), "small", 1, "small").await;
    nodes.sort_by_key(|(store, ..)| !store.is_manager());
    let session = nodes[writer].0.session();
    let mutex = session.lock_name(b"mutex", Mode::Exclusive, Wait::No).await.unwrap();
    let txn = session.begin(RepeatableRead);
    txn.lock_name(b"t", Mode::Shared, Wait::No).await.unwrap();
    (0..20 * ROWS).for_each(|row| txn.put(b(format!("t/{row:04}")), b("new")).unwrap());
    nodes[writer].0.database().spawn(async move {
        txn.commit().await.unwrap();
        mutex.release().await;
    });
    until_applying(&nodes[2].0).await;
    nodes[victim].1.kill();
    network.remove(nodes[victim].2);
    let left = nodes[2].0.clone();
    database().spawn(async move {
        sleep(60 * MINUTE).await;
        drop(nodes);
    });
    (network, left)
}

async fn records_of_locks(store: &Store) -> Vec<bytes::Bytes> {
    let found =
        store.database().range(&ELECTIONS, &Range::prefix("local/sql/large/")).await.unwrap();
    found.into_iter().map(|(key, _)| key).collect()
}

#[test]
fn a_new_manager_serves_others_while_an_inherited_commit_keeps_its_locks() {
    inherit_commit(if crate::is_zoo() { 4 } else { 1 });
}

#[test]
#[ignore = "deep tier"]
fn deep_a_new_manager_serves_others_while_an_inherited_commit_keeps_its_locks() {
    inherit_commit(4);
}

fn inherit_commit(cases: usize) {
    for (writer, spills) in [(0, false), (0, true), (1, false), (1, true)].into_iter().take(cases) {
        run(async move {
            let spill_directory = spills.then(std::env::temp_dir);
            let options =
                Options { spill_directory, key_lock_bytes: 10_000, step_rows: 1, ..options() };
            let (_network, store) = kill_during_commit(options, writer, 0).await;
            write(&store.session(), "small", 1, "passes").await;

            let (txn, rows) = (store.begin(RepeatableRead), [b("t/0000"), b("t/7999")]);
            assert_eq!(txn.get_many(&rows, View::Snapshot).await, Ok(vec![Some(b("old")); 2]));
            for row in rows.chunks(1) {
                assert_eq!(txn.lock(row, Mode::Shared, Wait::No).await, Err(Error::WouldWait));
            }
            assert_eq!(txn.lock_name(b"t", Mode::Exclusive, Wait::No).await, Err(Error::WouldWait));
            txn.lock(&rows, Mode::Shared, Wait::For(30 * MINUTE)).await.unwrap();
            assert_eq!(txn.get_many(&rows, View::Newest).await, Ok(vec![Some(b("new")); 2]));
            txn.rollback().await;
            sleep(MINUTE).await;
            assert!(records_of_locks(&store).await.is_empty());
        });
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_the_next_holder_of_a_dead_sessions_lock_sees_its_commit() {
    for node in [0, 1] {
        run(async move {
            // The commit outlasts the locks of a silent node.
            let client_timeout = Duration::from_secs(2);
            let options = Options { step_rows: 1, client_timeout, ..options() };
            let (_network, store) = kill_during_commit(options, node, node).await;
            let (session, began) = (store.session(), store.database().now());
            session.lock_name(b"mutex", Mode::Exclusive, Wait::For(30 * MINUTE)).await.unwrap();
            assert_eq!(get(&session.begin(RepeatableRead), "t/0000").await, Some(b("new")));
            assert!(store.database().now() - began > 2 * client_timeout);
        });
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_new_manager_first_finishes_a_commit_whose_locks_are_not_stored() {
    run(async {
        let options = Options { call_timeout: 30 * MINUTE, ..options() };
        let (_network, store) = kill_during_commit(options, 0, 0).await;
        let [record] = &records_of_locks(&store).await[..] else { panic!("not one record") };
        store.database().delete(&ELECTIONS, record).await.unwrap();
        assert_eq!(get(&store.begin(RepeatableRead), "t/7999").await, Some(b("new")));
    });
}
