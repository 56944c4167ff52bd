//! An operator's mistakes with disks. None may cost the only copy of a fragment.

use super::growth::{fill, verify};
use super::{health, run, settle};
use crate::testing::{MemoryCluster, MemoryDisk};
use crate::*;
use handle::db::{Database, Range};

/// Restarts a node with an added disk, which takes all its fragments.
fn start_with(db: &Database, cluster: &MemoryCluster, node: u64, added: &MemoryDisk) -> Store {
    cluster.start_on(db, node, vec![MemoryDisk::default(), added.clone()], Some(0));
    cluster.store(node)
}

async fn all_rows(db: &Database) -> Vec<(bytes::Bytes, bytes::Bytes)> {
    db.range(&CHUNKS, &Range::prefix(b"")).await.unwrap()
}

async fn go_back_to(db: &Database, rows: &[(bytes::Bytes, bytes::Bytes)]) {
    for (key, _) in all_rows(db).await {
        db.delete(&CHUNKS, key).await.unwrap();
    }
    for (key, value) in rows {
        db.set(&CHUNKS, key, value.clone()).await.unwrap();
    }
}

#[test]
fn a_start_with_older_rows_leaves_an_added_disk_alone() {
    for ending in ["a kill after a restart", "a while later", "a planned stop"] {
        run(1, 1, async |db, cluster| {
            let added = MemoryDisk::labelled();
            let mut store = start_with(&db, &cluster, 1, &added);
            let older = fill(&store, "1", 2).await;
            let old_rows = all_rows(&db).await;
            if ending == "a kill after a restart" {
                store = start_with(&db, &cluster, 1, &added);
            }
            let newer = fill(&store, "1", 8).await;
            match ending {
                "a while later" => settle(&db).await,
                "a planned stop" => store.seal_disks().await,
                _ => {}
            }
            cluster.kill(1);
            let new_rows = all_rows(&db).await;

            go_back_to(&db, &old_rows).await;
            for _ in 0..5 {
                let mistaken = start_with(&db, &cluster, 1, &added);
                settle(&db).await;
                assert_eq!(mistaken.failed_disks(), 1);
            }
            cluster.kill(1);
            go_back_to(&db, &new_rows).await;
            verify(&start_with(&db, &cluster, 1, &added), &newer).await;

            // Going back on purpose keeps the files that the older rows know.
            cluster.kill(1);
            go_back_to(&db, &old_rows).await;
            added.remove(LABEL_FILE).and_then(|()| added.append_to(LABEL_FILE)).unwrap();
            verify(&start_with(&db, &cluster, 1, &added), &older).await;
        });
    }
}

#[test]
fn an_added_disk_that_is_mounted_on_the_data_directory_is_not_swept() {
    run(1, 1, async |db, cluster| {
        let added = MemoryDisk::labelled();
        let stored = fill(&start_with(&db, &cluster, 1, &added), "1", 5).await;
        cluster.start_on(&db, 1, vec![added.clone(), added.clone()], None);
        cluster.start(&db, 2, added.clone());
        settle(&db).await;
        assert_eq!([1, 2].map(|node| cluster.store(node).failed_disks()), [1, 1]);
        verify(&cluster.store(1), &stored).await;
    });
}

#[test]
fn a_draining_node_is_not_free_to_go_while_its_disk_is_away() {
    run(1, 1, async |db, cluster| {
        let added = MemoryDisk::labelled();
        let stored = fill(&start_with(&db, &cluster, 1, &added), "1", 3).await;
        added.set_broken(true);
        cluster.start(&db, 2, MemoryDisk::default());
        cluster.drain(1);
        settle(&db).await;
        assert_eq!(health(&cluster.store(2)).await.draining, 3);
        added.set_broken(false);
        settle(&db).await;
        assert_eq!(health(&cluster.store(2)).await, Health::default());
        cluster.remove(1);
        verify(&cluster.store(2), &stored).await;
    });
}
