//! Large transactions beside other commits.

use crate::clock::{database, run, run_seed, sleep, slow_world, world};
use crate::transactions::{MINUTE, all, b, get, metric, stored};
use futures_util::FutureExt;
use handle::Task;
use handle::db::{Bucket, Database, Memory, Range};
use handle::peers::{Network, Node, Peers};
use sim::process::{Fault, Process};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use underpin_sql_store::Isolation::{ReadCommitted, RepeatableRead};
use underpin_sql_store::{Committed, Error, KeyRange, Mode, Options, Session, Store, View, Wait};

const ROWS: usize = 400;
const ELECTIONS: Bucket = Bucket::system("_elections");

fn options() -> Options {
    Options { small_bytes: 1_000, step_bytes: 1_000, step_rows: 8, ..Options::default() }
}

/// Each request takes a few milliseconds.
fn slow_database() -> Database {
    Database::new(world(), Arc::new(Memory::new(slow_world())))
}

async fn open(options: Options) -> Store {
    let store = Store::new(slow_database(), None, options, &Default::default());
    start_applier(&store).await;
    store
}

/// A store has no applier until its second small commit.
async fn start_applier(store: &Store) {
    for _ in 0..2 {
        let txn = store.begin(RepeatableRead);
        txn.delete(b("small/0000")).unwrap();
        txn.commit().await.unwrap();
    }
}

/// Commits rows in the background, with the value as their event.
fn write(session: &Session, table: &str, rows: usize, value: &str) -> Task<Committed> {
    let txn = session.begin(RepeatableRead);
    (0..rows).for_each(|row| txn.put(b(format!("{table}/{row:04}")), b(value)).unwrap());
    txn.append_event(b(value)).unwrap();
    database().spawn(async move { txn.commit().await.unwrap() })
}

/// Waits until the steps of a second version of the table `t` have begun.
async fn until_applying(store: &Store) {
    while stored(store.database(), "v").await == 0 {}
}

#[test]
fn small_and_medium_commits_pass_a_large_one_and_come_first_in_the_feed() {
    run(async {
        let store = open(options()).await;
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
        assert_eq!(stored(store.database(), "gsuv").await, 0);
    });
}

#[test]
fn every_snapshot_finds_its_rows_behind_large_and_small_commits() {
    run(async {
        // The small tail makes the applier pass the snapshots, with undo keys.
        let options = Options { step_rows: 50, tail_bytes: 2_000, cache_bytes: 0, ..options() };
        let (store, mut rows, mut readers) = (open(options).await, BTreeMap::new(), Vec::new());
        let draw = |below: usize| store.database().random() as usize % below;
        for round in 0..30 {
            let (txn, reader) = (store.begin(RepeatableRead), store.begin(RepeatableRead));
            // Some large commits have most rows, and some have one in ten.
            for _ in 0..[5, 40, 600][draw(3)] {
                let (key, value) = (b(format!("t/{:04}", draw(ROWS))), b(round.to_string()));
                match draw(4) {
                    0 => _ = (rows.remove(&key), txn.delete(key).unwrap()),
                    _ => {
                        _ = (rows.insert(key.clone(), value.clone()), txn.put(key, value).unwrap())
                    }
                }
            }
            txn.commit().await.unwrap();
            reader.snapshot().await.unwrap();
            readers.push((reader, rows.clone()));
        }
        let (keys, blocks) =
            (stored(store.database(), "u").await, stored(store.database(), "v").await);
        assert!(keys > 0 && blocks > 0, "{keys} undo keys and {blocks} blocks");
        for (reader, rows) in readers {
            let keys = Vec::from_iter((0..50).map(|_| b(format!("t/{:04}", draw(ROWS)))));
            let expected = Vec::from_iter(keys.iter().map(|key| rows.get(key).cloned()));
            assert_eq!(reader.get_many(&keys, View::Snapshot).await, Ok(expected));
            assert_eq!(all(&reader).await, Vec::from_iter(rows));
        }
        sleep(2 * MINUTE).await;
        assert_eq!(stored(store.database(), "dgsuv").await, rows.len(), "garbage is left");
    });
}

#[test]
fn rows_that_nobody_reads_take_no_locks_and_keep_no_versions() {
    run(async {
        let store = open(options()).await;
        write(&store.session(), "t", ROWS, "old").await;
        let (txn, other) = (store.begin(RepeatableRead), store.begin(RepeatableRead));
        other.lock(&[b("t/0007")], Mode::Shared, Wait::No).await.unwrap();
        txn.fill_unread(KeyRange::of_prefix(b"t/"));
        (0..ROWS).for_each(|row| txn.put(b(format!("t/{row:04}")), b("new")).unwrap());
        txn.commit().await.unwrap();
        assert_eq!(stored(store.database(), "uv").await, 0);
        let rows = all(&store.begin(RepeatableRead)).await;
        assert!(rows.len() == ROWS && rows.iter().all(|(_, value)| value == "new"));
    });
}

