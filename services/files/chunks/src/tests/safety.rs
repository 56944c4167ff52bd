//! Whether a node may stop, and when one with a new disk has its files.

use super::*;

#[test]
fn a_stop_is_refused_exactly_when_it_would_leave_too_few_fragments() {
    for (nodes, redundancy, spare) in [(3, "3", 2), (6, "4+2", 2), (3, "2+1", 1)] {
        run(1, nodes, async |db, cluster| {
            let store = cluster.store(1);
            assert_eq!(endangered_by_stop(&store, 1).await, Ok(0));
            let extent = put(&store, redundancy, &bytes(1, 50_000)).await.unwrap();
            settle(&db).await;
            for node in (nodes - spare + 1..=nodes).rev() {
                assert_eq!(endangered_by_stop(&store, node).await, Ok(0), "{redundancy}");
                cluster.kill(node);
            }
            get(&store, extent).await.unwrap();
            assert_eq!(endangered_by_stop(&store, 1).await, Ok(1), "{redundancy}");
            assert_eq!(endangered_by_stop(&store, nodes).await, Ok(0), "it is down already");
        });
    }
}

#[test]
fn a_node_that_is_down_is_needed_for_the_blobs_that_only_it_has() {
    run(1, 1, async |db, cluster| {
        put(&cluster.store(1), "1", b"only copy").await.unwrap();
        cluster.start(&db, 2, MemoryDisk::default());
        cluster.kill(1);
        assert_eq!(endangered_by_stop(&cluster.store(2), 1).await, Ok(1));
    });
}

#[test]
fn nodes_with_new_disks_do_not_count_as_copies() {
    run(1, 3, async |db, cluster| {
        put(&cluster.store(1), "3", &bytes(1, 50_000)).await.unwrap();
        settle(&db).await;
        (1..=2).for_each(|node| cluster.start(&db, node, MemoryDisk::default()));
        assert_eq!(endangered_by_stop(&cluster.store(1), 3).await, Ok(1));
        settle(&db).await;
        assert_eq!(endangered_by_stop(&cluster.store(1), 3).await, Ok(0));
    });
}

#[test]
fn replacing_each_node_once_the_last_has_arrived_loses_nothing() {
    run(1, 3, async |db, cluster| {
        let mut stored = Vec::new();
        for seed in 0..20 {
            let content = bytes(seed, 20_000);
            stored.push((put(&cluster.store(1), "3", &content).await.unwrap(), content));
        }
        for node in 1..=3 {
            cluster.start(&db, node, MemoryDisk::default());
            let arrival = Arrival::start(&cluster.store(node));
            for _ in 0..1_000 {
                if arrival.pending().is_some() {
                    db.sleep(Duration::from_millis(50)).await;
                }
            }
            assert_eq!(arrival.pending(), None);
        }
        for (extent, content) in stored {
            assert_eq!(get(&cluster.store(1), extent).await.unwrap(), content);
        }
    });
}

#[test]
fn a_blob_that_is_lost_does_not_keep_a_node_from_arriving() {
    run(1, 3, async |db, cluster| {
        put(&cluster.store(1), "3", &bytes(1, 50_000)).await.unwrap();
        (1..=3).for_each(|node| cluster.start(&db, node, MemoryDisk::default()));
        let arrival = Arrival::start(&cluster.store(1));
        settle(&db).await;
        assert_eq!(arrival.pending(), None);
    });
}
