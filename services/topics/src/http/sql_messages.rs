//! How far the messages of SQL commits have got in a partition, for backups.

use super::{Answer, Session, parse};
use crate::Error;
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
    let log = session.partition(&MANAGE, &name, index).await?.id();
    let restored: Restored = parse(body).await?;
    if restored.id != format!("{:032x}", log.set) {
        return Err(Error::NoSuchTopic(name).into());
    }
    restored.deleted.store(session.topics.database(), log).await?;
    Ok(Json(json!({})))
}
