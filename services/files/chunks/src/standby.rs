//! The store of a standby. Its blobs have the primary's numbers of references, and places of their own.

use crate::blob::{BlobId, Redundancy};
use crate::catalog::{self, BATCH, BlobInfo, CHUNKS, Row, key};
use crate::catalog::{REFERENCED, RELEASED, RELEASED_BY_PRIMARY, UNREFERENCED};
use crate::{Error, Store};
use bytes::Bytes;
use handle::db::{Range, Transaction};

impl Store {
    /// Takes rows of the primary's [`CHUNKS`]. A blob whose row has no value is collected.
    pub async fn follow(&self, rows: &[(Bytes, Option<Bytes>)]) -> Result<(), Error> {
        for batch in rows.chunks(BATCH / 2) {
            let store = |txn: Transaction| async move {
                let blobs = batch.iter().filter(|(key, _)| BlobInfo::is_key(key));
                let blobs: Vec<_> =
                    blobs.map(|it| catalog::blob_of(&it.0)).collect::<Result<_, _>>()?;
                txn.get_many(&CHUNKS, catalog::both_keys(&blobs).collect()).await?;
                for (key, value) in batch {
                    match (key.first(), value) {
                        (Some(&REFERENCED), _) => {
                            let row = value.clone().map(Row::decode).transpose()?;
                            set_references(&txn, catalog::blob_of(key)?, row).await?;
                        }
                        (Some(&RELEASED), Some(value)) => {
                            txn.set(&CHUNKS, with_kind(RELEASED_BY_PRIMARY, key), value.clone());
                        }
                        (Some(&RELEASED), None) => {
                            txn.delete(&CHUNKS, with_kind(RELEASED_BY_PRIMARY, key));
                        }
                        _ => {}
                    }
                }
                Ok::<_, Error>(())
            };
            self.0.db.transact(store).await?;
        }
        Ok(())
    }

    /// Gives up all that [`Store::follow`] has stored.
    pub async fn forget_primary(&self) -> Result<(), Error> {
        for (own, primary) in [(REFERENCED, REFERENCED), (RELEASED_BY_PRIMARY, RELEASED)] {
            let first = Range::prefix(&[own]).limit(BATCH);
            while let rows @ [_, ..] = &self.0.db.range(&CHUNKS, &first).await?[..] {
                let deleted = rows.iter().map(|(key, _)| (with_kind(primary, key), None));
                self.follow(&Vec::from_iter(deleted)).await?;
            }
        }
        Ok(())
    }

    /// Hands the releases that the primary had not counted yet to the collector.
    pub async fn promote(&self) -> Result<(), Error> {
        let first = &Range::prefix(&[RELEASED_BY_PRIMARY]).limit(BATCH / 2);
        let hand_over = |txn: Transaction| async move {
            let rows = txn.range(&CHUNKS, first).await?;
            for (key, value) in &rows {
                txn.delete(&CHUNKS, key);
                txn.set(&CHUNKS, with_kind(RELEASED, key), value.clone());
            }
            Ok::<_, Error>(!rows.is_empty())
        };
        while self.0.db.transact(hand_over).await? {}
        Ok(())
    }
}

async fn set_references(
    txn: &Transaction,
    blob: BlobId,
    primary: Option<Row>,
) -> Result<(), Error> {
    let [referenced, unreferenced] = [REFERENCED, UNREFERENCED].map(|kind| key(kind, blob));
    let own = txn.get(&CHUNKS, &referenced).await?.or(txn.get(&CHUNKS, &unreferenced).await?);
    match (own.map(Row::decode).transpose()?, primary) {
        (own, Some(Row { references, size, .. })) => {
            let row = own.unwrap_or_else(|| Row::new(Redundancy::THREE_COPIES, size));
            txn.delete(&CHUNKS, unreferenced);
            txn.set(&CHUNKS, referenced, Row { references, ..row }.encode());
        }
        (Some(row), None) => {
            txn.delete(&CHUNKS, referenced);
            txn.set(&CHUNKS, unreferenced, Row { references: 0, ..row }.encode());
        }
        (None, None) => {}
    }
    Ok(())
}

fn with_kind(kind: u8, key: &[u8]) -> Bytes {
    [&[kind], &key[1..]].concat().into()
}
