//! What keeps planned work on nodes from taking blobs away: whether a node may be stopped, and
//! whether one that has started holds its fragments.

use crate::catalog::{self, BATCH, CHUNKS};
use crate::condition::{Condition, judge};
use crate::repair::{Checked, Pass};
use crate::store::Store;
use crate::{Error, locked};
use handle::db::Range;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// How many blobs can be read now but not without `node`, or may need it back if it is down. It asks
/// the nodes about every blob.
pub async fn endangered_by_stop(store: &Store, node: u64) -> Result<u64, Error> {
    let (mut range, mut endangered) = (referenced(), 0);
    let mut blobs = next_page(store, &mut range).await?;
    if blobs.is_empty() {
        return Ok(0);
    }
    let now = current_pass(store).await?;
    let mut then = Pass { store, nodes: now.nodes.clone(), lost: BTreeSet::new() };
    then.nodes.iter_mut().filter(|it| it.member.id == node).for_each(|it| it.status = None);
    let is_silent = |it: &&crate::placement::Node| it.member.alive && it.status.is_none();
    if now.nodes.iter().filter(is_silent).any(|it| it.member.id == node) {
        return Err(Error::Unavailable(format!("node {node} does not say which files it has")));
    }
    let is_down = now.nodes.iter().any(|it| it.member.id == node && it.status.is_none());
    while !blobs.is_empty() {
        blobs.retain(|blob| blob.row.nodes.contains(&Some(node)));
        if !now.check(&mut blobs).await {
            return Err(Error::Unavailable("a node does not say which files it has".into()));
        }
        for blob in &blobs {
            let mut without = blob.clone();
            without.complete.retain(|slot| blob.row.nodes[usize::from(*slot)] != Some(node));
            let is_lost = judge(&then, &without).await > Condition::Degraded;
            let bearable = if is_down { Condition::Unavailable } else { Condition::Degraded };
            endangered += u64::from(is_lost && judge(&now, blob).await <= bearable);
        }
        blobs = next_page(store, &mut range).await?;
    }
    Ok(endangered)
}

/// Follows a node from its start until it has had every slot that the rows assign to it. A node
/// with a new disk has none at first, and repair brings them.
#[derive(Clone)]
pub struct Arrival(Arc<Mutex<Option<String>>>);

impl Arrival {
    /// Begins to check. In a cluster without blobs that is one read.
    pub fn start(store: &Store) -> Arrival {
        let arrival = Arrival(Arc::new(Mutex::new(Some("this node is checking its files".into()))));
        let (own, followed) = (store.clone(), arrival.clone());
        let follow = move || followed.clone().follow(own.clone());
        store.0.db.spawn(resources::tasks::supervise("files-arrival", follow));
        arrival
    }

    /// What the node is still waiting for, if anything.
    pub fn pending(&self) -> Option<String> {
        locked(&self.0).clone()
    }

    async fn follow(self, store: Store) {
        let (db, options) = (&store.0.db, &store.0.options);
        let (mut range, mut checked) = (referenced(), 0);
        let patient_until = db.now() + options.rebuild_after.get();
        loop {
            let mut next = range.clone();
            let pause = match awaited(&store, &mut next, db.now() < patient_until).await {
                Ok(None) => break,
                Ok(Some(0)) => {
                    (range, checked) = (next, checked + BATCH);
                    continue;
                }
                Ok(Some(count)) => {
                    *locked(&self.0) = Some(format!(
                        "this node's files are being rebuilt: it lacks {count} of the next blobs, \
                         and has those among the first {checked}"
                    ));
                    options.tick / 2
                }
                Err(_) => options.tick / 20,
            };
            db.sleep(pause).await;
        }
        *locked(&self.0) = None;
    }
}

/// How many blobs of the next page repair has yet to bring to this node, or `None` at the end.
/// A blob that cannot be rebuilt is not waited for. While `is_patient`, nodes that do not answer are
/// assumed to have their slots.
async fn awaited(
    store: &Store,
    range: &mut Range,
    is_patient: bool,
) -> Result<Option<usize>, Error> {
    let (own, mut blobs) = (store.0.cluster.node(), next_page(store, range).await?);
    if blobs.is_empty() {
        return Ok(None);
    }
    store.activate();
    let disks = store.disks().await.map_err(|error| Error::Unavailable(error.to_string()))?;
    blobs.retain(|Checked { id, row, .. }| {
        let slot = row.nodes.iter().position(|node| *node == Some(own));
        slot.is_some_and(|slot| !disks.missing(*id, slot as u8, row.chunks()).is_empty())
    });
    if blobs.is_empty() {
        return Ok(Some(0));
    }
    let pass = current_pass(store).await?;
    if pass.nodes.iter().any(|it| it.member.id == own && it.status.is_some() && it.room() == 0) {
        return Ok(Some(0));
    }
    let all_answered = pass.check(&mut blobs).await;
    let mut count = 0;
    for blob in &blobs {
        count += usize::from(match judge(&pass, blob).await {
            Condition::Healthy | Condition::Degraded => true,
            Condition::Unavailable => is_patient,
            Condition::Lost => !all_answered,
        });
    }
    Ok(Some(count))
}

async fn current_pass(store: &Store) -> Result<Pass<'_>, Error> {
    let nodes = store.poll().await;
    if nodes.is_empty() {
        return Err(Error::Unavailable("this node does not know the cluster's nodes yet".into()));
    }
    Ok(Pass { store, nodes, lost: BTreeSet::new() })
}

fn referenced() -> Range {
    Range::prefix(&[catalog::REFERENCED]).limit(BATCH)
}

async fn next_page(store: &Store, range: &mut Range) -> Result<Vec<Checked>, Error> {
    let page = store.0.db.range(&CHUNKS, range).await?;
    if let Some((last, _)) = page.last() {
        *range = range.clone().after(last);
    }
    Checked::of_page(page)
}
