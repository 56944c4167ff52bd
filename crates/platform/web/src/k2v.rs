//! Buckets without a leader over HTTP, with the requests that Garage's K2V documents, as far as these buckets
//! have the same.
//!
//! ```text
//! PUT    /v1/k2v/BUCKET/PARTITION?sort_key=SORT      X-Garage-Causality-Token: what was read, if anything
//! GET    /v1/k2v/BUCKET/PARTITION?sort_key=SORT      all values that have not seen each other
//! GET    ...&causality_token=TOKEN&timeout=30        the same, once there is something newer
//! DELETE /v1/k2v/BUCKET/PARTITION?sort_key=SORT      X-Garage-Causality-Token: what was read
//! POST   /v1/k2v/BUCKET                              many at once: `batch`
//! ```
//!
//! Each takes `r=` and `w=` in its query: how many copies must answer a read, and have a write.
//!
//! An item is the key `PARTITION`, a zero byte, `SORT`, as Redis' clients see it. Lists of items (ReadIndex,
//! PollRange, ranges in batches) are not there: keys lie in the order of their hashes. Signatures are not looked
//! at; where the cluster has a password requests carry it as `Authorization: Bearer PASSWORD`. A foreign web page
//! can't send a `PUT` or a `DELETE`: its browser asks first, and no answer ever says that it may.

mod batch;

use crate::password::Login;
use crate::redis::{Unanswered, ask, words};
use crate::{Client, Site, password};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use base::{Bytes, base64};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wire::resp::{ErrorCode, Value as RespValue};

/// The header that says what was read.
const TOKEN: &str = "x-garage-causality-token";
/// How often is looked for something newer.
const LOOK: Duration = Duration::from_millis(200);
/// The longest wait for it, in seconds.
const WAIT_MAX: u64 = 250;

pub(crate) fn routes() -> Router<Arc<Site>> {
    let item = get(read_item).put(insert_item).delete(delete_item);
    Router::new()
        .route("/v1/k2v/{bucket}/{partition}", item)
        .route("/v1/k2v/{bucket}", post(batch::carry_out))
}

type Asked = (Path<(String, String)>, Query<BTreeMap<String, String>>);

/// A bucket, and how many of its copies a request wants to hear.
struct Bucket {
    name: String,
    /// R and W; 0: what the bucket says.
    quorum: [u8; 2],
}

impl Bucket {
    fn of(name: &str, query: &BTreeMap<String, String>) -> Result<Bucket, Unanswered> {
        let copies = |which: &str| {
            let Some(text) = query.get(which) else { return Ok(0) };
            let number = text.parse().ok().filter(|number| (1..=9).contains(number));
            number.ok_or_else(|| wrong(&format!("{which}={text}: expected 1 to 9 replicas")))
        };
        Ok(Bucket { name: name.to_owned(), quorum: [copies("r")?, copies("w")?] })
    }

    /// The commands that come before a request's own.
    fn opening(&self) -> Vec<Vec<Bytes>> {
        let [read, write] = self.quorum.map(|copies| copies.to_string());
        let quorum = (self.quorum != [0; 2]).then(|| words(["UNDERPIN.QUORUM", &read, &write]));
        [words(["SELECT", &self.name])].into_iter().chain(quorum).collect()
    }
}

/// An item's bucket and key.
fn place((Path((bucket, partition)), Query(query)): &Asked) -> Result<(Bucket, Bytes), Unanswered> {
    let Some(sort) = query.get("sort_key") else {
        return Err(wrong("sort_key is missing: ?sort_key=..."));
    };
    Ok((Bucket::of(bucket, query)?, key(partition, sort)))
}

fn key(partition: &str, sort: &str) -> Bytes {
    Bytes::from([partition.as_bytes(), b"\0", sort.as_bytes()].concat())
}

fn wrong(text: &str) -> Unanswered {
    Unanswered(StatusCode::BAD_REQUEST, text.to_owned())
}

/// Who asks, and what answers.
type Asker<'a> = (&'a Site, Client, &'a Login);

/// Carries out commands in a bucket; one answer for each.
async fn run_commands(
    (site, client, login): Asker<'_>,
    bucket: &Bucket,
    commands: Vec<Vec<Bytes>>,
) -> Result<Vec<RespValue>, Response> {
    let (opening, bucket) = (bucket.opening(), &bucket.name);
    let first = opening.len();
    let all: Vec<Vec<Bytes>> = opening.into_iter().chain(commands).collect();
    let answers = ask(site, &site.nodes[0], client, login, &all).await;
    let mut answers = answers.map_err(IntoResponse::into_response)?;
    if let RespValue::Error(_) = answers[0] {
        let text =
            format!("{bucket}: there is no such bucket; `underpin bucket create` makes one\n");
        return Err((StatusCode::NOT_FOUND, text).into_response());
    }
    let error = answers.iter().find_map(|answer| match answer {
        RespValue::Error(text) => Some(text),
        _ => None,
    });
    let Some(text) = error else { return Ok(answers.split_off(first)) };
    Err(match ErrorCode::of(text) {
        ErrorCode::Unknown => {
            let text = "it may or may not have been stored: read it again".to_owned();
            Unanswered(StatusCode::GATEWAY_TIMEOUT, text).into_response()
        }
        ErrorCode::NoPerm => Unanswered(StatusCode::FORBIDDEN, text.to_string()).into_response(),
        ErrorCode::Err => wrong(text).into_response(),
        _ => Unanswered(StatusCode::SERVICE_UNAVAILABLE, text.to_string()).into_response(),
    })
}

