//! The operators' API below `/v1/transactions`, which the command line and the page use.

use super::json::Fields;
use super::{Node, READ, Session, read_body, views};
use crate::error::{Error, Result};
use crate::listing::{self, Filter, LIMIT_MAX};
use crate::transaction::requests::{self, Intervention};
use crate::transaction::{Transaction, plan};
use axum::body::Body;
use axum::extract::Path;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde_json::{Value, json};

pub fn routes() -> Router<Node> {
    Router::new()
        .route("/v1/transactions", get(list))
        .route("/v1/transactions/{gid}", get(show))
        .route("/v1/transactions/{gid}/{action}", post(intervene))
}

async fn list(session: Session) -> Result<Json<Value>> {
    let mode = Some(session.parameter("type")).filter(|name| !name.is_empty());
    let filter = Filter { mode: mode.map(plan::parse_mode).transpose()?, ..Filter::default() };
    let filter = filter.with_status(session.parameter("status"))?;
    let (position, limit) =
        (session.parameter("position"), session.number("limit", 100, 1, LIMIT_MAX)?);
    let view = |txn: &Transaction| session.may(&READ, &txn.gid).then(|| views::summary(txn));
    let page = listing::list(session.node.coordinator.db(), filter, position, limit, view).await?;
    Ok(Json(json!({"transactions": page.items, "next_position": page.next_position})))
}

async fn show(session: Session, Path(gid): Path<String>) -> Result<Json<Value>> {
    let coordinator = session.allowed(&READ, &gid)?;
    let txn = coordinator.query(&gid).await?.ok_or_else(|| Error::unknown_gid(&gid))?;
    Ok(Json(views::detail(&txn, coordinator.driver.now_ms().await?)))
}

async fn intervene(
    session: Session,
    Path((gid, action)): Path<(String, String)>,
    body: Body,
) -> Result<Json<Value>> {
    let body = read_body(body).await?;
    let mut fields = Fields::parse(if body.is_empty() { b"{}" } else { &body })?;
    let action = match action.as_str() {
        "retry" => Intervention::Retry,
        "abort" => Intervention::Abort,
        "close" => Intervention::Close(requests::final_status(
            "status",
            &fields.take::<String>("status")?,
        )?),
        other => {
            return Err(Error::NotFound(format!("got {other:?}, expected retry, abort or close")));
        }
    };
    let txn = session.intervene(&gid, action, &fields.take::<String>("reason")?).await?;
    Ok(Json(json!({"gid": txn.gid, "status": txn.status})))
}
