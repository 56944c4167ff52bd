//! The [rounds](crate::rounds) that a restore has put into a partition.

use super::{Answer, Session, parse};
use crate::permissions::MANAGE;
use crate::{Error, Round};
use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use serde::Deserialize;
use serde_json::json;

#[derive(Deserialize)]
struct Restored {
    /// The topic's id.
    id: String,
    round: Round,
}

/// Keeps a round's sender from appending it again.
pub(super) async fn note(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    body: Body,
) -> Answer {
    let log = session.partition(&MANAGE, &name, index).await?.id();
    let restored: Restored = parse(body).await?;
    if restored.id != format!("{:032x}", log.set) {
        return Err(Error::NoSuchTopic(name).into());
    }
    restored.round.note_restored(session.topics.database(), log).await?;
    Ok(Json(json!({})))
}
