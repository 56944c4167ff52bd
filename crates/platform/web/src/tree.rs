//! The coordination tree over HTTP.
//!
//! `POST /v1/tree` takes one of these, and answers an object:
//!
//! | asked | answered |
//! | --- | --- |
//! | `{"get": "/app", "after": "b", "count": 100}` | `data`, `stat`, and by name the `children` behind `after`; `more` says whether there are others |
//! | `{"create": "/app/x", "data": "…"}` | `path` |
//! | `{"set": "/app/x", "data": "…", "version": 3}` | `stat` |
//! | `{"delete": "/app/x", "version": 3}` | `{}` |
//!
//! `after`, `count`, `data` and `version` may be left out. What is no UTF-8 is `{"base64": "…"}`. What the
//! tree refuses is `{"error": …}`. Who may ask is what [`redis`](crate::redis) says.
//!
//! It speaks to the gateway of ZooKeeper's clients, each time as a new one without a digest: access
//! lists hold here as well, and nodes that are not for everybody are for a client of the tree.
//!
//! `POST /v1/tree/session` upgrades an administrator's connection to ZooKeeper's protocol, so that a
//! backup needs no other port.

use crate::password::permit;
use crate::redis::{Unanswered, json_response, read, word, words};
use crate::session_end::Held;
use crate::watch::text_or_base64;
use crate::{Client, Site};
use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use base::Bytes;
use futures_util::future::OptionFuture;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use wire::visitor::Visitor;
use wire::zookeeper::jute::{Malformed, Reader, Writer};
use wire::zookeeper::{Connect, op};

/// The number of the gateway of ZooKeeper's clients among a node's.
const GATEWAY: usize = 1;
const WITHIN: Duration = Duration::from_secs(10);
/// Children in one answer, if nothing is said, and at most.
const CHILDREN: (usize, usize) = (100, 1_000);

pub(crate) fn routes() -> Router<Arc<Site>> {
    Router::new().route("/v1/tree", post(tree))
}

/// What is asked.
#[derive(Debug, PartialEq, Eq)]
enum Ask {
    Get { path: String, after: String, count: usize },
    Create { path: String, data: Bytes },
    Set { path: String, data: Bytes, version: i32 },
    Delete { path: String, version: i32 },
}

async fn tree(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    let (login, asked) = read(&site, &headers, body).await?;
    let ask = Ask::of(&asked)
        .map_err(|why| (StatusCode::BAD_REQUEST, format!("{why}\n")).into_response())?;
    let mut like_it = words(["UNDERPIN.TREE", ask.path()]);
    if !matches!(ask, Ask::Get { .. }) {
        like_it.extend(words(["WRITE"]));
    }
    permit(&site, client, &login, like_it).await?;
    // The login was right, so the tree's gateway may take our word for it.
    let visitor = Visitor { user: Some(login.user()), ..login.visitor(&site, client) };
    let heard = site.nodes[0]
        .traced(client.trace)
        .exchange(GATEWAY, visitor, ask.encoded().into(), WITHIN)
        .await;
    let heard = heard.map_err(|failure| Unanswered::from(failure).into_response())?;
    let told = ask.told(heard.concat().into()).map_err(|Malformed| {
        let text = "the tree is unavailable: this node cannot reach its leader; try again";
        Unanswered(StatusCode::SERVICE_UNAVAILABLE, text.into()).into_response()
    })?;
    Ok(json_response(&told))
}

pub(crate) async fn session(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    mut request: axum::extract::Request,
) -> Result<Response, Response> {
    let upgraded = hyper::upgrade::on(&mut request);
    let (head, body) = request.into_parts();
    let (login, _) = read(&site, &head.headers, body).await?;
    permit(&site, client, &login, words(["UNDERPIN.USERS"])).await?;
    let protocol = [(header::CONNECTION, "upgrade"), (header::UPGRADE, "zookeeper")];
    if head.headers.get(header::UPGRADE).is_none_or(|it| it != "zookeeper") {
        let text = "this route needs HTTP/1.1 and the header `Upgrade: zookeeper`\n";
        return Err((StatusCode::UPGRADE_REQUIRED, protocol, text).into_response());
    }
    let visitor = Visitor { user: Some(login.user()), ..login.visitor(&site, client) };
    let ended = OptionFuture::from(head.extensions.get().cloned().map(Held::ended));
    tokio::spawn(async move {
        let stream = TokioIo::new(upgraded.await.ok()?);
        tokio::select! {
            // An error here is the client's: it broke off.
            served = site.nodes[0].serve_stream(GATEWAY, visitor, client.from, stream) => served.ok(),
            Some(()) = ended => None,
        }
    });
    Ok((StatusCode::SWITCHING_PROTOCOLS, protocol).into_response())
}

impl Ask {
    fn of(asked: &Value) -> Result<Ask, String> {
        let path = |name: &str| asked[name].as_str().map(str::to_owned);
        let data = || if asked["data"].is_null() { Ok(Bytes::new()) } else { word(&asked["data"]) };
        let number = |name: &str, default: i64| match &asked[name] {
            Value::Null => Ok(default),
            value => value.as_i64().ok_or_else(|| format!("{name}: {value} is not a whole number")),
        };
        let version = || {
            let version = number("version", -1)?;
            i32::try_from(version).map_err(|_| format!("version: {version} is none"))
        };
        if let Some(path) = path("get") {
            let after = asked["after"].as_str().unwrap_or_default().to_owned();
            let count = usize::try_from(number("count", CHILDREN.0 as i64)?).unwrap_or(0);
            return Ok(Ask::Get { path, after, count: count.clamp(1, CHILDREN.1) });
        }
        if let Some(path) = path("create") {
            return Ok(Ask::Create { path, data: data()? });
        }
        if let Some(path) = path("set") {
            return Ok(Ask::Set { path, data: data()?, version: version()? });
        }
        match path("delete") {
            Some(path) => Ok(Ask::Delete { path, version: version()? }),
            None => {
                Err("expected {\"get\": \"/path\"}, or create, set or delete with a path".into())
            }
        }
    }

