//! Whole clusters of stores on a virtual clock.

mod growth;
mod mistakes;
mod outages;
mod safety;
mod simulation;
mod spares;
mod transfer;
mod world;

use crate::blob::{Fragment, FragmentId};
use crate::testing::{MemoryCluster, MemoryDisk};
use crate::volumes::Volumes;
use crate::*;
use base::Random;
use handle::db::Database;
use std::sync::Arc;
use std::time::Duration;

fn options() -> Options {
    Options {
        volume_bytes: 200_000,
        reserve_bytes: 0,
        rebuild_after: Duration::from_secs(30).into(),
        scrub_interval: Duration::from_secs(5).into(),
        ..Options::default()
    }
}

fn run(seed: u64, nodes: u64, test: impl AsyncFnOnce(Database, MemoryCluster)) {
    world::run(seed, async |db| test(db.clone(), MemoryCluster::new(&db, nodes, options())).await);
}

fn bytes(seed: u64, size: usize) -> Vec<u8> {
    let mut random = Random::new(seed);
    let pattern: Vec<u8> = (0..251).map(|_| random.u64() as u8).collect();
    pattern.repeat(size / 251 + 1)[..size].to_vec()
}

async fn put(store: &Store, redundancy: &str, bytes: &[u8]) -> Result<Extent, Error> {
    let mut writer = store.writer(redundancy.parse().unwrap()).await?;
    writer.write(bytes).await?;
    let written = &writer.finish().await?;
    store.0.db.transact(|txn| async move { written.publish(&txn).await }).await?;
    Ok(written.extent())
}

async fn drain(mut reader: Reader) -> Result<Vec<u8>, Error> {
    let mut all = Vec::new();
    while let Some(bytes) = reader.next().await? {
        all.extend_from_slice(&bytes);
    }
    Ok(all)
}

async fn get(store: &Store, extent: Extent) -> Result<Vec<u8>, Error> {
    drain(store.reader(&[extent], 0..extent.size).await?.expect("it is referenced")).await
}

async fn release(store: &Store, extent: Extent) {
    store.0.db.transact(|txn| async move { store.release(&txn, &[extent]).await }).await.unwrap();
}

async fn settle(db: &Database) {
    db.sleep(Duration::from_secs(25)).await;
}

async fn health(store: &Store) -> Health {
    store.survey().await.1
}

#[test]
fn volumes_that_vanish_under_running_nodes_are_rebuilt_without_a_scrub() {
    world::run(1, async |db| {
        let options = Options { scrub_interval: Duration::from_secs(86_400).into(), ..options() };
        let (cluster, content) = (MemoryCluster::new(&db, 3, options), bytes(1, 50_000));
        let extent = put(&cluster.store(1), "3", &content).await.unwrap();
        for node in 1..=3 {
            settle(&db).await;
            let disk = cluster.disk(node);
            for (name, _) in disk.list().unwrap() {
                disk.remove(&name).unwrap();
                if node == 2 {
                    disk.append_to(&name).unwrap();
                }
            }
        }
        assert_eq!(get(&cluster.store(1), extent).await.unwrap(), content);
    });
}

#[test]
fn ranges_cross_fragments_chunks_and_blobs() {
    run(1, 3, async |_, cluster| {
        let store = cluster.store(1);
        let parts = [bytes(1, (2 << 20) + 3), bytes(2, 1), bytes(3, (1 << 20) + 1)];
        let mut extents = Vec::new();
        for (part, redundancy) in parts.iter().zip(["2+1", "2+1", "3"]) {
            extents.push(put(&store, redundancy, part).await.unwrap());
        }
        let all = parts.concat();
        for range in [0..all.len(), 5..5, (1 << 20) - 1..(2 << 20) + 5, all.len() - 2..all.len()] {
            let reader = store.reader(&extents, range.start as u64..range.end as u64).await;
            assert!(drain(reader.unwrap().unwrap()).await.unwrap() == all[range]);
        }
    });
}

