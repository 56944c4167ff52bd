//! DTM's JSON-RPC 2.0 API, at `/api/json-rpc`.

use super::json::Fields;
use super::{Node, RUN, Session, read_body};
use crate::error::{Error, Result};
use crate::participants::answer::{JSON_RPC_FAILURE, JSON_RPC_ONGOING};
use crate::transaction::Protocol;
use axum::body::Body;
use axum::routing::post;
use axum::{Json, Router};
use serde_json::{Value, json};

const PARSE_ERROR: i64 = -32700;
const INVALID_REQUEST: i64 = -32600;
const METHOD_NOT_FOUND: i64 = -32601;
const INVALID_PARAMS: i64 = -32602;
const INTERNAL_ERROR: i64 = -32603;

pub fn routes() -> Router<Node> {
    Router::new().route("/api/json-rpc", post(serve))
}

async fn serve(session: Session, body: Body) -> Result<Json<Value>> {
    let (id, result) = match serde_json::from_slice::<Value>(&read_body(body).await?) {
        Ok(request) => (request["id"].clone(), answer(&session, request).await),
        Err(error) => (Value::Null, Err((PARSE_ERROR, error.to_string()))),
    };
    Ok(Json(match result {
        Ok(result) => json!({"jsonrpc": "2.0", "id": id, "result": result}),
        Err((code, message)) => {
            json!({"jsonrpc": "2.0", "id": id, "error": {"code": code, "message": message}})
        }
    }))
}

async fn answer(
    session: &Session,
    mut request: Value,
) -> std::result::Result<Value, (i64, String)> {
    if request["jsonrpc"] != "2.0" || request["id"].is_null() {
        let message = r#"expected one object with "jsonrpc": "2.0" and an "id""#;
        return Err((INVALID_REQUEST, message.into()));
    }
    let params = request["params"].take();
    let result = match request["method"].as_str().unwrap_or_default() {
        "newGid" => return Ok(json!({"gid": session.node.coordinator.new_gid()})),
        "registerBranch" => register(session, params).await,
        method @ ("prepare" | "submit" | "abort") => change(session, method, params).await,
        other => return Err((METHOD_NOT_FOUND, format!("there is no method {other:?}"))),
    };
    result.map(|()| Value::Null).map_err(|error| {
        let code = match error {
            Error::Invalid(_) | Error::Forbidden(_) => INVALID_PARAMS,
            Error::NotFound(_) | Error::Conflict(_) => JSON_RPC_FAILURE,
            Error::Ongoing(_) => JSON_RPC_ONGOING,
            Error::Unavailable(_) | Error::Denied(_) => INTERNAL_ERROR,
        };
        (code, error.to_string())
    })
}

async fn register(session: &Session, params: Value) -> Result<()> {
    let (gid, registration) = Fields::of(params)?.registration()?;
    session.allowed(&RUN, &gid)?.register(&gid, &registration).await
}

async fn change(session: &Session, method: &str, params: Value) -> Result<()> {
    let request = Fields::of(params)?.request(Protocol::JsonRpc)?;
    let coordinator = session.allowed(&RUN, &request.gid)?;
    match method {
        "prepare" => coordinator.prepare(&request).await.map(drop),
        "submit" => coordinator.submit(&request).await,
        _ => coordinator.abort(&request).await,
    }
}
