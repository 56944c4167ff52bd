//! Writes a blob.

use crate::blob::{BlobId, Extent, Fragment, FragmentId, Redundancy};
use crate::catalog::{self, CHUNKS, Row};
use crate::message::{Request, Response};
use crate::placement::{self, Node};
use crate::store::{Pin, Store};
use crate::{Error, collector, erasure, locked, spares};
use base::Random;
use bytes::Bytes;
use futures_util::future::{Either, select};
use futures_util::stream::{FuturesUnordered, StreamExt};
use handle::db::{self, Transaction, Versioned};
use handle::{Later, Pending, Task};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::pin::pin;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How many bytes of a blob may be on their way to the disks. At least two chunks are.
const WINDOW_BYTES: usize = 4 << 20;
/// A growing buffer skips these sizes, so that it does not leave a copy of each with the allocator.
const SKIPPED_BYTES: Range<usize> = 64 << 10..1 << 20;
/// How long a chunk waits for its remaining nodes once it has a quorum.
const GRACE: Duration = Duration::from_secs(2);
/// How often it looks during that time whether they are still alive.
const LIVENESS_POLL: Duration = Duration::from_millis(100);
/// How long a write waits for enough nodes to count as alive, and how often it looks.
const QUORUM_WAIT: Duration = Duration::from_millis(500);
const QUORUM_POLL: Duration = Duration::from_millis(25);

/// A blob that is being written. If it is dropped, the collector removes what it wrote.
pub struct Writer {
    target: Arc<Target>,
    /// Ends before the second chunk is sent.
    check: Option<Check>,
    /// What the check has found.
    stored_row: Option<Versioned>,
    buffer: Vec<u8>,
    size: u64,
    chunks: u32,
    in_flight: VecDeque<Task<Result<(), Error>>>,
}

/// A read of the blob's row that runs beside its first chunk. The collector takes a node's spares
/// while that node counts as dead, which must not fail the uploads that begin afterwards.
struct Check {
    row: Task<Result<Option<Versioned>, db::Error>>,
    first_chunk: Option<Bytes>,
}

/// A blob whose bytes are durable. It is collected unless it is published before this is dropped.
pub struct Written {
    target: Arc<Target>,
    /// The unreferenced row, if it has been read.
    stored_row: Option<Versioned>,
    size: u64,
}

/// Where a blob goes. Chunks in flight share it, so the blob stays pinned until they are done.
pub(crate) struct Target {
    store: Store,
    pub id: BlobId,
    pub row: Row,
    quorum: usize,
    /// Whether the cluster should have had nodes for more slots.
    is_short: bool,
    /// Slots that have missed a chunk. They are left to repair, unless the quorum needs them.
    lagging: Mutex<BTreeSet<usize>>,
    _pin: Pin,
}

impl Writer {
    pub(crate) async fn begin(store: &Store, redundancy: Redundancy) -> Result<Writer, Error> {
        await_quorum(store, redundancy).await;
        let target = Arc::new(spares::take(store, redundancy).await?);
        let (db, key) = (store.0.db.clone(), catalog::key(catalog::UNREFERENCED, target.id));
        let row = store.0.db.spawn(async move { db.get(&CHUNKS, key).await });
        Ok(Writer {
            target,
            check: Some(Check { row, first_chunk: None }),
            stored_row: None,
            buffer: Vec::new(),
            size: 0,
            chunks: 0,
            in_flight: VecDeque::new(),
        })
    }

