//! The typed handle under the faults of whole worlds. `UNDERPIN_SEEDS` says in how many.

#![allow(clippy::print_stdout)]

use handle::Later;
use handle::db::{Bucket, Database, Error, Range, Transaction};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use underpin_sim::{Run, run_service};

const SECONDS: u64 = 8;
const LEFT: Bucket = Bucket::system("_left");
const RIGHT: Bucket = Bucket::system("_right");
const SEATS: usize = 2;

/// What the workers of all worlds got done.
#[derive(Debug, Default)]
struct Counts {
    transfers: AtomicU64,
    audits: AtomicU64,
    seated: AtomicU64,
    failures: AtomicU64,
}

async fn balance(txn: &Transaction, bucket: &Bucket, key: &str) -> Result<i64, Error> {
    let value = txn.get(bucket, key).await?;
    Ok(value.map_or(0, |value| str::from_utf8(&value).unwrap().parse().unwrap()))
}

/// Moves money between two system buckets, which begin without existing.
async fn transfer(db: &Database) -> Result<(), Error> {
    let (from, to) =
        (&format!("account/{}", db.random() % 3), &format!("account/{}", db.random() % 3));
    db.transact(|txn| async move {
        txn.set(&LEFT, from, (balance(&txn, &LEFT, from).await? - 7).to_string());
        txn.set(&RIGHT, to, (balance(&txn, &RIGHT, to).await? + 7).to_string());
        Ok(())
    })
    .await
}

async fn total(db: &Database) -> Result<i64, Error> {
    db.transact(|txn| async move {
        let mut accounts = txn.range(&LEFT, &Range::prefix("account/")).await?;
        accounts.extend(txn.range(&RIGHT, &Range::prefix("account/")).await?);
        Ok(accounts.iter().map(|(_, it)| str::from_utf8(it).unwrap().parse::<i64>().unwrap()).sum())
    })
    .await
}

/// Takes a seat if one is free, and else frees the first. Returns how many were taken. `careless`
/// counts them outside of the transaction.
async fn sit(db: &Database, careless: bool) -> Result<usize, Error> {
    let (guest, seats) = (&format!("seat/{}", db.random()), &Range::prefix("seat/"));
    db.transact(|txn| async move {
        let taken = match careless {
            true => db.range(&LEFT, seats).await?,
            false => txn.range(&LEFT, seats).await?,
        };
        match taken.first().filter(|_| taken.len() >= SEATS) {
            Some((first, _)) => txn.delete(&LEFT, first),
            None => txn.set(&LEFT, guest, "taken"),
        }
        Ok(taken.len())
    })
    .await
}

async fn work(db: Database, counts: Arc<Counts>, careless: bool) -> Result<(), String> {
    let db = db.with_timeout(Duration::from_secs(2));
    while db.now().as_secs() < SECONDS {
        let done = match db.random() % 3 {
            0 => transfer(&db).await.map(|()| &counts.transfers),
            1 => match total(&db).await {
                Ok(sum) if sum != 0 => return Err(format!("the accounts add up to {sum}")),
                result => result.map(|_| &counts.audits),
            },
            _ => match sit(&db, careless).await {
                Ok(taken) if taken > SEATS => return Err(format!("{taken} guests are seated")),
                result => result.map(|_| &counts.seated),
            },
        };
        done.unwrap_or(&counts.failures).fetch_add(1, Relaxed);
        db.sleep(Duration::from_millis(db.random() % 40)).await;
    }
    Ok(())
}

/// Keeps a copy of the accounts by watching them, until it equals what a read finds at the end.
async fn mirror(db: Database) -> Result<(), String> {
    let (mut watch, mut copy, accounts) = (None, None, Range::prefix("account/"));
    loop {
        db.sleep(Duration::from_millis(10)).await;
        let Some(watch) = &mut watch else {
            watch = db.watch(&RIGHT, "account/").await.ok();
            continue;
        };
        let Some(known) = &mut copy else {
            copy = db.range(&RIGHT, &accounts).await.ok().map(BTreeMap::from_iter);
            continue;
        };
        match db.within(Duration::from_secs(1), watch.next()).await {
            Some(Ok(seen)) if seen.missed => copy = None,
            Some(Ok(seen)) => {
                known.extend(seen.changes.into_iter().map(|it| (it.key, it.value.unwrap())))
            }
            Some(Err(_)) | None => {
                let found = db.range(&RIGHT, &accounts).await.map(BTreeMap::from_iter);
                if db.now().as_secs() >= SECONDS && found.as_ref() == Ok(known) {
                    return Ok(());
                }
            }
        }
    }
}

fn violation(seed: u64, counts: &Arc<Counts>, careless: bool) -> Option<String> {
    let service = |nodes: Vec<Database>| -> Later<Result<(), String>> {
        let worker = |db: &Database| db.spawn(work(db.clone(), Arc::clone(counts), careless));
        let mut tasks: Vec<_> = nodes.iter().cycle().take(4).map(worker).collect();
        tasks.push(nodes[0].spawn(mirror(nodes[0].clone())));
        Box::pin(async move {
            for task in tasks {
                task.await?;
            }
            Ok(())
        })
    };
    run_service(Run { seconds: SECONDS, ..Run::of(seed) }, &service, None).violation
}

#[test]
fn transactions_are_serializable_and_watches_lose_nothing() {
    explore(3);
}

#[test]
#[ignore = "deep tier"]
fn deep_transactions_are_serializable_and_watches_lose_nothing() {
    explore(8);
}

fn explore(default_seeds: u64) {
    let seeds =
        std::env::var("UNDERPIN_SEEDS").map_or(default_seeds, |seeds| seeds.parse().unwrap());
    let counts = Arc::default();
    for seed in 1..=seeds {
        assert_eq!(violation(seed, &counts, false), None, "seed {seed}");
    }
    println!("{seeds} worlds: {counts:?}");
    let Counts { transfers, audits, seated, failures } = &*counts;
    assert!([transfers, audits, seated].iter().all(|count| count.load(Relaxed) > 50), "{counts:?}");
    assert!(failures.load(Relaxed) > 0, "no fault reached the service");
}

#[test]
fn a_range_that_is_read_outside_of_its_transaction_is_found() {
    let mut found = (1..=20).filter_map(|seed| violation(seed, &Arc::default(), true));
    assert!(found.any(|violation| violation.ends_with("guests are seated")));
}
