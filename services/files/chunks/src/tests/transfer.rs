//! Fragments that are damaged on a disk or on their way to a reader.

use super::{bytes, get, health, options, put, settle, world};
use crate::testing::MemoryCluster;
use crate::{Disk, Extent, FRAGMENT_BYTES, Health, Options, catalog};
use handle::db::Database;
use std::time::Duration;

/// The size of a record's header.
const HEADER: usize = 37;

/// One blob with the code 2+1 on three nodes, whose scrubbers have finished.
struct Stored {
    db: Database,
    cluster: MemoryCluster,
    content: Vec<u8>,
    extent: Extent,
    /// The node with the first data fragments.
    owner: u64,
    /// The node with the parity, which gets all data fragments from others.
    reader: u64,
}

fn with_blob(size: usize, test: impl AsyncFnOnce(Stored)) {
    world::run(1, async |db| {
        let options = Options { scrub_interval: Duration::from_secs(86_400).into(), ..options() };
        let (cluster, content) = (MemoryCluster::new(&db, 3, options), bytes(1, size));
        let extent = put(&cluster.store(1), "2+1", &content).await.unwrap();
        settle(&db).await;
        let row = catalog::rows(&db, &[extent.blob]).await.unwrap().pop().flatten().unwrap();
        let (owner, reader) = (row.nodes[0].unwrap(), row.nodes[2].unwrap());
        test(Stored { db, cluster, content, extent, owner, reader }).await;
    });
}

impl Stored {
    async fn download(&self) {
        let read = get(&self.cluster.store(self.reader), self.extent).await.unwrap();
        assert!(read == self.content, "the download has other bytes than the upload");
    }

    /// How many fragments the owner has found damaged, and how many it has rebuilt.
    fn repairs(&self) -> (u64, u64) {
        self.cluster.store(self.owner).repairs()
    }

    fn damage_on_disk(&self, offset: usize) {
        let disk = self.cluster.disk(self.owner);
        let mut files = disk.list().unwrap().into_iter();
        let (volume, _) = files.find(|(name, _)| name.ends_with(".volume")).unwrap();
        disk.flip(&volume, offset);
    }

    async fn assert_repaired(&self) {
        assert_eq!(self.repairs().0, 1, "the download has told the owner of the damage");
        settle(&self.db).await;
        assert_eq!(self.repairs(), (1, 1));
        assert_eq!(health(&self.cluster.store(self.reader)).await, Health::default());
        // The other data fragment is now recovered from the repaired one.
        self.cluster.kill(6 - self.owner - self.reader);
        self.download().await;
    }
}

#[test]
fn intact_fragments_are_sent_once_and_not_verified_by_their_owners() {
    with_blob(2 * FRAGMENT_BYTES + 10, async |it| {
        it.download().await;
        assert_eq!(it.cluster.fragment_calls(it.owner), (2, 0));
    });
}

#[test]
fn damage_anywhere_in_a_stored_record_is_read_around_and_repaired_by_its_owner() {
    for offset in (0..=HEADER).chain([HEADER + 499]) {
        with_blob(1_000, async |it| {
            it.damage_on_disk(offset);
            it.download().await;
            it.assert_repaired().await;
        });
    }
}

#[test]
fn damage_in_transit_is_mended_by_the_owner_and_not_blamed_on_its_disk() {
    with_blob(1_000, async |it| {
        // With one data fragment gone, only the owner can supply the other.
        it.cluster.kill(6 - it.owner - it.reader);
        for offset in (0..=HEADER).chain([HEADER + 499]) {
            it.cluster.damage_in_transit(it.owner, Some(offset));
            it.download().await;
        }
        settle(&it.db).await;
        assert_eq!(it.repairs(), (0, 0));
        assert!(it.cluster.fragment_calls(it.owner).1 > 0, "no damage was noticed");
    });
}

#[test]
fn damage_on_disk_is_found_behind_damage_in_transit() {
    with_blob(1_000, async |it| {
        it.damage_on_disk(HEADER + 1);
        it.cluster.damage_in_transit(it.owner, Some(HEADER + 2));
        it.download().await;
        it.assert_repaired().await;
    });
}
