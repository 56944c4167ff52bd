//! A cluster of stores in memory, with disks that lose, tear and corrupt writes.

use crate::catalog::{self, CHUNKS, Row};
use crate::disk::{Appender, Disk};
use crate::message::Request;
use crate::{BlobId, Cluster, DiskOptions, Error, LABEL_FILE, Member, Options, Store, locked};
use base::Random;
use bytes::Bytes;
use handle::Later;
use handle::db::{Database, Range};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// The size of every disk, unless a test changes it.
const DISK_BYTES: u64 = 1 << 40;

/// The references of each blob, or `None` while the collector has work left.
pub async fn references(db: &Database) -> Result<Option<BTreeMap<BlobId, u64>>, Error> {
    // In the order in which the collector empties them.
    for kind in [catalog::RELEASED, catalog::UNREFERENCED] {
        if !db.range(&CHUNKS, &Range::prefix(&[kind]).limit(1)).await?.is_empty() {
            return Ok(None);
        }
    }
    let mut counts = BTreeMap::new();
    for (key, value) in db.range(&CHUNKS, &Range::prefix(&[catalog::REFERENCED])).await? {
        counts.insert(catalog::blob_of(&key)?, Row::decode(value)?.references);
    }
    Ok(Some(counts))
}

/// A disk in memory.
#[derive(Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<Contents>>);

#[derive(Clone, Default)]
struct Contents {
    /// Each file's bytes, and how many of them are synced.
    files: BTreeMap<String, (Vec<u8>, usize)>,
    capacity: Option<u64>,
    syncs: u32,
    failing_syncs: bool,
    is_broken: bool,
}

impl MemoryDisk {
    /// An empty disk that a node may add.
    pub fn labelled() -> MemoryDisk {
        let disk = MemoryDisk::default();
        locked(&disk.0).files.insert(LABEL_FILE.into(), Default::default());
        disk
    }

    /// Exchanges the files of two disks, as if each were mounted in the other's place.
    pub fn swap(&self, other: &MemoryDisk) {
        std::mem::swap(&mut *locked(&self.0), &mut *locked(&other.0));
    }

    /// Makes every call fail with an I/O error, or work again.
    pub fn set_broken(&self, is_broken: bool) {
        locked(&self.0).is_broken = is_broken;
    }

    fn contents(&self) -> io::Result<MutexGuard<'_, Contents>> {
        Some(locked(&self.0)).filter(|it| !it.is_broken).ok_or(rustix::io::Errno::IO.into())
    }

    /// The disk after a power failure: what was not synced is lost, torn or garbled.
    #[must_use]
    pub fn after_crash(&self, random: &mut Random) -> MemoryDisk {
        let mut contents = locked(&self.0).clone();
        for (bytes, synced) in contents.files.values_mut() {
            let kept = random.u64() as usize % (bytes.len() - *synced + 1);
            bytes.truncate(*synced + kept);
            if kept > 0 && random.u64().is_multiple_of(2) {
                bytes[*synced + random.u64() as usize % kept] ^= 0xff;
            }
            *synced = bytes.len();
        }
        contents.failing_syncs = false;
        MemoryDisk(Arc::new(Mutex::new(contents)))
    }

    /// Flips a byte in every file.
    pub fn corrupt(&self, random: &mut Random) {
        for (bytes, _) in locked(&self.0).files.values_mut().filter(|(bytes, _)| !bytes.is_empty())
        {
            let at = random.u64() as usize % bytes.len();
            bytes[at] ^= 0xff;
        }
    }

    /// Flips one byte of a file.
    pub fn flip(&self, name: &str, offset: usize) {
        locked(&self.0).files.get_mut(name).expect("the file exists").0[offset] ^= 0xff;
    }

    /// Makes syncs fail, or work again.
    pub fn fail_syncs(&self, failing: bool) {
        locked(&self.0).failing_syncs = failing;
    }

    /// Sets the disk's size.
    pub fn set_capacity(&self, bytes: u64) {
        locked(&self.0).capacity = Some(bytes);
    }

    /// The size of all files.
    pub fn used(&self) -> u64 {
        locked(&self.0).files.values().map(|(bytes, _)| bytes.len() as u64).sum()
    }
}

