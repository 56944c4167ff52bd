//! `GET /v1/usage`: the sizes of what the user may see.
//!
//! ```json
//! {"meaning": "A size is …", "failures": [],
//!  "items": [{"kind": "sql-table", "database": "shop", "name": "orders", "bytes": 81920}]}
//! ```
//!
//! Services [measure their own things](kit::usage), and [`keys`] measures the databases and key
//! buckets. If one fails, the others are still shown. The [`metrics`] have the largest items, and
//! [`disks`] says how all this adds up to what the nodes store.
//!
//! With `?total`, the answer has the sum of all items in their place, including those that the user
//! may not see. That names nothing, and needs the same right as `/v1/status`.

pub(crate) mod disks;
mod keys;
mod listing;
mod metrics;

pub(crate) use metrics::{Gauges, refresh};

use crate::password::{admit, permit};
use crate::redis::{json_response, words};
use crate::{Client, Site};
use axum::extract::{Query, State};
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use futures_util::future::join_all;
use kit::usage::{Item, MEANING, Measurement, Question};
use kit::{Connection, Context};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Default)]
struct Report {
    /// By kind, and then the largest first.
    items: Vec<Item>,
    /// The kinds that could not be measured, and why.
    failures: Vec<(&'static [&'static str], String)>,
}

pub(crate) async fn show(
    State(site): State<Arc<Site>>,
    Query(mut query): Query<BTreeMap<String, String>>,
    head: Parts,
) -> Result<Response, Response> {
    let refuse = |status: StatusCode, text: String| (status, text + "\n").into_response();
    let context = site.context.as_ref().ok_or_else(no_services)?;
    let caller = context.login_request(&head.headers, &head.extensions).await;
    let caller = caller.map_err(IntoResponse::into_response)?;
    let connection = head.extensions.get::<Connection>().expect("`serve` adds it").clone();
    let mut question =
        Question { viewer: Some((caller, connection)), database: query.remove("database") };
    let is_total = query.remove("total").is_some();
    // The total of a named database stays limited to what the user may see.
    if is_total && question.database.is_none() {
        let login = admit(&site, &head.headers).map_err(IntoResponse::into_response)?;
        let client = *head.extensions.get::<Client>().expect("`guard` adds it");
        permit(&site, client, &login, words(["UNDERPIN.STATUS", "JSON"])).await?;
        question.viewer = None;
    }
    let (asked, all) = (query.remove("kind"), kinds(context));
    let wanted = asked.as_ref().map_or_else(|| all.clone(), |it| it.split(',').collect());
    if let Some(odd) = wanted.iter().find(|kind| !all.contains(kind)) {
        let text = format!("there is no kind {odd:?}; expected one of {}", all.join(", "));
        return Err(refuse(StatusCode::BAD_REQUEST, text));
    } else if let Some(odd) = query.keys().next() {
        let text = format!("there is no parameter {odd:?}; expected kind, database or total");
        return Err(refuse(StatusCode::BAD_REQUEST, text));
    } else if context.is_cut_off() {
        return Err(no_majority());
    }
    let Report { items, failures } = measure(&site, context, &question, &wanted).await;
    let mut answer = json!({"meaning": MEANING, "failures": describe_failures(&failures)});
    if is_total {
        let bytes: Option<u64> = items.iter().map(|item| item.bytes).sum();
        answer["total"] = json!({"bytes": bytes, "items": items.len()});
    } else {
        answer["items"] = items.into_iter().map(describe).collect();
    }
    Ok(json_response(&answer))
}

fn no_services() -> Response {
    (StatusCode::NOT_FOUND, "this node has no services\n").into_response()
}

fn no_majority() -> Response {
    let text = "this node reaches no majority; ask another one\n";
    (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
}

fn describe_failures(failures: &[(&[&str], String)]) -> Value {
    failures.iter().map(|(kinds, why)| json!({"kinds": kinds, "reason": why})).collect()
}

/// All kinds, in the order of the alphabet.
fn kinds(context: &Context) -> Vec<&'static str> {
    let of_services = context.meters().into_iter().flat_map(|meter| meter.kinds);
    let mut kinds = Vec::from_iter(of_services.chain(keys::KINDS).copied());
    kinds.sort_unstable();
    kinds
}

async fn measure(
    site: &Arc<Site>,
    context: &Context,
    question: &Question,
    wanted: &[&str],
) -> Report {
    let is_wanted = |kinds: &[&str]| kinds.iter().any(|kind| wanted.contains(kind));
    let (mut kinds, mut measurements) = (Vec::new(), Vec::<Measurement>::new());
    for meter in context.meters().into_iter().filter(|meter| is_wanted(meter.kinds)) {
        kinds.push(meter.kinds);
        measurements.push(meter.measure(question.clone()));
    }
    if is_wanted(keys::KINDS) {
        kinds.push(keys::KINDS);
        let db = context.database().clone();
        measurements.push(Box::pin(keys::measure(Arc::clone(site), db, question.clone())));
    }
    let mut report = Report::default();
    for (kinds, measured) in kinds.into_iter().zip(join_all(measurements).await) {
        match measured {
            Ok(items) => report.items.extend(items),
            Err(why) => report.failures.push((kinds, why)),
        }
    }
    report.items.retain(|item| wanted.contains(&item.kind));
    report.items.sort_by(|one, other| rank(one).cmp(&rank(other)));
    report
}

/// What is still being counted is large.
fn rank(item: &Item) -> impl Ord {
    (item.kind, Reverse(item.bytes.unwrap_or(u64::MAX)), &item.database, &item.name)
}

fn describe(Item { kind, database, name, bytes }: Item) -> Value {
    let mut item = json!({"kind": kind, "name": name, "bytes": bytes});
    if let Some(database) = database {
        item["database"] = database.into();
    }
    item
}