    /// Appends bytes. It waits while too many are in flight.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        let chunk_bytes = self.target.row.redundancy.chunk_bytes();
        self.size += bytes.len() as u64;
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(chunk_bytes - self.buffer.len()));
            if SKIPPED_BYTES.contains(&(self.buffer.len() + now.len())) {
                self.buffer.reserve_exact(SKIPPED_BYTES.end - self.buffer.len());
            }
            self.buffer.extend_from_slice(now);
            bytes = later;
            if self.buffer.len() == chunk_bytes {
                self.wait_until((WINDOW_BYTES / chunk_bytes).max(2) - 1).await?;
                self.send_buffer().await?;
                self.buffer.reserve_exact(chunk_bytes);
            }
        }
        Ok(())
    }

    /// Waits until every chunk is durable on a quorum.
    pub fn finish(mut self) -> Later<Result<Written, Error>> {
        Box::pin(async move {
            if !self.buffer.is_empty() {
                self.send_buffer().await?;
            }
            self.end_check().await?;
            self.wait_until(0).await?;
            let Writer { size, chunks, .. } = self;
            let expected = Row { size, ..self.target.row.clone() }.chunks();
            assert_eq!(chunks, expected, "readers would expect other chunks of {size} bytes");
            Ok(Written { target: self.target, stored_row: self.stored_row, size })
        })
    }

    async fn send_buffer(&mut self) -> Result<(), Error> {
        let bytes = Bytes::from(std::mem::take(&mut self.buffer));
        match &mut self.check {
            Some(check) if self.chunks == 0 => check.first_chunk = Some(bytes.clone()),
            _ => self.end_check().await?,
        }
        self.send(bytes);
        Ok(())
    }

    /// If the blob's row has been collected, the upload begins again with a new blob.
    fn end_check(&mut self) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            let Some(Check { row, first_chunk }) = self.check.take() else { return Ok(()) };
            self.stored_row = row.await?;
            if self.stored_row.is_some() {
                return Ok(());
            }
            let store = self.target.store.clone();
            let new = spares::record_one(&store, self.target.row.redundancy).await?;
            let old = std::mem::replace(&mut self.target, Arc::new(new));
            if let Some((write, bytes)) = self.in_flight.pop_front().zip(first_chunk) {
                store.0.db.spawn(old.sweep_after(write));
                self.chunks = 0;
                self.send(bytes);
            }
            Ok(())
        })
    }

    fn send(&mut self, bytes: Bytes) {
        let (target, chunk) = (Arc::clone(&self.target), self.chunks);
        let write = async move { target.write_chunk(chunk, bytes).await };
        self.in_flight.push_back(self.target.store.0.db.spawn(write));
        self.chunks += 1;
    }

    async fn wait_until(&mut self, in_flight_max: usize) -> Result<(), Error> {
        while self.in_flight.len() > in_flight_max
            && let Some(oldest) = self.in_flight.pop_front()
        {
            oldest.await?;
        }
        Ok(())
    }
}

impl Written {
    /// What a manifest stores.
    pub fn extent(&self) -> Extent {
        Extent { blob: self.target.id, size: self.size }
    }

    /// Gives the blob its first reference, in the transaction that stores the manifest.
    pub fn publish<'a>(&'a self, txn: &'a Transaction) -> Pending<'a, Result<(), Error>> {
        Box::pin(async move {
            let Target { id, row, quorum, .. } = &*self.target;
            let placed = row.nodes.iter().flatten().count();
            assert!(placed >= *quorum, "blob {id} is published on {placed} nodes, not {quorum}");
            let unreferenced = catalog::key(catalog::UNREFERENCED, *id);
            if self.stored_row.is_some() {
                txn.assume(&CHUNKS, &unreferenced, self.stored_row.clone());
            }
            if txn.get(&CHUNKS, &unreferenced).await? != Some(row.encode()) {
                let why = "the upload was collected while its node was unreachable; send it again";
                return Err(Error::Unavailable(why.into()));
            }
            txn.delete(&CHUNKS, unreferenced);
            let row = Row { references: 1, size: self.size, ..row.clone() };
            txn.set(&CHUNKS, catalog::key(catalog::REFERENCED, *id), row.encode());
            Ok(())
        })
    }
}

impl Drop for Written {
    /// Repair sees only published blobs, so this is the time to ask for it.
    fn drop(&mut self) {
        if self.target.is_short || !locked(&self.target.lagging).is_empty() {
            self.target.store.0.repair_token.fetch_add(1, SeqCst);
        }
    }
}

impl Target {
    /// Pins the blob. `nodes` is the size of the cluster.
    pub fn new(store: &Store, id: BlobId, row: Row, nodes: usize) -> Target {
        let placed = row.nodes.iter().flatten().count();
        let quorum = row.redundancy.quorum(nodes.max(placed));
        assert!(quorum >= row.redundancy.data(), "{quorum} fragments would not be readable");
        let is_short = placed < row.redundancy.slots_wanted(nodes);
        let (lagging, _pin) = (Mutex::default(), store.pin(vec![id]));
        Target { store: store.clone(), id, row, quorum, is_short, lagging, _pin }
    }

    /// Has the nodes forget what a write stores for a blob that the collector has finished with.
    async fn sweep_after(self: Arc<Self>, write: Task<Result<(), Error>>) {
        drop(write.await);
        let owners = self.row.owners().map(|node| (node, vec![self.id]));
        collector::request_sweeps(&self.store, owners.collect()).await;
    }

