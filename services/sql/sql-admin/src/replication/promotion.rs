//! PROMOTE REPLICA, and SHOW FORMER SOURCE.

use super::{programs, replica_status, set_read_only};
use sql_engine::listing::{Listing, row};
use sql_engine::session::Session;
use sql_engine::session::replication::source_link::SWITCH;
use sql_replication::GtidSet;
use sql_replication::replica::{
    self, Exclusion, FormerSource, FormerState, HandedOver, Handover, Status,
};
use sql_types::Result;
use std::sync::Arc;

/// How the cluster leaves its source.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Promotion {
    Fenced,
    Unfenced,
    /// The source is read-only, and its last transaction is here.
    Switchover,
}

/// Only a switchover has anything in `handed_over`.
pub async fn promote(
    session: &mut Session,
    exclusion: &Exclusion,
    kind: Promotion,
    handed_over: &HandedOver,
) -> Result<Listing> {
    let engine = Arc::clone(session.engine());
    let replica = &engine.replication.replica;
    replica.copies.check_not_copying().await?;
    let forwards = engine.newest_catalog().await?.globals.contains_key(SWITCH);
    let handover = match kind {
        Promotion::Switchover => Handover { is_complete: true, has_own_source: false },
        _ => replica::end_forwarding(replica, forwards).await?,
    };
    let mut status = replica::drain(replica).await?;
    replica_status::forget_created(&mut status, &*engine.newest_catalog().await?);
    let prepared = replica.xa.prepared().await?;
    // The former source must skip these, because they only repeat what it has.
    let (identity, mut own) = (engine.identity().await?, GtidSet::default());
    own.add(identity.uuid, 1, engine.executed().await?.gtids.last(identity.uuid));
    exclusion.check().await?;
    let of_definers = programs::take_over(session, &handed_over.disabled_events).await?;
    set_read_only(session, false).await?;
    if kind != Promotion::Unfenced {
        replica::watch_former_source(replica, &status).await?;
    }
    replica::reset(replica, true).await?;
    let applied = &status.applied;
    let mut warning = warning(&status, kind, &prepared, &handed_over.uncertain);
    if let Some(sentence) = of_definers {
        warning = format!("{warning} {sentence}").trim_start().to_owned();
    }
    if forwards && !handover.is_complete {
        warning += " Writes that this cluster has forwarded may be among what is not here.";
    }
    if handover.has_own_source {
        warning += " The source replicates another server, whose writers are not stopped.";
    }
    let row = row![&*applied.file, applied.offset, applied.gtids_text(), warning, own.to_string()];
    let headings =
        "Source_Log_File,Source_Log_Pos:uint,Source_Gtids:text,Warning:text,Own_Gtids:text";
    Ok(Listing::with(headings, vec![row]))
}

pub fn former_source(former: Option<FormerSource>) -> Listing {
    let row = |FormerSource { source, state, error, hook, unreplicated, .. }| {
        // Having found nothing says nothing about a server whose binlog is not being read.
        let is_read = error.is_none()
            && matches!(
                state,
                FormerState::Writable | FormerState::ReadOnly | FormerState::Following
            );
        let count = Some(unreplicated.count).filter(|count| is_read || *count > 0);
        let state = match state {
            FormerState::Unreachable => "unreachable",
            FormerState::Writable => "writable",
            FormerState::ReadOnly => "read-only",
            FormerState::Replaced => "replaced",
            FormerState::Following => "following",
            FormerState::Shared => "shared",
        };
        row![
            source.host,
            u64::from(source.port),
            state,
            count,
            unreplicated.found.gtids_text(),
            unreplicated.after.file,
            unreplicated.after.offset,
            error.unwrap_or_default(),
            hook.and_then(|result| result.err()).unwrap_or_default(),
        ]
    };
    let headings = "Host,Port:uint,State,Unreplicated_Transactions:uint,Unreplicated_Gtids:text,\
                    Source_Log_File,Source_Log_Pos:uint,Error:text,Command_Error:text";
    Listing::with(headings, former.map(row).into_iter().collect())
}

fn warning(status: &Status, kind: Promotion, prepared: &[String], uncertain: &[String]) -> String {
    let mut sentences = vec![String::from(match (kind, status.is_connected) {
        (Promotion::Switchover, _) => "",
        (_, true) => {
            "The source was still reachable. What it committed after this position is not here. \
             Make sure that nothing writes to it any more."
        }
        (_, false) => {
            "The source was not reachable, or the replica was stopped. What it committed after this position is lost, unless \
             you recover it from its binlog."
        }
    })];
    if kind == Promotion::Fenced && status.source_id == 0 {
        sentences.push("It is not fenced, because this cluster has never reached it.".into());
    }
    let ignored = status.source.filter.ignored_tables.iter();
    let ignored = Vec::from_iter(ignored.map(|it| format!("{}.{}", it.database, it.name)));
    let programs = status.missing_programs.iter().map(|it| &it.name);
    let programs = Vec::from_iter(programs.map(|it| format!("{}.{}", it.database, it.name)));
    for (what, names) in [
        ("tables", &ignored[..]),
        ("stored programs", &programs[..]),
        ("prepared XA transactions", prepared),
    ] {
        if !names.is_empty() {
            sentences
                .push(format!("These {what} are only on the source: {:.1000}.", names.join(" ")));
        }
    }
    if !uncertain.is_empty() {
        sentences.push(format!("The comparison could not confirm {:.1000}.", uncertain.join(", ")));
    }
    sentences.join(" ").trim_start().to_owned()
}
