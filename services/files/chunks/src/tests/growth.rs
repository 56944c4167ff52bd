//! Disks and nodes that are added, and disks that fail.

use super::{bytes, get, health, options, put, release, run, settle, world};
use crate::testing::{MemoryCluster, MemoryDisk};
use crate::*;
use base::Random;
use handle::db::Database;
use std::time::Duration;

pub type Stored = Vec<(Extent, Vec<u8>)>;

pub async fn fill(store: &Store, redundancy: &str, count: u64) -> Stored {
    let mut stored = Vec::new();
    for data in (0..count).map(|seed| bytes(seed, 10_000)) {
        stored.push((put(store, redundancy, &data).await.unwrap(), data));
    }
    stored
}

pub async fn verify(store: &Store, stored: &Stored) {
    for (extent, data) in stored {
        assert!(get(store, *extent).await.as_ref() == Ok(data), "{extent:?}");
    }
}

async fn worst(store: &Store, stored: &Stored) -> Condition {
    let blobs = Vec::from_iter(stored.iter().map(|(extent, _)| extent.blob));
    conditions(store, &blobs).await.unwrap().into_iter().max().unwrap()
}

/// Restarts a node after a power failure, with this many new disks.
fn restart(db: &Database, cluster: &MemoryCluster, node: u64, added: usize) -> Vec<MemoryDisk> {
    let random = &mut Random::new(db.random());
    let mut disks = Vec::from_iter(cluster.disks(node).iter().map(|it| it.after_crash(random)));
    disks.extend((0..added).map(|_| MemoryDisk::labelled()));
    cluster.start_on(db, node, disks.clone(), None);
    disks
}

/// The files of these equal disks must have about the same size, and little garbage.
fn assert_even(disks: &[MemoryDisk], live_bytes: u64) {
    let used = Vec::from_iter(disks.iter().map(MemoryDisk::used));
    let (least, most) = (used.iter().min().unwrap(), used.iter().max().unwrap());
    assert!(*most <= least * 13 / 10, "{used:?}");
    assert!(used.iter().sum::<u64>() <= live_bytes * 11 / 10, "{used:?}");
}

#[test]
fn files_move_to_a_new_node_at_the_given_rate() {
    world::run(1, async |db| {
        let options = Options { rebalance_bytes_per_second: 5_000.into(), ..options() };
        let cluster = MemoryCluster::new(&db, 3, options);
        let (store, new) = (&cluster.store(1), MemoryDisk::default());
        let stored = fill(store, "3", 60).await;
        cluster.start(&db, 4, new.clone());
        for second in 1..=150 {
            db.sleep(Duration::from_secs(1)).await;
            assert!(new.used() <= 10_100 + second * 5_100, "{} after {second} s", new.used());
        }
        assert_even(&[1, 2, 3, 4].map(|node| cluster.disk(node)), 60 * 3 * 10_000);
        let moved = store.moved_bytes();
        db.sleep(Duration::from_secs(100)).await;
        assert_eq!(store.moved_bytes(), moved);
        verify(store, &stored).await;
    });
}

