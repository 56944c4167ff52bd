//! Rows that are recorded ahead of uploads.

use super::*;
use crate::catalog::{self, REFERENCED, Row, UNREFERENCED};
use handle::db::{Range, Version, Write};
use std::collections::BTreeMap;

async fn rows(db: &Database, kind: u8) -> BTreeMap<BlobId, Row> {
    let rows = db.range(&CHUNKS, &Range::prefix(&[kind])).await.unwrap().into_iter();
    rows.map(|(key, row)| (catalog::blob_of(&key).unwrap(), Row::decode(row).unwrap())).collect()
}

/// Uploads until the node has several spares, and returns the blobs.
async fn warm_up(store: &Store) -> Vec<Extent> {
    let mut extents = Vec::new();
    for _ in 0..20 {
        extents.push(put(store, "3", b"warm").await.unwrap());
    }
    assert!(rows(&store.0.db, UNREFERENCED).await.len() >= 8);
    extents
}

/// How many keys the database in memory has written, including one by this call.
async fn writes(db: &Database) -> u64 {
    let key = format!("z{}", db.random());
    db.compare_and_set(&CHUNKS, key, Version::ABSENT, Write::set("")).await.unwrap().0
}

#[test]
fn uploads_find_their_rows_recorded_and_an_idle_cluster_keeps_and_writes_none() {
    run(1, 3, async |db, cluster| {
        let store = &cluster.store(2);
        put(store, "3", b"alone").await.unwrap();
        assert_eq!(rows(&db, UNREFERENCED).await.len(), 0, "one upload is no reason for spares");
        warm_up(store).await;
        let mut batches = Vec::new();
        // The collector makes several passes meanwhile.
        for _ in 0..64 {
            let recorded = rows(&db, UNREFERENCED).await;
            let blob = put(store, "3", b"next").await.unwrap().blob;
            assert!(recorded.contains_key(&blob) && recorded.len() <= 24, "{recorded:?}");
            batches.push(blob.0 >> 64);
            db.sleep(Duration::from_millis(100)).await;
        }
        batches.dedup();
        assert!(batches.len() <= 6, "{} writes recorded 64 blobs", batches.len());
        settle(&db).await;
        assert_eq!(rows(&db, UNREFERENCED).await.len(), 0);
        let before = writes(&db).await;
        db.sleep(Duration::from_secs(300)).await;
        assert_eq!(writes(&db).await, before + 1);
    });
}

#[test]
fn the_spares_of_a_dead_or_restarted_node_are_collected_even_during_a_backup() {
    run(1, 4, async |db, cluster| {
        cluster.store(1).hold(7, Duration::from_secs(600)).await.unwrap();
        for node in [2, 3] {
            warm_up(&cluster.store(node)).await;
        }
        cluster.kill(2);
        cluster.start(&db, 3, cluster.disk(3));
        settle(&db).await;
        assert_eq!(rows(&db, UNREFERENCED).await.len(), 0);
        assert_eq!(rows(&db, REFERENCED).await.len(), 40);
    });
}

#[test]
fn an_upload_whose_spare_was_collected_begins_again_and_leaves_nothing() {
    for size in [0, 10_000, FRAGMENT_BYTES, 2 * FRAGMENT_BYTES + 1] {
        run(1, 3, async |db, cluster| {
            let (store, data) = (&cluster.store(2), bytes(1, size));
            let mut extents = warm_up(store).await;
            // The collector does this while it takes the node for dead.
            let collected = rows(&db, UNREFERENCED).await;
            db.delete_range(&CHUNKS, &Range::prefix(&[UNREFERENCED])).await.unwrap();
            // Each node's first sweep is a full one, and the next is an hour later.
            db.sleep(Duration::from_secs(5)).await;
            let extent = put(store, "3", &data).await.unwrap();
            assert!(!collected.contains_key(&extent.blob));
            settle(&db).await;
            assert!(get(&cluster.store(3), extent).await.unwrap() == data);
            extents.push(extent);
            for extent in extents {
                release(store, extent).await;
            }
            settle(&db).await;
            assert_eq!([1, 2, 3].map(|node| cluster.disk(node).used()), [0; 3], "{size}");
        });
    }
}

#[test]
fn no_upload_gets_a_spare_on_a_node_that_is_now_draining_full_or_dead() {
    let changes: [fn(&MemoryCluster); 3] =
        [|it| it.drain(4), |it| it.disk(4).set_capacity(0), |it| it.kill(4)];
    for change in changes {
        run(1, 4, async |db, cluster| {
            let store = &cluster.store(2);
            warm_up(store).await;
            let names_it = |row: &Row| row.nodes.contains(&Some(4));
            assert!(rows(&db, UNREFERENCED).await.values().any(names_it));
            change(&cluster);
            store.poll().await;
            for _ in 0..8 {
                let blob = put(store, "3", b"later").await.unwrap().blob;
                let row = &rows(&db, REFERENCED).await[&blob];
                assert!(!names_it(row) && row.owners().count() == 3, "{row:?}");
            }
        });
    }
}

#[test]
fn a_drain_ends_while_uploads_go_on() {
    run(1, 4, async |db, cluster| {
        let store = &cluster.store(2);
        warm_up(store).await;
        cluster.drain(4);
        for _ in 0..25 {
            put(store, "3", b"later").await.unwrap();
            db.sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(health(store).await, Health::default());
        assert_eq!(cluster.disk(4).used(), 0);
    });
}
