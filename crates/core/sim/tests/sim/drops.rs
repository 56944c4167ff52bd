//! Ranges are dropped while their shards split, merge and move and nodes fail. No dropped key returns,
//! and no other key goes. `UNDERPIN_SEEDS` says in how many worlds.

#![allow(clippy::print_stdout)]

use base::{Bytes, KeyRange};
use handle::Later;
use handle::db::{Bucket, Database, Error, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use underpin_sim::{Hosts, Operator, Run, run_hosted};

const SECONDS: u64 = 6;
const DATA: Bucket = Bucket::system("_data");
/// The keys come in blocks, and of one after the other all but the ends is dropped.
const BLOCKS: u64 = 8;
const BLOCK_KEYS: u64 = 60;
const END_KEYS: u64 = 10;
const PAGE_KEYS: usize = 3;

/// The steps of all drops.
#[derive(Debug, Default)]
struct Counts {
    emptied_shards: AtomicU64,
    pages: AtomicU64,
}

fn key(number: u64) -> Bytes {
    format!("key/{number:04}").into()
}

fn middle_of(block: u64) -> std::ops::Range<u64> {
    block * BLOCK_KEYS + END_KEYS..(block + 1) * BLOCK_KEYS - END_KEYS
}

/// Only one attempt takes effect, however late the others arrive.
async fn fill(db: &Database) -> Result<(), Error> {
    db.transact(|txn| async move {
        if txn.get(&DATA, key(0)).await?.is_none() {
            (0..BLOCKS * BLOCK_KEYS).for_each(|number| txn.set(&DATA, key(number), key(number)));
        }
        Ok(())
    })
    .await
}

/// Splits the shards of a block, and sometimes merges or moves one.
async fn reshape(db: Database, operator: Operator, block: u64, times: u64) {
    for _ in 0..times {
        let at = key(block * BLOCK_KEYS + db.random() % BLOCK_KEYS);
        let (mut shards, choice) = (operator.shards().await, db.random() % 6);
        for shard in shards.drain(shards.len().saturating_sub(4)..).rev() {
            let is_taken = match choice {
                0 => operator.merge(shard.0).await,
                1 => operator.move_replica(shard).await,
                _ => operator.split(shard.0, at.clone()).await,
            };
            if is_taken {
                break;
            }
        }
        db.sleep(Duration::from_millis(db.random() % 300)).await;
    }
}

async fn drop_middle(db: &Database, block: u64, counts: &Counts) {
    let middle = middle_of(block);
    let mut keys = KeyRange { start: key(middle.start), end: Some(key(middle.end)) };
    loop {
        match db.drop_part(&DATA, keys.clone(), PAGE_KEYS).await {
            Ok(None) => return,
            Ok(Some(rest)) if rest == keys => _ = counts.emptied_shards.fetch_add(1, Relaxed),
            Ok(Some(rest)) => (keys, _) = (rest, counts.pages.fetch_add(1, Relaxed)),
            Err(_) => db.sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn check(db: &Database, dropped_blocks: u64) -> Result<(), String> {
    let is_dropped = |number: &u64| (0..dropped_blocks).any(|it| middle_of(it).contains(number));
    let expected = Vec::from_iter((0..BLOCKS * BLOCK_KEYS).filter(|it| !is_dropped(it)).map(key));
    loop {
        let Ok(found) = db.range(&DATA, &Range::prefix("")).await else {
            db.sleep(Duration::from_millis(100)).await;
            continue;
        };
        let found = Vec::from_iter(found.into_iter().map(|(key, _)| key));
        return match found == expected {
            true => Ok(()),
            false => Err(format!("after {dropped_blocks} drops there are {found:?}")),
        };
    }
}

fn violation(seed: u64, counts: &Arc<Counts>) -> Option<String> {
    let test = |hosts: Hosts| -> Later<Result<(), String>> {
        let counts = Arc::clone(counts);
        Box::pin(async move {
            let database = |number| hosts.database(number % hosts.count(), hosts.world());
            let (db, operator) = (database(0), hosts.operator("_data"));
            while fill(&db).await.is_err() {
                db.sleep(Duration::from_millis(100)).await;
            }
            let (until, mut dropped) = (db.now() + Duration::from_secs(SECONDS), 0);
            while dropped < 2 || dropped < BLOCKS && db.now() < until {
                reshape(db.clone(), operator.clone(), dropped, 6).await;
                let reshaping = db.spawn(reshape(db.clone(), operator.clone(), dropped, 2));
                drop_middle(&database(db.random() as usize), dropped, &counts).await;
                dropped += 1;
                check(&db, dropped).await?;
                reshaping.await;
            }
            db.sleep(Duration::from_secs(1)).await;
            check(&db, dropped).await
        })
    };
    run_hosted(Run { seconds: SECONDS, ..Run::of(seed) }, &test, None).violation
}

#[test]
fn dropped_keys_stay_gone_and_their_neighbours_stay() {
    explore(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_dropped_keys_stay_gone_and_their_neighbours_stay() {
    explore(40);
}

fn explore(default_seeds: u64) {
    let seeds =
        std::env::var("UNDERPIN_SEEDS").map_or(default_seeds, |seeds| seeds.parse().unwrap());
    let counts = Arc::default();
    for seed in 1..=seeds {
        assert_eq!(violation(seed, &counts), None, "seed {seed}");
    }
    println!("{seeds} worlds: {counts:?}");
    let Counts { emptied_shards, pages } = &*counts;
    assert!(emptied_shards.load(Relaxed) > 0 && pages.load(Relaxed) > 0, "{counts:?}");
}

/// Returns how many pages were deleted of a shard that has so many dropped keys and others behind them.
fn pages_at_the_end(dropped: u64, behind: u64) -> u64 {
    let pages = Arc::new(AtomicU64::new(0));
    let test = |hosts: Hosts| -> Later<Result<(), String>> {
        let pages = Arc::clone(&pages);
        let key = |number: u64| Bytes::from(format!("key/{number:06}"));
        let work = async move {
            let db = hosts.database(0, hosts.world());
            db.set(&DATA, "before", "").await?;
            let operator = hosts.operator("_data");
            while !operator.split(operator.shards().await[0].0, key(0)).await {}
            while db.shards(&DATA, &Range::prefix("")).await?.len() < 2
                || operator.settled_shards().await.is_empty()
            {
                db.sleep(Duration::from_millis(100)).await;
            }
            for first in (0..dropped + behind).step_by(1_000) {
                db.transact(|txn| async move {
                    (first..first + 1_000).for_each(|number| txn.set(&DATA, key(number), ""));
                    Ok::<_, Error>(())
                })
                .await?;
            }
            let mut keys = KeyRange { start: key(0), end: Some(key(dropped)) };
            while let Some(rest) = db.drop_part(&DATA, keys.clone(), 1_000).await? {
                pages.fetch_add(u64::from(rest != keys), Relaxed);
                keys = rest;
            }
            let left = db.range(&DATA, &Range::prefix("key/")).await?;
            assert!(left.into_iter().map(|it| it.0).eq((dropped..dropped + behind).map(key)));
            Ok::<_, Error>(())
        };
        Box::pin(async { work.await.map_err(|error| error.to_string()) })
    };
    let calm = Run { nodes: 1, seconds: 0, ..Run::of(1) };
    assert_eq!(run_hosted(calm, &test, None).violation, None);
    pages.load(Relaxed)
}

#[test]
fn the_last_shard_is_split_off_if_that_costs_less_than_deleting_its_keys() {
    assert_eq!(pages_at_the_end(40_000, 1_000), 0);
    assert_eq!(pages_at_the_end(30_000, 6_000), 29);
}
