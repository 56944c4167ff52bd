//! Sending, receiving and repairing messages over HTTP.

mod clients;
mod operators;

use crate::broker::Broker;
use crate::error::Result;
use crate::message::{self, BODY_BYTES_MAX};
use crate::proto::{Code, Status};
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bytes::Bytes;
use kit::{Action, Caller};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use topics::queue::Queue;
use topics::{Record, Topic};

/// Room for a body in base64, or with some escapes.
const REQUEST_BYTES_MAX: usize = 2 * BODY_BYTES_MAX;

type Reply = Result<Json<Value>>;

/// A request whose client has logged in.
struct Call {
    broker: Arc<Broker>,
    caller: Caller,
    /// The parameters of the path and of the query.
    parameters: BTreeMap<String, String>,
    body: Bytes,
}

pub fn routes(broker: &Arc<Broker>) -> Router {
    let (held, group) = ("/v1/messages/{topic}/held", "/v1/messages/{topic}/groups/{group}");
    Router::new()
        .route("/v1/messages", get(operators::topics))
        .route("/v1/messages/{topic}", post(clients::send))
        .route(held, get(operators::held))
        .route(&format!("{held}/{{id}}/{{verb}}"), post(clients::decide))
        .route("/v1/messages/{topic}/groups", get(operators::groups))
        .route(&format!("{group}/receive"), post(clients::receive))
        .route(&format!("{group}/settle"), post(clients::settle))
        .route(&format!("{group}/reset"), post(operators::reset))
        .route(&format!("{group}/dead"), get(operators::dead).post(operators::resolve))
        .with_state(broker.clone())
}

impl FromRequest<Arc<Broker>> for Call {
    type Rejection = Status;

    async fn from_request(request: Request, broker: &Arc<Broker>) -> Result<Call> {
        let (mut head, body) = request.into_parts();
        let caller = broker.context.login_request(&head.headers, &head.extensions).await?;
        let path = Path::<BTreeMap<String, String>>::from_request_parts(&mut head, broker).await;
        let Path(path) = path.map_err(|error| Code::BadRequest.because(error.body_text()))?;
        let query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
        let parameters = query.into_owned().chain(path).collect();
        let body = axum::body::to_bytes(body, REQUEST_BYTES_MAX).await.map_err(|_| {
            let why = format!("the request is incomplete or has over {REQUEST_BYTES_MAX} bytes");
            Code::PayloadTooLarge.because(why)
        })?;
        Ok(Call { broker: broker.clone(), caller, parameters, body })
    }
}

impl Call {
    fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    fn json<T: DeserializeOwned>(&self) -> Result<T> {
        serde_json::from_slice(if self.body.is_empty() { b"{}" } else { &self.body })
            .map_err(|why| Code::BadRequest.because(format!("the request is wrong: {why}")))
    }

    async fn topic(&self, action: &Action) -> Result<Arc<Topic>> {
        self.broker.topic(&self.caller, action, self.parameter("topic")).await
    }

    async fn queue(&self) -> Result<(Arc<Topic>, Queue)> {
        self.broker.queue(&self.caller, self.parameter("topic"), self.parameter("group")).await
    }
}

/// A message as JSON, with at most `bytes_max` of its body.
fn describe(topic: &Topic, partition: u32, record: &Record, bytes_max: usize) -> Value {
    let message = message::from_record(topic, partition, record);
    let (system, body) = (message.system_properties.unwrap_or_default(), message.body);
    let mut json = json!({
        "message_id": system.message_id,
        "key": record.key.as_ref().map(message::text),
        "tag": system.tag,
        "properties": message.user_properties,
        "bytes": body.len(),
    });
    match str::from_utf8(&body) {
        Ok(text) => json["body"] = text[..text.floor_char_boundary(bytes_max)].into(),
        Err(_) => {
            json["body_base64"] = base::base64::encode(&body[..body.len().min(bytes_max)]).into()
        }
    }
    json
}

impl IntoResponse for Status {
    fn into_response(self) -> Response {
        let status = match self.code() {
            Code::PreconditionFailed | Code::InvalidReceiptHandle => 409,
            Code::HaNotAvailable => 503,
            _ => (self.code / 100) as u16,
        };
        let json = json!({"code": self.code().as_str_name(), "message": self.message});
        (StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST), Json(json))
            .into_response()
    }
}
