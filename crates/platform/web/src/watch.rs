//! Changes of keys over HTTP: a long poll, or a stream of events.
//!
//! `GET /v1/watch?prefix=job:&after=VERSION&wait=30` waits up to 30 seconds for a change behind that
//! version, and answers:
//!
//! ```json
//! {"version": "176…", "read_again": false,
//!  "changes": [{"key": "job:7", "version": "176…", "type": "string", "value": "x"}]}
//! ```
//!
//! Who may ask is what [`redis`](crate::redis) says; a password may come as Basic, too.
//!
//! `version` goes into the next request's `after`. With `Accept: text/event-stream` the answers come one
//! after the other as server-sent events, whose ids are the versions: a browser that reconnects goes on
//! where it was. `key=NAME` watches one key, `bucket=N` another bucket than 0. Versions are strings, since
//! numbers in JSON lose what lies beyond 53 bits; what is not UTF-8 comes as `{"base64": "…"}`.

use crate::events::Watcher;
use crate::exchange::Exchange;
use crate::password::{Barred, Denied, admit};
use crate::redis::{refusal_text, words};
use crate::{Client, Site};
use api::watch::{KeyChange, Seen, Watch, Watched};
use api::{Call, Consistency, Reply};
use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use base::{Bytes, Failure};
use serde_json::{Value, json};
use state::keyspace::row::{Kind, Row};
use state::keyspace::sharded::is_sharded;
use state::kv::{BUCKETS, Bucket};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Seconds that one request may wait.
const WAIT_S_MAX: u64 = 240;
/// How long a stream is silent at most: proxies end what they take for dead.
const SILENCE_S: u64 = 15;
/// How often the rights of a watcher are checked while nothing happens.
const RECHECK: Duration = Duration::from_secs(5);

pub(crate) fn routes() -> Router<Arc<Site>> {
    Router::new().route("/v1/watch", get(watch))
}

pub(crate) struct WatchError(StatusCode, String);

impl IntoResponse for WatchError {
    fn into_response(self) -> Response {
        (self.0, format!("{}\n", self.1)).into_response()
    }
}

/// What a request asks for.
fn asked(query: &BTreeMap<String, String>) -> Result<Watch, WatchError> {
    let wrong = |text: String| WatchError(StatusCode::BAD_REQUEST, text);
    let number = |name: &str| match query.get(name) {
        None => Ok(None),
        Some(text) => text
            .parse::<u64>()
            .map(Some)
            .map_err(|_| wrong(format!("{name}={text}: it must be a whole number"))),
    };
    let bytes = |text: &String| Bytes::copy_from_slice(text.as_bytes());
    let keys = match (query.get("key"), query.get("prefix")) {
        (Some(key), None) => Watched::Key(bytes(key)),
        (None, Some(prefix)) => Watched::Prefix(bytes(prefix)),
        _ => return Err(wrong("give either key=NAME or prefix=TEXT".into())),
    };
    let bucket = number("bucket")?.unwrap_or(0);
    let bucket = u16::try_from(bucket)
        .ok()
        .filter(|bucket| *bucket < BUCKETS || is_sharded(Bucket(*bucket)));
    let bucket = bucket.ok_or_else(|| {
        wrong("bucket: it must be 0 to 15, or the number of a sharded bucket".into())
    })?;
    let wait_s = number("wait")?.unwrap_or(0);
    if wait_s > WAIT_S_MAX {
        return Err(wrong(format!("wait={wait_s}: at most {WAIT_S_MAX} seconds; then ask again")));
    }
    let (bucket, wait_ms) = (Bucket(bucket), wait_s * 1_000);
    let version = |text: &String| text.parse().map_err(|why| wrong(format!("after={text}: {why}")));
    Ok(Watch {
        bucket,
        keys,
        after: query.get("after").map(version).transpose()?,
        wait_ms,
        is_brief: false,
    })
}

