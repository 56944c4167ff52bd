//! The running requests of all nodes, as `GET /v1/requests`, and `DELETE` to end one.
//!
//! Every user sees and ends its own requests. Those of others need a permission.

use axum::extract::{Path, State};
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get};
use axum::{Json, Router};
use futures_util::future::join_all;
use kit::resources::Running;
use kit::{Action, Context, Denied, Peers};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::time::Duration;

pub const TOP: Action =
    Action { name: "top", about: "See the requests of all users (cluster)", audited: false };
pub const KILL: Action =
    Action { name: "kill", about: "End a request of any user (cluster)", audited: true };
const CLUSTER: &str = "cluster";
/// Marks the id of a Redis or ZooKeeper request, whose number is that of its connection.
const CONNECTION: &str = "c";
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How many requests a node reports. It chooses those that have computed longest.
const LISTED_MAX: usize = 1_000;

#[derive(Clone)]
struct Api {
    context: Context,
    peers: Peers,
}

pub fn routes(context: &Context) -> Router {
    let (peers, own) = (context.peers().named("requests"), context.clone());
    peers.serve(move |_, call| {
        let (context, call) = (own.clone(), serde_json::from_slice(&call).unwrap_or_default());
        async move { answer(&context, &call).await.to_string().into() }
    });
    Router::new()
        .route("/v1/requests", get(list))
        .route("/v1/requests/{id}", delete(kill))
        .with_state(Api { context: context.clone(), peers })
}

async fn list(State(api): State<Api>, head: Parts) -> Result<Json<Value>, Denied> {
    let caller = api.context.login_request(&head.headers, &head.extensions).await?;
    let user = (!api.context.may(&caller, &TOP, CLUSTER)).then(|| caller.user.to_vec());
    let (nodes, call) = (api.peers.nodes().await, json!({"user": user}));
    let answers = join_all(nodes.iter().map(|node| api.ask(node.id, &call))).await;
    let (mut requests, mut unreachable) = (Vec::new(), Vec::new());
    for (node, answer) in nodes.iter().zip(answers) {
        match answer {
            Some(found) => requests.extend(found),
            None => unreachable.push(node.id),
        }
    }
    requests.sort_by_key(|it| Reverse((it["busy_ms"].as_u64(), it["age_ms"].as_u64())));
    Ok(Json(json!({"requests": requests, "unreachable": unreachable})))
}

async fn kill(
    State(api): State<Api>,
    Path(id): Path<String>,
    head: Parts,
) -> Result<Response, Denied> {
    let caller = api.context.login_request(&head.headers, &head.extensions).await?;
    let Some((node, mut call)) = call_to_end(&id) else {
        let why = format!("`{id}` is not the id of a request, such as 2-1734; see `underpin top`");
        return Ok((StatusCode::BAD_REQUEST, why).into_response());
    };
    let may_kill_any = api.context.may(&caller, &KILL, CLUSTER);
    if may_kill_any {
        api.context.authorize(&caller, &KILL, CLUSTER)?;
    }
    call["user"] = json!((!may_kill_any).then(|| caller.user.to_vec()));
    Ok(match api.ask(node, &call).await.as_deref() {
        Some([request]) => Json(request).into_response(),
        Some(_) => {
            if !may_kill_any {
                // The request may be another user's, so the audit log gets the denial.
                drop(api.context.authorize(&caller, &KILL, CLUSTER));
            }
            let why = format!("the request {id} has ended, or you may not end it");
            (StatusCode::NOT_FOUND, why).into_response()
        }
        None => {
            let why = format!("node {node} does not answer, or is not in the cluster");
            (StatusCode::SERVICE_UNAVAILABLE, why).into_response()
        }
    })
}

/// The node of a request, and the call that ends it there.
fn call_to_end(id: &str) -> Option<(u64, Value)> {
    let (node, number) = id.split_once('-')?;
    let call = match number.strip_prefix(CONNECTION) {
        Some(connection) => json!({"disconnect": connection.parse::<u64>().ok()?}),
        None => json!({"kill": number.parse::<u64>().ok()?}),
    };
    Some((node.parse().ok()?, call))
}

impl Api {
    async fn ask(&self, node: u64, call: &Value) -> Option<Vec<Value>> {
        let answer = self.peers.call(node, call.to_string(), CALL_TIMEOUT).await.ok()?;
        serde_json::from_slice(&answer).ok()
    }
}

/// The requests that a call concerns. Its `user` limits it to those of one user.
async fn answer(context: &Context, call: &Value) -> Value {
    let Ok(user) = serde_json::from_value::<Option<Vec<u8>>>(call["user"].clone()) else {
        return Value::Null;
    };
    let resources = context.resources();
    let (kill, disconnect) = (call["kill"].as_u64(), call["disconnect"].as_u64());
    let (of_services, of_gateways) = match (kill, disconnect) {
        (_, Some(connection)) => {
            let Some(all) = context.gateway_requests().await else { return Value::Null };
            (Vec::new(), all.into_iter().filter(|request| request.id == connection).collect())
        }
        (Some(id), None) => (Vec::from_iter(resources.kill(id, user.as_deref())), Vec::new()),
        (None, None) => (resources.running(), context.gateway_requests().await.unwrap_or_default()),
    };
    let mut found = Vec::from_iter(of_services.into_iter().map(|request| ("", request)));
    found.extend(of_gateways.into_iter().map(|request| (CONNECTION, request)));
    found.retain(|(_, request)| user.is_none() || request.user == user);
    if let Some(connection) = disconnect.filter(|_| !found.is_empty()) {
        context.disconnect(connection).await;
    }
    found.sort_by_key(|(_, request)| Reverse((request.busy, request.age)));
    let listed = found.iter().take(LISTED_MAX);
    listed.map(|(mark, request)| describe(context.node(), mark, request)).collect()
}

fn describe(node: u64, mark: &str, request: &Running) -> Value {
    json!({
        "id": format!("{node}-{mark}{}", request.id),
        "node": node,
        "listener": request.listener,
        "user": request.user.as_deref().map(String::from_utf8_lossy),
        "client": request.address.map(|address| address.to_string()),
        "age_ms": request.age.as_millis() as u64,
        "busy_ms": request.busy.as_millis() as u64,
        "memory_bytes": request.memory_bytes,
        "text": request.text,
    })
}
