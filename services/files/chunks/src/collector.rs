//! Counts released references, and deletes the rows of blobs that nobody uses.
//!
//! Every step is a transaction that checks what it read, so it is harmless if two nodes run this.

use crate::Error;
use crate::blob::BlobId;
use crate::catalog::{self, BATCH, CHUNKS, Row};
use crate::message::{Request, Response};
use crate::store::Store;
use bytes::Bytes;
use futures_util::future::join_all;
use handle::db::{Range, Transaction};
use std::collections::BTreeMap;

/// How many references one transaction gives up.
const RELEASES_MAX: usize = 200;

/// Does all work that is due.
pub async fn collect(store: &Store) -> Result<(), Error> {
    while count_releases(store).await? {}
    let all = Range::prefix(&[catalog::UNREFERENCED]).limit(BATCH);
    let mut page = store.0.db.range(&CHUNKS, &all).await?;
    while let Some((last, _)) = page.last().cloned() {
        // The holds are read after the rows, so a blob that a backup's snapshot has is seen as held.
        if is_held(store).await? {
            // No backup needs a blob that was never published, and its row would hold up a drain.
            page.retain(|(_, value)| Row::decode(value.clone()).is_ok_and(|row| row.size == 0));
        }
        if !page.is_empty() {
            delete(store, &without_pinned(store, page).await?).await?;
        }
        page = store.0.db.range(&CHUNKS, &all.clone().after(last)).await?;
    }
    Ok(())
}

/// Tells nodes to look at the rows of these blobs. One that misses it finds out in a full sweep.
pub async fn request_sweeps(store: &Store, blobs: BTreeMap<u64, Vec<BlobId>>) {
    let members = store.members().await;
    let alive = blobs
        .into_iter()
        .filter(|(node, _)| members.iter().any(|member| member.id == *node && member.alive));
    join_all(alive.map(|(node, blobs)| store.call(node, Request::Sweep(blobs)))).await;
}

/// Applies one batch of releases, and returns whether there may be more.
async fn count_releases(store: &Store) -> Result<bool, Error> {
    let first = Range::prefix(&[catalog::RELEASED]).limit(RELEASES_MAX);
    let keys = store.0.db.range(&CHUNKS, &first).await?.into_iter().map(|(key, _)| key);
    let keys: &Vec<Bytes> = &keys.collect();
    if keys.is_empty() || is_held(store).await? {
        return Ok(false);
    }
    let apply = |txn: Transaction| async move {
        let mut released = Vec::new();
        for (key, value) in keys.iter().zip(txn.get_many(&CHUNKS, keys.clone()).await?) {
            let Some(value) = value else { continue };
            let blobs = catalog::decode_released(value)?;
            let (now, later) = blobs.split_at(blobs.len().min(RELEASES_MAX - released.len()));
            released.extend_from_slice(now);
            if !later.is_empty() {
                txn.set(&CHUNKS, key, catalog::encode_released(later));
                break;
            }
            txn.delete(&CHUNKS, key);
        }
        catalog::count(&txn, &released, -1).await?;
        Ok(released.len() == RELEASES_MAX)
    };
    store.0.db.essential().transact(apply).await
}

async fn is_held(store: &Store) -> Result<bool, Error> {
    Ok(!store.0.db.range(&CHUNKS, &Range::prefix(&[catalog::HOLD]).limit(1)).await?.is_empty())
}

/// Removes the entries whose blobs some node is reading or writing.
///
/// A node that counts as dead is not asked. If it is in fact only cut off, its upload fails when it
/// is published, and its download ends early.
async fn without_pinned(
    store: &Store,
    entries: Vec<(Bytes, Bytes)>,
) -> Result<Vec<(Bytes, Bytes)>, Error> {
    let blobs = entries.iter().map(|(key, _)| catalog::blob_of(key));
    let blobs = blobs.collect::<Result<Vec<_>, _>>()?;
    let alive = store.members().await.into_iter().filter(|member| member.alive);
    let calls: Vec<_> =
        alive.map(|member| store.call(member.id, Request::Pinned(blobs.clone()))).collect();
    let mut entries: Vec<_> = entries.into_iter().map(Some).collect();
    for answer in join_all(calls).await {
        let Response::Flags(pinned) = answer else {
            return Err(Error::Unavailable(format!("a node did not list its pins: {answer:?}")));
        };
        entries.iter_mut().zip(pinned).filter(|(_, it)| *it).for_each(|(entry, _)| *entry = None);
    }
    Ok(entries.into_iter().flatten().collect())
}

/// Deletes the rows that are unchanged. Only then may their fragments go.
async fn delete(store: &Store, entries: &[(Bytes, Bytes)]) -> Result<(), Error> {
    if entries.is_empty() {
        return Ok(());
    }
    let delete = |txn: Transaction| async move {
        let now =
            txn.get_many(&CHUNKS, entries.iter().map(|(key, _)| key.clone()).collect()).await?;
        let mut owners: BTreeMap<u64, Vec<BlobId>> = BTreeMap::new();
        for ((key, value), now) in entries.iter().zip(now) {
            if now.as_ref() == Some(value) {
                assert_eq!(key[0], catalog::UNREFERENCED, "a referenced blob would be deleted");
                txn.delete(&CHUNKS, key);
                for node in Row::decode(value.clone())?.owners() {
                    owners.entry(node).or_default().push(catalog::blob_of(key)?);
                }
            }
        }
        Ok::<_, Error>(owners)
    };
    request_sweeps(store, store.0.db.transact(delete).await?).await;
    Ok(())
}