#[test]
fn four_plus_two_survives_any_two_nodes_and_no_third() {
    for (first, second) in (2..=6).flat_map(|a| (a + 1..=6).map(move |b| (a, b))) {
        run(1, 6, async |_, cluster| {
            let (store, data) = (cluster.store(1), bytes(first, 10_001));
            let extent = put(&store, "4+2", &data).await.unwrap();
            cluster.kill(first);
            cluster.kill(second);
            assert_eq!(get(&store, extent).await.unwrap(), data);
            assert!(matches!(put(&store, "4+2", &data).await, Err(Error::Unavailable(_))));
            cluster.kill((2..=6).find(|node| ![first, second].contains(node)).unwrap());
            assert!(matches!(get(&store, extent).await, Err(Error::Unavailable(_))));
        });
    }
}

#[test]
fn a_write_waits_for_nodes_that_have_not_been_heard_from_yet() {
    run(1, 3, async |db, cluster| {
        let (store, data) = (cluster.store(1), bytes(1, 10_001));
        (2..=3).for_each(|node| cluster.set_alive(node, false));
        let hear = async {
            db.sleep(Duration::from_millis(200)).await;
            (2..=3).for_each(|node| cluster.set_alive(node, true));
        };
        let (extent, ()) = futures_util::future::join(put(&store, "3", &data), hear).await;
        assert_eq!(get(&store, extent.unwrap()).await.unwrap(), data);
    });
}

#[test]
fn readers_shares_and_holds_keep_a_blob_and_then_its_space_returns() {
    run(1, 3, async |db, cluster| {
        let (store, data) = (&cluster.store(2), bytes(1, 50_000));
        let extent = put(store, "3", &data).await.unwrap();
        db.transact(|txn| async move { store.share(&txn, &[extent]).await }).await.unwrap();
        release(store, extent).await;
        settle(&db).await;
        let reader = cluster.store(3).reader(&[extent], 0..extent.size).await.unwrap().unwrap();
        release(store, extent).await;
        settle(&db).await;
        assert!(store.reader(&[extent], 0..1).await.unwrap().is_none());
        store.hold(7, Duration::from_secs(600)).await.unwrap();
        assert_eq!(drain(reader).await.unwrap(), data);
        settle(&db).await;
        let exported = store.export(extent, 0..extent.size).await.unwrap().unwrap();
        assert_eq!(drain(exported).await.unwrap(), data);
        store.hold(7, Duration::ZERO).await.unwrap();
        settle(&db).await;
        assert_eq!([1, 2, 3].map(|node| cluster.disk(node).used()), [0; 3]);
    });
}

#[test]
fn a_slow_upload_is_kept_and_one_of_a_dead_node_cannot_be_published() {
    run(1, 3, async |db, cluster| {
        let mut uploads = Vec::new();
        for node in [2, 3] {
            let mut writer = cluster.store(node).writer("3".parse().unwrap()).await.unwrap();
            writer.write(b"slow").await.unwrap();
            uploads.push(writer.finish().await.unwrap());
        }
        cluster.kill(3);
        db.sleep(Duration::from_secs(4_000)).await;
        for (written, is_kept) in uploads.iter().zip([true, false]) {
            let published = db.transact(|txn| async move { written.publish(&txn).await }).await;
            assert_eq!(published.is_ok(), is_kept);
        }
        assert_eq!(get(&cluster.store(1), uploads[0].extent()).await.unwrap(), b"slow");
    });
}

#[test]
fn slots_leave_lost_and_draining_nodes_and_fill_new_ones() {
    run(1, 1, async |db, cluster| {
        let data = bytes(1, 30_000);
        let extent = put(&cluster.store(1), "3", &data).await.unwrap();
        (2..=3).for_each(|node| cluster.start(&db, node, MemoryDisk::default()));
        settle(&db).await;
        cluster.kill(1);
        cluster.drain(2);
        settle(&db).await;
        let expected = Health { checking: false, degraded: 1, unavailable: 0, draining: 1 };
        assert_eq!(health(&cluster.store(3)).await, expected);
        (4..=5).for_each(|node| cluster.start(&db, node, MemoryDisk::default()));
        settle(&db).await;
        assert_eq!(health(&cluster.store(3)).await, Health::default());
        assert_eq!(cluster.disk(2).used(), 0);
        (2..=4).for_each(|node| cluster.kill(node));
        assert_eq!(get(&cluster.store(5), extent).await.unwrap(), data);
    });
}

