//! The last steps of a promotion, and RESET REPLICA.

use crate::replica::import::{renames, stale};
use crate::replica::store::control::{Roles, Status, incomplete_import, stopped};
use crate::replica::store::handle::Replica;
use crate::replica::store::state::{Config, no_source};
use crate::replica::store::{missing, progress, relay};
use sql_types::{Error, Result};
use std::time::Duration;

/// Forgets the relay log and the position, and with `all` the source too. GTIDs stay,
/// except for those of an incomplete import, which only `all` gives up.
pub async fn reset(replica: &Replica, all: bool) -> Result<()> {
    let Some(config) = stopped(replica.control.config().await?)? else { return Ok(()) };
    let unfinished = progress::Import::read(&replica.db).await?.filter(|it| !it.is_complete);
    if let Some(import) = &unfinished {
        if !all {
            return Err(incomplete_import());
        }
        stale::note_given_up(&replica.db, import).await?;
    }
    let settled = replica.control.change_applied(|applied| {
        // Sessions that have forwarded writes compare their marks with this last position.
        *applied = applied.clone().within(&config);
        if let Some(gtids) = unfinished.and_then(|import| import.gtids) {
            applied.coordinates.gtids = applied.coordinates.gtids.without(&gtids);
            applied.coordinates.domains.clear();
        }
    });
    settled.await?;
    let Config { source, epoch, .. } = config;
    let kept = Config { source, epoch: epoch + 1, start: (String::new(), 4), ..Config::default() };
    replica.control.update(|config| stopped(config).map(|_| (!all).then(|| kept.clone()))).await?;
    replica.control.skip(0).await?;
    progress::forget(&replica.db).await?;
    if all {
        missing::forget(&replica.db).await?;
        replica.control.end_pause().await?;
    }
    renames::forget_unchecked(&replica.db).await?;
    replica.xa.forget_prepared().await?;
    relay::delete_before(&replica.db, epoch + 1, 0).await
}

/// What every promotion does: it ends forwarding, stops the receiver, applies the rest of the
/// relay log, and stops the applier. Returns the state before that, with the last positions.
pub async fn drain(replica: &Replica) -> Result<Status> {
    replica.control.end_import().await?;
    replica.copies.check_not_copying().await?;
    replica.control.mark_handover(true).await?;
    let before = replica.control.shown_status().await?.ok_or_else(no_source)?;
    replica.control.stop(Roles { receiver: true, applier: false }).await?;
    replica.control.start(Roles { receiver: false, applier: true }).await?;
    let Status { received, applied, .. } = loop {
        let status = replica.control.status().await?.ok_or_else(no_source)?;
        if let Err(error) = replica.copies.check_not_copying().await {
            // The copy needs the receiver.
            return replica.control.start(Roles::BOTH).await.and(Err(error));
        } else if status.is_drained {
            break status;
        } else if status.applier.run.is_none() {
            let why = status.applier.fault.map_or("it was stopped".into(), |it| it.message);
            return Err(Error::new(1872, format!("The relay log cannot be applied: {why}")));
        }
        replica.db.sleep(Duration::from_millis(20)).await;
    };
    replica.control.stop(Roles::BOTH).await.map(|()| Status { received, applied, ..before })
}
