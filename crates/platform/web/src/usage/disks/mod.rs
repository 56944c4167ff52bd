//! `GET /v1/usage/disks`: what the disks of all nodes hold, in parts that add up to their total.
//!
//! ```json
//! {"total_bytes": 245366784, "failures": [],
//!  "parts": [{"part": "binlog", "bytes": 27262976, "meaning": "SQL's binlog, once"}],
//!  "nodes": [{"node": 1, "bytes": 81788928, "is_itemized": true}]}
//! ```
//!
//! | module | what it finds |
//! | --- | --- |
//! | `nodes` | what each node has on its disks, by the kind of file |
//! | `stored` | what the cluster stores, and in how many replicas |
//! | `parts` | how the second explains the first |
//!
//! The route needs the same right as `/v1/status`, and names no table, topic or bucket.

mod nodes;
mod parts;
mod stored;

pub(crate) use nodes::answer_other_nodes;

use super::{Report, describe_failures, kinds, measure, no_majority, no_services};
use crate::health::ANSWER_MAX;
use crate::password::{admit, permit};
use crate::redis::{json_response, words};
use crate::{Client, Site};
use axum::extract::{Extension, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use kit::usage::Question;
use nodes::NodeBytes;
use serde_json::{Value, json};
use std::sync::Arc;

pub(crate) async fn show(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = admit(&site, &headers).map_err(IntoResponse::into_response)?;
    permit(&site, client, &login, words(["UNDERPIN.STATUS", "JSON"])).await?;
    let context = site.context.as_ref().ok_or_else(no_services)?;
    let status = site.nodes[0].summary(ANSWER_MAX).await.filter(|_| !context.is_cut_off());
    let status = status.ok_or_else(no_majority)?;
    let (question, all) = (Question::default(), kinds(context));
    let (Report { items, mut failures }, nodes) = tokio::join!(
        measure(&site, context, &question, &all),
        nodes::collect(&site, context, &status)
    );
    let databases = nodes.values().flatten().filter(|it| it.has_databases).count() as u64;
    let stored = stored::find(&site, context, &items, databases).await.unwrap_or_else(|why| {
        failures.push((&["replicas"], why));
        stored::Stored::default()
    });
    let parts = parts::explain(&stored, nodes.values().flatten());
    let node = |(node, bytes): (&u64, &Option<NodeBytes>)| {
        let is_itemized = bytes.is_some_and(|it| it.is_itemized);
        json!({"node": node, "bytes": bytes.map(|it| it.total), "is_itemized": is_itemized})
    };
    let part =
        |it: &parts::Part| json!({"part": it.name, "bytes": it.bytes, "meaning": it.meaning});
    Ok(json_response(&json!({
        "total_bytes": parts.iter().map(|it| it.bytes).sum::<u64>(),
        "parts": Value::from_iter(parts.iter().map(part)),
        "nodes": Value::from_iter(nodes.iter().map(node)),
        "failures": describe_failures(&failures),
    })))
}
