//! Restores redundancy.
//!
//! A pass reads all rows and asks each node whether it has its slots in full. A node that lacks
//! fragments fetches them from the others. A slot whose node is lost or draining moves in three
//! steps: the row records the move, the new node fetches the fragments, and the row names the new
//! node. The old node keeps its fragments until then, so a move never lowers redundancy.

use crate::blob::{BlobId, FRAGMENT_BYTES, Fragment, FragmentId};
use crate::catalog::{self, BATCH, CHUNKS, Row};
use crate::message::{Health, Request, Response};
use crate::placement::{self, Node};
use crate::store::Store;
use crate::{Error, collector, reader};
use base::Random;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt};
use handle::db::{Range, Transaction};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

/// How many blobs are repaired at a time.
const BLOBS_AT_ONCE: usize = 4;
/// How many fragments a node fetches for one call.
const FRAGMENTS_PER_CALL: usize = 16;

/// One pass over all blobs.
pub struct Pass<'a> {
    pub store: &'a Store,
    pub nodes: Vec<Node>,
    /// Members that have been down for so long that their slots move.
    pub lost: BTreeSet<u64>,
}

/// What a pass found.
#[derive(Debug, Default)]
pub struct Outcome {
    pub health: Health,
    /// Whether some repair failed, so that another pass may achieve more.
    pub failed: bool,
    /// The time spent on reading and checking rows, without the repairs.
    pub scan_time: Duration,
}

/// A blob with the slots that are complete on their nodes.
#[derive(Clone)]
pub struct Checked {
    pub id: BlobId,
    pub row: Row,
    pub complete: BTreeSet<u8>,
}

impl Checked {
    /// The blobs of these rows, before they are checked.
    pub fn of_page(page: Vec<(Bytes, Bytes)>) -> Result<Vec<Checked>, Error> {
        let decode = |(key, value): (Bytes, Bytes)| {
            let (id, row) = (catalog::blob_of(&key)?, Row::decode(value)?);
            Ok(Checked { id, row, complete: BTreeSet::new() })
        };
        page.into_iter().map(decode).collect()
    }
}

