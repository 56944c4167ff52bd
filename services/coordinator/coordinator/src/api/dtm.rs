//! DTM's HTTP API, below `/api/dtmsvr`.

use super::json::Fields;
use super::{Node, READ, RETRY, RUN, Session, TOPICS, read_body, views};
use crate::error::{Error, Result};
use crate::listing::{self, Filter, LIMIT_MAX};
use crate::topics::{self, Subscriber};
use crate::transaction::Status;
use crate::transaction::plan::{self, Request};
use crate::transaction::requests::Intervention;
use crate::transaction::{Mode, Protocol, Transaction};
use axum::body::Body;
use axum::extract::Path;
use axum::routing::{delete, get, post};
use axum::{Json, Router};
use serde_json::{Value, json};

type Reply = Result<Json<Value>>;

pub fn routes() -> Router<Node> {
    Router::new()
        .route("/api/dtmsvr/version", get(version))
        .route("/api/dtmsvr/newGid", get(new_gid))
        .route("/api/dtmsvr/prepare", post(prepare))
        .route("/api/dtmsvr/submit", post(submit))
        .route("/api/dtmsvr/abort", post(abort))
        .route("/api/dtmsvr/registerBranch", post(register))
        .route("/api/dtmsvr/registerTccBranch", post(register))
        .route("/api/dtmsvr/registerXaBranch", post(register))
        .route("/api/dtmsvr/prepareWorkflow", post(prepare_workflow))
        .route("/api/dtmsvr/query", get(query))
        .route("/api/dtmsvr/all", get(all))
        .route("/api/dtmsvr/forceStop", post(force_stop))
        .route("/api/dtmsvr/resetNextCronTime", post(retry_one))
        .route("/api/dtmsvr/resetCronTime", get(retry_many))
        .route("/api/dtmsvr/subscribe", get(subscribe))
        .route("/api/dtmsvr/unsubscribe", get(unsubscribe))
        .route("/api/dtmsvr/topic/{name}", delete(delete_topic))
        .route("/api/dtmsvr/scanKV", get(scan_topics))
        .route("/api/dtmsvr/queryKV", get(query_topics))
}

async fn version(_: Session) -> Json<Value> {
    Json(json!({"version": concat!("underpin ", env!("CARGO_PKG_VERSION"))}))
}

async fn new_gid(session: Session) -> Json<Value> {
    Json(json!({"gid": session.node.coordinator.new_gid(), "dtm_result": "SUCCESS"}))
}

async fn prepare(session: Session, body: Body) -> Reply {
    let request = request(body).await?;
    success(session.allowed(&RUN, &request.gid)?.prepare(&request).await)
}

async fn submit(session: Session, body: Body) -> Reply {
    let request = request(body).await?;
    success(session.allowed(&RUN, &request.gid)?.submit(&request).await)
}

async fn abort(session: Session, body: Body) -> Reply {
    let request = request(body).await?;
    success(session.allowed(&RUN, &request.gid)?.abort(&request).await)
}

async fn register(session: Session, body: Body) -> Reply {
    let (gid, registration) = Fields::parse(&read_body(body).await?)?.registration()?;
    success(session.allowed(&RUN, &gid)?.register(&gid, &registration).await)
}

async fn prepare_workflow(session: Session, body: Body) -> Reply {
    let request = request(body).await?;
    if request.mode()? != Mode::Workflow {
        return Err(Error::invalid("trans_type", "expected workflow"));
    }
    let txn = session.allowed(&RUN, &request.gid)?.prepare(&request).await?;
    Ok(Json(json!({"transaction": views::dtm(&txn), "progresses": views::dtm_branches(&txn)})))
}

async fn query(session: Session) -> Reply {
    let gid = session.parameter("gid");
    let txn = session.allowed(&READ, gid)?.query(gid).await?;
    let branches = txn.as_ref().map(views::dtm_branches).unwrap_or_default();
    Ok(Json(json!({"transaction": txn.as_ref().map(views::dtm), "branches": branches})))
}

async fn all(session: Session) -> Reply {
    let mode = Some(session.parameter("transType")).filter(|name| !name.is_empty());
    let filter = Filter { mode: mode.map(plan::parse_mode).transpose()?, ..Filter::default() };
    let filter = filter.with_status(session.parameter("status"))?;
    let gid = session.parameter("gid");
    if !gid.is_empty() {
        let found = session.allowed(&READ, gid)?.query(gid).await?;
        let found: Vec<Value> = found.iter().map(views::dtm).collect();
        return Ok(Json(json!({"transactions": found, "next_position": ""})));
    }
    let (position, limit) = (session.parameter("position"), limit(&session)?);
    // DTM takes milliseconds, and rounds them down to seconds.
    let time_ms = |name, default| {
        session.number(name, default, 0, usize::MAX).map(|ms| ms as u64 / 1000 * 1000)
    };
    let created = time_ms("createTimeStart", 0)?..=time_ms("createTimeEnd", usize::MAX)?;
    let view = |txn: &Transaction| {
        (created.contains(&txn.created_ms) && session.may(&READ, &txn.gid)).then(|| views::dtm(txn))
    };
    let page = listing::list(session.node.coordinator.db(), filter, position, limit, view).await?;
    Ok(Json(json!({"transactions": page.items, "next_position": page.next_position})))
}

