//! The coordinator's APIs: DTM's three, and our own for operators.

mod admin;
mod dtm;
pub mod grpc;
mod json;
mod json_rpc;
pub mod views;

use crate::coordinator::Coordinator;
use crate::error::{Error, Result};
use crate::transaction::Transaction;
use crate::transaction::plan;
use crate::transaction::requests::Intervention;
use axum::Router;
use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::StatusCode;
use kit::{Action, Caller, Context};
use serde_json::json;
use std::collections::BTreeMap;

/// The largest request body.
const BODY_BYTES_MAX: usize = 1 << 20;

const RUN: Action = Action {
    name: "run",
    about: "Prepare, submit and abort global transactions. The resource is the gid.",
    audited: false,
};
const READ: Action = Action {
    name: "read",
    about: "See global transactions with their payloads. The resource is the gid.",
    audited: false,
};
const RETRY: Action = Action {
    name: "retry",
    about: "Retry a transaction's calls at once. The resource is the gid.",
    audited: true,
};
const ABORT: Action = Action {
    name: "abort",
    about: "Roll a transaction back as an operator. The resource is the gid.",
    audited: true,
};
const CLOSE: Action = Action {
    name: "close",
    about: "End a transaction without its remaining calls. The resource is the gid.",
    audited: true,
};
const TOPICS: Action = Action {
    name: "topics",
    about: "See and change the subscribers of a message topic. The resource is the topic.",
    audited: true,
};

/// What users can be allowed to do.
pub const ACTIONS: &[Action] = &[RUN, READ, RETRY, ABORT, CLOSE, TOPICS];

/// What the handlers on one node share.
#[derive(Clone)]
pub struct Node {
    pub context: Context,
    pub coordinator: Coordinator,
}

/// A request whose client has logged in.
struct Session {
    node: Node,
    caller: Caller,
    query: BTreeMap<String, String>,
}

/// All routes on the HTTP port.
pub fn http_routes(node: Node) -> Router {
    dtm::routes().merge(json_rpc::routes()).merge(admin::routes()).with_state(node)
}

impl Session {
    /// The coordinator, if the caller may take this action on this resource.
    fn allowed(&self, action: &Action, resource: &str) -> Result<&Coordinator> {
        plan::check_id(if *action == TOPICS { "topic" } else { "gid" }, resource)?;
        self.node.context.authorize(&self.caller, action, resource)?;
        if *action == RUN {
            self.node.context.audit_write(&self.caller, action, &[resource]);
        }
        Ok(&self.node.coordinator)
    }

    fn may(&self, action: &Action, resource: &str) -> bool {
        self.node.context.may(&self.caller, action, resource)
    }

    async fn intervene(&self, gid: &str, what: Intervention, reason: &str) -> Result<Transaction> {
        let action = match what {
            Intervention::Retry => RETRY,
            Intervention::Abort => ABORT,
            Intervention::Close(_) => CLOSE,
        };
        let user = String::from_utf8_lossy(&self.caller.user);
        self.allowed(&action, gid)?.intervene(gid, what, &user, reason).await
    }

    /// A parameter of the query, or an empty text.
    fn parameter(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    fn number(&self, name: &str, default: usize, min: usize, max: usize) -> Result<usize> {
        let text = self.parameter(name);
        let number = if text.is_empty() { Some(default) } else { text.parse().ok() };
        number.filter(|number| (min..=max).contains(number)).ok_or_else(|| {
            Error::invalid(name, format!("got {text:?}, expected a number from {min} to {max}"))
        })
    }
}

impl FromRequestParts<Node> for Session {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, node: &Node) -> Result<Session> {
        let caller = node.context.login_request(&parts.headers, &parts.extensions).await?;
        let query = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
        Ok(Session { node: node.clone(), caller, query: query.into_owned().collect() })
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        // DTM's clients take FAILURE to mean that the request certainly had no effect.
        let (status, result) = match &self {
            Error::Invalid(_) => (StatusCode::BAD_REQUEST, Some("FAILURE")),
            Error::Forbidden(_) => (StatusCode::FORBIDDEN, Some("FAILURE")),
            Error::NotFound(_) => (StatusCode::NOT_FOUND, Some("FAILURE")),
            Error::Conflict(_) => (StatusCode::CONFLICT, Some("FAILURE")),
            Error::Ongoing(_) => (StatusCode::TOO_EARLY, Some("ONGOING")),
            Error::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, None),
            Error::Denied(denied) => return denied.clone().into_response(),
        };
        let mut body = json!({"message": self.to_string()});
        if let Some(result) = result {
            body["dtm_result"] = result.into();
        }
        // DTM's clients look for ONGOING first, anywhere in the body, and a message can quote it.
        let text = match result {
            Some("ONGOING") => body.to_string(),
            _ => body.to_string().replace("ONGOING", r"\u004fNGOING"),
        };
        (status, [(http::header::CONTENT_TYPE, "application/json")], text).into_response()
    }
}

async fn read_body(body: Body) -> Result<Bytes> {
    axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| {
        Error::invalid("body", format!("is incomplete or longer than {BODY_BYTES_MAX} bytes"))
    })
}
