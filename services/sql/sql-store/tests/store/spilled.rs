//! Transactions that keep their writes, events and locks in temporary files.

use crate::clock::{database, run, sleep};
use crate::transactions::{LONG, MINUTE, all, b, cluster};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use underpin_sql_store::Direction::{Backward, Forward};
use underpin_sql_store::Isolation::{ReadCommitted, RepeatableRead};
use underpin_sql_store::Mode::{Exclusive, Shared};
use underpin_sql_store::{
    Branch, Error, KeyRange, Mode, Options, Store, Transaction, View, Wait, Writers,
};

const KEYS: usize = 600;

fn options() -> Options {
    let spill_directory = Some(std::env::temp_dir());
    let (small_bytes, buffer_bytes) = (512 << 10, 20_000);
    Options {
        spill_directory,
        small_bytes,
        buffer_bytes,
        key_lock_bytes: 100,
        ..Options::default()
    }
}

fn key(number: usize) -> Bytes {
    b(format!("t{number:04}"))
}

fn between(start: usize, end: usize) -> KeyRange {
    KeyRange { start: key(start), end: Some(key(end)) }
}

/// Locks every third of some keys, ten at a time.
async fn lock_thirds(txn: &Transaction, first: usize, mode: Mode) {
    for keys in Vec::from_iter((first..KEYS).step_by(3).map(key)).chunks(10) {
        txn.lock(keys, mode, LONG).await.unwrap();
    }
}

/// The keys that another session cannot lock.
async fn taken(store: &Store, mode: Mode) -> Vec<usize> {
    let txn = store.begin(RepeatableRead);
    let free = txn.lock(&Vec::from_iter((0..KEYS).map(key)), mode, Wait::Skip).await.unwrap();
    txn.rollback().await;
    (0..KEYS).filter(|number| !free[*number]).collect()
}

async fn locks_at_manager(store: &Store) -> usize {
    store.locks().await.unwrap().holders.iter().map(|holder| holder.locks.len()).sum()
}

#[test]
fn writes_events_and_savepoints_in_files_agree_with_a_map() {
    run(async {
        let (_network, [store, ..]) = cluster(options()).await;
        let draw = |below: usize| store.database().random() as usize % below;
        let (mut rows, heading) = (BTreeMap::new(), b("heading"));
        for round in 0..4 {
            let (txn, mut events) = (store.begin(RepeatableRead), Vec::<u8>::new());
            let (mut saved, mut scans) = (Vec::new(), Vec::new());
            for step in 0..6_000 {
                // The writes of one key fill several blocks.
                let key = key(if draw(4) == 0 { 7 } else { draw(KEYS) });
                let value = b(format!(
                    "{round}.{step}{}",
                    "-".repeat(draw(if step % 50 == 0 { 9_000 } else { 200 }))
                ));
                match draw(200) {
                    0..3 => saved.push((txn.savepoint(), rows.clone(), events.len())),
                    3 if let Some((savepoint, then, length)) = saved.pop() => {
                        txn.rollback_to(savepoint);
                        (rows, scans) = (then, Vec::new());
                        events.truncate(length);
                    }
                    4..8 => {
                        let (start, is_backward) = (draw(KEYS), draw(2) == 0);
                        let range = between(start, start + 1 + draw(100));
                        let mut expected = Vec::from_iter(rows.clone());
                        expected.retain(|(key, _): &(Bytes, Bytes)| range.contains(key));
                        expected.sort_by(
                            |one, other| if is_backward { other.cmp(one) } else { one.cmp(other) },
                        );
                        let direction = if is_backward { Backward } else { Forward };
                        scans.push((
                            txn.scan(range, direction, View::Newest).expecting(3),
                            expected,
                        ));
                    }
                    8..11 if let Some((scan, expected)) = scans.pop() => {
                        assert_eq!(scan.collect().await.unwrap(), expected);
                    }
                    11..30 => {
                        let found = txn.get(&key, View::Newest).await.unwrap();
                        assert_eq!(found.as_ref(), rows.get(&key));
                    }
                    30..60 => {
                        rows.remove(&key);
                        txn.delete(key).unwrap();
                    }
                    _ => {
                        for event in [&heading, &value] {
                            events.extend_from_slice(event);
                            txn.append_event(event.clone()).unwrap();
                        }
                        rows.insert(key.clone(), value.clone());
                        txn.put(key, value).unwrap();
                    }
                }
                assert!(txn.kept_bytes() < 40_000);
            }
            let sequence = txn.commit().await.unwrap().feed_sequence.unwrap();
            assert_eq!(all(&store.begin(RepeatableRead)).await, Vec::from_iter(rows.clone()));
            let mut entry = store.read_feed(sequence, MINUTE).await.unwrap().remove(0);
            while entry.has_more() {
                entry.read_on(store.database()).await.unwrap();
            }
            assert!(entry.events == events, "the events of round {round} differ");
        }
    });
}

