//! `GET /v1/backups`: how much a restore from the last backup or from an archive would lack.
//!
//! ```json
//! {"backup_age_ms": 7200000, "archives": [{"location": "s3://safe/shop", "age_ms": 1200}]}
//! ```
//!
//! `underpin backup` notes the time at which it began in the [archivers' bucket](crate::upkeep), once
//! its file is complete. The route needs the same right as `/v1/status`.

use crate::password::{admit, permit};
use crate::redis::{json_response, words};
use crate::upkeep::read_archives;
use crate::{Client, Site};
use axum::extract::{Extension, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use kit::handle::db::{Database, Error};
use kit::standby::BUCKET as ARCHIVES;
use serde_json::{Value, json};
use std::sync::Arc;

pub(crate) async fn ages(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = admit(&site, &headers).map_err(IntoResponse::into_response)?;
    permit(&site, client, &login, words(["UNDERPIN.STATUS", "JSON"])).await?;
    let unavailable = |why: String| (StatusCode::SERVICE_UNAVAILABLE, why + "\n").into_response();
    let db = site.context.as_ref().map(kit::Context::database).filter(|db| !db.is_cut_off());
    let db = db.ok_or_else(|| unavailable("this node reaches no majority".to_owned()))?;
    let ages = read(db).await.map_err(|error| unavailable(error.to_string()))?;
    Ok(json_response(&ages))
}

async fn read(db: &Database) -> Result<Value, Error> {
    let archives = read_archives(db).await?;
    let archives =
        archives.iter().map(|it| json!({"location": it.location(), "age_ms": it.age_ms}));
    let row = db.get_many(&ARCHIVES, ["backup"]).await?.pop().flatten();
    let began_ms = row.and_then(|row| serde_json::from_slice::<u64>(&row.value).ok());
    let now_ms = db.time().await?.as_millis() as u64;
    Ok(json!({
        "backup_age_ms": began_ms.map(|ms| now_ms.saturating_sub(ms)),
        "archives": Vec::from_iter(archives),
    }))
}
