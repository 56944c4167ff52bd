//! Buckets besides the sixteen databases: list, make and drop them.
//!
//! ```text
//! GET    /v1/buckets          all of them
//! GET    /v1/buckets/orders   one
//! PUT    /v1/buckets/orders   makes it: {"shards": 12}
//! PATCH  /v1/buckets/orders   changes its number of replicas: {"copies": 5}
//! DELETE /v1/buckets/orders   drops it with all that it holds
//! ```
//!
//! A bucket is an object with the fields of `UNDERPIN.BUCKET LIST`. What `PUT` takes are the words of
//! `UNDERPIN.BUCKET CREATE`: numbers for `copies`, `read`, `write`, `shards` and `split`, true for `paxos` and
//! `ordered`. `{}` makes a bucket without a leader.

use crate::password::Login;
use crate::redis::{Words, ask, json_of, json_response, read, words};
use crate::{Client, Site, password};
use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use base::{Bytes, MetaRefusal};
use serde_json::{Map, Value, json};
use std::sync::Arc;
use wire::resp::{ErrorCode, ErrorReason, Value as RespValue};

/// Settings that are numbers, and those that are there or not.
const NUMBERS: [&str; 5] = ["copies", "read", "write", "shards", "split"];
const CHOICES: [&str; 2] = ["paxos", "ordered"];

pub(crate) fn routes() -> Router<Arc<Site>> {
    Router::new()
        .route("/v1/buckets", get(list))
        .route("/v1/buckets/{name}", get(show).put(create).patch(change).delete(drop_one))
}

async fn list(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = password::admit(&site, &headers).map_err(IntoResponse::into_response)?;
    Ok(json_response(&Value::Array(all(&site, client, &login).await?)))
}

async fn show(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let login = password::admit(&site, &headers).map_err(IntoResponse::into_response)?;
    let buckets = all(&site, client, &login).await?;
    let bucket = buckets.iter().find(|bucket| bucket["name"] == name.as_str());
    let missing = || (StatusCode::NOT_FOUND, format!("there is no bucket {name:?}\n"));
    bucket.map(json_response).ok_or_else(|| missing().into_response())
}

async fn create(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    let (login, asked) = read(&site, &headers, body).await?;
    let wrong = |text: String| (StatusCode::BAD_REQUEST, text + "\n").into_response();
    let command = creation(&name, &asked).map_err(wrong)?;
    let number = one(&site, client, &login, command).await?;
    Ok((StatusCode::CREATED, json_response(&json!({ "number": json_of(&number) }))).into_response())
}

async fn change(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    let (login, asked) = read(&site, &headers, body).await?;
    let only = asked.as_object().filter(|settings| settings.len() == 1);
    let copies = only.and_then(|settings| settings.get("copies")?.as_u64()).ok_or_else(|| {
        let text = format!("{asked}: expected an object such as {{\"copies\": 5}}\n");
        (StatusCode::BAD_REQUEST, text).into_response()
    })?;
    let command = words(["UNDERPIN.BUCKET", "COPIES", &name, &copies.to_string()]);
    one(&site, client, &login, command).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn drop_one(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    // No browser lets a foreign page delete without asking first.
    let login = password::admit(&site, &headers).map_err(IntoResponse::into_response)?;
    one(&site, client, &login, words(["UNDERPIN.BUCKET", "DROP", &name])).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The command that makes a bucket.
fn creation(name: &str, asked: &Value) -> Result<Words, String> {
    const EXAMPLE: &str = "expected an object such as {\"shards\": 12, \"copies\": 3}";
    let settings = asked.as_object().ok_or_else(|| format!("{asked}: {EXAMPLE}"))?;
    let mut command = words(["UNDERPIN.BUCKET", "CREATE", name]);
    // ORDERED comes before what goes with it.
    let in_order = CHOICES.iter().chain(&NUMBERS).filter(|name| settings.contains_key(**name));
    for setting in in_order {
        let value = match &settings[*setting] {
            Value::Bool(false) if CHOICES.contains(setting) => continue,
            Value::Bool(true) if CHOICES.contains(setting) => None,
            Value::Number(number) if NUMBERS.contains(setting) => Some(number.to_string()),
            other => return Err(format!("{setting}: {other} is not a valid value; {EXAMPLE}")),
        };
        command.push(Bytes::from(setting.to_uppercase()));
        command.extend(value.map(Bytes::from));
    }
    let known =
        |name: &&String| NUMBERS.contains(&name.as_str()) || CHOICES.contains(&name.as_str());
    match settings.keys().find(|name| !known(name)) {
        Some(odd) => Err(format!(
            "{odd}: there is no such setting; there are {}, {}",
            NUMBERS.join(", "),
            CHOICES.join(", ")
        )),
        None => Ok(command),
    }
}

/// The answer to one command; what Redis' clients are told of as an error is one here.
pub(crate) async fn one(
    site: &Site,
    client: Client,
    login: &Login,
    command: Words,
) -> Result<RespValue, Response> {
    let answers = ask(site, &site.nodes[0], client, login, &[command]).await;
    match answers.map_err(IntoResponse::into_response)?.remove(0) {
        RespValue::Error(why) => {
            let code = match (ErrorCode::of(&why), ErrorReason::of(&why)) {
                (ErrorCode::NoPerm, _) => StatusCode::FORBIDDEN,
                (ErrorCode::TryAgain | ErrorCode::ClusterDown, _) => {
                    StatusCode::SERVICE_UNAVAILABLE
                }
                (ErrorCode::Unknown, _) => StatusCode::GATEWAY_TIMEOUT,
                (_, Some(ErrorReason::Meta(MetaRefusal::UnknownBucket))) => StatusCode::NOT_FOUND,
                (_, Some(ErrorReason::Meta(MetaRefusal::BucketExists))) => StatusCode::CONFLICT,
                _ => StatusCode::BAD_REQUEST,
            };
            Err((code, why + "\n").into_response())
        }
        answer => Ok(answer),
    }
}

async fn all(site: &Site, client: Client, login: &Login) -> Result<Vec<Value>, Response> {
    let listed = one(site, client, login, words(["UNDERPIN.BUCKET", "LIST"])).await?;
    Ok(match listed {
        RespValue::Array(buckets) => buckets.iter().map(object).collect(),
        _ => Vec::new(),
    })
}

/// Names and values in turn, as an object.
pub(crate) fn object(listed: &RespValue) -> Value {
    let listed = json_of(listed);
    let pairs = listed.as_array().map_or(&[][..], Vec::as_slice).as_chunks::<2>().0.iter();
    let pairs =
        pairs.map(|pair| (pair[0].as_str().unwrap_or_default().to_owned(), pair[1].clone()));
    Value::Object(pairs.collect::<Map<_, _>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_the_words_of_the_command() {
        let made = |text: &str| creation("b", &serde_json::from_str(text).unwrap());
        let expected =
            words(["UNDERPIN.BUCKET", "CREATE", "b", "ORDERED", "COPIES", "3", "SPLIT", "9"]);
        let text = r#"{"copies": 3, "split": 9, "ordered": true, "paxos": false}"#;
        assert_eq!(made(text), Ok(expected));
        for wrong in ["[]", r#"{"shards": "12"}"#, r#"{"paxos": 1}"#, r#"{"shard": 12}"#] {
            assert!(made(wrong).is_err(), "{wrong}");
        }
    }
}
