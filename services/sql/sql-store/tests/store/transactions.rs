//! The store's behavior on a database in memory, in virtual time.

use crate::clock::{database, run, sleep, world};
use bytes::Bytes;
use futures_util::FutureExt;
use handle::db::{Bucket, Database, Memory, Range};
use handle::peers::{Network, Node, Peers};
use kit::metrics::Registry;
use sim::process::Process;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use underpin_sql_store::Direction::{Backward, Forward};
use underpin_sql_store::Isolation::{ReadCommitted, RepeatableRead, Serializable};
use underpin_sql_store::Mode::{Exclusive, Shared};
use underpin_sql_store::{Error, KeyRange, Locked, Options, Store, Transaction, View, Wait};
use underpin_sql_store::{Lock, LockObject};

const BUCKET: Bucket = Bucket::system("_sql");
pub const LONG: Wait = Wait::For(Duration::from_secs(500));
pub const MINUTE: Duration = Duration::from_secs(60);

pub fn b(text: impl Into<String>) -> Bytes {
    text.into().into()
}

fn local() -> Store {
    Store::local(database())
}

/// Three nodes, of which the first is the manager.
pub async fn cluster(options: Options) -> (Network, [Store; 3]) {
    let (network, stores, _) = processes(options).await;
    (network, stores)
}

/// The same with the processes in which their tasks run.
pub async fn processes(options: Options) -> (Network, [Store; 3], [Process; 3]) {
    let (memory, network) = (Arc::new(Memory::new(world())), Network::default());
    let processes = [(); 3].map(|()| Process::new(world()));
    let stores = [1, 2, 3].map(|id| {
        let db = Database::new(Arc::new(processes[id as usize - 1].clone()), memory.clone());
        let transport = network.join(Node { id, alive: true, ..Node::default() }, &db);
        let peers = Some(Peers::new(transport, "sql"));
        Store::new(db, peers, options.clone(), &Default::default())
    });
    stores[0].begin(RepeatableRead).snapshot().await.unwrap();
    (network, stores, processes)
}

pub async fn set(store: &Store, key: &str, value: Option<&str>) {
    let txn = store.begin(RepeatableRead);
    value.map_or_else(|| txn.delete(b(key)), |value| txn.put(b(key), b(value))).unwrap();
    txn.commit().await.unwrap();
}

pub async fn get(txn: &Transaction, key: &str) -> Option<Bytes> {
    txn.get(key.as_bytes(), View::Snapshot).await.unwrap()
}

pub async fn all(txn: &Transaction) -> Vec<(Bytes, Bytes)> {
    txn.scan(KeyRange::all(), Forward, View::Snapshot).collect().await.unwrap()
}

/// How many stored keys begin with one of these bytes, apart from the applier's fences.
pub async fn stored(db: &Database, kinds: &str) -> usize {
    let all = db.range(&BUCKET, &Range::prefix("")).await.unwrap();
    let is_fence = |key: &[u8], value: &[u8]| key[0] == b'd' && value == [1, 0, 0, 0];
    all.iter().filter(|(key, it)| kinds.as_bytes().contains(&key[0]) && !is_fence(key, it)).count()
}

/// The value of the first metric whose line contains `part`.
pub fn metric(registry: &Registry, part: &str) -> u64 {
    let text = registry.text(1);
    let line = text.lines().find(|line| !line.starts_with('#') && line.contains(part));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap()
}

#[test]
fn a_snapshot_is_taken_at_the_first_read_and_a_locking_read_sees_past_it() {
    run(async {
        let store = local();
        let (repeatable, committed) = (store.begin(RepeatableRead), store.begin(ReadCommitted));
        set(&store, "n", Some("1")).await;
        assert_eq!(
            [get(&repeatable, "n").await, get(&committed, "n").await],
            [Some(b("1")), Some(b("1"))]
        );
        set(&store, "n", Some("2")).await;
        assert_eq!(get(&committed, "n").await, Some(b("1")));
        for txn in [&repeatable, &committed] {
            txn.begin_statement();
        }
        assert_eq!(
            [get(&repeatable, "n").await, get(&committed, "n").await],
            [Some(b("1")), Some(b("2"))]
        );
        let newest = repeatable.lock_and_get(&[b("n")], Exclusive, LONG).await.unwrap();
        assert_eq!(newest, [Locked::Value(Some(b("2")))]);
    });
}

