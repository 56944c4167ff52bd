//! Redis' commands over HTTP.
//!
//! `POST /v1/redis` takes a command as a list of words, and answers `{"answer": …}` or `{"error": …}`. A
//! list of commands is carried out in order on one connection, so that `MULTI` and `EXEC` work; it
//! answers a list.
//!
//! ```text
//! curl localhost:7480/v1/redis -H 'Content-Type: application/json' -d '["HGETALL", "user:7"]'
//! {"answer":["name","Ada","visits","12"]}
//! ```
//!
//! - `?db=3` is another database than 0, `?db=orders` a bucket.
//! - The header `Underpin-Consistency` takes a level of `UNDERPIN.CONSISTENCY` (`session`, `bounded 500`), and
//!   `Underpin-Token` a token from any API. The answer has the new one in its own `Underpin-Token`, where the
//!   bucket has tokens.
//! - If the login, the database or one of these headers is refused, no command is run.
//! - Answers have the forms of RESP2: texts, numbers, lists, null. What is no UTF-8 is
//!   `{"base64": "…"}`, in words too; numbers from 2^53 on are texts, since JSON's readers round them. An
//!   error within a list is `{"error": …}`.
//! - HTTP's own codes: 400 for what can't be read, 401 without the cluster's password (`Authorization:
//!   Bearer PASSWORD`), 403 and 415 for requests of foreign web pages (see `password`), 503 if it was not
//!   done, 504 if that can't be told.
//!
//! The words go through the gateway of Redis' clients ([`runtime::Cluster::exchange`]), so every command is
//! there, with the same meaning, errors and bounds. What needs a connection that stays (`SUBSCRIBE`,
//! `MONITOR`) has no use here.

use crate::exchange::Exchange;
use crate::password::Login;
use crate::watch::text_or_base64;
use crate::{Client, Site, password};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Query, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use base::{Bytes, Failure, Refusal};
use kit::resources::Interrupt;
use runtime::Cluster;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::resp::Value as RespValue;

/// Bytes of a request's body: a value as large as any may be, in base64, and some more.
pub(crate) const BODY_BYTES_MAX: usize = 8 << 20;
/// Commands in one request.
const COMMANDS_MAX: usize = 1_000;
/// The header for what reads must see.
const CONSISTENCY: &str = "underpin-consistency";
/// The header for what has been seen.
const TOKEN: &str = "underpin-token";

pub(crate) fn routes() -> Router<Arc<Site>> {
    Router::new().route("/v1/redis", post(redis))
}

/// One command's words.
pub(crate) type Words = Vec<Bytes>;

async fn redis(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Query(query): Query<BTreeMap<String, String>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    let (login, asked) = read(&site, &headers, body).await?;
    let wrong = |text: String| (StatusCode::BAD_REQUEST, text + "\n").into_response();
    let (mut commands, list) = commands(&asked).map_err(wrong)?;
    let mut exchange = Exchange::new(&site, client, &login);
    for (name, command) in [(CONSISTENCY, "UNDERPIN.CONSISTENCY"), (TOKEN, "UNDERPIN.TOKEN")] {
        if let Some(value) = headers.get(name) {
            let resp_value =
                value.as_bytes().split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
            let all = [command.as_bytes()].into_iter().chain(resp_value);
            exchange.first(format!("the header {name}"), all.map(Bytes::copy_from_slice).collect());
        }
    }
    if let Some(db) = query.get("db").filter(|db| *db != "0") {
        exchange.first(format!("db={db} can't be selected"), words(["SELECT", db]));
    }
    commands.push(words(["UNDERPIN.TOKEN"]));
    let answers = exchange.ask(&site.nodes[0], &commands).await;
    let mut answers = answers.map_err(IntoResponse::into_response)?;
    let token = answers.pop();
    let answer = |resp_value: &RespValue| match resp_value {
        RespValue::Error(_) => json_of(resp_value),
        resp_value => json!({ "answer": json_of(resp_value) }),
    };
    let told = match (list, &answers[..]) {
        (false, [one]) => answer(one),
        _ => answers.iter().map(answer).collect(),
    };
    let mut response = json_response(&told);
    if let Some(RespValue::Bulk(token)) = token
        && let Ok(token) = HeaderValue::from_bytes(&token)
    {
        response.headers_mut().insert(TOKEN, token);
    }
    Ok(response)
}

/// What a request that may change something says, and who says it.
pub(crate) async fn read(
    site: &Site,
    headers: &HeaderMap,
    body: Body,
) -> Result<(Login, Value), Response> {
    password::own_page(headers).map_err(IntoResponse::into_response)?;
    let login = password::admit(site, headers).map_err(IntoResponse::into_response)?;
    let body = to_bytes(body, BODY_BYTES_MAX).await.map_err(|error| {
        let text =
            format!("the body can't be read, or has more than {BODY_BYTES_MAX} bytes: {error}\n");
        (StatusCode::PAYLOAD_TOO_LARGE, text).into_response()
    })?;
    let asked = serde_json::from_slice(&body).map_err(|error| {
        (StatusCode::BAD_REQUEST, format!("the body is not JSON: {error}\n")).into_response()
    })?;
    Ok((login, asked))
}

