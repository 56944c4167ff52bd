//! `GET /v1/overview`: the load of the whole cluster and of its [`services`], with disk use, keys,
//! caches and hot shards.
//!
//! The node that is asked collects a [`report`] from every live node, over the calls between services,
//! and adds their [`series`] up. Nothing is sent between nodes while nobody asks. A node that does not
//! answer has `"load": null` and is missing from the sums.
//!
//! The route needs the same right as `/v1/status`.

mod histogram;
mod report;
mod series;
mod services;

pub(crate) use report::Reporter;

use crate::health::ANSWER_MAX;
use crate::password::{admit, permit};
use crate::redis::{json_response, words};
use crate::status::now_ms;
use crate::{Client, Site};
use axum::extract::{Extension, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use kit::Peers;
use kit::resources::tasks::supervise;
use runtime::usage;
use serde_json::{Value, json};
use series::{Point, STEP_MS, STEPS_MS};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long another node has for its report.
const REPORT_MAX: Duration = Duration::from_millis(1_500);
/// How many shards are listed as hot.
const HOT_SHARDS: usize = 8;

/// Samples this node's load, and answers the other nodes' requests for it.
pub(crate) fn start(reporter: &Arc<Reporter>, peers: Option<&Peers>) {
    let sampler = Arc::clone(reporter);
    tokio::spawn(supervise("overview", move || Arc::clone(&sampler).sample()));
    let reporter = Arc::clone(reporter);
    let answer = move |_, request: base::Bytes| {
        let reporter = Arc::clone(&reporter);
        async move {
            let request: Value = serde_json::from_slice(&request).unwrap_or_default();
            let step_ms = request["step_ms"].as_u64().unwrap_or(STEP_MS);
            reporter
                .report(request["span_ms"].as_u64().unwrap_or(0), step_ms)
                .await
                .to_string()
                .into()
        }
    };
    if let Some(peers) = peers {
        peers.serve(answer);
    }
}

pub(crate) async fn overview(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Query(query): Query<BTreeMap<String, String>>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = admit(&site, &headers).map_err(IntoResponse::into_response)?;
    permit(&site, client, &login, words(["UNDERPIN.STATUS", "JSON"])).await?;
    let after: u64 = query.get("after").map_or(Ok(0), |after| after.parse()).map_err(|_| {
        let text = format!("after={:?}: expected the `at_ms` of a point\n", query["after"]);
        (StatusCode::BAD_REQUEST, text).into_response()
    })?;
    let step_ms = query.get("step_ms").map_or(Some(STEP_MS), |step| step.parse().ok());
    let step_ms = step_ms.filter(|step| STEPS_MS.contains(step)).ok_or_else(|| {
        let text = format!("step_ms={:?}: expected one of {STEPS_MS:?}\n", query["step_ms"]);
        (StatusCode::BAD_REQUEST, text).into_response()
    })?;
    let node = &site.nodes[0];
    let status = node.status(ANSWER_MAX).await.ok_or_else(|| {
        (StatusCode::SERVICE_UNAVAILABLE, "the node does not answer; try again\n").into_response()
    })?;
    let now = now_ms();
    let live = status.nodes.iter().filter(|it| it.live).map(|it| it.node.0);
    let (mut reports, keys) = tokio::join!(
        collect(&site, live.collect(), now.saturating_sub(after), step_ms),
        usage::key_counts(node, status.nodes.len() as u32),
    );
    let cache = |cache: &api::CacheStatus| {
        json!({
            "bucket": cache.bucket.0,
            "name": cache.name,
            "limit_bytes": cache.limit.bytes,
            "policy": cache.limit.policy.name(),
            "used_bytes": cache_bytes(&reports, &cache.name),
        })
    };
    let caches = Vec::from_iter(status.caches.iter().map(cache));
    let (mut sums, mut hot, mut nodes) = (BTreeMap::<u64, Point>::new(), Vec::new(), Vec::new());
    for member in &status.nodes {
        let report = reports.remove(&member.node.0).unwrap_or_default();
        for point in series::aligned(&report, step_ms, now) {
            sums.entry(point.at_ms).and_modify(|sum| sum.add(&point)).or_insert(point);
        }
        hot.extend(report["hot_shards"].as_array().into_iter().flatten().cloned());
        nodes.push(json!({
            "node": member.node.0,
            "load": series::newest(&report).map(|point| point.describe(STEP_MS)),
            "leads": report["leads"],
            "disk": report["disk"],
            "disk_full": report["disk_full"],
            "evicted_keys": report["evicted_keys"],
            "http_port": report["http_port"],
            "https_port": report["https_port"],
        }));
    }
    // The newest step is left out until every node has had the time for its first sample.
    let is_sampled = |point: &Point| point.at_ms + STEP_MS + STEP_MS / 2 <= now + step_ms;
    let points = sums.values().filter(|point| after < point.at_ms && is_sampled(point));
    let keys = keys.iter().map(|(bucket, keys)| json!({ "bucket": bucket.0, "keys": keys }));
    Ok(json_response(&json!({
        "now_ms": now,
        "nodes": nodes,
        "step_ms": step_ms,
        "series": points.map(|point| point.describe(step_ms)).collect::<Vec<_>>(),
        "keys": keys.collect::<Vec<_>>(),
        "caches": caches,
        "hot_shards": hottest(hot),
    })))
}

/// The size of each cache, by its name.
pub(crate) async fn cache_sizes(site: &Site, status: &api::Status) -> BTreeMap<String, u64> {
    if status.caches.is_empty() {
        return BTreeMap::new();
    }
    let live = status.nodes.iter().filter(|it| it.live).map(|it| it.node.0);
    let reports = collect(site, live.collect(), 0, STEP_MS).await;
    status.caches.iter().map(|it| (it.name.clone(), cache_bytes(&reports, &it.name))).collect()
}

/// What a node's data directory occupied when that node last measured it.
pub(crate) async fn disk_used(site: &Site, node: u64) -> Option<u64> {
    collect(site, vec![node], 0, STEP_MS).await.get(&node)?["disk"]["used_bytes"].as_u64()
}

/// Each node knows the size of a cache's shards that it leads.
fn cache_bytes(reports: &BTreeMap<u64, Value>, name: &str) -> u64 {
    reports.values().filter_map(|it| it["cache_bytes"][name].as_u64()).sum()
}

/// The reports of those nodes that answer, with their points of the last `span_ms`.
async fn collect(site: &Site, nodes: Vec<u64>, span_ms: u64, step_ms: u64) -> BTreeMap<u64, Value> {
    let own = site.nodes[0].node().0;
    let request = json!({ "span_ms": span_ms, "step_ms": step_ms }).to_string();
    let mut calls = Vec::new();
    if let Some(peers) = &site.peers {
        let others = nodes.into_iter().filter(|node| *node != own);
        let call = |node| (node, tokio::spawn(peers.call(node, request.clone(), REPORT_MAX)));
        calls.extend(others.map(call));
    }
    let mut reports = BTreeMap::from([(own, site.reporter.report(span_ms, step_ms).await)]);
    for (node, call) in calls {
        if let Ok(Ok(answer)) = call.await
            && let Ok(report) = serde_json::from_slice(&answer)
        {
            reports.insert(node, report);
        }
    }
    reports
}

/// The shards with the most log entries a second, the busiest first.
fn hottest(mut shards: Vec<Value>) -> Vec<Value> {
    let rate = |shard: &Value| shard["entries_per_s"].as_f64().unwrap_or(0.0);
    shards.sort_by(|one, other| rate(other).total_cmp(&rate(one)));
    shards.truncate(HOT_SHARDS);
    shards
}
