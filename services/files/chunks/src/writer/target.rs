//! Chooses the nodes of a new blob, and stores its chunks on them.

use crate::blob::{BlobId, Fragment, FragmentId, Redundancy};
use crate::catalog::Row;
use crate::message::{Request, Response};
use crate::placement::{self, Node};
use crate::store::{Pin, Store};
use crate::{Error, collector, erasure, locked};
use base::Random;
use bytes::Bytes;
use futures_util::future::{Either, select};
use futures_util::stream::{FuturesUnordered, StreamExt};
use handle::{Pending, Task};
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long a chunk waits for its remaining nodes once it has a quorum.
const GRACE: Duration = Duration::from_secs(2);
/// How often it looks during that time whether they are still alive.
const LIVENESS_POLL: Duration = Duration::from_millis(100);

/// Where a blob goes. Chunks in flight share it, so the blob stays pinned until they are done.
pub struct Target {
    pub store: Store,
    pub id: BlobId,
    pub row: Row,
    pub quorum: usize,
    /// Whether the cluster should have had nodes for more slots.
    is_short: bool,
    /// Slots that have missed a chunk. They are left to repair, unless the quorum needs them.
    lagging: Mutex<BTreeSet<usize>>,
    _pin: Pin,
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

    /// Whether a slot lacks a node or a chunk.
    pub fn needs_repair(&self) -> bool {
        self.is_short || !locked(&self.lagging).is_empty()
    }

    /// Has the nodes forget what a write stores for a blob that the collector has finished with.
    pub async fn sweep_after(self: Arc<Self>, write: Task<Result<(), Error>>) {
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

/// The members, with statuses that are fresh enough to refuse an upload by.
pub async fn candidates(store: &Store) -> Vec<Node> {
    let nodes = store.nodes().await;
    if nodes.iter().any(|node| node.member.alive && node.room() == 0) {
        return store.poll().await;
    }
    nodes
}

/// Gives nodes to the slots that lack one. They must make a quorum, and the blob must be readable
/// without those that are draining, since they may be removed at any moment.
pub fn place(nodes: &[Node], row: &mut Row, seed: u64) -> Result<(), Error> {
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