#[test]
fn deferred_locks_cost_no_call_and_abort_their_transaction_instead_of_waiting() {
    run(async {
        let metrics = Registry::default();
        let store = Store::new(database(), None, Options::default(), &metrics);
        let update = async |catalog_version| {
            let txn = store.begin(RepeatableRead);
            txn.defer_locks(&[b"table"], catalog_version)?;
            txn.lock_and_get(&[b("row")], Exclusive, LONG).await?;
            txn.lock_for_write(&[b("entry")], LONG).await?;
            ["row", "entry"].into_iter().try_for_each(|key| txn.put(b(key), b("new")))?;
            txn.commit().await
        };
        update(0).await.unwrap();
        assert_eq!(metric(&metrics, "underpin_sql_manager_calls_total"), 2);

        let (definition, gap) = (store.begin(RepeatableRead), store.begin(RepeatableRead));
        definition.lock_name(b"table", Exclusive, LONG).await.unwrap();
        assert!(matches!(update(0).await, Err(Error::Aborted(_))));
        definition.change_catalog();
        let version = definition.commit().await.unwrap().timestamp;
        assert!(matches!(update(0).await, Err(Error::Aborted(_))));
        gap.lock_range(KeyRange::of_prefix(b"e"), Shared, LONG).await.unwrap();
        assert!(matches!(update(version).await, Err(Error::Aborted(_))));
        gap.rollback().await;
        assert_eq!(update(version).await.unwrap().timestamp, version + 1);
    });
}

#[test]
fn a_statement_that_locks_and_reads_makes_one_call_and_sees_every_earlier_commit() {
    run(async {
        let metrics = Registry::default();
        let store = Store::new(database(), None, Options::default(), &metrics);
        let calls = || metric(&metrics, "underpin_sql_manager_calls_total");
        let select = async |txn: &Transaction, value: &str| {
            set(&store, "k", Some(value)).await;
            let before = calls();
            txn.begin_statement();
            txn.lock_name(b"table", Shared, LONG).await.unwrap();
            let found = get(txn, "k").await;
            txn.check_locks().await.unwrap();
            (found, calls() - before)
        };
        let (repeatable, committed) = (store.begin(RepeatableRead), store.begin(ReadCommitted));
        assert_eq!(select(&repeatable, "1").await, (Some(b("1")), 1));
        assert_eq!(select(&repeatable, "2").await, (Some(b("1")), 0));
        assert_eq!(select(&committed, "3").await, (Some(b("3")), 1));
        assert_eq!(select(&committed, "4").await, (Some(b("4")), 1));

        // The answer to an earlier statement is too old.
        for has_failed in [false, true] {
            let txn = store.begin(RepeatableRead);
            let savepoint = txn.begin_statement();
            txn.lock_name(b"table", Shared, LONG).await.unwrap();
            match has_failed {
                true => txn.rollback_to(savepoint),
                false => txn.check_locks().await.unwrap(),
            }
            set(&store, "k", Some(&has_failed.to_string())).await;
            assert_eq!(get(&txn, "k").await, Some(b(has_failed.to_string())));
        }
    });
}

#[test]
fn random_reads_writes_and_savepoints_agree_with_a_map() {
    [2_000, 64 << 20].into_iter().for_each(compare_with_a_map);
}

fn compare_with_a_map(tail_bytes: usize) {
    run(async move {
        let options = Options { tail_bytes, ..Options::default() };
        let store = Store::new(database(), None, options, &Default::default());
        let draw = |below: u64| store.database().random() % below;
        let (mut committed, mut readers) = (BTreeMap::new(), Vec::new());
        for round in 0..300 {
            let (txn, mut model) = (store.begin(RepeatableRead), committed.clone());
            let mut saved = (txn.savepoint(), model.clone());
            for step in 0..draw(12) {
                let (key, value) = (b(format!("{:02}", draw(30))), b(format!("{round}.{step}")));
                match draw(8) {
                    0 => saved = (txn.savepoint(), model.clone()),
                    1 => {
                        txn.rollback_to(saved.0);
                        model = saved.1.clone();
                    }
                    2..5 => {
                        model.remove(&key);
                        txn.delete(key).unwrap();
                    }
                    _ => {
                        model.insert(key.clone(), value.clone());
                        txn.put(key, value).unwrap();
                    }
                }
            }
            let reader = store.begin(RepeatableRead);
            reader.snapshot().await.unwrap();
            readers.push((reader, committed.clone()));
            let (old, then) = readers.swap_remove(draw(readers.len() as u64) as usize);
            for (txn, model) in [(&txn, &model), (&old, &then)] {
                let end = (draw(3) > 0).then(|| b(format!("{:02}", draw(40))));
                let range = KeyRange { start: b(format!("{:02}", draw(20))), end };
                let mut expected: Vec<_> = model.clone().into_iter().collect();
                expected.retain(|(key, _)| range.contains(key));
                for direction in [Forward, Backward] {
                    let scan = txn.scan(range.clone(), direction, View::Snapshot);
                    assert_eq!(scan.expecting(draw(4) as usize).collect().await.unwrap(), expected);
                    expected.reverse();
                }
                let key = format!("{:02}", draw(30));
                assert_eq!(get(txn, &key).await.as_ref(), model.get(key.as_bytes()));
            }
            if readers.len() < 6 {
                readers.push((old, then));
            }
            txn.commit().await.unwrap();
            committed = model;
            sleep(Duration::from_secs(draw(4))).await;
        }
        drop(readers);
        sleep(MINUTE).await;
        assert_eq!(stored(store.database(), "dguv").await, committed.len(), "garbage is left");
    });
}