#[test]
fn spilled_locks_block_their_own_keys_and_no_others() {
    run(async {
        let (_network, [one, two, three]) = cluster(options()).await;
        let large = two.begin(RepeatableRead);
        lock_thirds(&large, 0, Exclusive).await;
        lock_thirds(&large, 1, Shared).await;
        assert!(locks_at_manager(&one).await <= 10);

        let other = three.begin(ReadCommitted);
        for (direction, first) in [(Forward, 102), (Backward, 198)] {
            let found = Writers::find(&other, &[between(100, 200)], direction).await.unwrap();
            assert_eq!(found.first.unwrap().1.start, key(first));
        }
        assert_eq!(other.lock_range(between(301, 303), Shared, Wait::No).await, Ok(()));
        for (range, mode) in [(between(304, 307), Shared), (between(310, 312), Exclusive)] {
            assert_eq!(other.lock_range(range, mode, Wait::No).await, Err(Error::WouldWait));
        }
        other.rollback().await;
        assert_eq!(taken(&three, Shared).await, Vec::from_iter((0..KEYS).step_by(3)));
        assert_eq!(taken(&one, Exclusive).await, Vec::from_iter((0..KEYS).filter(|it| it % 3 < 2)));
        assert!(locks_at_manager(&one).await <= 10, "skipped locks have stayed at the manager");
        large.rollback().await;
        assert!(taken(&three, Exclusive).await.is_empty());
    });
}

#[test]
fn a_queued_request_waits_for_locks_that_are_taken_and_spilled_after_it() {
    run(async {
        let (_network, [one, two, three]) = cluster(options()).await;
        let (first, large) = (one.begin(RepeatableRead), two.begin(RepeatableRead));
        let waiter = three.begin(RepeatableRead);
        first.lock(&[b("a")], Exclusive, LONG).await.unwrap();
        let wait = async move { waiter.lock(&[b("a"), key(30)], Exclusive, LONG).await };
        let waiting = database().spawn(wait);
        sleep(Duration::from_millis(100)).await;
        lock_thirds(&large, 0, Exclusive).await;
        first.rollback().await;
        sleep(Duration::from_millis(100)).await;
        assert_eq!(large.lock(&[b("a")], Exclusive, LONG).await, Err(Error::Deadlock));
        assert_eq!(waiting.await, Ok(vec![true, true]));
    });
}

#[test]
fn spilled_locks_outlive_the_manager_and_hold_while_their_node_is_silent() {
    run(async {
        let (network, [one, two, three]) = cluster(options()).await;
        let large = two.begin(RepeatableRead);
        lock_thirds(&large, 0, Exclusive).await;
        one.stop();
        three.begin(RepeatableRead).snapshot().await.unwrap();
        assert!(locks_at_manager(&three).await <= 10);
        assert_eq!(taken(&three, Shared).await, Vec::from_iter((0..KEYS).step_by(3)));
        large.put(key(0), b("written")).unwrap();
        large.commit().await.unwrap();

        let (manager, silent, node) =
            if two.is_manager() { (two, three, 3) } else { (three, two, 2) };
        let large = silent.begin(RepeatableRead);
        lock_thirds(&large, 0, Exclusive).await;
        network.update(node, |node| node.alive = false);
        let other = manager.begin(RepeatableRead);
        assert_eq!(other.lock(&[b("u")], Exclusive, Wait::No).await, Ok(vec![true]));
        let soon = Wait::For(Duration::from_secs(2));
        assert_eq!(other.lock(&[key(3)], Exclusive, soon).await, Err(Error::LockTimeout));
        assert_eq!(other.lock(&[key(3)], Exclusive, LONG).await, Ok(vec![true]));
        network.update(node, |node| node.alive = true);
        assert!(matches!(large.commit().await, Err(Error::Aborted(_))));
    });
}

