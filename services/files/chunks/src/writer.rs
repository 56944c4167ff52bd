//! Writes a blob.

pub mod spares;
pub mod target;

use crate::Error;
use crate::blob::{Extent, Redundancy};
use crate::catalog::{self, CHUNKS, Row};
use crate::store::Store;
use bytes::Bytes;
use handle::db::{self, Transaction, Versioned};
use handle::{Later, Pending, Task};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;
use target::Target;

/// How many bytes of a blob may be on their way to the disks. At least two chunks are.
const WINDOW_BYTES: usize = 4 << 20;
/// A growing buffer skips these sizes, so that it does not leave a copy of each with the allocator.
const SKIPPED_BYTES: Range<usize> = 64 << 10..1 << 20;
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
        if self.target.needs_repair() {
            self.target.store.0.repair_token.fetch_add(1, SeqCst);
        }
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