#[test]
fn a_draining_node_is_not_free_to_go_while_an_upload_relies_on_it() {
    run(1, 1, async |db, cluster| {
        let mut writer = cluster.store(1).writer("1".parse().unwrap()).await.unwrap();
        writer.write(b"only copy").await.unwrap();
        let written = &writer.finish().await.unwrap();
        cluster.start(&db, 2, MemoryDisk::default());
        cluster.drain(1);
        settle(&db).await;
        let store = cluster.store(2);
        assert!(health(&store).await.checking);
        db.transact(|txn| async move { written.publish(&txn).await }).await.unwrap();
        settle(&db).await;
        assert_eq!(health(&store).await, Health::default());
        // A new blob is refused rather than left on the draining node alone.
        cluster.disk(2).set_capacity(0);
        settle(&db).await;
        assert_eq!(put(&store, "1", b"late").await, Err(Error::Full));
        cluster.remove(1);
        assert_eq!(get(&store, written.extent()).await.unwrap(), b"only copy");
    });
}

#[test]
fn an_import_brings_back_a_blob_whose_node_was_removed() {
    run(1, 1, async |db, cluster| {
        let extent = put(&cluster.store(1), "1", b"lost").await.unwrap();
        cluster.start(&db, 2, MemoryDisk::default());
        cluster.remove(1);
        let store = cluster.store(2);
        assert!(get(&store, extent).await.is_err());
        let info = BlobInfo { id: extent.blob, size: 4, redundancy: "1".parse().unwrap() };
        store.import(info, 0, "lost".into()).await.unwrap();
        assert_eq!(get(&store, extent).await.unwrap(), b"lost");
    });
}

#[test]
fn volumes_are_kept_if_all_metadata_is_missing() {
    run(1, 1, async |db, cluster| {
        put(&cluster.store(1), "1", b"orphan").await.unwrap();
        db.delete_range(&CHUNKS, &handle::db::Range::prefix("")).await.unwrap();
        cluster.start(&db, 1, cluster.disk(1));
        settle(&db).await;
        assert!(cluster.disk(1).used() > 0);
    });
}

#[test]
fn a_restart_keeps_the_repaired_record_and_not_the_damaged_one() {
    let id = FragmentId { blob: BlobId(1), slot: 0, chunk: 0 };
    let fragment = Fragment::new(id, bytes(1, 10_000).into());
    for seed in 0..20 {
        let (disk, random) = (MemoryDisk::default(), &mut Random::new(seed));
        let mut open = || Volumes::open(Arc::new(disk.clone()), 1, random.u64()).unwrap();
        open().put(&fragment).unwrap();
        let volumes = open();
        let index = volumes.ids()[0].index_file();
        let intact = disk.read(&index, 0, 1 << 10).unwrap();
        disk.corrupt(&mut Random::new(seed));
        disk.remove(&index).unwrap();
        disk.append_to(&index).unwrap().append(&intact).unwrap();
        assert_eq!(volumes.get(id).unwrap(), None);
        volumes.put(&fragment).unwrap();
        assert!(open().get(id).unwrap().as_ref() == Some(&fragment), "seed {seed}");
    }
}

#[test]
fn a_failed_write_leaves_the_stored_record() {
    let fragment = Fragment::new(FragmentId { blob: BlobId(1), slot: 0, chunk: 0 }, "x".into());
    let disk = MemoryDisk::default();
    let volumes = Volumes::open(Arc::new(disk.clone()), 1 << 20, 1).unwrap();
    volumes.put(&fragment).unwrap();
    disk.fail_syncs(true);
    assert!(volumes.put(&fragment).is_err());
    assert_eq!(volumes.get(fragment.id).unwrap(), Some(fragment));
}