    fn path(&self) -> &str {
        match self {
            Ask::Get { path, .. } | Ask::Create { path, .. } => path,
            Ask::Set { path, .. } | Ask::Delete { path, .. } => path,
        }
    }

    /// All that a client says for it: that it wants a session, the request, and that it leaves.
    fn encoded(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let timeout_ms = WITHIN.as_millis() as i32;
        Connect::new(timeout_ms).write(&mut out);
        let mut request = |code: i32, write: &dyn Fn(&mut Writer)| {
            let mut frame = Writer::frame(&mut out);
            frame.int(1);
            frame.int(code);
            write(&mut frame);
        };
        match self {
            Ask::Get { path, .. } => {
                for code in [op::GET_DATA, op::GET_CHILDREN] {
                    request(code, &|frame| {
                        frame.string(path);
                        frame.bool(false);
                    });
                }
            }
            Ask::Create { path, data } => request(op::CREATE, &|frame| {
                frame.string(path);
                frame.buffer(Some(data));
                frame.list(&[()], |frame, ()| {
                    frame.int(31);
                    frame.string("world");
                    frame.string("anyone");
                });
                frame.int(0);
            }),
            Ask::Set { path, data, version } => request(op::SET_DATA, &|frame| {
                frame.string(path);
                frame.buffer(Some(data));
                frame.int(*version);
            }),
            Ask::Delete { path, version } => request(op::DELETE, &|frame| {
                frame.string(path);
                frame.int(*version);
            }),
        }
        request(op::CLOSE, &|_| {});
        out
    }

    /// What the answers say.
    fn told(&self, heard: Bytes) -> Result<Value, Malformed> {
        let mut heard = Reader::new(heard);
        let mut frame = || heard.buffer()?.map(Reader::new).ok_or(Malformed);
        frame()?; // The session.
        let mut answer = || {
            let mut frame = frame()?;
            frame.int()?;
            frame.long()?;
            let error = frame.int()?;
            Ok::<_, Malformed>(if error == 0 { Ok(frame) } else { Err(refusal(error)) })
        };
        let mut first = match answer()? {
            Ok(first) => first,
            Err(refused) => return Ok(refused),
        };
        Ok(match self {
            Ask::Get { after, count, .. } => {
                let data = first.buffer()?.unwrap_or_default();
                let stat = stat(&mut first)?;
                // The node may have gone since.
                let names = match answer()? {
                    Ok(mut frame) => frame.list(|from| from.string()?.ok_or(Malformed))?,
                    Err(refused) => return Ok(refused),
                };
                let mut names = names.unwrap_or_default();
                names.retain(|name| after.is_empty() || name > after);
                names.sort_unstable();
                let more = names.len() > *count;
                names.truncate(*count);
                json!({ "data": text_or_base64(&data), "stat": stat, "children": names, "more": more })
            }
            Ask::Create { .. } => json!({ "path": first.string()?.unwrap_or_default() }),
            Ask::Set { .. } => json!({ "stat": stat(&mut first)? }),
            Ask::Delete { .. } => json!({}),
        })
    }
}

/// A node's stat, as ZooKeeper's clients name it. What counts the log is a text: it may pass 2^53.
fn stat(from: &mut Reader) -> Result<Value, Malformed> {
    let text = |number: i64| number.to_string();
    Ok(json!({
        "czxid": text(from.long()?),
        "mzxid": text(from.long()?),
        "ctime": from.long()?,
        "mtime": from.long()?,
        "version": from.int()?,
        "cversion": from.int()?,
        "aversion": from.int()?,
        "ephemeralOwner": text(from.long()?),
        "dataLength": from.int()?,
        "numChildren": from.int()?,
        "pzxid": text(from.long()?),
    }))
}

fn refusal(code: i32) -> Value {
    let text = match code {
        -8 => "this is not a valid path, or it cannot be changed",
        -101 => "there is no such node",
        -102 => "the node's access list does not allow it",
        -103 => "the node has another version by now: read it again",
        -108 => "its parent is an ephemeral node, which cannot have children",
        -110 => "there is such a node already",
        -111 => "it has children: delete them first",
        -125 => "a quota would be exceeded",
        _ => "refused",
    };
    json!({ "error": text, "code": code })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_names_one_thing_to_do() {
        let read = |text: &str| Ask::of(&serde_json::from_str(text).unwrap());
        let get = Ask::Get { path: "/".into(), after: String::new(), count: 100 };
        assert_eq!(read(r#"{"get": "/"}"#), Ok(get));
        let set = Ask::Set { path: "/a".into(), data: Bytes::from_static(b"\xff"), version: 3 };
        assert_eq!(read(r#"{"set": "/a", "data": {"base64": "/w=="}, "version": 3}"#), Ok(set));
        for wrong in ["{}", "[]", r#"{"get": 5}"#, r#"{"delete": "/a", "version": 4294967296}"#] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_connection_that_ended_early_is_no_answer() {
        let ask = Ask::Delete { path: "/a".into(), version: -1 };
        assert_eq!(ask.told(Bytes::new()), Err(Malformed));
    }
}
