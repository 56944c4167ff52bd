//! Blobs whose rows are recorded before an upload asks for them.
//!
//! A blob's row must precede its fragments, or a sweep would delete them. So that an upload need not
//! wait for that write, a node with recent uploads records a few *spares* in one write. A spare is
//! what an upload is before its first byte: an unreferenced row that its node has pinned. Whatever
//! reads the rows therefore needs no knowledge of spares.
//!
//! A node unpins the spares that are a few ticks old, or were placed before a node failed, returned,
//! filled up or began to drain. The collector then deletes their rows, as it does when their node
//! stops or dies. Only an upload makes a node record more, so an idle cluster writes nothing.

use super::target::{self, Target};
use crate::blob::{BlobId, Redundancy};
use crate::catalog::{self, CHUNKS, Row};
use crate::placement::{self, Node, membership};
use crate::store::Store;
use crate::{Error, locked};
use handle::db::Transaction;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::time::Duration;

/// The most spares that one write records.
const BATCH_MAX: usize = 16;
/// For how many ticks a spare is kept, and an upload counts as recent.
const LIFETIME_TICKS: u32 = 5;

/// One node's spares.
#[derive(Default)]
pub struct Spares(Mutex<BTreeMap<Redundancy, Stock>>);

#[derive(Default)]
struct Stock {
    /// The oldest comes first.
    spares: VecDeque<Spare>,
    /// When the recent uploads began. A batch has as many spares, so that few go unused.
    uploads: VecDeque<Duration>,
    is_refilling: bool,
}

struct Spare {
    target: Target,
    recorded_at: Duration,
    /// The [`placement::choices`] from which its nodes were drawn.
    choices: u64,
}

/// A blob for an upload: a spare if there is one, or else one that is recorded now.
pub async fn take(store: &Store, redundancy: Redundancy) -> Result<Target, Error> {
    discard_outdated(store, &target::candidates(store).await);
    let (spare, wanted) = {
        let mut stocks = locked(&store.0.spares.0);
        let stock = stocks.entry(redundancy).or_default();
        (stock.spares.pop_front(), stock.note_upload(store.0.db.now()))
    };
    if wanted > 0 {
        store.0.db.spawn(refill(store.clone(), redundancy, wanted));
    }
    match spare {
        Some(spare) => Ok(spare.target),
        None => record_one(store, redundancy).await,
    }
}

/// Places a new blob, and records its row.
pub async fn record_one(store: &Store, redundancy: Redundancy) -> Result<Target, Error> {
    Ok(record(store, redundancy, 1).await?.swap_remove(0).target)
}

/// Unpins the spares that are too old, or would not be placed alike among these nodes.
pub fn discard_outdated(store: &Store, nodes: &[Node]) {
    let (now, choices) = (store.0.db.now(), placement::choices(nodes));
    let is_recent = |at: &Duration| now < *at + store.0.options.tick * LIFETIME_TICKS;
    for stock in locked(&store.0.spares.0).values_mut() {
        stock.spares.retain(|spare| spare.choices == choices && is_recent(&spare.recorded_at));
        stock.uploads.retain(is_recent);
    }
}

impl Stock {
    /// Returns how many spares the caller must record.
    fn note_upload(&mut self, now: Duration) -> usize {
        let recent = self.uploads.len();
        if recent == BATCH_MAX {
            self.uploads.pop_front();
        }
        self.uploads.push_back(now);
        if self.is_refilling || recent == 0 || self.spares.len() > recent / 2 {
            return 0;
        }
        self.is_refilling = true;
        recent
    }
}

async fn refill(store: Store, redundancy: Redundancy, count: usize) {
    // After a failure, the next upload records its own row and reports the error.
    let recorded = record(&store, redundancy, count).await.unwrap_or_default();
    let mut stocks = locked(&store.0.spares.0);
    let stock = stocks.entry(redundancy).or_default();
    stock.spares.extend(recorded);
    stock.is_refilling = false;
}

/// Places and pins new blobs, and then stores their rows in one write.
async fn record(store: &Store, redundancy: Redundancy, count: usize) -> Result<Vec<Spare>, Error> {
    let db = &store.0.db;
    store.write_marker().await?;
    loop {
        // Adjacent keys lie in one shard, so that the write is one log entry.
        let BlobId(first) = store.new_id().await?;
        let nodes = target::candidates(store).await;
        let (recorded_at, choices) = (db.now(), placement::choices(&nodes));
        let place = |offset: usize| {
            let (id, mut row) = (BlobId(first + offset as u128), Row::new(redundancy, 0));
            target::place(&nodes, &mut row, db.random())?;
            Ok(Spare { target: Target::new(store, id, row, nodes.len()), recorded_at, choices })
        };
        let spares = (0..count).map(place).collect::<Result<Vec<_>, Error>>()?;
        let store_rows = |txn: Transaction| {
            for Spare { target, .. } in &spares {
                let key = catalog::key(catalog::UNREFERENCED, target.id);
                txn.set(&CHUNKS, key, target.row.encode());
            }
            std::future::ready(Ok::<_, Error>(()))
        };
        db.transact(store_rows).await?;
        // Once this node reports that another is draining, repair must find every row that was
        // placed without that knowledge. Otherwise that node could be removed with the blob.
        if membership(&store.members().await) == membership(nodes.iter().map(|it| &it.member)) {
            return Ok(spares);
        }
    }
}
