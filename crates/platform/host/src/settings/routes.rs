//! `GET /v1/settings` shows every setting with each node's value and its origin. `POST` takes an
//! object of full names and new values, in which null removes a stored value. Both are for
//! administrators.

use super::keeper::{FirstReading, Keeper};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use base::Bytes;
use futures_util::future::join_all;
use kit::cluster_settings::{self, Change, Error, PATH};
use kit::settings::{self, Entry, Scope};
use kit::{Caller, Settings};
use serde_json::{Map, Value, json};
use std::sync::Arc;
use std::time::Duration;

/// The name under which a node answers with its values.
const VALUES: &str = "settings-values";
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The routes. From now on, the node also tells the others its values.
pub fn routes(keeper: &Arc<Keeper>) -> Router {
    let settings = keeper.context.settings().clone();
    let answer = move |_, _| std::future::ready(Bytes::from(own_values(&settings).to_string()));
    keeper.context.peers_named(VALUES).serve(answer);
    Router::new().route(PATH, get(show).post(change)).with_state(Arc::clone(keeper))
}

/// Makes all requests but health checks wait for the node's first reading.
pub fn after_first_reading(site: Router, reading: FirstReading) -> Router {
    let wait = |State(reading): State<FirstReading>, request: Request, next: Next| async move {
        if !matches!(request.uri().path(), "/livez" | "/readyz" | "/startupz") {
            reading.wait().await;
        }
        next.run(request).await
    };
    site.layer(from_fn_with_state(reading, wait))
}

async fn show(State(keeper): State<Arc<Keeper>>, head: Parts) -> Result<Json<Value>, Response> {
    administrator(&keeper, &head, "show-settings").await?;
    let is_current = !keeper.node.is_cut_off() && keeper.read().await.is_ok();
    let (peers, settings) = (keeper.context.peers_named(VALUES), keeper.context.settings());
    let nodes = peers.nodes().await;
    let ask = async |node: &kit::Node| {
        if node.id == peers.node() {
            return Some(own_values(settings));
        }
        let call = node.alive.then(|| peers.call(node.id, Bytes::new(), CALL_TIMEOUT))?;
        serde_json::from_slice(&call.await.ok()?).ok()
    };
    let (mut answers, mut silent) = (Vec::new(), Vec::new());
    for (node, answer) in nodes.iter().zip(join_all(Vec::from_iter(nodes.iter().map(&ask))).await) {
        match answer {
            Some(values) => answers.push((node.id, values)),
            None => silent.push(node.id),
        }
    }
    let described = Vec::from_iter(settings.all().iter().map(|entry| describe(entry, &answers)));
    Ok(Json(json!({"settings": described, "silent": silent, "current": is_current})))
}

async fn change(
    State(keeper): State<Arc<Keeper>>,
    head: Parts,
    body: Bytes,
) -> Result<Json<Value>, Response> {
    let caller = administrator(&keeper, &head, "change-setting").await?;
    let asked: Map<String, Value> = serde_json::from_slice(&body).map_err(|_| {
        let why = r#"expected a JSON object such as {"sql.binlog_retention_hours": 24}"#;
        refusal(Error::Invalid(why.into()))
    })?;
    let check = |(name, value): (&String, _)| Change::of(keeper.context.settings(), name, value);
    let changes = asked.iter().map(check).collect::<Result<Vec<_>, _>>().map_err(refusal)?;
    let unconfirmed = cluster_settings::change(&keeper.context, Some(&caller), &changes).await;
    Ok(Json(json!({"unconfirmed": unconfirmed.map_err(refusal)?})))
}

async fn administrator(
    keeper: &Keeper,
    head: &Parts,
    action: &'static str,
) -> Result<Caller, Response> {
    let caller = keeper.context.login_request(&head.headers, &head.extensions).await;
    let caller = caller.map_err(IntoResponse::into_response)?;
    // Such a node could only wait in vain for newer users.
    if keeper.node.is_cut_off() && keeper.context.is_administrator(&caller) {
        return Ok(caller);
    }
    let allowed = keeper.context.authorize_administrator(&caller, action).await;
    allowed.map(|()| caller).map_err(IntoResponse::into_response)
}

fn refusal(error: Error) -> Response {
    let status = match error {
        Error::Invalid(_) | Error::NeedsRestart(_) => StatusCode::BAD_REQUEST,
        Error::NotFinalized | Error::Closed => StatusCode::CONFLICT,
        Error::Database(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    (status, Json(json!({"message": error.to_string()}))).into_response()
}

/// By name, each value with its origin.
fn own_values(settings: &Settings) -> Value {
    let all = settings.all();
    Value::from_iter(all.iter().map(|entry| {
        let (value, origin) = (shown(entry, entry.value.as_ref()), entry.origin.name());
        (entry.name.as_str(), json!({"value": value, "origin": origin, "ignored": entry.ignored}))
    }))
}

/// A setting, with the nodes that agree on a value and its origin in one group.
fn describe(entry: &Entry, answers: &[(u64, Value)]) -> Value {
    let mut groups: Vec<(&Value, Vec<u64>)> = Vec::new();
    for (node, of_node) in answers.iter().filter_map(|(id, all)| Some((*id, all.get(&entry.name)?)))
    {
        match groups.iter_mut().find(|(known, _)| *known == of_node) {
            Some((_, nodes)) => nodes.push(node),
            None => groups.push((of_node, vec![node])),
        }
    }
    let values = groups.into_iter().map(|(it, nodes)| {
        json!({"value": it["value"], "origin": it["origin"], "ignored": it["ignored"], "nodes": nodes})
    });
    let aliases = entry.setting.iter().flat_map(|setting| setting.aliases);
    json!({
        "name": entry.name,
        "about": entry.setting.map(|setting| setting.about.join(" ")),
        "live": entry.scope() != Scope::Node,
        "aliases": Value::from_iter(aliases.map(|alias| (alias.protocol.name(), alias.name))),
        "stored": shown(entry, entry.stored.as_ref()),
        "values": Vec::from_iter(values),
    })
}

fn shown(entry: &Entry, value: Option<&settings::Value>) -> Value {
    match value {
        Some(settings::Value::List(items)) if items.is_empty() => json!([]),
        Some(_) if entry.setting.is_some_and(|setting| setting.is_secret) => "***".into(),
        value => value.map_or(Value::Null, settings::Value::to_json),
    }
}
