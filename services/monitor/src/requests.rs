//! The running requests of all nodes, as `GET /v1/requests`, and `DELETE` to end one.
//!
//! Every user sees and ends its own requests. Those of others need a permission.

use axum::extract::{Path, State};
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get};
use axum::{Json, Router};
use futures_util::future::join_all;
use kit::resources::{Resources, Running};
use kit::{Action, Context, Denied, Peers};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::time::Duration;

pub const TOP: Action =
    Action { name: "top", about: "See the requests of all users (cluster)", audited: false };
pub const KILL: Action =
    Action { name: "kill", about: "End a request of any user (cluster)", audited: true };
const CLUSTER: &str = "cluster";
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How many requests a node reports. It chooses those that have computed longest.
const LISTED_MAX: usize = 1_000;

#[derive(Clone)]
struct Api {
    context: Context,
    peers: Peers,
}

pub fn routes(context: &Context) -> Router {
    let (peers, resources) = (context.peers().named("requests"), context.resources().clone());
    let node = context.node();
    peers.serve(move |_, call| {
        let call = serde_json::from_slice(&call).unwrap_or_default();
        std::future::ready(answer(node, &resources, &call).to_string().into())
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
    let parse = |(node, number): (&str, &str)| Some((node.parse().ok()?, number.parse().ok()?));
    let Some((node, number)): Option<(u64, u64)> = id.split_once('-').and_then(parse) else {
        let why = format!("`{id}` is not the id of a request, such as 2-1734; see `underpin top`");
        return Ok((StatusCode::BAD_REQUEST, why).into_response());
    };
    let may_kill_any = api.context.may(&caller, &KILL, CLUSTER);
    if may_kill_any {
        api.context.authorize(&caller, &KILL, CLUSTER)?;
    }
    let user = (!may_kill_any).then(|| caller.user.to_vec());
    Ok(match api.ask(node, &json!({"user": user, "kill": number})).await.as_deref() {
        Some([request]) => Json(request).into_response(),
        Some(_) => {
            let why = format!("the request {id} has ended, or you may not end it");
            (StatusCode::NOT_FOUND, why).into_response()
        }
        None => {
            let why = format!("node {node} does not answer, or is not in the cluster");
            (StatusCode::SERVICE_UNAVAILABLE, why).into_response()
        }
    })
}

impl Api {
    async fn ask(&self, node: u64, call: &Value) -> Option<Vec<Value>> {
        let answer = self.peers.call(node, call.to_string(), CALL_TIMEOUT).await.ok()?;
        serde_json::from_slice(&answer).ok()
    }
}

/// The requests that a call concerns. Its `user` limits it to those of one user.
fn answer(node: u64, resources: &Resources, call: &Value) -> Value {
    let Ok(user) = serde_json::from_value::<Option<Vec<u8>>>(call["user"].clone()) else {
        return Value::Null;
    };
    let mut found = match call["kill"].as_u64() {
        Some(id) => Vec::from_iter(resources.kill(id, user.as_deref())),
        None => resources.running(),
    };
    found.retain(|request| user.is_none() || request.user == user);
    found.sort_by_key(|request| Reverse(request.busy));
    found.iter().take(LISTED_MAX).map(|request| describe(node, request)).collect()
}

fn describe(node: u64, request: &Running) -> Value {
    json!({
        "id": format!("{node}-{}", request.id),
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
