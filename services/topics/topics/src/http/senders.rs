//! How far the messages of SQL commits and the [rounds](crate::rounds) of senders have got in a
//! partition, for backups and restores.

use super::{Answer, Session, check_id, parse};
use crate::commits::{self, Deleted};
use crate::permissions::{MANAGE, READ};
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query};
use serde::Deserialize;
use serde_json::json;

#[derive(Deserialize)]
pub(super) struct Until {
    #[serde(default)]
    timestamp: u64,
}

#[derive(Deserialize)]
struct Restored {
    /// The topic's id.
    id: String,
    deleted: Deleted,
}

#[derive(Deserialize)]
struct RestoredRound {
    /// The topic's id.
    id: String,
    round: crate::Round,
}

/// Whether the partition has got the messages of all commits up to a timestamp.
pub(super) async fn have_arrived(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    Query(until): Query<Until>,
) -> Answer {
    let log = session.partition(&READ, &name, index).await?.id();
    let behind = commits::cursor_before(session.topics.database(), log, until.timestamp).await?;
    Ok(Json(json!({"arrived": behind.is_none()})))
}

/// Notes which of the restored queue's messages were deleted in the original cluster.
pub(super) async fn skip_deleted(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    body: Body,
) -> Answer {
    let partition = session.partition(&MANAGE, &name, index).await?;
    let Restored { id, deleted } = parse(body).await?;
    check_id(&partition, &id)?;
    deleted.store(session.topics.database(), partition.id()).await?;
    Ok(Json(json!({})))
}

/// Keeps a restored round's sender from appending it again.
pub(super) async fn note_round(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    body: Body,
) -> Answer {
    let partition = session.partition(&MANAGE, &name, index).await?;
    let RestoredRound { id, round } = parse(body).await?;
    check_id(&partition, &id)?;
    round.note_restored(session.topics.database(), partition.id()).await?;
    Ok(Json(json!({})))
}
