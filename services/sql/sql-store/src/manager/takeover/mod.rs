//! What a manager does before it serves.
//!
//! It raises the epoch in the bucket and fences the slots, after which no write that its predecessor
//! has begun or allowed can succeed. It then reads the redo records, takes over the large transactions
//! that were left half applied and the locks that the nodes report, and waits until its predecessor's
//! lease has ended. Safety rests on this, not on the election.

mod pending;
mod reclaim;
mod recovery;
mod succession;
mod unfinished;

pub use succession::announce_end;

use super::core::{Counters, Inheritance, RedoLog};
use super::inherited;
use super::locks::Holders;
use super::metrics::Metrics;
use super::steps::StepWriter;
use super::tenure::{self, replaced};
use crate::lock::branch;
use crate::{Options, Result};
use handle::db::Database;
use handle::peers::Peers;
use unfinished::Writer;

/// Takes over from whichever manager there was.
pub async fn take_over(
    db: &Database,
    peers: Option<&Peers>,
    options: &Options,
    metrics: &Metrics,
) -> Result<(Inheritance, StepWriter)> {
    let (mut head, tenure, roster) = tenure::raise_epoch(db).await?;
    let epoch = head.epoch;
    let predecessor_ends = succession::predecessor_ends(db, options, epoch).await;
    metrics.takeovers.add(1);
    if head.issued.is_some() {
        head = recovery::recover(db, epoch).await?;
    }
    let mut redo = match &tenure.applier {
        Some(stored) => recovery::redo_log(db, head.applied.timestamp, &stored.positions).await?,
        None => RedoLog::empty(head.applied.timestamp),
    };
    let mut unpublished = inherited::load(db, &head).await?;
    let (mut reports, all_reported) = reclaim::gather(peers, options, epoch).await;
    for report in &mut reports {
        report.holders.retain(|it| !unpublished.contains_key(&it.claim.holder));
    }

    let steps = StepWriter::new(db, options, metrics, epoch);
    let (recovered, mut writer) = (head.applied, Writer { db, options, metrics, head, time_ms: 0 });
    pending::finish(&mut writer).await.map_err(|_| replaced())?;
    if writer.head.issued.is_none() {
        writer.open_slots().await.map_err(|_| replaced())?;
    }
    // Nothing keeps other transactions off the rows of one whose locks are gone.
    while writer.head.reserved.iter().any(|it| !unpublished.contains_key(&it.holder)) {
        unpublished.remove(&writer.head.reserved[0].holder);
        writer.finish_first(&steps).await.map_err(|_| replaced())?;
    }
    if writer.head.applied != recovered {
        redo.miss(writer.head.applied.timestamp);
    }

    let mut inheritance = Inheritance {
        head: writer.head,
        tenure,
        roster,
        redo,
        versions: recovery::versions(db, epoch).await?,
        holders: Holders::new(epoch),
        counters: Counters::default(),
        unpublished: unpublished.into_values().collect(),
        time_ms: writer.time_ms,
        awaits_nodes: epoch > 1 && !all_reported,
    };
    if epoch == 1 {
        tenure::store_roster(db, epoch, &inheritance.roster).await?;
    } else {
        let recent = inheritance.redo.with_prefix(&branch::locks_prefix());
        for (name, locks) in branch::stored_locks(db, recent).await? {
            inheritance.holders.restore_branch(name, locks, db.now());
        }
        reclaim::restore(db, metrics, &mut inheritance, reports).await?;
        db.sleep(predecessor_ends.saturating_sub(db.now())).await;
    }
    succession::announce_lease(db, options, epoch);
    Ok((inheritance, steps))
}