#[test]
fn a_scan_does_not_see_what_is_written_while_it_runs() {
    run(async {
        let txn = local().begin(RepeatableRead);
        ["a", "c"].into_iter().for_each(|key| txn.put(b(key), b("old")).unwrap());
        let mut scan = txn.scan(KeyRange::all(), Forward, View::Newest).expecting(1);
        assert_eq!(scan.next().await, Ok(Some((b("a"), b("old")))));
        ["b", "c"].into_iter().for_each(|key| txn.put(b(key), b("new")).unwrap());
        assert_eq!(scan.collect().await.unwrap(), [(b("c"), b("old"))]);
    });
}

#[test]
fn locks_time_out_skip_and_deadlock_across_nodes() {
    run(async {
        let (_network, [_, two, three]) = cluster(Options::default()).await;
        let (first, second) = (two.begin(RepeatableRead), three.begin(RepeatableRead));
        first.lock(&[b("a")], Exclusive, LONG).await.unwrap();
        assert_eq!(second.lock(&[b("a")], Shared, Wait::No).await, Err(Error::WouldWait));
        let began = two.database().now();
        assert_eq!(
            second.lock(&[b("a")], Shared, Wait::For(MINUTE)).await,
            Err(Error::LockTimeout)
        );
        assert!(two.database().now() - began >= MINUTE - Duration::from_millis(1));
        assert_eq!(
            second.lock(&[b("a"), b("b")], Exclusive, Wait::Skip).await,
            Ok(vec![false, true])
        );

        let waiting = database().spawn(async move { first.lock(&[b("b")], Shared, LONG).await });
        sleep(MINUTE).await;
        second.put(b("b"), b("never")).unwrap();
        assert_eq!(second.lock(&[b("a")], Shared, LONG).await, Err(Error::Deadlock));
        assert_eq!(second.commit().await, Err(Error::Deadlock));
        assert_eq!(waiting.await, Ok(vec![true]));
    });
}

#[test]
fn the_lock_table_shows_who_waits_for_whom() {
    run(async {
        let (_network, [one, two, three]) = cluster(Options::default()).await;
        let first = two.session().with_label(7).begin(RepeatableRead);
        let second = three.session().with_label(8).begin(RepeatableRead);
        let range = KeyRange { start: b("a"), end: Some(b("f")) };
        first.lock_range(range.clone(), Shared, LONG).await.unwrap();
        first.lock_name(b"t", Shared, LONG).await.unwrap();
        sleep(MINUTE).await;
        let waiting =
            database().spawn(async move { second.lock(&[b("c")], Exclusive, LONG).await });
        sleep(MINUTE).await;

        let list = one.locks().await.unwrap();
        let find = |label| list.holders.iter().find(|it| it.label == label).unwrap();
        let (holder, waiter, wait) = (find(7), find(8), find(8).waiting.as_ref().unwrap());
        assert_eq!((list.holders.len(), list.is_partial), (2, false));
        assert_eq!((holder.node, holder.age, &holder.waiting), (Some(2), 2 * MINUTE, &None));
        let objects = [LockObject::Name(b("t")), LockObject::Range(range)];
        assert_eq!(holder.locks, objects.map(|object| Lock { object, mode: Shared }));
        assert_eq!((waiter.node, wait.age, &wait.blockers), (Some(3), MINUTE, &vec![holder.id]));
        assert_eq!(wait.lock, Lock { object: LockObject::Key(b("c")), mode: Exclusive });
        first.rollback().await;
        waiting.await.unwrap();
    });
}

