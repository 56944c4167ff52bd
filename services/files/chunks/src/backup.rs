//! What backups and restores need of the store. Each call stands alone, so it can be repeated on
//! another node.

use crate::blob::{BlobId, Extent, Redundancy};
use crate::catalog::{self, BATCH, BlobInfo, CHUNKS, REFERENCED, Row, UNREFERENCED, key};
use crate::placement::Node;
use crate::writer::target::{self, Target};
use crate::{Error, Reader, Store};
use bytes::Bytes;
use handle::Pending;
use handle::db::{Transaction, Write};
use std::ops::Range;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

impl Store {
    /// Keeps published blobs for `time`, or ends the hold with this number if `time` is zero. If a
    /// backup's hold expires too early, its reads fail; they are never wrong.
    pub async fn hold(&self, number: u64, time: Duration) -> Result<(), Error> {
        let key = &key(catalog::HOLD, BlobId(number.into()));
        let write = &if time.is_zero() { Write::Delete } else { Write::set_with_ttl("", time) };
        let change = |txn: Transaction| async move {
            txn.write(&CHUNKS, key, write.clone());
            Ok(())
        };
        self.0.db.essential().transact(change).await
    }

    /// Opens a blob, even if it has lost its references since the backup's snapshot.
    pub async fn export(&self, blob: Extent, range: Range<u64>) -> Result<Option<Reader>, Error> {
        Reader::open(self, &[blob], range, false).await
    }

    /// Adds a reference to each blob, in the transaction that restores a manifest. A blob that the
    /// store lacks gets a row without nodes, and cannot be read until it is imported.
    pub async fn expect(&self, txn: &Transaction, extents: &[Extent]) -> Result<(), Error> {
        for batch in extents.chunks(BATCH) {
            let blobs = Vec::from_iter(batch.iter().map(|extent| extent.blob));
            txn.get_many(&CHUNKS, catalog::both_keys(&blobs).collect()).await?;
            for Extent { blob, size } in batch {
                let [referenced, unreferenced] =
                    [REFERENCED, UNREFERENCED].map(|it| key(it, *blob));
                let mut known = txn.get(&CHUNKS, &referenced).await?;
                if let Some(released) = txn.get(&CHUNKS, &unreferenced).await? {
                    txn.delete(&CHUNKS, unreferenced);
                    known = Some(released);
                }
                let row = known.map(Row::decode).transpose()?;
                let row = row.unwrap_or_else(|| Row::new(Redundancy::THREE_COPIES, *size));
                txn.set(
                    &CHUNKS,
                    referenced,
                    Row { references: row.references + 1, ..row }.encode(),
                );
            }
        }
        Ok(())
    }

    /// Restores the piece of a blob that begins at `offset`. Pieces have
    /// [`BlobInfo::piece_bytes`]. It changes no references, and skips a blob that has none.
    pub fn import(
        &self,
        info: BlobInfo,
        offset: u64,
        piece: Bytes,
    ) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            self.activate();
            self.write_marker().await?;
            let nodes = target::candidates(self).await;
            let Some(row) = self.place_import(info, &nodes).await? else { return Ok(()) };
            let (size, end) =
                (row.redundancy.chunk_bytes(), offset.saturating_add(piece.len() as u64));
            let is_border = |at: u64| at.is_multiple_of(size as u64);
            let ends_well = end == row.size || end < row.size && is_border(end);
            if row.size != info.size || !is_border(offset) || !ends_well {
                let why = format!("bytes {offset} to {end} are not a piece of blob {}", info.id);
                return Err(Error::Refused(why));
            }
            let target = Target::new(self, info.id, row, nodes.len());
            for (chunk, start) in (offset / size as u64..).zip((0..piece.len()).step_by(size)) {
                let bytes = piece.slice(start..piece.len().min(start + size));
                target.write_chunk(chunk as u32, bytes).await?;
            }
            // Repair may have looked at the blob, or moved a slot, while it was incomplete.
            self.0.repair_token.fetch_add(1, SeqCst);
            Ok(())
        })
    }

    /// Gives nodes to a referenced blob that has none yet, or too few that are still members. A
    /// cluster that is too small for its erasure code stores copies.
    async fn place_import(&self, info: BlobInfo, nodes: &[Node]) -> Result<Option<Row>, Error> {
        let is_too_wide =
            info.redundancy.is_erasure_code() && info.redundancy.slots() > nodes.len();
        let redundancy = if is_too_wide { Redundancy::THREE_COPIES } else { info.redundancy };
        let place = |txn: Transaction| async move {
            let key = key(REFERENCED, info.id);
            let Some(value) = txn.get(&CHUNKS, &key).await? else { return Ok(None) };
            let mut row = Row::decode(value)?;
            if !row.is_placed() {
                row = Row { references: row.references, ..Row::new(redundancy, row.size) };
            }
            let members = nodes.iter().filter(|node| row.nodes.contains(&Some(node.member.id)));
            if members.count() < row.redundancy.quorum(nodes.len()) {
                target::place(nodes, &mut row, self.0.db.random())?;
                row.moving = None;
                txn.set(&CHUNKS, key, row.encode());
            }
            Ok(Some(row))
        };
        self.0.db.transact(place).await
    }
}

impl BlobInfo {
    /// How many bytes one call of a restore carries: whole chunks, and at most 8 MiB.
    pub fn piece_bytes(&self) -> u64 {
        let chunk_bytes = self.redundancy.chunk_bytes() as u64;
        (8 << 20) / chunk_bytes * chunk_bytes
    }
}