impl Pass<'_> {
    /// The most bytes that a node fetches for one call.
    pub const CALL_BYTES: u64 = (FRAGMENTS_PER_CALL * FRAGMENT_BYTES) as u64;

    pub async fn run(&self) -> Result<Outcome, Error> {
        let (db, mut outcome) = (&self.store.0.db, Outcome::default());
        // Uploads come first, so that one which is published meanwhile is seen at least once.
        outcome.health.checking = self.has_leaving_uploads().await?;
        let mut range = Range::prefix(&[catalog::REFERENCED]).limit(BATCH);
        loop {
            let began = db.now();
            let page = db.range(&CHUNKS, &range).await?;
            let Some((last, _)) = page.last() else { return Ok(outcome) };
            range = range.after(last);
            let mut blobs = Checked::of_page(page)?;
            outcome.failed |= !self.check(&mut blobs).await;
            outcome.scan_time += db.now() - began;
            let repairs: Vec<_> = blobs.into_iter().map(|blob| self.repair(blob)).collect();
            let mut repairs = stream::iter(repairs).buffer_unordered(BLOBS_AT_ONCE);
            while let Some((blob, succeeded)) = repairs.next().await {
                outcome.failed |= !succeeded;
                self.count(&blob, &mut outcome.health);
            }
        }
    }

    /// Whether an upload in progress relies on a draining node. It can move only once it is
    /// published, so the pass must be repeated.
    async fn has_leaving_uploads(&self) -> Result<bool, Error> {
        let staying = self.nodes.iter().filter(|node| !node.member.draining).count();
        if staying == self.nodes.len() {
            return Ok(false);
        }
        let mut range = Range::prefix(&[catalog::UNREFERENCED]).limit(BATCH);
        loop {
            let page = self.store.0.db.range(&CHUNKS, &range).await?;
            let Some((last, _)) = page.last() else { return Ok(false) };
            range = range.after(last);
            for (_, value) in page {
                let row = Row::decode(value)?;
                let needed = row.redundancy.slots_wanted(staying).min(row.owners().count());
                if row.size == 0 && placement::staying(&self.nodes, &row.nodes) < needed {
                    return Ok(true);
                }
            }
        }
    }

    /// Fills in the complete slots. Returns whether all reachable nodes answered.
    pub async fn check(&self, blobs: &mut [Checked]) -> bool {
        let mut all_answered = true;
        for node in self.nodes.iter().filter(|node| node.status.is_some()) {
            let (mut held, mut ends) = (Vec::new(), Vec::new());
            for Checked { id, row, complete } in blobs.iter_mut() {
                if let Some(slot) = row.nodes.iter().position(|it| *it == Some(node.member.id)) {
                    ends.push(FragmentId { blob: *id, slot: slot as u8, chunk: row.chunks() });
                    held.push((complete, slot as u8));
                }
            }
            let Response::Flags(flags) =
                self.store.call(node.member.id, Request::Check(ends)).await
            else {
                all_answered = false;
                continue;
            };
            for ((complete, slot), is_complete) in held.into_iter().zip(flags) {
                complete.extend(is_complete.then_some(slot));
            }
        }
        all_answered
    }

    /// Returns the blob as it is afterwards, and whether all that was tried succeeded.
    async fn repair(&self, mut blob: Checked) -> (Checked, bool) {
        if !blob.row.is_placed() {
            return (blob, true);
        }
        let mut succeeded = true;
        for slot in 0..blob.row.nodes.len() as u8 {
            let owner = blob.row.nodes[usize::from(slot)].and_then(|node| self.node(node));
            let is_complete = blob.complete.contains(&slot);
            let must_move = owner.is_none_or(|node| {
                let is_full = node.status.is_some() && node.room() == 0;
                node.member.draining
                    || self.lost.contains(&node.member.id)
                    || is_full && !is_complete
            });
            let target =
                if must_move { self.target(&blob.row, slot) } else { self.begun(&blob.row, slot) };
            let result = match (target, owner) {
                (Some(target), _) => {
                    self.relocate(&mut blob, slot, target, Duration::ZERO).await.map(drop)
                }
                (None, Some(node)) if !is_complete && node.status.is_some() => {
                    self.fill(node.member.id, blob.id, slot, Duration::ZERO).await.map(drop)
                }
                (None, _) => continue,
            };
            match result {
                Ok(()) => drop(blob.complete.insert(slot)),
                Err(error) => {
                    tracing::debug!(blob = %blob.id, slot, %error, "a slot was not repaired");
                    succeeded = false;
                }
            }
        }
        (blob, succeeded)
    }

    /// The node that a slot should move to. A move that was begun is continued.
    fn target(&self, row: &Row, slot: u8) -> Option<u64> {
        let leaving = row.nodes[usize::from(slot)];
        let others = row.nodes.iter().filter(|node| **node != leaving).flatten();
        let others: Vec<u64> = others.copied().collect();
        let is_usable = |node: &&Node| {
            let id = node.member.id;
            others.contains(&id) || !node.member.draining && Some(id) != leaving
        };
        let usable: Vec<Node> = self.nodes.iter().filter(is_usable).cloned().collect();
        let is_begun = |node: &&Node| row.moving == Some((slot, node.member.id)) && node.room() > 0;
        let mut random = Random::new(self.store.0.db.random());
        let target = usable.iter().find(is_begun);
        Some(target.or_else(|| placement::choose(&usable, &others, &mut random))?.member.id)
    }

    /// The node to which a slot was moving, if it can still go there.
    fn begun(&self, row: &Row, slot: u8) -> Option<u64> {
        let node = self.node(row.moving.filter(|(moving, _)| *moving == slot)?.1)?;
        (node.room() > 0 && !node.member.draining).then_some(node.member.id)
    }

    /// Moves a slot, with a pause between the calls that fill it. Returns the sum of the pauses.
    pub async fn relocate(
        &self,
        blob: &mut Checked,
        slot: u8,
        target: u64,
        pause: Duration,
    ) -> Result<Duration, Error> {
        assert!(!blob.row.nodes.contains(&Some(target)), "node {target} would have two slots");
        let before = blob.row.clone();
        self.update(blob, before.nodes.clone(), Some((slot, target))).await?;
        let paused = self.fill(target, blob.id, slot, pause).await?;
        assert_eq!(blob.row.slot_of(target), Some(slot), "a sweep could have taken the fragments");
        let mut nodes = before.nodes.clone();
        nodes[usize::from(slot)] = Some(target);
        self.update(blob, nodes, None).await?;
        let former = before.owners().filter(|node| blob.row.slot_of(*node).is_none());
        let sweeps: BTreeMap<_, _> = former.map(|node| (node, vec![blob.id])).collect();
        collector::request_sweeps(self.store, sweeps).await;
        Ok(paused)
    }

    /// Changes a blob's nodes, if nobody else has.
    async fn update(
        &self,
        blob: &mut Checked,
        nodes: Vec<Option<u64>>,
        moving: Option<(u8, u64)>,
    ) -> Result<(), Error> {
        let (key, known, nodes) = (&catalog::key(catalog::REFERENCED, blob.id), &blob.row, &nodes);
        let change = |txn: Transaction| async move {
            let row = txn.get(&CHUNKS, key).await?.map(Row::decode).transpose()?;
            let row = row.filter(|row| row.nodes == known.nodes && row.moving == known.moving);
            let row = row.ok_or(handle::db::Error::Conflict)?;
            let row = Row { nodes: nodes.clone(), moving, ..row };
            txn.set(&CHUNKS, key, row.encode());
            Ok::<_, Error>(row)
        };
        blob.row = self.store.0.db.transact(change).await?;
        Ok(())
    }

    /// Makes a node fetch all fragments of its slot that it lacks.
    async fn fill(
        &self,
        node: u64,
        blob: BlobId,
        slot: u8,
        pause: Duration,
    ) -> Result<Duration, Error> {
        let mut paused = Duration::ZERO;
        loop {
            match self.store.call(node, Request::Rebuild(blob, slot)).await {
                Response::More if pause.is_zero() => {}
                Response::More => {
                    self.store.0.db.sleep(pause).await;
                    paused += pause;
                }
                Response::Done => return Ok(paused),
                other => return Err(Error::Unavailable(format!("node {node} said {other:?}"))),
            }
        }
    }

    fn count(&self, blob: &Checked, health: &mut Health) {
        let (redundancy, complete) = (blob.row.redundancy, blob.complete.len());
        let owner = |slot: &&u8| self.node(blob.row.nodes[usize::from(**slot)]?);
        let is_leaving = |slot: &&u8| owner(slot).is_some_and(|node| node.member.draining);
        let leaving = blob.complete.iter().filter(is_leaving).count();
        let staying = self.nodes.iter().filter(|node| !node.member.draining).count();
        health.degraded += u64::from(complete < redundancy.slots_wanted(self.nodes.len()));
        health.unavailable += u64::from(complete < redundancy.data());
        let is_moving = leaving > 0 && complete - leaving < redundancy.slots_wanted(staying);
        // What it lacks may be on a disk that is away, and would leave with that disk's node.
        let mut owners = blob.row.nodes.iter().flatten().filter_map(|id| self.node(*id));
        let is_stranded = complete - leaving < redundancy.data()
            && owners.any(|node| node.member.draining && node.status.is_some());
        health.draining += u64::from(is_moving || is_stranded);
    }

    fn node(&self, id: u64) -> Option<&Node> {
        self.nodes.iter().find(|node| node.member.id == id)
    }
}

/// Fetches some of the fragments that this node lacks of its slot.
pub async fn rebuild(store: &Store, blob: BlobId, slot: u8) -> io::Result<Response> {
    let disks = store.disks().await?;
    disks.claim(blob);
    let row = catalog::rows(&store.0.db, &[blob]).await.map_err(io::Error::other)?.pop().flatten();
    let row = row.filter(|row| row.slot_of(store.0.cluster.node()) == Some(slot));
    let row = row.ok_or_else(|| io::Error::other("the slot is no longer assigned to this node"))?;
    let (mut rebuilt, mut result) = (0, Ok(Response::Done));
    for chunk in disks.missing(blob, slot, row.chunks()) {
        if rebuilt == FRAGMENTS_PER_CALL {
            return Ok(Response::More);
        }
        let id = FragmentId { blob, slot, chunk };
        match reader::fetch(store, &row, id).await {
            Ok(bytes) => store.put(Fragment::new(id, bytes)).await?,
            // The other chunks may still be recoverable.
            Err(error) => {
                result = Err(io::Error::other(error));
                continue;
            }
        }
        rebuilt += 1;
        store.0.rebuilt.fetch_add(1, SeqCst);
    }
    result
}
