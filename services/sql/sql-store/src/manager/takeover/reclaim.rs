//! Fills a new manager's lock table with what the nodes hold, before it grants anything.
//!
//! Each node reports its holders, and from then on ignores the grants of earlier managers. A holder
//! is taken over if the [roster](crate::manager::core::ReclaimRoster) shows that no manager has freed its locks, and if it has not
//! committed. The grace period ends as soon as all nodes have answered.

use crate::layout;
use crate::manager::core::Inheritance;
use crate::manager::locks::{Granted, Owner};
use crate::manager::metrics::Metrics;
use crate::manager::{outcomes, tenure};
use crate::message::nodes::{self, NodeRequest, Report, Reported};
use crate::{Options, Result};
use handle::db::Database;
use handle::peers::Peers;
use std::collections::{BTreeMap, BTreeSet};

/// The reports of the nodes, and whether none is missing.
pub async fn gather(peers: Option<&Peers>, options: &Options, epoch: u64) -> (Vec<Report>, bool) {
    let Some(peers) = peers else { return (Vec::new(), true) };
    let answers = nodes::ask_all(peers, NodeRequest::Report { epoch }, options.tick() / 2).await;
    let is_complete = answers.iter().all(|(_, report)| report.is_some());
    (answers.into_iter().filter_map(|(_, report)| report).collect(), is_complete)
}

/// Call this once the commits of the reported holders under earlier managers are published.
pub async fn restore(
    db: &Database,
    metrics: &Metrics,
    inheritance: &mut Inheritance,
    mut reports: Vec<Report>,
) -> Result<()> {
    let horizon = inheritance.tenure.horizon;
    let Inheritance { head, roster, holders, counters, .. } = inheritance;
    for Report { client, holders, .. } in &mut reports {
        holders.retain(|it| it.claim.ticket.is_some_and(|ticket| roster.is_valid(*client, ticket)));
        // Below the horizon, the record of a commit may be gone.
        holders.retain(|it| it.commit_since.is_none_or(|since| since >= horizon));
    }
    let committing = reports.iter().flat_map(|report| &report.holders);
    let committing = committing.filter_map(|it| Some((it.claim.holder, it.commit_since?)));
    let committing = BTreeMap::from_iter(committing);
    if let Some(since) = committing.values().copied().min() {
        let wanted = |holder| committing.contains_key(&holder);
        let committed = outcomes::find(db, since, head.applied.timestamp, wanted).await?;
        for report in &mut reports {
            report.holders.retain(|it| !committed.contains_key(&it.claim.holder));
        }
    }
    let in_conflict = clients_in_conflict(&reports);
    reports.retain(|report| !in_conflict.contains(&report.client));
    roster.keep_only(reports.iter().map(|report| report.client));
    tenure::store_roster(db, head.epoch, roster).await?;

    for report in reports {
        for (name, seen) in report.holders.iter().flat_map(|holder| &holder.counters) {
            let last = match counters.get(name) {
                Some(last) => last,
                None => counters.load(name, layout::read_counter(db, name).await?),
            };
            // The predecessor stored a counter only with the next commit.
            if last < *seen {
                counters.set(name.clone(), *seen);
            }
        }
        metrics.reclaimed.add(report.holders.len() as u64);
        holders.reclaim(report, horizon, db.now());
    }
    Ok(())
}

/// The reports are not of one instant. A predecessor that still answers can pass a lock from a node
/// that has reported to one that has not. Then neither of them keeps its locks.
fn clients_in_conflict(reports: &[Report]) -> BTreeSet<u64> {
    let (mut granted, mut clients) = (Granted::default(), BTreeSet::new());
    for Reported { claim, locks, .. } in reports.iter().flat_map(|report| &report.holders) {
        let owner = Owner { holder: claim.holder, session: claim.session };
        for (target, mode) in locks {
            let others = granted.blockers(owner, target, *mode);
            clients.extend(others.flat_map(|other| [other.holder.client, owner.holder.client]));
            granted.add(owner, target.clone(), *mode);
        }
    }
    clients
}
