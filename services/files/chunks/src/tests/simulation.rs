//! Stores in the simulator, whose faults make transactions fail or leave their outcome unknown,
//! while the stores' disks lose power, one of them rots, and nodes are wrongly taken for dead.
//! `UNDERPIN_SEEDS` says in how many worlds.

use super::{bytes, drain};
use crate::testing::{MemoryCluster, references};
use crate::{BlobId, Error, Extent, Health, Options, Store};
use base::Random;
use base::codec::{Reader, Writer};
use bytes::Bytes;
use handle::Later;
use handle::db::{Bucket, Database, Range, Transaction};
use sim::{Run, run_service};
use std::time::Duration;

const SECONDS: u64 = 6;
const MANIFESTS: Bucket = Bucket::system("_manifests");
const KEYS: [&str; 4] = ["a", "b", "c", "d"];

/// A manifest is an extent, with the seed of its bytes.
fn decode(manifest: Bytes) -> (Extent, u64) {
    let mut from = Reader::new(manifest);
    let blob = BlobId(from.u128().unwrap());
    (Extent { blob, size: from.u64().unwrap() }, from.u64().unwrap())
}

async fn replace(
    store: &Store,
    txn: &Transaction,
    key: &str,
    new: Option<Bytes>,
) -> Result<(), Error> {
    if let Some(old) = txn.get(&MANIFESTS, key).await? {
        store.release(txn, &[decode(old).0]).await?;
    }
    match new {
        Some(manifest) => txn.set(&MANIFESTS, key, manifest),
        None => txn.delete(&MANIFESTS, key),
    }
    Ok(())
}

async fn upload(store: &Store, key: &str, seed: u64) -> Result<(), Error> {
    let mut writer = store.writer(["3", "2+1"][seed as usize % 2].parse().unwrap()).await?;
    writer.write(&bytes(seed, 1 + seed as usize % 3_000)).await?;
    let (written, mut manifest) = (&writer.finish().await?, Writer::new());
    manifest.u128(written.extent().blob.0);
    manifest.u64(written.extent().size);
    manifest.u64(seed);
    let manifest = &manifest.finish();
    let publish = |txn| async move {
        written.publish(&txn).await?;
        replace(store, &txn, key, Some(manifest.clone())).await
    };
    store.0.db.transact(publish).await
}

async fn copy(store: &Store, from: &str, to: &str) -> Result<(), Error> {
    let copy = |txn: Transaction| async move {
        let Some(manifest) = txn.get(&MANIFESTS, from).await? else { return Ok(()) };
        store.share(&txn, &[decode(manifest.clone()).0]).await?;
        replace(store, &txn, to, Some(manifest)).await
    };
    store.0.db.transact(copy).await
}

/// Returns whether the blob was still referenced. It panics at wrong bytes.
async fn verify(store: &Store, manifest: Bytes) -> Result<bool, Error> {
    let (extent, seed) = decode(manifest);
    let Some(reader) = store.reader(&[extent], 0..extent.size).await? else { return Ok(false) };
    assert!(drain(reader).await? == bytes(seed, extent.size as usize), "a read has wrong bytes");
    Ok(true)
}

async fn work(cluster: MemoryCluster, db: Database, node: u64) {
    while db.now() < Duration::from_secs(SECONDS) {
        let (store, [key, other]) =
            (cluster.store(node), [0; 2].map(|_| KEYS[db.random() as usize % 4]));
        match db.random() % 4 {
            0 => drop(copy(&store, key, other).await),
            1 => {
                if let Ok(Some(found)) = db.get(&MANIFESTS, key).await {
                    drop(verify(&store, found.value).await);
                }
            }
            _ => drop(upload(&store, key, db.random()).await),
        }
        db.sleep(Duration::from_millis(60)).await;
    }
}

async fn until(db: &Database, what: &str, holds: impl Fn() -> Later<bool>) -> Result<(), String> {
    for _ in 0..100 {
        if holds().await {
            return Ok(());
        }
        db.sleep(Duration::from_millis(200)).await;
    }
    Err(format!("waited in vain for {what}"))
}

async fn world(dbs: Vec<Database>) -> Result<(), String> {
    let (db, tick) = (dbs[0].clone(), Duration::from_millis(200));
    let options =
        Options { volume_bytes: 8_000, tick, scrub_interval: tick.into(), ..Options::default() };
    let (cluster, random) = (MemoryCluster::new(&db, 3, options), &mut Random::new(db.random()));
    let db_of = |node: u64| &dbs[node as usize % dbs.len()];
    let workers = [1, 2, 3].map(|node| db.spawn(work(cluster.clone(), db_of(node).clone(), node)));
    while db.now() < Duration::from_secs(SECONDS) {
        let node = 1 + random.u64() % 3;
        cluster.start(db_of(node), node, cluster.disk(node).after_crash(random));
        db.sleep(Duration::from_millis(random.u64() % 1_000)).await;
        // The collector takes its spares and uploads, and it goes on with them.
        let suspect = 2 + random.u64() % 2;
        cluster.set_alive(suspect, false);
        db.sleep(Duration::from_millis(random.u64() % 500)).await;
        cluster.set_alive(suspect, true);
        cluster.disk(2).corrupt(random);
    }
    for worker in workers {
        worker.await;
    }
    let store = &cluster.store(1);
    let is_healthy = || -> Later<bool> {
        let store = store.clone();
        Box::pin(async move { store.survey().await.1 == Health::default() })
    };
    until(&db, "repair", is_healthy).await?;
    let patient = &db.with_timeout(Duration::from_secs(30));
    let manifests = patient.range(&MANIFESTS, &Range::prefix("")).await;
    for (key, manifest) in manifests.map_err(|error| error.to_string())? {
        if verify(store, manifest).await != Ok(true) {
            return Err(format!("the bytes of {key:?} are lost"));
        }
    }
    for key in KEYS {
        let delete = |txn| async move { replace(store, &txn, key, None).await };
        while patient.transact(delete).await.is_err() {}
    }
    // A node that missed a request to sweep does a full sweep within an hour, or when it starts.
    db.sleep(10 * tick).await;
    (1..=3).for_each(|node| cluster.start(db_of(node), node, cluster.disk(node)));
    let is_empty = || -> Later<bool> {
        let used = (1..=3).map(|node| cluster.disk(node).used()).sum::<u64>();
        Box::pin(std::future::ready(used == 0))
    };
    until(&db, "empty disks", is_empty).await?;
    let has_no_rows = || -> Later<bool> {
        let db = db.clone();
        Box::pin(async move { references(&db).await == Ok(Some(Default::default())) })
    };
    until(&db, "the collection of all rows", has_no_rows).await?;
    (1..=3).for_each(|node| cluster.kill(node));
    Ok(())
}

#[test]
fn published_blobs_stay_and_all_others_go() {
    let seeds = std::env::var("UNDERPIN_SEEDS").map_or(3, |seeds| seeds.parse().unwrap());
    for seed in 1..=seeds {
        let service = |dbs| -> Later<_> { Box::pin(world(dbs)) };
        let report = run_service(Run { seconds: SECONDS, ..Run::of(seed) }, &service, None);
        assert_eq!(report.violation, None, "seed {seed}");
    }
}
