//! What outlives a manager, a silent node and a node that stops.

use crate::clock::{database, run, sleep};
use crate::transactions::{LONG, MINUTE, b, cluster, get, processes, set};
use handle::peers::{Network, Node, Peers};
use std::time::Duration;
use underpin_sql_store::Isolation::{RepeatableRead, Serializable};
use underpin_sql_store::Mode::{Exclusive, Shared};
use underpin_sql_store::{Error, KeyRange, Options, Store, Transaction, View, Wait};

const SECOND: Duration = Duration::from_secs(1);

async fn writer(store: &Store, key: &str) -> Transaction {
    let txn = store.begin(RepeatableRead);
    txn.lock(&[b(key)], Exclusive, LONG).await.unwrap();
    txn.put(b(key), b("written")).unwrap();
    txn
}

async fn is_free(store: &Store, key: &str) -> bool {
    let txn = store.begin(RepeatableRead);
    let is_free = txn.lock(&[b(key)], Exclusive, Wait::Skip).await.unwrap()[0];
    txn.rollback().await;
    is_free
}

fn is_aborted<T>(result: Result<T, Error>) -> bool {
    matches!(result, Err(Error::Aborted(_)))
}

fn connect(network: &Network, node: u64, alive: bool) {
    network.update(node, |node| node.alive = alive);
}

/// Stops the manager, and waits until `heir` reaches the next one.
async fn fail_over(old: &Store, heir: &Store) {
    old.stop();
    heir.begin(RepeatableRead).snapshot().await.unwrap();
}

#[test]
fn the_locks_of_a_killed_node_go_before_their_timeout_once_it_has_restarted() {
    run(async {
        let (network, [one, two, three], processes) = processes(Options::default()).await;
        let _open = (writer(&two, "restarts").await, writer(&three, "stays down").await);
        processes[1..].iter().for_each(|process| process.kill());
        let db = one.database().clone();
        let transport = network.join(Node { id: 2, alive: true, ..Node::default() }, &db);
        let peers = Some(Peers::new(transport, "sql"));
        let restarted = Store::new(db, peers, Options::default(), &Default::default());
        sleep(SECOND).await;
        let _new = writer(&restarted, "new").await;

        sleep(3 * SECOND).await;
        assert!(is_free(&one, "restarts").await && !is_free(&one, "stays down").await);
        sleep(MINUTE).await;
        assert!(is_free(&one, "stays down").await && !is_free(&one, "new").await);
    });
}

#[test]
fn locks_ids_and_snapshots_outlive_two_managers() {
    run(async {
        let (_network, [one, two, three]) = cluster(Options::default()).await;
        set(&one, "k", Some("old")).await;
        let (lost, reader) = (writer(&one, "lost").await, three.begin(RepeatableRead));
        reader.snapshot().await.unwrap();
        let mut open = Vec::new();
        for (store, key) in [(&two, "a"), (&three, "b")] {
            let (txn, scanner) = (writer(store, key).await, store.begin(Serializable));
            let id = txn.next_ids(b"t", 10).await.unwrap();
            scanner.lock_range(KeyRange::of_prefix(b"r"), Shared, LONG).await.unwrap();
            let lock = store.session().lock_name(key.as_bytes(), Exclusive, LONG).await.unwrap();
            txn.require(&lock);
            open.push((txn, scanner, lock, key, id));
        }
        assert_eq!((open[0].4, open[1].4), (1, 11));

        fail_over(&one, &two).await;
        assert!(!is_free(&two, "a").await && !is_free(&two, "b").await);
        assert!(is_free(&two, "lost").await && lost.commit().await.is_err());
        let (second, last) = if two.is_manager() { (&two, &three) } else { (&three, &two) };
        let (txn, scanner, lock, key, _) = open.swap_remove(usize::from(two.is_manager()));
        fail_over(second, last).await;
        sleep(MINUTE).await;

        assert!(!is_free(last, key).await && !is_free(last, "r1").await);
        assert_eq!(lock.is_held().await, Ok(true));
        assert!(last.begin(RepeatableRead).next_ids(b"t", 1).await.unwrap() >= 11);
        txn.commit().await.unwrap();
        scanner.commit().await.unwrap();
        assert!(is_free(last, key).await && is_free(last, "r1").await);
        assert_eq!(get(&last.begin(RepeatableRead), key).await, Some(b("written")));
    });
}

#[test]
fn a_commit_and_a_wait_that_are_under_way_go_on() {
    run(async {
        let (network, [one, two, three]) = cluster(Options::default()).await;
        let (first, second) = (writer(&two, "k").await, three.begin(RepeatableRead));
        assert_eq!(first.next_ids(b"t", 5).await, Ok(1));
        let waiting = database().spawn(async move {
            second.lock(&[b("k")], Exclusive, LONG).await.unwrap();
            (second.get(b"k", View::Newest).await, second.next_ids(b"t", 1).await)
        });
        sleep(SECOND).await;
        // The commit is lost on its way, so its node cannot tell whether it has arrived.
        network.set_faults(Duration::ZERO, 100);
        let commit = database().spawn(async move { first.commit().await });
        sleep(SECOND / 100).await;
        one.stop();
        network.set_faults(Duration::ZERO, 0);
        commit.await.unwrap();
        assert_eq!(waiting.await, (Ok(Some(b("written"))), Ok(6)));
    });
}