/// With lists of ranges, this would compare keys a billion times.
#[test]
fn two_transactions_take_forty_thousand_range_locks() {
    run(async {
        let store = local();
        let pair = [(); 2].map(|()| store.begin(RepeatableRead));
        for number in 0..40_000 {
            let range = KeyRange::of_prefix(format!("{number:06}/").as_bytes());
            pair[number % 2].lock_range(range, Exclusive, Wait::No).await.unwrap();
        }
        let keys = [b("034320/k"), b("034321/k"), b("034321")];
        assert_eq!(pair[0].lock(&keys, Shared, Wait::Skip).await, Ok(vec![true, false, true]));
        let list = store.locks().await.unwrap();
        assert!(list.is_partial && list.holders.iter().all(|it| it.lock_count >= 20_000));
        pair[1].rollback().await;
        pair[0].lock_range(KeyRange::all(), Exclusive, Wait::No).await.unwrap();
    });
}

#[test]
fn dropping_a_wait_or_a_transaction_frees_the_queue() {
    run(async {
        let store = local();
        let [holder, killed, reader] = [(); 3].map(|()| store.begin(RepeatableRead));
        let (keys, second) = ([b("a")], Duration::from_secs(1));
        holder.lock(&keys, Shared, LONG).await.unwrap();
        assert!(database().within(second, killed.lock(&keys, Exclusive, LONG)).await.is_none());
        reader.lock(&keys, Shared, Wait::For(second / 10)).await.unwrap();
        drop((holder, reader));
        killed.lock(&keys, Exclusive, Wait::For(second / 10)).await.unwrap();
    });
}

#[test]
fn a_serializable_scan_keeps_phantoms_out() {
    run(async {
        let store = local();
        let (reader, writer) = (store.begin(Serializable), store.begin(ReadCommitted));
        assert_eq!(all(&reader).await, []);
        writer.put(b("phantom"), b("")).unwrap();
        assert_eq!(writer.commit().await, Err(Error::LockTimeout));
        reader.commit().await.unwrap();
        set(&store, "phantom", Some("")).await;
    });
}

#[test]
fn a_metadata_lock_waits_for_other_sessions_and_reports_the_catalog() {
    run(async {
        let store = local();
        let (session, user) = (store.session().with_label(7), store.begin(RepeatableRead));
        user.lock_name(b"t", Shared, LONG).await.unwrap();
        assert_eq!(
            session.lock_name(b"t", Exclusive, Wait::No).await.err(),
            Some(Error::WouldWait)
        );
        user.rollback().await;
        let lock = session.lock_name(b"t", Exclusive, Wait::No).await.unwrap();
        assert_eq!(session.name_holder(b"t").await, Ok(Some(7)));
        let ddl = session.begin(RepeatableRead);
        ddl.lock_name(b"t", Shared, Wait::No).await.unwrap();
        ddl.require(&lock);
        ddl.change_catalog();
        let version = ddl.commit().await.unwrap().timestamp;
        lock.release().await;
        set(&store, "t", Some("a key is no name")).await;
        let user = store.begin(RepeatableRead);
        user.lock_name(b"t", Shared, Wait::No).await.unwrap();
        assert_eq!(user.catalog_version(), version);
    });
}

#[test]
fn a_commit_whose_messages_are_lost_reports_what_happened() {
    run(async {
        let (network, [one, two, _]) = cluster(Options::default()).await;
        network.set_faults(Duration::from_millis(20), 15);
        let mut acknowledged = Vec::new();
        for number in 100..300 {
            let txn = two.begin(RepeatableRead);
            txn.put(b(number.to_string()), b("")).unwrap();
            match txn.commit().await {
                Ok(_) => acknowledged.push((b(number.to_string()), b(""))),
                Err(error) => assert!(!matches!(error, Error::Unknown(_)), "{error}"),
            }
        }
        assert!((150..=200).contains(&acknowledged.len()), "{} commits", acknowledged.len());
        assert_eq!(all(&one.begin(RepeatableRead)).await, acknowledged);
    });
}

