//! How well given blobs are protected at this moment, as their nodes report it.

use crate::Error;
use crate::blob::{BlobId, FragmentId};
use crate::catalog::{self, BATCH};
use crate::message::{Request, Response};
use crate::repair::{Checked, Pass};
use crate::store::Store;
use std::collections::BTreeSet;

/// The state of a blob, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// It has all its redundancy.
    Healthy,
    /// It can be read, but lacks some redundancy.
    Degraded,
    /// It cannot be read, but nodes that do not answer may have what is missing.
    Unavailable,
    /// The nodes have too few fragments of some chunk on the disks that they can read.
    Lost,
}

/// The condition of each blob. It reads no fragments, so it knows only damage that was found.
pub async fn conditions(store: &Store, blobs: &[BlobId]) -> Result<Vec<Condition>, Error> {
    let pass = Pass { store, nodes: store.nodes().await, lost: BTreeSet::new() };
    let mut conditions = Vec::new();
    for batch in blobs.chunks(BATCH) {
        let rows = catalog::rows(&store.0.db, batch).await?;
        let found = batch.iter().zip(rows.clone()).filter_map(|(id, row)| Some((*id, row?)));
        let unchecked = |(id, row)| Checked { id, row, complete: BTreeSet::new() };
        let mut checked = Vec::from_iter(found.map(unchecked));
        pass.check(&mut checked).await;
        let mut checked = checked.into_iter();
        for row in rows {
            conditions.push(match row.and_then(|_| checked.next()) {
                Some(blob) => judge(&pass, &blob).await,
                None => Condition::Lost,
            });
        }
    }
    Ok(conditions)
}

pub(crate) async fn judge(pass: &Pass<'_>, Checked { id, row, complete }: &Checked) -> Condition {
    let needed = row.redundancy.data();
    if complete.len() >= row.redundancy.slots_wanted(pass.nodes.len()).max(1) || row.size == 0 {
        return Condition::Healthy;
    } else if complete.len() >= needed {
        return Condition::Degraded;
    }
    // Incomplete slots may lack different chunks.
    let (mut counts, mut unknown) = (vec![0; row.chunks() as usize], 0);
    for (slot, owner) in (0..).zip(&row.nodes) {
        let Some(node) = pass.nodes.iter().find(|it| Some(it.member.id) == *owner) else {
            continue;
        };
        let request = Request::Present(FragmentId { blob: *id, slot, chunk: row.chunks() });
        let answer = pass.store.call(node.member.id, request);
        match if node.status.is_some() { answer.await } else { Response::Missing } {
            Response::Flags(flags) => {
                counts.iter_mut().zip(flags).for_each(|(count, has)| *count += usize::from(has));
            }
            _ => unknown += 1,
        }
    }
    match counts.into_iter().min().unwrap_or(0) {
        fewest if fewest >= needed => Condition::Degraded,
        fewest if fewest + unknown >= needed => Condition::Unavailable,
        _ => Condition::Lost,
    }
}