#[test]
fn locks_that_a_manager_has_freed_are_not_reclaimed_from_the_next() {
    run(async {
        let (network, [one, two, three]) = cluster(Options::default()).await;
        let (stale, reader) = (writer(&two, "k").await, two.begin(Serializable));
        get(&reader, "other").await;
        connect(&network, 2, false);
        set(&one, "k", Some("newer")).await;
        one.stop();
        connect(&network, 2, true);
        fail_over(&one, &three).await;
        assert!(is_aborted(stale.commit().await) && is_aborted(reader.commit().await));
        assert_eq!(get(&two.begin(RepeatableRead), "k").await, Some(b("newer")));
    });
}

#[test]
fn a_node_that_misses_one_takeover_reclaims_nothing_at_the_next() {
    run(async {
        let (_network, [one, two, three], [.., paused]) = processes(Options::default()).await;
        let stale = writer(&three, "k").await;
        paused.pause(8 * SECOND);
        fail_over(&one, &two).await;
        set(&two, "k", Some("newer")).await;
        fail_over(&two, &three).await;
        assert!(is_aborted(stale.commit().await));
    });
}

#[test]
fn a_transaction_with_too_many_locks_is_the_only_one_to_lose_them() {
    run(async {
        let (_network, [one, two, _]) = cluster(Options::default()).await;
        let (small, large) = (writer(&two, "small").await, writer(&two, "large").await);
        let keys = Vec::from_iter((0..500).map(|key| b(format!("{key:10000}"))));
        large.lock(&keys, Exclusive, LONG).await.unwrap();
        fail_over(&one, &two).await;
        assert!(is_aborted(large.commit().await));
        small.commit().await.unwrap();
    });
}

#[test]
fn a_node_that_was_cut_off_for_a_minute_and_a_half_learns_what_became_of_its_commit() {
    for (arrives, manager_dies) in [(true, false), (false, false), (true, true), (false, true)] {
        run(async move {
            let (network, [one, two, three], [_, paused, _]) = processes(Options::default()).await;
            set(&one, "first", None).await;
            let txn = writer(&two, "k").await;
            network.set_faults(SECOND / 10, if arrives { 0 } else { 100 });
            let commit = two.database().spawn(async move { txn.commit().await });
            sleep(SECOND / 1_000).await;
            while arrives && get(&one.begin(RepeatableRead), "k").await.is_none() {
                sleep(SECOND / 10_000).await;
            }
            paused.pause(90 * SECOND);
            connect(&network, 2, false);
            network.set_faults(Duration::ZERO, 0);
            if manager_dies {
                fail_over(&one, &three).await;
            }
            for second in 0..91 {
                set(&three, "other", Some(&second.to_string())).await;
                sleep(SECOND).await;
            }
            connect(&network, 2, true);
            let result = commit.await;
            let is_known = !matches!(result, Err(Error::Unknown(_)));
            assert!(is_known && (result.is_ok() || !arrives), "{result:?}");
            assert_eq!(get(&three.begin(RepeatableRead), "k").await.is_some(), result.is_ok());
        });
    }
}

#[test]
fn a_silent_node_loses_its_locks_and_in_the_end_its_snapshot() {
    run(async {
        let (network, [one, two, _]) = cluster(Options::default()).await;
        set(&one, "k", Some("1")).await;
        let txn = two.begin(RepeatableRead);
        txn.snapshot().await.unwrap();
        txn.lock(&[b("k")], Exclusive, LONG).await.unwrap();
        connect(&network, 2, false);
        let began = one.database().now();
        set(&one, "k", None).await;
        assert!(one.database().now() - began < 13 * SECOND);
        sleep(3 * MINUTE).await;
        connect(&network, 2, true);
        sleep(MINUTE).await;
        assert!(is_aborted(txn.get(b"k", View::Snapshot).await));
    });
}

#[test]
fn a_commit_on_a_stopped_store_is_known_not_to_have_happened() {
    run(async {
        let (_network, [one, two, _]) = cluster(Options::default()).await;
        let txn = writer(&two, "k").await;
        two.stop();
        one.stop();
        assert!(matches!(txn.commit().await, Err(Error::Unavailable(_))));
    });
}

#[test]
fn a_node_that_stops_releases_its_locks_at_once_and_takes_no_more() {
    run(async {
        let (_network, [one, two, _]) = cluster(Options::default()).await;
        let (txn, began) = (writer(&two, "k").await, one.database().now());
        two.release_all().await;
        assert!(is_free(&one, "k").await && one.database().now() - began < SECOND / 2);
        assert!(is_aborted(txn.commit().await));
        let late = two.begin(RepeatableRead).lock(&[b("k")], Exclusive, LONG).await;
        assert!(matches!(late, Err(Error::Unavailable(_))));
    });
}
