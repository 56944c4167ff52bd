//! Does the jobs of the [core](super::core) that wait for no other, each in a task of its own.

use super::core::{Epoch, Errand, Input};
use super::driver::Manager;
use super::locks::Question;
use super::steps::StepWriter;
use super::{inherited, outcomes, tenure};
use crate::layout::{self, Applied, HolderId, TENURE, Tenure};
use crate::message::{Reply, nodes};
use crate::{Mode, Result};
use bytes::Bytes;
use kit::resources::tasks::contain;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

pub async fn run(manager: Arc<Manager>, mut errands: UnboundedReceiver<Errand>, steps: StepWriter) {
    let steps = Arc::new(steps);
    while let Some(errand) = errands.recv().await {
        let (own, steps) = (Arc::clone(&manager), Arc::clone(&steps));
        manager.db.spawn(async move {
            let work = contain("sql-errand", Box::pin(perform(&own, &steps, errand)));
            if own.stop.or(work).await.flatten().is_none() {
                own.stop.set();
            }
        });
    }
}

async fn perform(manager: &Manager, steps: &StepWriter, errand: Errand) {
    let Manager { db, epoch, .. } = manager;
    let input = match errand {
        Errand::ReadEpoch => Input::EpochRead(match tenure::is_own(db, *epoch).await {
            Ok(true) => Epoch::Own,
            Ok(false) => Epoch::Replaced,
            Err(_) => Epoch::Unreadable,
        }),
        Errand::ReadCounter(call, name) => {
            let stored = layout::read_counter(db, &name).await.map_err(|why| why.to_string());
            Input::CounterRead(call, name, stored)
        }
        Errand::Ask(call, question) => {
            Input::Conflicts(call, question.spill, ask(manager, question).await)
        }
        Errand::FindOutcome { call, holder, since, until } => {
            let found = find_outcome(manager, holder, since, until).await;
            Input::OutcomeFound(call, found.unwrap_or_else(Reply::failed))
        }
        Errand::WriteSteps(reserved, unread) => {
            match Box::pin(steps.write_all(reserved, unread)).await {
                Ok(()) => Input::StepsWritten(reserved.timestamp),
                Err(tenure::Replaced) => return manager.stop.set(),
            }
        }
        Errand::StartApplier(positions) => {
            let applied = Applied { positions, ..Applied::default() };
            let stored = manager.change_tenure(|it| it.applier = Some(applied.clone())).await;
            Input::ApplierStarted(stored.ok().map(|()| applied.positions))
        }
        Errand::DiscardLocks(holder) => return inherited::discard(db, holder),
        Errand::StoreRoster(roster) => {
            Input::RosterStored(tenure::store_roster(db, *epoch, &roster).await.is_ok())
        }
    };
    manager.step(input);
}

async fn ask(
    manager: &Manager,
    Question { node, request, .. }: Question,
) -> Option<Vec<(Bytes, Mode)>> {
    let tick = manager.options.tick();
    if let Some(peers) = &manager.peers
        && let Some(locks) = nodes::ask(peers, node, request, tick).await
    {
        return Some(locks);
    }
    // The holder may have just ended.
    manager.db.sleep(tick / 100).await;
    None
}

async fn find_outcome(
    manager: &Manager,
    holder: HolderId,
    since: u64,
    until: u64,
) -> Result<Reply> {
    let found = outcomes::find(&manager.db, since, until, |it| it == holder).await?;
    if let Some(committed) = found.get(&holder) {
        return Ok(Reply::Committed(*committed));
    }
    let tenure: Tenure = layout::read(&manager.db, TENURE).await?.unwrap_or_default();
    Ok(match tenure {
        // The successor may have taken the holder over, and may still get its commit.
        Tenure { epoch, .. } if epoch != manager.epoch => Reply::NotManager,
        Tenure { horizon, .. } if horizon > since => Reply::Forgotten,
        _ => Reply::Lost,
    })
}
