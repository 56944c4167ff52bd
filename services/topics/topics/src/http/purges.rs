//! [Purges](crate::purge) deleted topics that a restore is about to bring back.

use super::{Answer, Failure, Session, invalid, parse, parse_id};
use crate::permissions::MANAGE;
use crate::{Error, purge};
use axum::Json;
use axum::body::Body;
use axum::http::StatusCode;
use handle::db;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Deleted {
    ids: Vec<String>,
}

/// A deleted topic has no name, so this takes the permission for all topics.
pub(super) async fn run(session: Session, body: Body) -> Answer {
    session.authorize(&MANAGE, "*")?;
    let Deleted { ids } = parse(body).await?;
    if ids.len() > purge::IDS_MAX {
        return Err(invalid(format!("got {} ids, expected at most {}", ids.len(), purge::IDS_MAX)));
    }
    let ids: BTreeSet<_> = ids.iter().map(|id| parse_id(id)).collect::<Result<_, _>>()?;
    let ids = Vec::from_iter(ids);
    match purge::before_restore(&session.topics, &ids).await {
        Err(Error::Failed(db::Error::Conflict)) => {
            let why = "another purge or a restore has overtaken this one";
            Err(Failure::Status(StatusCode::CONFLICT, why.into()))
        }
        purged => Ok(Json(json!({"purged": purged?}))),
    }
}
