//! What backups and restores need of the store. Each call stands alone, so it can be repeated on
//! another node.

use crate::blob::{BlobId, Extent, Redundancy};
use crate::catalog::{self, BlobInfo, CHUNKS, Row};
use crate::writer::{self, Target};
use crate::{Error, Reader, Store};
use bytes::Bytes;
use handle::db::{Transaction, Write};
use std::ops::Range;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

impl Store {
    /// Suspends collection for `time`, or ends the hold with this number if `time` is zero. If a
    /// backup's hold expires too early, its reads fail; they are never wrong.
    pub async fn hold(&self, number: u64, time: Duration) -> Result<(), Error> {
        let key = &catalog::key(catalog::HOLD, BlobId(number.into()));
        let write = &if time.is_zero() { Write::Delete } else { Write::set_with_ttl("", time) };
        let change = |txn: Transaction| async move {
            txn.write(&CHUNKS, key, write.clone());
            Ok(())
        };
        self.0.db.transact(change).await
    }

    /// Opens a blob, even if it has lost its references since the backup's snapshot.
    pub async fn export(&self, blob: Extent, range: Range<u64>) -> Result<Option<Reader>, Error> {
        Reader::open(self, &[blob], range, false).await
    }

    /// Restores the piece of a blob that begins at `offset`. Pieces have
    /// [`BlobInfo::piece_bytes`], and the first one adds the backup's references.
    ///
    /// If the cluster has the blob already, or if the first piece is repeated, the count may end up
    /// too high. That wastes space, whereas a count that is too low would lose data.
    pub async fn import(&self, info: BlobInfo, offset: u64, piece: Bytes) -> Result<(), Error> {
        self.activate();
        let row = match offset {
            0 => Some(self.adopt(info).await?),
            _ => catalog::rows(&self.0.db, &[info.id]).await?.pop().flatten(),
        };
        let end = offset.saturating_add(piece.len() as u64);
        let fits = |row: &Row| {
            let is_border = |at: u64| at.is_multiple_of(row.redundancy.chunk_bytes() as u64);
            row.size == info.size && is_border(offset) && (end == row.size || is_border(end))
        };
        let row = row.filter(|row| end <= row.size && fits(row)).ok_or_else(|| {
            Error::Refused(format!("bytes {offset} to {end} are not a piece of blob {}", info.id))
        })?;
        let (size, nodes) = (row.redundancy.chunk_bytes(), self.members().await.len());
        let target = Target::new(self, info.id, row, nodes);
        for (chunk, start) in (offset / size as u64..).zip((0..piece.len()).step_by(size)) {
            let bytes = piece.slice(start..piece.len().min(start + size));
            target.write_chunk(chunk as u32, bytes).await?;
        }
        // Repair may have looked at the blob, or moved a slot, while it was incomplete.
        self.0.repair_token.fetch_add(1, SeqCst);
        Ok(())
    }

    /// Gives a blob a row with the backup's references. A cluster that has too few nodes for its
    /// erasure code stores copies.
    async fn adopt(&self, info: BlobInfo) -> Result<Row, Error> {
        let is_too_wide = info.redundancy.is_erasure_code()
            && info.redundancy.slots() > self.members().await.len();
        let redundancy = if is_too_wide { Redundancy::THREE_COPIES } else { info.redundancy };
        let fresh = &Row { size: info.size, ..writer::place(self, redundancy).await?.0 };
        let keys =
            &[catalog::REFERENCED, catalog::UNREFERENCED].map(|it| catalog::key(it, info.id));
        let adopt = |txn: Transaction| async move {
            let known = txn.get_many(&CHUNKS, keys.to_vec()).await?.into_iter().flatten().next();
            let mut row = known.map_or_else(|| Ok(fresh.clone()), Row::decode)?;
            row.references = row.references.saturating_add(info.references);
            txn.delete(&CHUNKS, &keys[1]);
            txn.set(&CHUNKS, &keys[0], row.encode());
            Ok(row)
        };
        self.0.db.transact(adopt).await
    }
}

impl BlobInfo {
    /// How many bytes one call of a restore carries: whole chunks, and at most 8 MiB.
    pub fn piece_bytes(&self) -> u64 {
        let chunk_bytes = self.redundancy.chunk_bytes() as u64;
        (8 << 20) / chunk_bytes * chunk_bytes
    }
}