/// Marks the transaction as failed and makes no more calls. The operator repairs the data, so a
/// compensation would undo the steps twice.
async fn force_stop(session: Session, body: Body) -> Reply {
    let gid = request(body).await?.gid;
    success(session.intervene(&gid, Intervention::Close(Status::Failed), "forceStop").await)
}

async fn retry_one(session: Session, body: Body) -> Reply {
    let gid = request(body).await?.gid;
    success(session.intervene(&gid, Intervention::Retry, "resetNextCronTime").await)
}

/// Retries the transactions whose next attempt is more than `timeout` seconds away.
async fn retry_many(session: Session) -> Reply {
    let coordinator = &session.node.coordinator;
    let timeout_ms = session.number("timeout", 105, 0, 1 << 30)? as u64 * 1000;
    let after_ms = coordinator.driver.now_ms().await? + timeout_ms;
    let waits = |txn: &Transaction| {
        (txn.waits_for_retry() && session.may(&RETRY, &txn.gid)).then(|| txn.gid.clone())
    };
    let (filter, from) = (Filter::default().with_status("unfinished")?, listing::due_at(after_ms));
    let page = listing::list(coordinator.db(), filter, &from, limit(&session)?, waits).await?;
    let mut count = 0;
    for gid in &page.items {
        match session.intervene(gid, Intervention::Retry, "resetCronTime").await {
            Ok(_) => count += 1,
            Err(Error::Conflict(_) | Error::NotFound(_)) => {}
            Err(error) => return Err(error),
        }
    }
    let has_remaining = count > 0 && !page.next_position.is_empty();
    Ok(Json(json!({"succeed_count": count, "has_remaining": has_remaining})))
}

async fn subscribe(session: Session) -> Reply {
    let [topic, url, remark] = ["topic", "url", "remark"].map(|name| session.parameter(name));
    let subscriber = Subscriber { url: url.into(), remark: remark.into() };
    success(session.allowed(&TOPICS, topic)?.subscribe(topic, &subscriber).await)
}

async fn unsubscribe(session: Session) -> Reply {
    let [topic, url] = ["topic", "url"].map(|name| session.parameter(name));
    success(topics::unsubscribe(session.allowed(&TOPICS, topic)?.db(), topic, Some(url)).await)
}

async fn delete_topic(session: Session, Path(topic): Path<String>) -> Reply {
    success(topics::unsubscribe(session.allowed(&TOPICS, &topic)?.db(), &topic, None).await)
}

async fn scan_topics(session: Session) -> Reply {
    list_topics(&session, limit(&session)?).await
}

async fn query_topics(session: Session) -> Reply {
    let topic = session.parameter("key");
    if topic.is_empty() {
        return list_topics(&session, LIMIT_MAX).await;
    }
    let subscribers = topics::get(session.allowed(&TOPICS, topic)?.db(), topic).await?;
    let found = (!subscribers.is_empty()).then(|| views::dtm_topic(topic, &subscribers));
    Ok(Json(json!({"kv": Vec::from_iter(found)})))
}

async fn list_topics(session: &Session, limit: usize) -> Reply {
    let db = session.node.coordinator.db();
    let found = match session.parameter("cat") {
        "" | "topics" => topics::list(db, session.parameter("position"), limit).await?,
        _ => Vec::new(),
    };
    let next = found.last().filter(|_| found.len() == limit).map_or("", |(name, _)| name);
    let visible = found.iter().filter(|(name, _)| session.may(&TOPICS, name));
    let kv: Vec<Value> = visible.map(|(name, urls)| views::dtm_topic(name, urls)).collect();
    Ok(Json(json!({"kv": kv, "next_position": next})))
}

async fn request(body: Body) -> Result<Request> {
    Fields::parse(&read_body(body).await?)?.request(Protocol::Http)
}

fn limit(session: &Session) -> Result<usize> {
    session.number("limit", 100, 1, LIMIT_MAX)
}

fn success<T>(result: Result<T>) -> Reply {
    match result {
        Ok(_) => Ok(Json(json!({"dtm_result": "SUCCESS"}))),
        // DTM's clients know 409 and not 404.
        Err(Error::NotFound(message)) => Err(Error::Conflict(message)),
        Err(error) => Err(error),
    }
}
