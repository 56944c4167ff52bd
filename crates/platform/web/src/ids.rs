//! New ids over HTTP.
//!
//! | path | answers |
//! | --- | --- |
//! | `/v1/ids/NAMESPACE` | an id; `?count=N` as many, one a line |
//! | `/v1/uuid` | a UUID of version 7; `?version=4` a random one; `?count=N` |
//! | `/v1/ulid` | a ULID; `?count=N` |
//! | `/api/segment/get/KEY`, `/api/snowflake/get/KEY` | an id, where Leaf's clients ask for it |
//!
//! Who accepts `application/json` gets an array of strings, since numbers in JSON lose what lies beyond
//! 53 bits in many languages. Every request gets ids of its own, so GET does as well as POST, and nobody
//! may keep an answer. One that failed may be sent again: at worst numbers are left out.
//!
//! A namespace is for those who may run `ID.NEXT` on it, and they log in as for any other data.
//! Leaf's clients cannot, so `[auth] ids = "open"` lets a request without a login be one of `default`.

use crate::exchange::Exchange;
use crate::password::{self, Barred, Login};
use crate::redis::{Unanswered, words};
use crate::{Client, Site};
use api::snowflake::ulid;
use api::{Call, Consistency, IDS_MAX, Reply};
use axum::Router;
use axum::extract::{Extension, Path, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use base::{Bytes, Failure, NotDone, Refusal};
use state::id::Answer;
use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use uuid::Uuid;

/// How long a request for ids may take: longer than an election.
const WITHIN: Duration = Duration::from_secs(5);

pub(crate) fn routes() -> Router<Arc<Site>> {
    Router::new()
        .route("/v1/ids/{namespace}", any(ids))
        .route("/v1/uuid", any(uuids))
        .route("/v1/ulid", any(ulids))
        .route("/api/segment/get/{key}", any(leaf_segment))
        .route("/api/snowflake/get/{key}", any(leaf_snowflake))
}

/// Why there are no ids.
struct Refused(StatusCode, String);

impl Refused {
    fn wrong(text: impl Into<String>) -> Refused {
        Refused(StatusCode::BAD_REQUEST, text.into())
    }

    fn not_now(text: impl Into<String>) -> Refused {
        Refused(StatusCode::SERVICE_UNAVAILABLE, text.into())
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let mut response = Unanswered(self.0, self.1).into_response();
        if self.0 == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(header::RETRY_AFTER, "1".parse().expect("a number"));
        }
        response
    }
}

async fn ids(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(namespace): Path<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Refused> {
    let ids = new((&site, client, &headers), &namespace, count(&uri)?).await?;
    Ok(show(ids.into_iter().map(|id| id.to_string()), &headers))
}

async fn uuids(uri: Uri, headers: HeaderMap) -> Result<Response, Refused> {
    let make = match option(&uri, "version").unwrap_or("7") {
        "7" => Uuid::now_v7,
        "4" => Uuid::new_v4,
        other => {
            return Err(Refused::wrong(format!(
                "version {other}: only the UUID versions 4 and 7 are supported"
            )));
        }
    };
    Ok(show((0..count(&uri)?).map(|_| make().to_string()), &headers))
}

async fn ulids(uri: Uri, headers: HeaderMap) -> Result<Response, Refused> {
    // A UUID of version 7 has its time where a ULID has it, and grows within the process.
    let ulids = (0..count(&uri)?).map(|_| ulid::encode(Uuid::now_v7().as_u128()));
    Ok(show(ulids, &headers))
}

async fn leaf_segment(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(key): Path<String>,
    headers: HeaderMap,
) -> Result<String, Refused> {
    Ok(new((&site, client, &headers), &key, 1).await?[0].to_string())
}

/// Leaf has one row of Snowflake ids for all keys. Here a key may have a namespace of its own.
async fn leaf_snowflake(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(key): Path<String>,
    headers: HeaderMap,
) -> Result<String, Refused> {
    let ids = match new((&site, client, &headers), &key, 1).await {
        Err(Refused(StatusCode::NOT_FOUND, _)) => {
            new((&site, client, &headers), "default", 1).await
        }
        ids => ids,
    };
    Ok(ids?[0].to_string())
}

/// The value of an option in a request's query.
fn option<'a>(uri: &'a Uri, name: &str) -> Option<&'a str> {
    let parts = uri.query().unwrap_or_default().split('&');
    parts.filter_map(|part| part.split_once('=')).find(|(key, _)| *key == name).map(|(_, v)| v)
}