impl Disk for MemoryDisk {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let contents = self.contents()?;
        Ok(contents.files.iter().map(|(name, file)| (name.clone(), file.0.len() as u64)).collect())
    }

    fn append_to(&self, name: &str) -> io::Result<Arc<dyn Appender>> {
        self.contents()?.files.entry(name.to_owned()).or_default();
        Ok(Arc::new((self.clone(), name.to_owned())))
    }

    fn read(&self, name: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let contents = self.contents()?;
        let (bytes, _) = contents.files.get(name).ok_or(io::ErrorKind::NotFound)?;
        let rest = bytes.get(offset as usize..).unwrap_or_default();
        Ok(rest[..length.min(rest.len())].to_vec())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.contents()?.files.remove(name);
        Ok(())
    }

    fn space(&self) -> io::Result<(u64, u64)> {
        let capacity = self.contents()?.capacity.unwrap_or(DISK_BYTES);
        Ok((capacity.saturating_sub(self.used()), capacity))
    }

    fn blocks(&self) -> bool {
        false
    }
}

impl Appender for (MemoryDisk, String) {
    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        if let Some((file, _)) = self.0.contents()?.files.get_mut(&self.1) {
            file.extend_from_slice(bytes);
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut contents = self.0.contents()?;
        if contents.failing_syncs {
            return Err(io::Error::other("the sync failed"));
        }
        if let Some((file, synced)) = contents.files.get_mut(&self.1) {
            *synced = file.len();
        }
        contents.syncs += 1;
        Ok(())
    }

    fn size(&self) -> io::Result<Option<u64>> {
        Ok(locked(&self.0.0).files.get(&self.1).map(|(file, _)| file.len() as u64))
    }
}

/// Stores that call each other in memory. Nodes are numbered from 1.
#[derive(Clone)]
pub struct MemoryCluster {
    options: Options,
    times: Option<Times>,
    nodes: Arc<Mutex<BTreeMap<u64, MemoryNode>>>,
}

/// The fixed times of calls between nodes. What a node does on its own disk takes none.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// Of a request, and of its answer.
    pub one_way: Duration,
    /// Of each sync that the called node makes.
    pub sync: Duration,
}

struct MemoryNode {
    member: Member,
    disks: Vec<MemoryDisk>,
    store: Store,
    reads: Arc<Mutex<Reads>>,
}

/// What happens to the calls for a node's fragments, and how many it has had of each kind.
#[derive(Default)]
struct Reads {
    damaged_offset: Option<usize>,
    unchecked: u64,
    verified: u64,
}

impl MemoryCluster {
    /// Starts `count` nodes with empty disks.
    pub fn new(db: &Database, count: u64, options: Options) -> MemoryCluster {
        let cluster = MemoryCluster { options, times: None, nodes: Arc::default() };
        (1..=count).for_each(|node| cluster.start(db, node, MemoryDisk::default()));
        cluster
    }

    /// The nodes that start from now on make calls that take these times, instead of random ones.
    #[must_use]
    pub fn with_times(self, times: Times) -> MemoryCluster {
        MemoryCluster { times: Some(times), ..self }
    }

    /// Starts or restarts a node on a disk.
    pub fn start(&self, db: &Database, id: u64, disk: MemoryDisk) {
        self.start_on(db, id, vec![disk], None);
    }

    /// The same on several disks, of which all but the first need a label, and one may be draining.
    pub fn start_on(
        &self,
        db: &Database,
        id: u64,
        disks: Vec<MemoryDisk>,
        draining: Option<usize>,
    ) {
        let (links, options) = (Arc::new((self.clone(), id)), self.options.clone());
        let describe = |(number, disk): (usize, &MemoryDisk)| DiskOptions {
            name: number.to_string(),
            disk: Arc::new(disk.clone()),
            is_labelled: number > 0,
            is_draining: draining == Some(number),
        };
        let configured = disks.iter().enumerate().map(describe).collect();
        let (store, new) = (Store::start(db.clone(), links, configured, options), disks.clone());
        let member = Member { id, zone: String::new(), alive: true, draining: false };
        let node = MemoryNode { member, disks, store, reads: Arc::default() };
        if let Some(old) = locked(&self.nodes).insert(id, node) {
            old.store.0.stopped.store(true, SeqCst);
            // The old store's tasks may still run, but nothing that they write is durable.
            for disk in old.disks {
                disk.fail_syncs(!new.iter().any(|new| Arc::ptr_eq(&disk.0, &new.0)));
            }
        }
    }