/// With one copy, any moment at which a move had less redundancy would lose a blob.
#[test]
fn single_copies_survive_power_failures_while_they_move() {
    move_single_copies(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_single_copies_survive_power_failures_while_they_move() {
    move_single_copies(6);
}

fn move_single_copies(seeds: u64) {
    for seed in 0..seeds {
        world::run(seed, async |db| {
            let options = Options { rebalance_bytes_per_second: 300_000.into(), ..options() };
            let cluster = MemoryCluster::new(&db, 1, options);
            let stored = fill(&cluster.store(1), "1", 60).await;
            restart(&db, &cluster, 1, 1);
            cluster.start(&db, 2, MemoryDisk::default());
            for _ in 0..12 {
                let reader = cluster.store(2);
                let until = db.now() + Duration::from_millis(db.random() % 6_000);
                while db.now() < until {
                    verify(&reader, &vec![stored[db.random() as usize % 60].clone()]).await;
                    db.sleep(Duration::from_millis(10)).await;
                }
                restart(&db, &cluster, 1 + db.random() % 2, 0);
            }
            db.sleep(Duration::from_secs(120)).await;
            verify(&cluster.store(2), &stored).await;
            assert_even(&[cluster.disks(1), cluster.disks(2)].concat(), 60 * 10_000);
        });
    }
}

#[test]
fn a_draining_disk_is_emptied() {
    run(1, 1, async |db, cluster| {
        let stored = fill(&cluster.store(1), "1", 30).await;
        let old = cluster.disk(1).after_crash(&mut Random::new(1));
        cluster.start_on(&db, 1, vec![old.clone(), MemoryDisk::labelled()], Some(0));
        settle(&db).await;
        let later = fill(&cluster.store(1), "1", 5).await;
        assert_eq!(old.used(), 0);
        verify(&cluster.store(1), &[stored, later].concat()).await;
    });
}

#[test]
fn an_added_disk_takes_blobs_but_makes_no_room_for_rows() {
    run(1, 1, async |db, cluster| {
        restart(&db, &cluster, 1, 1)[0].set_capacity(0);
        let store = &cluster.store(1);
        verify(store, &fill(store, "1", 3).await).await;
        assert_eq!(store.ensure_room().await, Err(Error::Full));
    });
}

#[test]
fn what_a_failed_disk_held_is_repaired_and_its_place_gets_no_writes() {
    for fault in ["errors", "read-only", "unmounted", "foreign"] {
        run(1, 3, async |db, cluster| {
            let [_, foreign, disk] =
                [3, 2, 1].map(|node| restart(&db, &cluster, node, 1).remove(1));
            let store = &cluster.store(1);
            let mut stored = fill(store, "3", 20).await;
            let elsewhere = match fault {
                "foreign" => foreign.after_crash(&mut Random::new(1)),
                _ => MemoryDisk::default(),
            };
            let (before, in_place) =
                (elsewhere.list().unwrap(), matches!(fault, "errors" | "read-only"));
            let set = |is_faulty| match fault {
                "errors" => disk.set_broken(is_faulty),
                "read-only" => disk.fail_syncs(is_faulty),
                _ => disk.swap(&elsewhere),
            };
            set(true);
            stored.extend(fill(store, "3", 10).await);
            settle(&db).await;
            assert_eq!(
                (store.failed_disks(), health(store).await),
                (1, Health::default()),
                "{fault}"
            );
            assert!(cluster.disk(1).used() >= 30 * 10_000, "{fault}");
            assert!(in_place || disk.list().unwrap() == before, "{fault}");
            set(false);
            db.sleep(Duration::from_secs(60)).await;
            assert_eq!(store.failed_disks(), 0, "{fault}");
            assert_even(&cluster.disks(1), 30 * 10_000);
            [2, 3].into_iter().for_each(|node| cluster.kill(node));
            verify(store, &stored).await;
        });
    }
}

#[test]
fn disks_that_change_places_lose_nothing_and_none_is_used_twice() {
    run(1, 1, async |db, cluster| {
        let disks = restart(&db, &cluster, 1, 2);
        let mut stored = fill(&cluster.store(1), "1", 20).await;
        disks[1].swap(&disks[2]);
        stored.extend(fill(&cluster.store(1), "1", 10).await);
        settle(&db).await;
        assert_eq!(cluster.store(1).failed_disks(), 0);
        verify(&cluster.store(1), &stored).await;
        let mut disks = Vec::from_iter(disks.iter().map(|it| it.after_crash(&mut Random::new(1))));
        disks.push(disks[1].clone());
        cluster.start_on(&db, 1, disks, None);
        settle(&db).await;
        assert_eq!(cluster.store(1).failed_disks(), 1);
        verify(&cluster.store(1), &stored).await;
    });
}

#[test]
fn blobs_are_degraded_then_unavailable_then_lost() {
    run(1, 3, async |db, cluster| {
        let store = &cluster.store(1);
        let stored = fill(store, "2+1", 2).await;
        assert_eq!(worst(store, &stored).await, Condition::Healthy);
        cluster.kill(2);
        assert_eq!(worst(store, &stored).await, Condition::Degraded);
        cluster.kill(3);
        assert_eq!(worst(store, &stored).await, Condition::Unavailable);
        (2..=3).for_each(|node| cluster.start(&db, node, MemoryDisk::default()));
        settle(&db).await;
        assert_eq!(worst(store, &stored).await, Condition::Lost);
    });
}

/// In each round, a disk or a node is added or a disk is lost, during uploads and before a crash.
#[test]
fn acknowledged_blobs_survive_growth_and_lost_disks() {
    for seed in 0..std::env::var("UNDERPIN_SEEDS").map_or(4, |seeds| seeds.parse().unwrap()) {
        run(seed, 3, async |db, cluster| {
            let (random, mut nodes) = (&mut Random::new(seed), 3);
            let redundancy = ["3", "2+1"][seed as usize % 2];
            let mut stored = fill(&cluster.store(1), redundancy, 10).await;
            for round in 0..8 {
                let (victim, store) = (1 + random.u64() % nodes, cluster.store(1));
                let data = bytes(random.u64(), 1 + random.u64() as usize % 20_000);
                let upload =
                    async move { Some((put(&store, redundancy, &data).await.ok()?, data)) };
                let upload = db.spawn(upload);
                db.sleep(Duration::from_millis(random.u64() % 40)).await;
                match (random.u64() % 4, &cluster.disks(victim)[..]) {
                    (0, [_, .., last]) => last.set_broken(true),
                    (1, [_, .., last]) => last.swap(&MemoryDisk::default()),
                    (2, _) => {
                        nodes += 1;
                        cluster.start(&db, nodes, MemoryDisk::default());
                    }
                    _ => drop(restart(&db, &cluster, victim, 1)),
                }
                stored.extend(upload.await);
                db.sleep(Duration::from_millis(random.u64() % 8_000)).await;
                restart(&db, &cluster, 1 + random.u64() % nodes, 0);
                let store = &cluster.store(1 + random.u64() % nodes);
                release(store, stored.swap_remove(random.u64() as usize % stored.len()).0).await;
                verify(store, &stored).await;
                settle(&db).await;
                assert_eq!(worst(store, &stored).await, Condition::Healthy, "seed {seed}/{round}");
            }
        });
    }
}