    /// Returns once no node is alive that has a slot besides the `stored` ones.
    async fn failure_of_others(&self, stored: &BTreeSet<usize>) {
        let is_awaited = |id: u64| {
            let mut slots = self.row.nodes.iter().enumerate();
            slots.any(|(slot, node)| *node == Some(id) && !stored.contains(&slot))
        };
        loop {
            self.store.0.db.sleep(LIVENESS_POLL).await;
            if !self.store.members().await.iter().any(|it| it.alive && is_awaited(it.id)) {
                return;
            }
        }
    }

    pub fn write_chunk(&self, chunk: u32, bytes: Bytes) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            let fragments = erasure::split(self.row.redundancy, bytes)?;
            assert_eq!(
                fragments.len(),
                self.row.nodes.len(),
                "each slot has one fragment of a chunk"
            );
            let put = |(slot, node): (usize, u64)| {
                let id = FragmentId { blob: self.id, slot: slot as u8, chunk };
                let put = Request::Put(Fragment::new(id, fragments[slot].clone()));
                let answer = self.store.call(node, put);
                async move { (slot, node, answer.await) }
            };
            let slots = self.row.nodes.iter().enumerate();
            let slots = slots.filter_map(|(slot, node)| Some((slot, (*node)?)));
            let lagging = locked(&self.lagging).clone();
            let (mut spare, first): (Vec<_>, Vec<_>) =
                slots.clone().partition(|(slot, _)| lagging.contains(slot));
            let mut calls: FuturesUnordered<_> = first.into_iter().map(put).collect();
            let (mut stored, mut error) = (BTreeSet::new(), None);
            loop {
                if stored.len() + calls.len() < self.quorum {
                    calls.extend(spare.drain(..).map(put));
                }
                let answer = if stored.len() < self.quorum {
                    calls.next().await
                } else {
                    let failure = pin!(self.failure_of_others(&stored));
                    match self.store.0.db.within(GRACE, select(calls.next(), failure)).await {
                        Some(Either::Left((answer, _))) => answer,
                        _ => None,
                    }
                };
                match answer {
                    None => break,
                    Some((slot, _, Response::Done)) => drop(stored.insert(slot)),
                    Some((_, _, Response::Full)) => error = Some(Error::Full),
                    Some((_, node, other)) => {
                        let why =
                            format!("too few nodes stored a chunk; node {node} said {other:?}");
                        error.get_or_insert(Error::Unavailable(why));
                    }
                }
            }
            let missed = slots.map(|(slot, _)| slot).filter(|slot| !stored.contains(slot));
            locked(&self.lagging).extend(missed);
            if stored.len() >= self.quorum {
                return Ok(());
            }
            Err(error.unwrap_or_else(|| Error::Unavailable("the blob has too few nodes".into())))
        })
    }
}

/// Waits briefly if too few nodes count as alive. A node that has just started, or was frozen, has
/// yet to hear from the others, and a cached list can miss a node that is back.
async fn await_quorum(store: &Store, redundancy: Redundancy) {
    let db = &store.0.db;
    let wait = async {
        while !store.has_quorum(redundancy).await && !db.is_cut_off() {
            db.sleep(QUORUM_POLL).await;
            store.0.cluster.refresh().await;
        }
    };
    db.within(QUORUM_WAIT, wait).await;
}

/// The members, with statuses that are fresh enough to refuse an upload by.
pub(crate) async fn candidates(store: &Store) -> Vec<Node> {
    let nodes = store.nodes().await;
    if nodes.iter().any(|node| node.member.alive && node.room() == 0) {
        return store.poll().await;
    }
    nodes
}

/// Gives nodes to the slots that lack one. They must make a quorum, and the blob must be readable
/// without those that are draining, since they may be removed at any moment.
pub(crate) fn place(nodes: &[Node], row: &mut Row, seed: u64) -> Result<(), Error> {
    placement::fill(nodes, &mut row.nodes, &mut Random::new(seed));
    let (redundancy, quorum) = (row.redundancy, row.redundancy.quorum(nodes.len()));
    if row.nodes.iter().flatten().count() < quorum {
        return Err(too_few(nodes, redundancy, quorum));
    }
    let staying = Vec::from_iter(nodes.iter().filter(|node| !node.member.draining).cloned());
    if !staying.is_empty() && placement::staying(nodes, &row.nodes) < redundancy.data() {
        return Err(too_few(&staying, redundancy, redundancy.data()));
    }
    Ok(())
}

fn too_few(nodes: &[Node], redundancy: Redundancy, quorum: usize) -> Error {
    let reachable = nodes.iter().filter(|node| node.status.is_some()).count();
    if reachable >= quorum {
        return Error::Full;
    }
    Error::Unavailable(format!(
        "the redundancy {redundancy} needs {quorum} nodes for a write, and {reachable} answer"
    ))
}