async fn watch(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Query(query): Query<BTreeMap<String, String>>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = admit(&site, &headers).map_err(|barred| match barred {
        // Browsers say a password with an event stream only if they were asked for it in this way.
        Barred::Unknown => Denied.into_response(),
        barred => barred.into_response(),
    })?;
    let mut watch = asked(&query).map_err(IntoResponse::into_response)?;
    let (kind, name) = match &watch.keys {
        Watched::Key(name) => ("KEY", name),
        Watched::Prefix(name) => ("PREFIX", name),
    };
    let mut like_it = words(["UNDERPIN.WATCH", kind]);
    like_it.push(name.clone());
    let mut exchange = Exchange::new(&site, client, &login);
    if let Bucket(number @ 1..) = watch.bucket {
        exchange.first(format!("bucket={number}"), words(["SELECT", &number.to_string()]));
    }
    exchange.clone().rehearse(&site, like_it.clone()).await.map_err(|refused| match refused.0 {
        StatusCode::UNAUTHORIZED => Denied.into_response(),
        _ => refused.into_response(),
    })?;
    let user = login.user();
    let watcher =
        Watcher { exchange, command: like_it, incarnation: incarnation_of(&site, &user), user };
    let said = |name: header::HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    if !said(header::ACCEPT).is_some_and(|kinds| kinds.contains("text/event-stream")) {
        let seen = ask_while_allowed(&site, watch, watcher).await?;
        let kind = [(header::CONTENT_TYPE, "application/json")];
        return Ok((kind, format!("{}\n", json_of(&seen))).into_response());
    }
    if let Some(last) = headers.get("last-event-id").and_then(|value| value.to_str().ok()) {
        watch.after = last.parse().ok().or(watch.after);
    }
    watch.wait_ms = SILENCE_S * 1_000;
    let kinds = [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")];
    Ok((kinds, Body::new(crate::events::Events::new(site, watch, watcher))).into_response())
}

/// Waits for changes for as long as the watcher is allowed to see them.
pub(crate) async fn ask_while_allowed(
    site: &Site,
    watch: Watch,
    Watcher { exchange, command, user, incarnation }: Watcher,
) -> Result<Seen, Response> {
    let mut asked = std::pin::pin!(ask(site, watch));
    loop {
        let seen = tokio::time::timeout(RECHECK, &mut asked).await;
        exchange
            .clone()
            .rehearse(site, command.clone())
            .await
            .map_err(IntoResponse::into_response)?;
        // A new user of that name may have the same password.
        if incarnation_of(site, &user) != incarnation {
            return Err(Denied.into_response());
        }
        if let Ok(seen) = seen {
            return seen.map_err(IntoResponse::into_response);
        }
    }
}

fn incarnation_of(site: &Site, user: &[u8]) -> Option<u64> {
    site.context.as_ref()?.users().incarnation(user)
}

/// Asks the first node of this process that answers.
pub(crate) async fn ask(site: &Site, watch: Watch) -> Result<Seen, WatchError> {
    let within = Duration::from_millis(watch.wait_ms) + Duration::from_secs(5);
    let mut why = "this process is stopping".to_owned();
    for node in &site.nodes {
        let call = Call::Watch(Box::new(watch.clone()));
        match node.call(call, Consistency::Eventual, within).await {
            Ok(Reply::Watch(seen)) => return Ok(*seen),
            Ok(_) => why = "the node's answer made no sense".to_owned(),
            Err(Failure::Refused(refused)) => why = refusal_text(&refused),
            Err(Failure::NotDone(_) | Failure::Unknown) => {
                why = "no answer in time; ask again".to_owned();
            }
        }
    }
    Err(WatchError(StatusCode::SERVICE_UNAVAILABLE, why))
}

/// Bytes as a text, or as what they are.
pub(crate) fn text_or_base64(bytes: &[u8]) -> Value {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => json!({ "base64": base::base64::encode(bytes) }),
    }
}

/// What a watcher is told, as JSON.
pub(crate) fn json_of(seen: &Seen) -> Value {
    let changes: Vec<Value> = seen.changes.iter().map(change).collect();
    json!({
        "version": seen.version.to_string(),
        "read_again": seen.read_again,
        "changes": changes,
    })
}

fn change(change: &KeyChange) -> Value {
    let row = change.row.clone().and_then(|row| Row::decode(row).ok());
    let (kind, value) = match &row {
        None => ("none", Value::Null),
        Some(row) if row.kind == Kind::String => ("string", text_or_base64(&row.value)),
        // Other types are read with their own commands.
        Some(row) => (row.kind.name(), Value::Null),
    };
    json!({
        "key": text_or_base64(&change.key),
        "version": change.version.to_string(),
        "type": kind,
        "value": value,
    })
}