#[test]
fn full_disks_refuse_writes_until_something_is_deleted() {
    run(1, 3, async |db, cluster| {
        (1..=3).for_each(|node| cluster.disk(node).set_capacity(100_000));
        let (store, data) = (cluster.store(1), bytes(1, 60_000));
        let extent = put(&store, "3", &data).await.unwrap();
        assert_eq!(put(&store, "3", &data).await, Err(Error::Full));
        assert_eq!(get(&store, extent).await.unwrap(), data);
        release(&store, extent).await;
        settle(&db).await;
        put(&store, "3", &data).await.unwrap();
    });
}

#[test]
fn a_write_needs_syncs_on_a_majority() {
    run(1, 3, async |_, cluster| {
        cluster.disk(1).fail_syncs(true);
        put(&cluster.store(1), "3", b"two of three").await.unwrap();
        cluster.disk(2).fail_syncs(true);
        assert!(put(&cluster.store(1), "3", b"one of three").await.is_err());
    });
}

#[test]
fn damage_anywhere_in_a_volume_costs_one_record() {
    let fragment =
        |chunk| Fragment::new(FragmentId { blob: BlobId(1), slot: 0, chunk }, bytes(1, 40).into());
    for seed in 0..300 {
        let disk = MemoryDisk::default();
        let volumes = Volumes::open(Arc::new(disk.clone()), 1 << 20, seed).unwrap();
        (0..3).for_each(|chunk| volumes.put(&fragment(chunk)).unwrap());
        disk.corrupt(&mut Random::new(seed));
        let volumes = Volumes::open(Arc::new(disk), 1 << 20, seed + 1).unwrap();
        let intact =
            (0..3).map(fragment).filter(|it| volumes.get(it.id).unwrap() == Some(it.clone()));
        assert_eq!(intact.count(), 2, "seed {seed}");
    }
}

/// In each round one node suffers a fault during uploads and deletes. Every few rounds, all nodes
/// lose power. What was acknowledged must read back, and repair must finish between rounds.
#[test]
fn acknowledged_blobs_survive_random_faults() {
    upload_under_faults(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_acknowledged_blobs_survive_random_faults() {
    upload_under_faults(8);
}

fn upload_under_faults(seeds: u64) {
    for seed in 0..seeds {
        let (nodes, redundancy) = [(4, "3"), (6, "4+2")][seed as usize % 2];
        run(seed, nodes, async |db, cluster| {
            let random = &mut Random::new(seed);
            let mut acknowledged: Vec<(Extent, Vec<u8>)> = Vec::new();
            for round in 0..8 {
                let upload = |_| {
                    let store = cluster.store(1 + random.u64() % nodes);
                    let data = bytes(random.u64(), 1 + random.u64() as usize % 20_000);
                    db.spawn(
                        async move { Some((put(&store, redundancy, &data).await.ok()?, data)) },
                    )
                };
                let uploads: Vec<_> = (0..4).map(upload).collect();
                db.sleep(Duration::from_millis(random.u64() % 40)).await;
                let victim = 1 + random.u64() % nodes;
                let disk = cluster.disk(victim);
                match random.u64() % 4 {
                    0 => cluster.start(&db, victim, MemoryDisk::default()),
                    1 => disk.corrupt(random),
                    2 => disk.fail_syncs(true),
                    _ => cluster.kill(victim),
                }
                for upload in uploads {
                    acknowledged.extend(upload.await);
                }
                for node in (1..=nodes).filter(|node| *node == victim || round % 3 == 0) {
                    cluster.start(&db, node, cluster.disk(node).after_crash(random));
                }
                let store = cluster.store(1 + random.u64() % nodes);
                let deleted = random.u64() as usize % acknowledged.len();
                release(&store, acknowledged.swap_remove(deleted).0).await;
                for (extent, data) in &acknowledged {
                    assert!(get(&store, *extent).await.as_ref() == Ok(data), "seed {seed}/{round}");
                }
                settle(&db).await;
                assert_eq!(health(&store).await, Health::default(), "seed {seed}/{round}");
            }
            for (extent, _) in acknowledged {
                release(&cluster.store(1), extent).await;
            }
            settle(&db).await;
            assert_eq!((1..=nodes).map(|node| cluster.disk(node).used()).sum::<u64>(), 0, "{seed}");
        });
    }
}
