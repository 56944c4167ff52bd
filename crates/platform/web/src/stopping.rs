//! `GET /v1/nodes/{node}/safe-to-stop`: whether stopping a node would cost a quorum, or the last copy
//! of anything.
//!
//! ```json
//! {"node": 2, "safe": false,
//!  "risks": [{"kind": "quorum", "reason": "there is no quorum without n2 in …", "drainable": false}]}
//! ```
//!
//! The status is 200 if it is safe and 409 if not, so that `curl -f` can wait for it. The route needs
//! the right to run `UNDERPIN.NODE`.

use crate::buckets::{object, one};
use crate::health::awaits_a_founder;
use crate::password::admit;
use crate::redis::{json_response, words};
use crate::{Client, Site};
use axum::extract::{Extension, Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use runtime::Cluster;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) async fn safe_to_stop(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(node): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = admit(&site, &headers).map_err(IntoResponse::into_response)?;
    let number: u64 = node.strip_prefix('n').unwrap_or(&node).parse().map_err(|_| {
        let text = format!("got the node {node:?}, expected its number, such as 2\n");
        (StatusCode::BAD_REQUEST, text).into_response()
    })?;
    let command = || words(["UNDERPIN.NODE", "RISKS", &number.to_string()]);
    // Only a caller who may run the command gets to ask every node.
    one(&site, client, &login, command()).await?;
    // In this order, a node that exits meanwhile counts either as stopping or as down.
    let of_other_stops = risks_of_other_stops(&site, number).await;
    let listed = one(&site, client, &login, command()).await?;
    let mut risks: Vec<Value> = listed.items().unwrap_or_default().iter().map(object).collect();
    risks.iter_mut().for_each(|risk| risk["drainable"] = json!(risk["drainable"] == 1));
    risks.extend(site.nodes.iter().find_map(|cluster| risk_of_tunnels(cluster, number)));
    risks.extend(of_other_stops);
    // The services read the database, which may take long if it is in trouble itself.
    if risks.iter().all(|risk| risk["drainable"] == true) && !awaits_a_founder(&site).await {
        risks.extend(risks_of_services(&site, number).await);
    }
    let status = if risks.is_empty() { StatusCode::OK } else { StatusCode::CONFLICT };
    let answer = json!({ "node": number, "safe": risks.is_empty(), "risks": risks });
    Ok((status, json_response(&answer)).into_response())
}

/// Of three nodes, each is an end of a tunnel or carries it. With more, another can take it over.
fn risk_of_tunnels(cluster: &Cluster, node: u64) -> Option<Value> {
    let links = cluster.links();
    let peers = BTreeSet::from_iter(links.iter().filter(|it| it.up).map(|it| it.peer));
    let carries = links.iter().any(|link| link.via.is_some_and(|relay| relay.0 == node))
        || cluster.node().0 == node && cluster.metrics().tunnels_carried.get() > 0;
    let reason = format!("the other nodes reach each other only through n{node}");
    (carries && peers.len() == 2)
        .then(|| json!({ "kind": "quorum", "reason": reason, "drainable": false }))
}

/// A node that is stopping still counts for its quorums, but not for much longer.
async fn risks_of_other_stops(site: &Site, node: u64) -> Vec<Value> {
    let Some(context) = &site.context else { return Vec::new() };
    let nodes = context.peers().current_nodes().await;
    let others = nodes.iter().filter(|it| it.alive && it.stopping && it.id != node);
    let reasons = others.map(|it| format!("n{} is stopping; ask again when it has exited", it.id));
    reasons.map(|why| json!({ "kind": "quorum", "reason": why, "drainable": false })).collect()
}

async fn risks_of_services(site: &Site, node: u64) -> Vec<Value> {
    let Some(context) = &site.context else { return Vec::new() };
    let reasons = context.objections_to_stopping(node).await.into_iter().map(|it| it.to_string());
    reasons.map(|why| json!({ "kind": "service", "reason": why, "drainable": false })).collect()
}