/// The manager pauses at each point of a load, and goes on after its successor has finished that and
/// the rows have been deleted again.
#[test]
fn a_late_step_brings_no_deleted_row_back() {
    let mut paused_in_steps = 0;
    for point in 0.. {
        let (has_paused, was_writing) = run_seed(0, async move {
            let options = Options { step_rows: 20, ..options() };
            let (_network, nodes) = start_nodes(options).await;
            let [(_, manager, _), (store, ..), _] = &nodes[..] else { panic!("not three nodes") };
            let txn = store.begin(RepeatableRead);
            (0..40).for_each(|row| txn.put(b(format!("t/{row:04}")), b("row")).unwrap());
            manager.plan(point, Fault::Pause(2 * MINUTE));
            let commit = store.database().spawn(async move { txn.commit().await });
            sleep(Duration::from_millis(300)).await;
            let was_writing = (1..40).contains(&stored(store.database(), "d").await);
            let has_paused = !manager.spare();
            let _ = commit.await;
            let txn = store.begin(RepeatableRead);
            (0..40).for_each(|row| txn.delete(b(format!("t/{row:04}"))).unwrap());
            txn.commit().await.unwrap();
            sleep(6 * MINUTE).await;
            assert_eq!(all(&store.begin(RepeatableRead)).await, [], "after a pause at {point}");
            (has_paused, was_writing)
        });
        paused_in_steps += u32::from(has_paused && was_writing);
        if !has_paused || (paused_in_steps > 0 && !was_writing) {
            break;
        }
    }
    assert!(paused_in_steps >= 3, "{paused_in_steps} pauses between two steps");
}

#[test]
fn commits_wait_when_the_timestamps_before_a_large_one_are_used_up() {
    run(async {
        let store = open(Options { timestamps_ahead: 0, ..options() }).await;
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
        let store = open(options()).await;
        let session = store.session();
        write(&session, "t", ROWS, "old").await;
        let large = write(&session, "t", ROWS, "new");
        until_applying(&store).await;
        let later = write(&session, "t", 1, "later").await;
        assert!(large.await.timestamp < later.timestamp);
        assert_eq!(get(&store.begin(RepeatableRead), "t/0000").await, Some(b("later")));
    });
}

/// Three nodes with their processes and ids. The first has the manager.
async fn start_nodes(options: Options) -> (Network, Vec<(Store, Process, u64)>) {
    let (memory, network) = (Arc::new(Memory::new(slow_world())), Network::default());
    let mut nodes = Vec::from_iter((1..=3).map(|id| {
        let process = Process::new(world());
        let db = Database::new(Arc::new(process.clone()), memory.clone());
        let transport = network.join(Node { id, alive: true, ..Node::default() }, &db);
        let peers = Some(Peers::new(transport, "sql"));
        (Store::new(db, peers, options.clone(), &Default::default()), process, id)
    }));
    start_applier(&nodes[0].0).await;
    nodes.sort_by_key(|(store, ..)| !store.is_manager());
    (network, nodes)
}

/// Kills a node while a large transaction is written, and returns a store that is left.
async fn kill_during_commit(options: Options, writer: usize, victim: usize) -> (Network, Store) {
    let (network, nodes) = start_nodes(options).await;
    write(&nodes[0].0.session(), "t", 20 * ROWS, "old").await;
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

#[test]
fn an_old_snapshot_reads_each_block_of_replaced_rows_once() {
    run(async {
        let (options, registry) =
            (Options { small_bytes: 8_000, step_bytes: 8_000, ..options() }, Default::default());
        let store = Store::new(database(), None, Options { step_rows: 100, ..options }, &registry);
        start_applier(&store).await;
        write(&store.session(), "t", ROWS, "old").await;
        let reader = store.begin(RepeatableRead);
        reader.snapshot().await.unwrap();
        for _ in 0..3 {
            write(&store.session(), "t", ROWS, "new").await;
        }
        for first in 0..10 {
            let keys = Vec::from_iter((first..ROWS).step_by(10).map(|it| b(format!("t/{it:04}"))));
            let values = reader.get_many(&keys, View::Snapshot).await.unwrap();
            assert_eq!(values, vec![Some(b("old")); keys.len()]);
        }
        let blocks = stored(store.database(), "v").await as u64;
        assert_eq!((metric(&registry, "undo_blocks_read"), blocks > 30), (blocks, true));
    });
}
