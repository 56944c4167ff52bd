//! One node's chunk store: what its users call, and what it answers to other nodes.

use crate::blob::{BlobId, Extent, Fragment, FragmentId, Redundancy};
use crate::catalog::{self, CHUNKS};
use crate::cluster::{Cluster, Member};
use crate::disks::{DiskOptions, Disks};
use crate::generation::{self, Generations};
use crate::label;
use crate::message::{DiskStatus, Health, NodeStatus, Request, Response};
use crate::placement::{Node, membership, situation};
use crate::writer::spares::Spares;
use crate::{Error, Reader, Writer, locked, maintenance, repair, transfer};
use bytes::Bytes;
use futures_util::future::join_all;
use handle::db::{Database, Transaction};
use handle::{Later, Live, Pending};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::OnceCell;

/// How long a node may take to answer most calls.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// The settings of a store.
#[derive(Clone, Debug)]
pub struct Options {
    /// A volume is closed at this size. Compaction copies up to two thirds of it at a time.
    pub volume_bytes: u64,
    /// Free space that fragments leave to the rest of the node.
    pub reserve_bytes: u64,
    /// How long a node may be down before its slots are rebuilt on others.
    pub rebuild_after: Live<Duration>,
    /// The pause between two scrubs of all volumes.
    pub scrub_interval: Live<Duration>,
    /// How fast the scrubber reads.
    pub scrub_bytes_per_second: Live<u64>,
    /// How fast slots move between nodes, and fragments between a node's disks. Zero stops both.
    pub rebalance_bytes_per_second: Live<u64>,
    /// How often the background tasks look for work.
    pub tick: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            volume_bytes: 256 << 20,
            reserve_bytes: 1 << 30,
            rebuild_after: Duration::from_secs(600).into(),
            scrub_interval: Duration::from_secs(7 * 86_400).into(),
            scrub_bytes_per_second: (16 << 20).into(),
            rebalance_bytes_per_second: (32 << 20).into(),
            tick: Duration::from_secs(2),
        }
    }
}

/// One node's chunk store. It is cheap to clone.
#[derive(Clone)]
pub struct Store(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub db: Database,
    pub cluster: Arc<dyn Cluster>,
    pub options: Options,
    configured: Vec<DiskOptions>,
    disks: OnceCell<Arc<Disks>>,
    /// How many readers, writers and spares on this node use each blob.
    pins: Mutex<BTreeMap<BlobId, usize>>,
    pub spares: Spares,
    /// The answers to the last poll.
    statuses: Mutex<BTreeMap<u64, NodeStatus>>,
    /// Blobs whose rows may no longer assign fragments to this node.
    pub to_sweep: Mutex<BTreeSet<BlobId>>,
    /// What the last repair pass found, and the [`situation`] in which it began.
    pub health: Mutex<Option<(Health, u64)>>,
    /// Starts at a random number.
    pub repair_token: AtomicU64,
    pub rebuilt: AtomicU64,
    /// The bytes of the slots that this node has had moved for balance.
    pub moved: AtomicU64,
    pub is_moving_slots: AtomicBool,
    pub is_moving_fragments: AtomicBool,
    /// Whether this process has written the catalog's marker.
    is_marked: AtomicBool,
    active: AtomicBool,
    pub stopped: AtomicBool,
}

/// Keeps blobs from being collected until it is dropped.
pub(crate) struct Pin {
    store: Store,
    blobs: Vec<BlobId>,
}

impl Store {
    /// Starts a store, whose first disk is that of the data directory. With no other, it writes,
    /// polls and logs nothing until some node of the cluster uses it.
    pub fn start(
        db: Database,
        cluster: Arc<dyn Cluster>,
        disks: Vec<DiskOptions>,
        options: Options,
    ) -> Store {
        let is_unused = |it: &DiskOptions| {
            !it.is_labelled && it.disk.list().is_ok_and(|files| files.is_empty())
        };
        let is_used = !disks.iter().all(is_unused);
        let store = Store(Arc::new(Shared {
            repair_token: db.random().into(),
            db,
            cluster,
            options,
            configured: disks,
            disks: OnceCell::new(),
            pins: Mutex::default(),
            spares: Spares::default(),
            statuses: Mutex::default(),
            to_sweep: Mutex::default(),
            health: Mutex::default(),
            rebuilt: 0.into(),
            moved: 0.into(),
            is_moving_slots: false.into(),
            is_moving_fragments: false.into(),
            is_marked: false.into(),
            active: false.into(),
            stopped: false.into(),
        }));
        if is_used {
            store.activate();
        }
        store
    }