    /// Stops a node.
    pub fn kill(&self, node: u64) {
        self.store(node).0.stopped.store(true, SeqCst);
        locked(&self.nodes).entry(node).and_modify(|node| node.member.alive = false);
    }

    /// Says whether the others take a node for alive. The node itself goes on.
    pub fn set_alive(&self, node: u64, is_alive: bool) {
        locked(&self.nodes).entry(node).and_modify(|node| node.member.alive = is_alive);
    }

    /// Marks a node as draining.
    pub fn drain(&self, node: u64) {
        locked(&self.nodes).entry(node).and_modify(|node| node.member.draining = true);
    }

    /// Stops a node and takes it out of the cluster.
    pub fn remove(&self, node: u64) {
        self.kill(node);
        locked(&self.nodes).remove(&node);
    }

    /// Flips the byte at this offset in each of a node's unchecked answers, or stops doing so.
    pub fn damage_in_transit(&self, node: u64, offset: Option<usize>) {
        locked(&locked(&self.nodes)[&node].reads).damaged_offset = offset;
    }

    /// How often others have asked a node for an unverified fragment, and for a verified one.
    pub fn fragment_calls(&self, node: u64) -> (u64, u64) {
        let nodes = locked(&self.nodes);
        let reads = locked(&nodes[&node].reads);
        (reads.unchecked, reads.verified)
    }

    /// A node's store.
    pub fn store(&self, node: u64) -> Store {
        locked(&self.nodes)[&node].store.clone()
    }

    /// A node's first disk.
    pub fn disk(&self, node: u64) -> MemoryDisk {
        self.disks(node).swap_remove(0)
    }

    /// All disks of a node.
    pub fn disks(&self, node: u64) -> Vec<MemoryDisk> {
        locked(&self.nodes)[&node].disks.clone()
    }

    /// Runs `serve` on a node that is up, with a delay before and after.
    fn visit<F: Future<Output = Result<Bytes, String>> + Send>(
        &self,
        node: u64,
        serve: impl FnOnce(Store, Arc<Mutex<Reads>>) -> F + Send + 'static,
    ) -> Later<Result<Bytes, String>> {
        let parts = |it: &MemoryNode| (it.store.clone(), it.reads.clone(), it.disks.clone());
        let (found, times) = (locked(&self.nodes).get(&node).map(parts), self.times);
        Box::pin(async move {
            let (store, reads, disks) = found.ok_or("the node has been removed")?;
            let random = || Duration::from_millis(store.0.db.random() % 20);
            let (delay, sync) =
                times.map_or_else(|| (random(), Duration::ZERO), |it| (it.one_way, it.sync));
            store.0.db.sleep(delay).await;
            let is_up = || (!store.0.stopped.load(SeqCst)).then_some(()).ok_or("the node is down");
            is_up()?;
            let syncs = || disks.iter().map(|disk| locked(&disk.0).syncs).sum::<u32>();
            let before = syncs();
            let answer = serve(store.clone(), reads).await;
            store.0.db.sleep(delay + sync * syncs().saturating_sub(before)).await;
            is_up()?;
            answer
        })
    }
}

impl Cluster for (MemoryCluster, u64) {
    fn node(&self) -> u64 {
        self.1
    }

    fn members(&self) -> Later<Vec<Member>> {
        let members = locked(&self.0.nodes).values().map(|node| node.member.clone()).collect();
        Box::pin(std::future::ready(members))
    }

    fn call(&self, node: u64, request: Bytes, _: Duration) -> Later<Result<Bytes, String>> {
        self.0.visit(node, |store, reads| async move {
            let is_get = matches!(Request::decode(request.clone()), Ok(Request::Get(_)));
            locked(&reads).verified += u64::from(is_get);
            Ok(store.serve(request).await)
        })
    }

    fn call_unchecked(
        &self,
        node: u64,
        request: Bytes,
        _: Duration,
    ) -> Later<Result<Bytes, String>> {
        self.0.visit(node, |store, reads| async move {
            let mut answer = Vec::from(store.serve_unchecked(request).await);
            let mut reads = locked(&reads);
            reads.unchecked += 1;
            if let Some(byte) = reads.damaged_offset.and_then(|offset| answer.get_mut(offset)) {
                *byte ^= 0xff;
            }
            Ok(answer.into())
        })
    }
}
