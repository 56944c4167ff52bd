//! How many commits share a batch on a node with one worker, whose writes take no time.

use crate::clock::{database, run, work};
use crate::transactions::{LONG, b, set};
use futures_util::FutureExt;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use underpin_sql_store::Isolation::RepeatableRead;
use underpin_sql_store::Mode::Exclusive;
use underpin_sql_store::{Session, Store};

/// What one statement takes.
const STATEMENT: Duration = Duration::from_micros(10);

async fn used_store() -> Store {
    let store = Store::local(database());
    for _ in 0..2 {
        set(&store, "first", None).await;
    }
    store
}

/// Returns the timestamp of its commit.
async fn write(session: Session, key: String) -> u64 {
    let txn = session.begin(RepeatableRead);
    txn.lock(&[b(&key)], Exclusive, LONG).await.unwrap();
    txn.put(b(key), b("written")).unwrap();
    txn.commit().await.unwrap().timestamp
}

/// Keeps the worker busy with so many queries.
async fn query(store: &Store, count: u32) {
    for _ in 0..count {
        store.begin(RepeatableRead).snapshot().await.unwrap();
        work(STATEMENT).await;
    }
}

/// A commit arrives every 200 microseconds.
#[test]
fn a_busy_node_fills_each_batch_for_two_milliseconds() {
    run(async {
        let (store, mut commits) = (used_store().await, Vec::new());
        for key in 0..100 {
            commits.push(store.database().spawn(write(store.session(), key.to_string())));
            query(&store, 20).await;
        }
        let timestamps = BTreeSet::from_iter(join_all(commits).await);
        assert!((9..=11).contains(&timestamps.len()), "{timestamps:?}");
    });
}

#[test]
fn an_idle_node_lets_no_time_pass() {
    run(async {
        let store = used_store().await;
        let began = store.database().now();
        for key in 0..10 {
            write(store.session(), key.to_string()).await;
        }
        assert_eq!(store.database().now(), began);
    });
}

/// Transactions of 64 ms, which begin one after the other on a node that has nothing else to do.
/// Returns the number of their batches, and the longest time that a commit has taken.
async fn slow_transactions(count: u32, apart: Duration) -> (usize, Duration) {
    let store = used_store().await;
    let commit = |number: u32| {
        let (db, txn) = (store.database(), store.begin(RepeatableRead));
        async move {
            let key = b(number.to_string());
            db.sleep(apart * number).await;
            txn.lock(std::slice::from_ref(&key), Exclusive, LONG).await.unwrap();
            db.sleep(Duration::from_millis(64)).await;
            txn.put(key, b("written")).unwrap();
            let began = db.now();
            (txn.commit().await.unwrap().timestamp, db.now() - began)
        }
    };
    let (timestamps, waits): (BTreeSet<u64>, Vec<Duration>) =
        join_all((0..count).map(commit)).await.into_iter().unzip();
    (timestamps.len(), waits.into_iter().max().unwrap())
}

#[test]
fn slow_transactions_linger_for_a_sixteenth_of_their_time_if_commits_are_frequent() {
    run(async {
        let (batches, wait) = slow_transactions(100, Duration::from_micros(900)).await;
        assert!((20..=25).contains(&batches), "{batches}");
        assert_eq!(wait, Duration::from_millis(4));
        let rare = slow_transactions(100, Duration::from_millis(20)).await;
        assert_eq!(rare, (100, Duration::ZERO));
    });
}

#[test]
fn a_lone_writer_does_not_wait_beside_busy_readers() {
    run(async {
        let store = used_store().await;
        let (session, db) = (store.session(), store.database());
        write(session.clone(), "k".into()).await;
        let commit = db.spawn(write(session, "k".into()));
        query(&store, 10).await;
        assert!(commit.now_or_never().is_some());
    });
}

#[test]
fn a_batch_does_not_wait_while_a_request_waits_for_its_locks() {
    for waits_first in [false, true] {
        run(async move {
            let store = used_store().await;
            let (db, txn, next) =
                (store.database(), store.begin(RepeatableRead), store.begin(RepeatableRead));
            txn.lock(&[b("k")], Exclusive, LONG).await.unwrap();
            txn.put(b("k"), b("written")).unwrap();
            let (commit, lock) = (async move { txn.commit().await.unwrap() }, async move {
                next.lock(&[b("k")], Exclusive, LONG).await.unwrap()
            });
            let (_commit, lock) = match waits_first {
                true => {
                    let lock = db.spawn(lock);
                    (db.spawn(commit), lock)
                }
                false => (db.spawn(commit), db.spawn(lock)),
            };
            query(&store, 10).await;
            assert!(lock.now_or_never().is_some());
        });
    }
}