/// Whatever instant a backup shows, the cluster that is restored from it has all or nothing.
#[test]
fn every_instant_of_a_large_commit_restores_to_whole_transactions() {
    run(async {
        let options =
            Options { small_bytes: 1_500, step_bytes: 1_500, step_rows: 2, ..Options::default() };
        let open = |db| Store::new(db, None, options.clone(), &Default::default());
        let store = open(database());
        let write = |value: &str| {
            let txn = store.begin(RepeatableRead);
            (0..40).for_each(|key| txn.put(b(format!("{key:02}")), b(value)).unwrap());
            txn.append_event(b(value.repeat(100_000))).unwrap();
            database().spawn(async move { txn.commit().await.unwrap() })
        };
        write("old").await;
        let (mut commit, mut backups) = (write("new"), Vec::new());
        while (&mut commit).now_or_never().is_none() {
            backups.push(store.database().range(&BUCKET, &Range::prefix("")).await.unwrap());
        }
        backups.dedup();
        let mut seen = BTreeMap::new();
        for backup in backups {
            let db = database();
            for (key, value) in backup {
                db.set(&BUCKET, key, value).await.unwrap();
            }
            let restored = open(db);
            let rows = all(&restored.begin(RepeatableRead)).await;
            assert!(rows.len() == 40 && rows.iter().all(|(_, value)| *value == rows[0].1));
            let last = restored.newest().await.unwrap().feed_sequence;
            let feed = restored.read_feed(last, Duration::ZERO).await.unwrap();
            assert!(
                feed[0].events == rows[0].1.repeat(100_000),
                "entry {last} is not of these rows"
            );
            *seen.entry(rows[0].1.clone()).or_insert(0) += 1;
            sleep(2 * MINUTE).await;
            restored.trim_feed(u64::MAX).await.unwrap();
            assert_eq!(stored(restored.database(), "bfgisuv").await, 0);
            restored.stop();
        }
        assert!(seen[&b("old")] > 1 && seen[&b("new")] > 5, "{seen:?}");
    });
}

#[test]
fn a_transaction_of_100_mb_commits_and_small_deletes_can_replace_it() {
    run(async {
        let (store, value) = (local(), Bytes::from(vec![7; 100_000]));
        let [put, delete, reader] = [(); 3].map(|()| store.begin(RepeatableRead));
        for key in 0..1_000 {
            put.put(b(key.to_string()), value.clone()).unwrap();
            delete.delete(b(key.to_string())).unwrap();
        }
        put.commit().await.unwrap();
        reader.snapshot().await.unwrap();
        delete.commit().await.unwrap();
        assert_eq!(all(&reader).await.iter().filter(|(_, found)| *found == value).count(), 1_000);
        assert_eq!(all(&store.begin(RepeatableRead)).await, []);
        let refused = reader.put(b("k"), vec![0; 17 << 20].into());
        assert!(matches!(refused, Err(Error::TooLarge { what: "value", .. })));
    });
}

#[test]
fn a_destroyed_range_outlasts_the_snapshots_that_can_see_it() {
    run(async {
        let store = local();
        for key in ["a/1", "a/2", "b/1"] {
            set(&store, key, Some("row")).await;
        }
        let (reader, drop_table) = (store.begin(RepeatableRead), store.begin(RepeatableRead));
        reader.snapshot().await.unwrap();
        drop_table.destroy_range(KeyRange::of_prefix(b"a/"));
        drop_table.commit().await.unwrap();
        sleep(MINUTE).await;
        assert_eq!(all(&reader).await.len(), 3);
        drop(reader);
        sleep(MINUTE).await;
        assert_eq!(stored(store.database(), "dx").await, 1);
    });
}

#[test]
fn the_feed_has_no_gaps_and_forgets_old_entries() {
    run(async {
        let (_network, [one, two, _]) =
            cluster(Options { feed_retention: (10 * MINUTE).into(), ..Options::default() }).await;
        let reader = two.clone();
        let waiting =
            database().spawn(async move { reader.read_feed(1, 10 * MINUTE).await.unwrap() });
        for (sequence, event) in [(1, "a"), (2, "bb"), (3, "ccc")] {
            sleep(4 * MINUTE).await;
            set(&one, "without", Some("events")).await;
            let txn = one.begin(RepeatableRead);
            txn.append_event(b(event)).unwrap();
            let savepoint = txn.savepoint();
            txn.append_event(b("undone")).unwrap();
            txn.rollback_to(savepoint);
            assert_eq!(txn.commit().await.unwrap().feed_sequence, Some(sequence));
        }
        assert_eq!(waiting.await[0].events, "a");
        sleep(4 * MINUTE).await;
        assert_eq!(two.read_feed(1, Duration::ZERO).await, Err(Error::Trimmed { first: 2 }));
        let entries = two.read_feed(2, Duration::ZERO).await.unwrap();
        let entries: Vec<_> =
            entries.into_iter().map(|it| (it.sequence, it.offset, it.events)).collect();
        assert_eq!(entries, [(2, 1, b("bb")), (3, 3, b("ccc"))]);
        for (offset, found) in [(0, (2, 1)), (2, (3, 3)), (3, (3, 3)), (4, (4, 6))] {
            assert_eq!(two.seek_feed(offset).await, Ok(found));
        }
    });
}