    /// Begins a new blob.
    pub async fn writer(&self, redundancy: Redundancy) -> Result<Writer, Error> {
        self.activate();
        Writer::begin(self, redundancy).await
    }

    /// Fails with [`Error::Full`] if most data directories are down to their reserve. Call it
    /// before storing bytes in rows instead of a blob, since those fill the same disks.
    pub fn ensure_room(&self) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            self.activate();
            let lacks_room = |nodes: Vec<Node>| {
                let has_room = |node: &Node| node.status.map(|status| status.has_room_for_rows);
                let with_room = nodes.iter().filter(|node| has_room(node) == Some(true)).count();
                nodes.iter().any(|node| has_room(node) == Some(false))
                    && with_room < Redundancy::THREE_COPIES.quorum(nodes.len())
            };
            let is_unknown = locked(&self.0.statuses).is_empty();
            if (is_unknown || lacks_room(self.nodes().await)) && lacks_room(self.poll().await) {
                return Err(Error::Full);
            }
            Ok(())
        })
    }

    /// Whether enough nodes are alive to store a blob with this redundancy.
    pub async fn has_quorum(&self, redundancy: Redundancy) -> bool {
        let members = self.members().await;
        members.iter().filter(|member| member.alive).count() >= redundancy.quorum(members.len())
    }

    /// Opens a range of the bytes of `extents`. Returns `None` if one of the blobs in it is no
    /// longer referenced: the caller's manifest is outdated then.
    pub async fn reader(
        &self,
        extents: &[Extent],
        range: Range<u64>,
    ) -> Result<Option<Reader>, Error> {
        Reader::open(self, extents, range, true).await
    }

    /// Adds a reference to each blob. The transaction must have read a manifest that names them.
    pub async fn share(&self, txn: &Transaction, extents: &[Extent]) -> Result<(), Error> {
        let blobs: Vec<BlobId> = extents.iter().map(|extent| extent.blob).collect();
        if catalog::count(txn, &blobs, 1).await? {
            return Ok(());
        }
        Err(Error::Unavailable("the bytes to share are not in the chunk store".into()))
    }

    /// Gives up a reference to each blob. This writes one row and reads none.
    pub async fn release(&self, txn: &Transaction, extents: &[Extent]) -> Result<(), Error> {
        if !extents.is_empty() {
            self.activate();
            let blobs: Vec<BlobId> = extents.iter().map(|extent| extent.blob).collect();
            let key = catalog::key(catalog::RELEASED, self.new_id().await?);
            txn.set(&CHUNKS, key, catalog::encode_released(&blobs));
        }
        Ok(())
    }

    /// Answers a call from another node's store.
    pub fn serve(&self, request: Bytes) -> Pending<'_, Bytes> {
        Box::pin(async move {
            self.activate();
            match Request::decode(request) {
                Ok(request) => self.answer(request).await.encode(),
                Err(error) => Response::Failed(error.to_string()).encode(),
            }
        })
    }

    /// Answers a call for a fragment. The caller verifies the answer, so its way needs no checksum.
    pub fn serve_unchecked(&self, request: Bytes) -> Pending<'_, Bytes> {
        Box::pin(async move {
            self.activate();
            transfer::serve(self, request).await
        })
    }

    /// All members.
    pub async fn members(&self) -> Vec<Member> {
        self.0.cluster.members().await
    }

    /// Asks every member for its status, and returns them with the health of all blobs.
    pub async fn survey(&self) -> (Vec<(Member, Option<NodeStatus>)>, Health) {
        let nodes = self.poll().await;
        let known = membership(nodes.iter().map(|node| &node.member));
        let disagree =
            nodes.iter().any(|node| node.status.is_some_and(|it| it.membership != known));
        let reported = nodes.iter().find_map(|node| {
            let health = node.status?.health?;
            let is_outdated = disagree || node.status?.checked != situation(&nodes);
            Some(Health { checking: health.checking || is_outdated, ..health })
        });
        // Asking another node activates it, but a single node must be active to report.
        self.activate();
        let health = reported.unwrap_or(Health { checking: true, ..Health::default() });
        (nodes.into_iter().map(|node| (node.member, node.status)).collect(), health)
    }

    /// The statuses of the last poll, by node. It is empty until the store is used.
    pub fn statuses(&self) -> BTreeMap<u64, NodeStatus> {
        locked(&self.0.statuses).clone()
    }

    /// How many damaged fragments this node has found, and how many it has rebuilt.
    pub fn repairs(&self) -> (u64, u64) {
        (self.0.disks.get().map_or(0, |disks| disks.damaged()), self.0.rebuilt.load(SeqCst))
    }

    /// How many of this node's disks cannot be used.
    pub fn failed_disks(&self) -> u64 {
        self.0.disks.get().map_or(0, |disks| disks.failed())
    }

    /// How many bytes this node has had moved between nodes for balance.
    pub fn moved_bytes(&self) -> u64 {
        self.0.moved.load(SeqCst)
    }

    /// A node's disks, unless it does not answer.
    pub async fn disks_of(&self, node: u64) -> Option<Vec<DiskStatus>> {
        match self.call(node, Request::Disks).await {
            Response::Disks(disks) => Some(disks),
            _ => None,
        }
    }

    /// This node's disks. There are none until the store is used, and asking does not change that.
    pub async fn own_disks(&self) -> Vec<DiskStatus> {
        if self.0.disks.get().is_none() {
            return Vec::new();
        }
        self.on_disks(|disks| Ok(disks.statuses())).await.unwrap_or_default()
    }

    /// Call this at a planned stop. No earlier copy of the rows can use the added disks after it.
    pub async fn seal_disks(&self) {
        if let Some(disks) = self.0.disks.get() {
            generation::advance(self, disks).await;
        }
    }

    /// Starts the background tasks, unless they run.
    pub(crate) fn activate(&self) {
        if !self.0.active.swap(true, SeqCst) {
            maintenance::spawn(self);
        }
    }

    /// Call this before storing a fragment. Sweeps delete nothing without the marker.
    pub(crate) async fn write_marker(&self) -> Result<(), Error> {
        if !self.0.is_marked.load(SeqCst) {
            self.0.db.set(&CHUNKS, catalog::MARKER, "").await?;
            self.0.is_marked.store(true, SeqCst);
        }
        Ok(())
    }

    pub(crate) fn pin(&self, blobs: Vec<BlobId>) -> Pin {
        let mut pins = locked(&self.0.pins);
        blobs.iter().for_each(|blob| *pins.entry(*blob).or_default() += 1);
        Pin { store: self.clone(), blobs }
    }

    /// The members with the statuses of the last poll.
    pub(crate) async fn nodes(&self) -> Vec<Node> {
        let members = self.members().await;
        let statuses = locked(&self.0.statuses);
        let node = |member: Member| Node {
            status: statuses.get(&member.id).copied().filter(|_| member.alive),
            member,
        };
        members.into_iter().map(node).collect()
    }

    /// The members with their current statuses.
    pub(crate) async fn poll(&self) -> Vec<Node> {
        let ask = |member: Member| async move {
            let answer = self.call(member.id, Request::Status);
            let status = match if member.alive { answer.await } else { Response::Missing } {
                Response::Status(status) => Some(status),
                _ => None,
            };
            Node { member, status }
        };
        let nodes = join_all(self.members().await.into_iter().map(ask)).await;
        let answered = nodes.iter().filter_map(|node| Some((node.member.id, node.status?)));
        *locked(&self.0.statuses) = answered.collect();
        nodes
    }

    /// Calls a node, which may be this one. Nothing is sent before the future is polled.
    pub(crate) fn call(&self, node: u64, request: Request) -> Later<Response> {
        let store = self.clone();
        Box::pin(async move {
            if node == store.0.cluster.node() {
                return store.answer(request).await;
            }
            let timeout = match request {
                Request::Status | Request::Disks => Duration::from_secs(5),
                Request::Rebuild(..) => Duration::from_secs(120),
                _ => CALL_TIMEOUT,
            };
            let answer = store.0.cluster.call(node, request.encode(), timeout).await;
            let answer =
                answer.and_then(|bytes| Response::decode(bytes).map_err(|e| e.to_string()));
            answer.unwrap_or_else(Response::Failed)
        })
    }

    /// This node's disks. The first call reads their indexes.
    pub(crate) async fn disks(&self) -> io::Result<&Arc<Disks>> {
        let Shared { configured, options, db, disks, cluster, .. } = &*self.0;
        let open = || async {
            let (mut owner, mut generations) = Default::default();
            if configured.iter().any(|disk| disk.is_labelled) {
                let name = catalog::identity(db).await.map_err(io::Error::other)?;
                owner = format!("node {} of cluster {name}", cluster.node());
                let read = Generations::read(db, &label::prefix(&owner)).await;
                generations = read.map_err(io::Error::other)?;
            }
            let (configured, options, seed) = (configured.clone(), options.clone(), db.random());
            let open = move || Ok(Disks::open(configured, (owner, generations), options, seed));
            let disks = self.blocking(open).await?;
            generation::advance(self, &disks).await;
            Ok(Arc::new(disks))
        };
        disks.get_or_try_init(open).await
    }

    /// Runs work that blocks on this node's disks.
    pub(crate) async fn on_disks<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Disks) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let disks = Arc::clone(self.disks().await?);
        self.blocking(move || work(&disks)).await
    }

    /// Stores a fragment on this node.
    pub(crate) async fn put(&self, fragment: Fragment) -> io::Result<()> {
        self.on_disks(move |disks| disks.put(&fragment)).await
    }

    async fn answer(&self, request: Request) -> Response {
        match self.try_answer(request).await {
            Ok(response) => response,
            Err(error) if error.kind() == io::ErrorKind::StorageFull => Response::Full,
            Err(error) => Response::Failed(error.to_string()),
        }
    }

    async fn try_answer(&self, request: Request) -> io::Result<Response> {
        Ok(match request {
            Request::Put(fragment) => self.put(fragment).await.map(|()| Response::Done)?,
            Request::Get(id) => {
                let found = self.on_disks(move |disks| disks.get(id)).await?;
                found.map_or(Response::Missing, Response::Fragment)
            }
            Request::Status => Response::Status(self.status().await?),
            Request::Pinned(blobs) => {
                let pins = locked(&self.0.pins);
                Response::Flags(blobs.iter().map(|blob| pins.contains_key(blob)).collect())
            }
            Request::Sweep(blobs) => {
                locked(&self.0.to_sweep).extend(blobs);
                Response::Done
            }
            Request::Check(ends) => {
                let disks = self.disks().await?;
                let has = |end: FragmentId| disks.missing(end.blob, end.slot, end.chunk).is_empty();
                Response::Flags(ends.into_iter().map(has).collect())
            }
            Request::Rebuild(blob, slot) => repair::rebuild(self, blob, slot).await?,
            Request::Disks => Response::Disks(self.on_disks(|disks| Ok(disks.statuses())).await?),
            Request::Present(end) => Response::Flags(self.disks().await?.present(end)),
        })
    }

    async fn status(&self) -> io::Result<NodeStatus> {
        let ask = |disks: &Disks| Ok((disks.events(), disks.statuses(), disks.has_room_for_rows()));
        let (events, disks, has_room_for_rows) = self.on_disks(ask).await?;
        let (members, health) = (self.members().await, *locked(&self.0.health));
        let sum = |bytes: fn(&DiskStatus) -> u64| disks.iter().map(bytes).sum();
        Ok(NodeStatus {
            free_bytes: sum(|disk| disk.free_bytes),
            disk_bytes: sum(|disk| disk.disk_bytes),
            volume_bytes: sum(|disk| disk.volume_bytes),
            live_bytes: sum(|disk| disk.live_bytes),
            is_rebalancing: self.0.is_moving_slots.load(SeqCst)
                || self.0.is_moving_fragments.load(SeqCst),
            has_room_for_rows,
            repair_token: self.0.repair_token.load(SeqCst).wrapping_add(events),
            health: health.map(|(health, _)| health),
            checked: health.map_or(0, |(_, situation)| situation),
            membership: membership(&members),
        })
    }

    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let blocks = self.0.configured.iter().any(|it| it.disk.blocks());
        if blocks { tokio::task::spawn_blocking(work).await? } else { work() }
    }

    /// A random number spreads the rows over shards, and the time makes a repeat less likely still.
    pub(crate) async fn new_id(&self) -> Result<BlobId, Error> {
        let time = self.0.db.time().await?.as_nanos() as u64;
        Ok(BlobId(u128::from(self.0.db.random()) << 64 | u128::from(time)))
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut pins = locked(&self.store.0.pins);
        for blob in &self.blobs {
            let count = pins.get_mut(blob).expect("a pin is counted");
            *count -= 1;
            if *count == 0 {
                pins.remove(blob);
            }
        }
    }
}
