//! Range reads of the typed handle in both directions, while shards split, merge and move and nodes
//! fail. `UNDERPIN_SEEDS` says in how many worlds.

#![allow(clippy::print_stdout)]

use base::{Bytes, KeyRange};
use handle::Later;
use handle::db::{Bucket, Database, Error, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use underpin_sim::{Hosts, Operator, Run, run_hosted};

const SECONDS: u64 = 8;
const DATA: Bucket = Bucket::system("_data");
/// Keys with even numbers stay, and are their own values. Those with odd numbers come and go.
const KEYS: u64 = 1_200;

/// What all worlds got done.
#[derive(Debug, Default)]
struct Counts {
    forward: AtomicU64,
    backward: AtomicU64,
    /// Reads of a range that had several shards.
    spanning: AtomicU64,
}

fn key(number: u64) -> Bytes {
    format!("key/{number:04}").into()
}

fn stays(key: &Bytes) -> bool {
    key.last().is_some_and(|digit| digit % 2 == 0)
}

async fn fill(db: &Database) -> Result<(), Error> {
    db.transact(|txn| async move {
        (0..KEYS).step_by(2).for_each(|number| txn.set(&DATA, key(number), key(number)));
        Ok(())
    })
    .await
}

async fn churn(db: Database, until: Duration) {
    while db.now() < until {
        let key = key((db.random() % KEYS) | 1);
        _ = match db.random() % 2 {
            0 => db.set(&DATA, key.clone(), key).await,
            _ => db.delete(&DATA, key).await,
        };
        db.sleep(Duration::from_millis(10)).await;
    }
}

async fn reshape(db: Database, operator: Operator, until: Duration) {
    while db.now() < until {
        let mut shards = operator.shards().await;
        if let Some(at) = (db.random() as usize).checked_rem(shards.len()) {
            let shard = shards.swap_remove(at);
            match db.random() % 4 {
                0 => operator.merge(shard.0).await,
                1 => operator.move_replica(shard).await,
                _ => operator.split(shard.0, key(db.random() % KEYS)).await,
            };
        }
        db.sleep(Duration::from_millis(200)).await;
    }
}

async fn read(db: Database, counts: Arc<Counts>, until: Duration) -> Result<(), String> {
    while db.now() < until {
        db.sleep(Duration::from_millis(db.random() % 100)).await;
        let (start, end) = (db.random() % (KEYS / 2), KEYS - db.random() % (KEYS / 2));
        let (range, numbers) = match db.random() % 3 {
            0 => (Range::prefix(""), 0..KEYS),
            _ => (Range::between(key(start), key(end)), start..end),
        };
        let range = range.limit([1, 7, 300, 5_000][db.random() as usize % 4]);
        let range = if db.random().is_multiple_of(3) { range } else { range.reverse() };
        let Ok(found) = db.range(&DATA, &range).await else { continue };
        // What is found is a beginning of all keys that stay and the others that were found.
        let is_there = |key: &Bytes| stays(key) || found.iter().any(|(found, _)| found == key);
        let expected =
            range.select(numbers.map(key).filter(is_there).map(|key| (key.clone(), key)));
        if found != expected {
            return Err(format!("{range:?} has {found:?}"));
        }
        [&counts.forward, &counts.backward][usize::from(range.is_reverse())].fetch_add(1, Relaxed);
        let Ok(shards) = db.shards(&DATA, &range).await else { continue };
        let joined = shards.iter().map(|shard| Some(shard.keys.clone())).reduce(|left, right| {
            let (left, right) = left.zip(right)?;
            let is_next = left.end.as_ref() == Some(&right.start) && !right.is_empty();
            is_next.then_some(KeyRange { start: left.start, end: right.end })
        });
        if joined.flatten().as_ref() != Some(range.keys()) {
            return Err(format!("{range:?} has the shards {shards:?}"));
        }
        counts.spanning.fetch_add(u64::from(shards.len() > 1), Relaxed);
    }
    Ok(())
}

fn violation(seed: u64, counts: &Arc<Counts>) -> Option<String> {
    let test = |hosts: Hosts| -> Later<Result<(), String>> {
        let counts = Arc::clone(counts);
        Box::pin(async move {
            let database = |host| hosts.database(host, hosts.world());
            let db = database(0);
            while fill(&db).await.is_err() {
                db.sleep(Duration::from_millis(100)).await;
            }
            let until = db.now() + Duration::from_secs(SECONDS);
            let churning = db.spawn(churn(database(1), until));
            let reshaping = db.spawn(reshape(db.clone(), hosts.operator("_data"), until));
            let reader = |host| db.spawn(read(database(host), Arc::clone(&counts), until));
            for reader in Vec::from_iter((0..hosts.count()).map(reader)) {
                reader.await?;
            }
            churning.await;
            reshaping.await;
            Ok(())
        })
    };
    run_hosted(Run { seconds: SECONDS, ..Run::of(seed) }, &test, None).violation
}

#[test]
fn range_reads_miss_nothing_while_shards_change() {
    explore(1);
}

#[test]
#[ignore = "deep tier"]
fn deep_range_reads_miss_nothing_while_shards_change() {
    explore(3);
}

fn explore(default_seeds: u64) {
    let seeds =
        std::env::var("UNDERPIN_SEEDS").map_or(default_seeds, |seeds| seeds.parse().unwrap());
    let counts = Arc::default();
    for seed in 1..=seeds {
        assert_eq!(violation(seed, &counts), None, "seed {seed}");
    }
    println!("{seeds} worlds: {counts:?}");
    let Counts { forward, backward, spanning } = &*counts;
    assert!(
        [forward, backward, spanning].iter().all(|count| count.load(Relaxed) > 20),
        "{counts:?}"
    );
}
