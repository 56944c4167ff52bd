//! `GET /v1/status`: the cluster at a glance, as the nodes of this process see it.
//!
//! ```json
//! {"now_ms": 176…, "state": "open",
//!  "nodes": [{"node": 1, "status": {…}, "links": [{"peer": 2, "kind": "normal", "up": true, …}]}],
//!  "problems": [{"severity": "warning", "what": "n3 is down", "do": "start it again: …", …}],
//!  "history": [{"at_ms": 176…, "requests": 1200, …}]}
//! ```
//!
//! `status` is what `underpin status -o json` prints; `null`, if the node does not answer. `history` has
//! what was counted since the start, every two seconds for the last ten minutes ([`history`]);
//! `?after=AT_MS` leaves out what the asker has. Who may ask is what [`redis`] says.
//!
//! Each partition of a topic is a shard, so `status` can have megabytes. With `?brief` it has only
//! what the web page shows, which asks every two seconds: the nodes and the system shards.
//!
//! [`history`]: crate::history
//! [`redis`]: crate::redis

use crate::health::ANSWER_MAX;
use crate::password::{Login, admit, permit};
use crate::redis::{ask, json_response, words};
use crate::{Client, Site, problems};
use api::{NodeStatus, ShardStatus, Status};
use axum::extract::{Extension, Query, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use runtime::Cluster;
use serde_json::{Value, json};
use state::meta::GIVEN_FIRST;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) async fn status(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Query(query): Query<BTreeMap<String, String>>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = admit(&site, &headers).map_err(IntoResponse::into_response)?;
    permit(&site, client, &login, words(["UNDERPIN.STATUS", "JSON"])).await?;
    let (mut nodes, mut found) = (Vec::new(), site.upkeep.problems());
    let checks = futures_util::future::join_all(site.checks.iter().map(|it| it.problems()));
    found.extend(checks.await.into_iter().flatten());
    let of_services = site.context.iter().flat_map(kit::Context::problems);
    found.extend(of_services.map(|it| problems::problem(false, it.what, it.help)));
    found.extend(site.paused.problems(site.context.as_ref().map(kit::Context::database)).await);
    for cluster in &site.nodes {
        let (status, links) = (cluster.status(ANSWER_MAX).await, cluster.links());
        found.extend(problems::find(cluster.node(), status.as_ref(), &links));
        let links: Vec<Value> = links
            .iter()
            .map(|link| {
                json!({
                    "peer": link.peer.0,
                    "kind": link.kind.to_string(),
                    "address": link.address,
                    "up": link.up,
                    "tls": link.tls,
                    "via": link.via.map(|relay| relay.0),
                    "trouble": link.trouble,
                })
            })
            .collect();
        let told = match status {
            Some(status) if query.contains_key("brief") => brief(&status),
            Some(_) => told(&site, cluster, client, &login).await,
            None => Value::Null,
        };
        nodes.push(json!({ "node": cluster.node().0, "status": told, "links": links }));
    }
    let after = query.get("after").and_then(|after| after.parse().ok()).unwrap_or(0);
    Ok(json_response(&json!({
        "now_ms": now_ms(),
        "state": site.state().name(),
        "nodes": nodes,
        "problems": problems::merged(found),
        "history": site.history.after(after),
    })))
}

/// What the node tells every client that asks.
async fn told(site: &Site, node: &Cluster, client: Client, login: &Login) -> Value {
    let answers = ask(site, node, client, login, &[words(["UNDERPIN.STATUS", "JSON"])]).await;
    let text = answers.ok().and_then(|answers| answers[0].text().map(str::to_owned));
    text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// A part of what [`told`] returns, under the same names.
fn brief(status: &Status) -> Value {
    let node = |node: &NodeStatus| {
        json!({
            "node": node.node.0,
            "client_address": node.client_address,
            "live": node.live,
            "draining": node.draining,
            "clock_offset_ms": node.clock_offset_ms,
            "zone": node.zone,
        })
    };
    let shard = |shard: &ShardStatus| {
        let replicas = shard.replicas.iter().map(
            |(_, node, part, matched)| json!({"node": node.0, "part": part, "matched": matched.0}),
        );
        json!({
            "shard": shard.shard.0,
            "kind": shard.kind,
            "role": shard.role,
            "leader": shard.leader.map(|leader| leader.0),
            "term": shard.term.0,
            "commit": shard.commit.0,
            "replicas": Vec::from_iter(replicas),
        })
    };
    let system = status.shards.iter().filter(|shard| shard.shard.0 < GIVEN_FIRST);
    json!({
        "node": status.node.0,
        "version": status.version,
        "uptime_ms": status.uptime_ms,
        "nodes": Vec::from_iter(status.nodes.iter().map(node)),
        "shards": Vec::from_iter(system.map(shard)),
    })
}

pub(crate) fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}
