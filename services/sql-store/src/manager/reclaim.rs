//! Fills a new manager's lock table with what the nodes hold, before it grants anything.
//!
//! Each node reports its holders, and from then on ignores the grants of earlier managers. A holder
//! is taken over if the [`Roster`] shows that no manager has freed its locks, and if it has not
//! committed. The grace period ends as soon as all nodes have answered.

use super::Manager;
use super::granted::{Granted, Owner};
use super::outcomes;
use super::roster::Roster;
use crate::Result;
use crate::message::nodes::{self, NodeRequest, Report, Reported};
use handle::peers::Peers;
use std::collections::{BTreeMap, BTreeSet};

/// The reports of the nodes, and whether none is missing.
pub async fn gather(manager: &Manager, peers: Option<&Peers>) -> (Vec<Report>, bool) {
    let Some(peers) = peers else { return (Vec::new(), true) };
    let request = NodeRequest::Report { epoch: manager.epoch };
    let answers = nodes::ask_all(peers, request, manager.options.tick() / 2).await;
    let is_complete = answers.iter().all(|(_, report)| report.is_some());
    (answers.into_iter().filter_map(|(_, report)| report).collect(), is_complete)
}

/// Call this once the commits of the reported holders under earlier managers are published.
pub async fn restore(
    manager: &Manager,
    roster: &mut Roster,
    mut reports: Vec<Report>,
) -> Result<()> {
    let (applied, horizon) = {
        let state = manager.state();
        (state.applied, state.horizon)
    };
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
        let committed = outcomes::find(&manager.db, since, applied.timestamp, wanted).await?;
        for report in &mut reports {
            report.holders.retain(|it| !committed.contains_key(&it.claim.holder));
        }
    }
    let in_conflict = clients_in_conflict(&reports);
    reports.retain(|report| !in_conflict.contains(&report.client));
    roster.keep_only(reports.iter().map(|report| report.client));
    roster.store(&manager.db).await?;

    for report in reports {
        for (name, seen) in report.holders.iter().flat_map(|holder| &holder.counters) {
            // The predecessor stored a counter only with the next commit.
            if manager.load_counter(name).await? < *seen {
                manager.state().set_counter(name.clone(), *seen);
            }
        }
        manager.metrics.reclaimed.add(report.holders.len() as u64);
        manager.state().holders.reclaim(report, horizon, manager.db.now());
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