/// An answer that nobody may keep.
pub(crate) fn json_response(told: &Value) -> Response {
    let how = [(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")];
    (how, format!("{told}\n")).into_response()
}

/// The commands that a body asks for, and whether it is a list of them.
pub(crate) fn commands(asked: &Value) -> Result<(Vec<Words>, bool), String> {
    const EXAMPLE: &str = "expected a command such as [\"GET\", \"key\"], or a list of commands";
    let items = asked.as_array().filter(|items| !items.is_empty());
    let items = items.ok_or_else(|| format!("{}: {EXAMPLE}", shortened(asked)))?;
    if !items[0].is_array() {
        return Ok((vec![command(items)?], false));
    }
    if items.len() > COMMANDS_MAX {
        return Err(format!("{} commands: at most {COMMANDS_MAX} at a time", items.len()));
    }
    let one = |item: &Value| match item.as_array().filter(|words| !words.is_empty()) {
        Some(words) => command(words),
        None => Err(format!("{}: {EXAMPLE}", shortened(item))),
    };
    Ok((items.iter().map(one).collect::<Result<_, _>>()?, true))
}

fn command(words: &[Value]) -> Result<Words, String> {
    words.iter().map(word).collect()
}

/// A text, a number, or bytes in base64.
pub(crate) fn word(word: &Value) -> Result<Bytes, String> {
    let bytes = match word {
        Value::String(text) => Some(text.clone().into_bytes()),
        Value::Number(number) => Some(number.to_string().into_bytes()),
        word => word["base64"].as_str().and_then(base::base64::decode),
    };
    let wrong =
        || format!("{}: an argument is a string, a number or {{\"base64\": …}}", shortened(word));
    bytes.map(Bytes::from).ok_or_else(wrong)
}

fn shortened(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Texts as words.
pub(crate) fn words<const N: usize>(texts: [&str; N]) -> Words {
    texts.iter().map(|text| Bytes::copy_from_slice(text.as_bytes())).collect()
}

/// Why there are no answers.
pub(crate) struct Unanswered(pub StatusCode, pub String);

impl IntoResponse for Unanswered {
    fn into_response(self) -> Response {
        let how = (self.0 == StatusCode::UNAUTHORIZED).then_some(password::CHALLENGE);
        (self.0, how, format!("{}\n", self.1)).into_response()
    }
}

impl From<Interrupt> for Unanswered {
    fn from(why: Interrupt) -> Unanswered {
        Unanswered(StatusCode::INTERNAL_SERVER_ERROR, format!("{why}; it may have had effects"))
    }
}

impl From<Failure> for Unanswered {
    fn from(failure: Failure) -> Unanswered {
        match failure {
            Failure::NotDone(why) => {
                Unanswered(StatusCode::SERVICE_UNAVAILABLE, format!("not done: {why}"))
            }
            Failure::Unknown => Unanswered(
                StatusCode::GATEWAY_TIMEOUT,
                "no answer in time: the outcome is unknown, so read before sending it again".into(),
            ),
            Failure::Refused(Refusal::TooLarge { what: runtime::BEYOND_BUDGET, .. }) => {
                Interrupt::OutOfMemory.into()
            }
            Failure::Refused(Refusal::TooLarge { allowed, .. }) => Unanswered(
                StatusCode::PAYLOAD_TOO_LARGE,
                format!(
                    "the answer has more than {allowed} bytes: ask for less at a time; any writes \
                 may have taken effect"
                ),
            ),
            Failure::Refused(why) => Unanswered(StatusCode::BAD_REQUEST, refusal_text(&why)),
        }
    }
}

/// The body of a response that reports a refusal.
pub(crate) fn refusal_text(refusal: &Refusal) -> String {
    match refusal.reason() {
        Some(reason) => format!("refused: Invalid({reason:?})"),
        None => format!("refused: {refusal:?}"),
    }
}

/// Has a node of this process carry out commands, in order; one answer for each.
pub(crate) async fn ask(
    site: &Site,
    node: &Cluster,
    client: Client,
    login: &Login,
    commands: &[Words],
) -> Result<Vec<RespValue>, Unanswered> {
    Exchange::new(site, client, login).ask(node, commands).await
}

/// An answer as JSON.
pub(crate) fn json_of(resp_value: &RespValue) -> Value {
    match resp_value {
        RespValue::Null => Value::Null,
        RespValue::Bulk(bytes) => text_or_base64(bytes),
        RespValue::Simple(text) | RespValue::Decimal(text) => json!(text),
        RespValue::Integer(number) if number.unsigned_abs() < 1 << 53 => json!(number),
        RespValue::Integer(number) => json!(number.to_string()),
        RespValue::Boolean(truth) => json!(truth),
        RespValue::Array(items) => items.iter().map(json_of).collect(),
        RespValue::Map(pairs) => {
            pairs.iter().flat_map(|(key, value)| [key, value]).map(json_of).collect()
        }
        RespValue::Error(text) => json!({ "error": text }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_a_command_or_a_list_of_them() {
        let read = |text: &str| commands(&serde_json::from_str(text).unwrap());
        assert_eq!(read(r#"["SET", "k", 5]"#), Ok((vec![words(["SET", "k", "5"])], false)));
        let binary = read(r#"[["GET", {"base64": "/w=="}]]"#).unwrap();
        assert_eq!(
            binary,
            (vec![vec![Bytes::from_static(b"GET"), Bytes::from_static(b"\xff")]], true)
        );
        for wrong in [
            "{}",
            "[]",
            "[[]]",
            "[[\"GET\"], 5]",
            "[\"GET\", null]",
            "[\"GET\", {\"base64\": \"?\"}]",
        ] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn numbers_that_would_be_rounded_are_texts() {
        let list = RespValue::Array(vec![
            RespValue::Integer((1 << 53) - 1),
            RespValue::Integer(1 << 53),
            RespValue::Integer(i64::MIN),
            RespValue::Bulk(Bytes::from_static(b"\xff")),
            RespValue::Error("ERR no".into()),
        ]);
        let expected = r#"[9007199254740991,"9007199254740992","-9223372036854775808",{"base64":"/w=="},{"error":"ERR no"}]"#;
        assert_eq!(json_of(&list).to_string(), expected);
    }
}