fn count(uri: &Uri) -> Result<u64, Refused> {
    let Some(text) = option(uri, "count") else { return Ok(1) };
    let count = text.parse().ok().filter(|count| (1..=IDS_MAX).contains(count));
    count.ok_or_else(|| Refused::wrong(format!("count={text}: it must be 1 to {IDS_MAX}")))
}

/// New ids from the first node of this process that is not about to leave.
async fn new(
    (site, client, headers): (&Site, Client, &HeaderMap),
    namespace: &str,
    count: u64,
) -> Result<Vec<u64>, Refused> {
    let needs_no_login = site.ids_for_anyone.get() || site.guarded && site.password.is_none();
    if !(needs_no_login && site.is_unruled.load(Ordering::Acquire)) {
        let login = match password::admit(site, headers).map_err(Barred::explain) {
            Ok(login) => login,
            Err(_) if site.ids_for_anyone.get() => Login::Guest,
            Err((code, why)) => return Err(Refused(code, why)),
        };
        let allowed =
            Exchange::new(site, client, &login).rehearse(site, words(["ID.NEXT", namespace]));
        allowed.await.map_err(|Unanswered(code, why)| Refused(code, why))?;
    }
    let name = Bytes::copy_from_slice(namespace.as_bytes());
    let mut result = Err(Failure::NotDone(NotDone::Stopping));
    for node in &site.nodes {
        let call = Call::Ids { name: name.clone(), count };
        result = node.call(call, Consistency::Strong, WITHIN).await;
        if result != Err(Failure::NotDone(NotDone::Stopping)) {
            break;
        }
    }
    match result {
        Ok(Reply::Ids(runs)) => Ok(runs.into_iter().flat_map(|run| run.ids()).collect()),
        Ok(Reply::Id(answer)) => from_answer(*answer, namespace),
        Ok(reply) => Err(odd(&reply)),
        Err(Failure::NotDone(why)) => Err(Refused::not_now(format!("no ids now: {why}"))),
        Err(Failure::Unknown) => Err(Refused::not_now("no ids in time; ask again")),
        Err(Failure::Refused(Refusal::Invalid(why) | Refusal::Unsupported(why))) => {
            Err(Refused::wrong(why))
        }
        Err(Failure::Refused(Refusal::Meta(why))) => Err(Refused::wrong(why.text())),
        Err(Failure::Refused(why)) => Err(odd(&why)),
    }
}

/// An answer to something that was not asked is told to whoever can look into it.
fn odd(answer: &impl std::fmt::Debug) -> Refused {
    tracing::error!(?answer, "not an answer to a request for ids");
    Refused::not_now("the node's answer was not understood; see its log")
}

fn from_answer(answer: Answer, namespace: &str) -> Result<Vec<u64>, Refused> {
    match answer {
        Answer::Range { first, count } => Ok((first..first + count).collect()),
        Answer::NoSuchNamespace => Err(Refused(
            StatusCode::NOT_FOUND,
            format!("there is no namespace `{namespace}`; create it: underpin id create"),
        )),
        Answer::Exhausted => Err(Refused::not_now("all numbers or workers are given out")),
        Answer::Invalid(why) => Err(Refused::wrong(why)),
        answer => Err(odd(&answer)),
    }
}

fn show(ids: impl Iterator<Item = String>, headers: &HeaderMap) -> Response {
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let json = accepted.is_some_and(|accepted| accepted.contains("application/json"));
    let mut text = String::new();
    for (at, id) in ids.enumerate() {
        let _ = match (json, at) {
            (true, 0) => write!(text, "[\"{id}\""),
            (true, _) => write!(text, ",\"{id}\""),
            (false, _) => writeln!(text, "{id}"),
        };
    }
    let kind = if json { "application/json" } else { "text/plain; charset=utf-8" };
    text.push_str(if json { "]\n" } else { "" });
    ([(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "no-store")], text).into_response()
}