/// What is known of an item: a token, and its values.
struct Item {
    token: String,
    values: Vec<Bytes>,
}

async fn look(asker: Asker<'_>, bucket: &Bucket, key: &Bytes) -> Result<Option<Item>, Response> {
    let answers = run_commands(asker, bucket, vec![versions(key)]).await?;
    Ok(answers.into_iter().next().and_then(Item::of))
}

fn versions(key: &Bytes) -> Vec<Bytes> {
    vec![Bytes::from_static(b"UNDERPIN.VERSIONS"), key.clone()]
}

async fn read_item(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    asked: Asked,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = password::admit(&site, &headers).map_err(IntoResponse::into_response)?;
    let (bucket, key) = place(&asked).map_err(IntoResponse::into_response)?;
    let query = &asked.1.0;
    let Some(known) = query.get("causality_token") else {
        let item = look((&site, client, &login), &bucket, &key).await?;
        return Ok(
            item.map_or_else(|| StatusCode::NOT_FOUND.into_response(), |it| it.tell(&headers))
        );
    };
    let seconds = query.get("timeout").map_or(Ok(WAIT_MAX), |text| text.parse::<u64>());
    let seconds =
        seconds.map_err(|_| wrong("timeout: a number of seconds").into_response())?.min(WAIT_MAX);
    let until = Instant::now() + Duration::from_secs(seconds);
    loop {
        match look((&site, client, &login), &bucket, &key).await? {
            Some(item) if item.token != *known => return Ok(item.tell(&headers)),
            _ if Instant::now() >= until => return Ok(StatusCode::NOT_MODIFIED.into_response()),
            _ => tokio::time::sleep(LOOK).await,
        }
    }
}

impl Item {
    /// What UNDERPIN.VERSIONS answers; nothing if nobody has ever written it.
    fn of(answer: RespValue) -> Option<Item> {
        let RespValue::Array(parts) = answer else { return None };
        let bytes = |resp_value: &RespValue| match resp_value {
            RespValue::Bulk(bytes) => Some(bytes.clone()),
            _ => None,
        };
        let token = parts.first().and_then(bytes).unwrap_or_default();
        let values = match parts.get(1) {
            Some(RespValue::Array(values)) => values.iter().filter_map(bytes).collect(),
            _ => Vec::new(),
        };
        Some(Item { token: String::from_utf8_lossy(&token).into_owned(), values })
    }

    /// Its values in JSON; one that was deleted has `null`.
    fn json(&self) -> Value {
        match &self.values[..] {
            [] => json!([null]),
            values => values.iter().map(|value| json!(base64::encode(value))).collect(),
        }
    }

    /// As JSON, or as it is if there is one value and the client takes that.
    fn tell(self, headers: &HeaderMap) -> Response {
        let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
        let takes = |kind: &str| {
            let named = |part: &str| part.split(';').next().is_some_and(|it| it.trim() == kind);
            accept.is_some_and(|accept| accept.split(',').any(named))
        };
        let any = takes("*/*");
        let (json, plain) = (
            accept.is_none() || any || takes("application/json"),
            takes("application/octet-stream"),
        );
        let token = [(TOKEN, self.token.clone())];
        match (&self.values[..], json, plain || any && accept != Some("*/*")) {
            (_, false, false) => (StatusCode::NOT_ACCEPTABLE, token).into_response(),
            ([], _, true) => (StatusCode::NO_CONTENT, token).into_response(),
            ([value], _, true) => {
                let kind = [(header::CONTENT_TYPE, "application/octet-stream")];
                (token, kind, value.clone()).into_response()
            }
            (_, false, true) => (StatusCode::CONFLICT, token).into_response(),
            (_, true, _) => {
                let kind = [(header::CONTENT_TYPE, "application/json")];
                (token, kind, self.json().to_string()).into_response()
            }
        }
    }
}

fn token_of(headers: &HeaderMap) -> Option<Bytes> {
    headers.get(TOKEN).map(|token| Bytes::copy_from_slice(token.as_bytes()))
}

async fn insert_item(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    asked: Asked,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    let login = password::admit(&site, &headers).map_err(IntoResponse::into_response)?;
    let (bucket, key) = place(&asked).map_err(IntoResponse::into_response)?;
    let value = to_bytes(body, crate::redis::BODY_BYTES_MAX).await.map_err(|error| {
        (StatusCode::PAYLOAD_TOO_LARGE, format!("the body: {error}\n")).into_response()
    })?;
    let command = put(key, Some(value), token_of(&headers).unwrap_or_default());
    run_commands((&site, client, &login), &bucket, vec![command]).await?;
    Ok(StatusCode::OK.into_response())
}

async fn delete_item(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    asked: Asked,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = password::admit(&site, &headers).map_err(IntoResponse::into_response)?;
    let (bucket, key) = place(&asked).map_err(IntoResponse::into_response)?;
    let Some(token) = token_of(&headers) else {
        let text = "X-Garage-Causality-Token is missing: read the item first, and send its token \
                 with the delete";
        return Err(wrong(text).into_response());
    };
    run_commands((&site, client, &login), &bucket, vec![put(key, None, token)]).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The command that stores a value, or deletes, in place of what was read.
fn put(key: Bytes, value: Option<Bytes>, token: Bytes) -> Vec<Bytes> {
    match value {
        Some(value) => vec![Bytes::from_static(b"UNDERPIN.PUT"), key, value, token],
        None => vec![Bytes::from_static(b"UNDERPIN.REMOVE"), key, token],
    }
}