#[test]
fn a_commit_waits_for_the_keys_that_it_has_not_locked_exclusively() {
    run(async {
        let (_network, [one, two, _]) = cluster(options()).await;
        let (large, reader) = (two.begin(RepeatableRead), one.begin(RepeatableRead));
        lock_thirds(&large, 0, Shared).await;
        reader.lock(&[key(3)], Shared, LONG).await.unwrap();
        large.put(key(3), b("written")).unwrap();
        assert_eq!(large.commit().await, Err(Error::LockTimeout));
    });
}

#[test]
fn a_prepared_branch_keeps_all_its_locks() {
    run(async {
        let (_network, [one, two, _]) = cluster(options()).await;
        let txn = two.begin(RepeatableRead);
        let branch = Branch::begin(&txn, b("x")).await.unwrap().unwrap();
        lock_thirds(&txn, 0, Exclusive).await;
        branch.prepare(Bytes::new()).await.unwrap();
        two.stop();
        assert_eq!(taken(&one, Shared).await, Vec::from_iter((0..KEYS).step_by(3)));
    });
}

#[test]
fn a_write_fails_alone_if_no_temporary_file_can_be_made() {
    run(async {
        let spill_directory = Some("/dev/null/spill".into());
        let (_network, [store, ..]) = cluster(Options { spill_directory, ..options() }).await;
        let txn = store.begin(RepeatableRead);
        txn.put(b("a"), b("-".repeat(20_000))).unwrap();
        assert!(matches!(txn.put(b("b"), b("")), Err(Error::TemporaryFile(_))));
        txn.commit().await.unwrap();
        assert_eq!(all(&store.begin(RepeatableRead)).await, [(b("a"), b("-".repeat(20_000)))]);
    });
}

#[test]
fn a_scan_of_long_spilled_values_comes_in_short_pages() {
    run(async {
        let (_network, [store, ..]) = cluster(options()).await;
        let (txn, value) = (store.begin(RepeatableRead), b("-".repeat(1 << 20)));
        (0..20).for_each(|number| txn.put(key(number), value.clone()).unwrap());
        let mut scan = txn.scan(KeyRange::all(), Forward, View::Newest);
        let first = scan.next_page().await.unwrap().len();
        assert_eq!((first, scan.collect().await.unwrap().len()), (2, 18));
    });
}

#[test]
fn a_lease_spares_the_manager_and_blocks_only_the_keys_that_are_locked() {
    run(async {
        let (_network, [store, other, _]) =
            cluster(Options { key_lock_bytes: 1_000, ..options() }).await;
        let (first, second) = (store.begin(RepeatableRead), other.begin(RepeatableRead));
        first.expect_locks(b"t").unwrap();
        lock_thirds(&first, 0, Exclusive).await;
        assert_eq!(locks_at_manager(&store).await, 0);
        assert_eq!(taken(&other, Shared).await, Vec::from_iter((0..KEYS).step_by(3)));

        // A second loader gets no lease, and the first has lost its own.
        second.expect_locks(b"t").unwrap();
        lock_thirds(&second, 1, Exclusive).await;
        for (txn, number) in [(&first, 598), (&second, 597)] {
            assert_eq!(txn.lock(&[key(number)], Shared, Wait::No).await, Err(Error::WouldWait));
        }
        lock_thirds(&first, 2, Exclusive).await;
        assert_eq!(taken(&other, Shared).await.len(), KEYS);
    });
}

#[test]
fn no_lease_is_granted_on_a_key_that_a_queued_request_will_come_to() {
    run(async {
        let (_network, [store, other, _]) = cluster(options()).await;
        let [blocker, loader] = [(); 2].map(|()| store.begin(RepeatableRead));
        let waiter = other.begin(RepeatableRead);
        blocker.lock(&[b("a")], Exclusive, LONG).await.unwrap();
        let keys = [b("a"), key(KEYS - 1)];
        let wait = database()
            .spawn(async move { waiter.lock(&keys, Exclusive, LONG).await.map(|_| waiter) });
        sleep(Duration::from_millis(10)).await;
        loader.expect_locks(b"t").unwrap();
        lock_thirds(&loader, 0, Exclusive).await;
        blocker.rollback().await;
        let _waiter = wait.await.unwrap();
        assert_eq!(loader.lock(&[key(KEYS - 1)], Shared, Wait::No).await, Err(Error::WouldWait));
    });
}
