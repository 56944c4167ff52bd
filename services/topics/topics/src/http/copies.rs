//! The logs of a [standby](kit::standby). They are found by their topics' ids, since the catalog's rows
//! are the primary's and may be of another point.

use super::batches::{Page, append_consecutive};
use super::{Answer, Failure, Session, parse, parse_id};
use crate::permissions::MANAGE;
use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use axum::http::StatusCode;
use handle::db::log::{LogError, LogId, Rejection};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Removal {
    /// `null` stands for all.
    #[serde(deserialize_with = "Option::deserialize")]
    ids: Option<Vec<String>>,
}

fn admit(session: &Session) -> Result<(), Failure> {
    session.authorize_records(&MANAGE, "*")?;
    match session.context.gate().is_filling() {
        true => Ok(()),
        false => Err(Failure::Status(StatusCode::CONFLICT, "this cluster is no standby".into())),
    }
}

/// Appends the batches of a page that the log lacks, and deletes what lies before its start.
pub(super) async fn store(session: Session, Path(partition): Path<u32>, body: Body) -> Answer {
    admit(&session)?;
    let (page, db): (Page, _) = (parse(body).await?, session.topics.database());
    let (set, batches) = (parse_id(&page.id)?, page.check()?);
    let log = db.log(LogId { set, partition });
    let mut bounds = match log.bounds().await {
        Err(LogError::Rejected(Rejection::NoSuchLog)) => {
            db.create_logs(set, partition.saturating_add(1)).await?;
            log.bounds().await?
        }
        bounds => bounds?,
    };
    while let rest @ [first, ..] = &batches[batches.partition_point(|it| it.offset < bounds.end)..]
    {
        if first.offset > bounds.end {
            log.skip_to(first.offset).await?;
        }
        append_consecutive(&log, rest).await?;
        bounds = log.bounds().await?;
    }
    if page.next > bounds.end {
        log.skip_to(page.next).await?;
    }
    if page.start > bounds.start {
        log.delete_before(page.start).await?;
    }
    Ok(Json(json!({})))
}

/// Deletes the logs of topics.
pub(super) async fn remove(session: Session, body: Body) -> Answer {
    admit(&session)?;
    let (Removal { ids }, db) = (parse(body).await?, session.topics.database());
    let sets: BTreeSet<u128> = match ids {
        Some(ids) => ids.iter().map(|id| parse_id(id)).collect::<Result<_, _>>()?,
        None => db.list_logs(None).await?.iter().map(|it| it.log.set).collect(),
    };
    for set in sets {
        db.delete_logs(set).await?;
    }
    Ok(Json(json!({})))
}
