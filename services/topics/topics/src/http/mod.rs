//! The HTTP API, which the command line, the page and backups use.
//!
//! | file | what it serves |
//! | --- | --- |
//! | `catalog` | `/v1/topics`: listing, creating, changing and deleting topics |
//! | `records` | producing and reading records as JSON |
//! | `activity` | the sizes and rates of topics, and the lag of groups over time |
//! | `outbox` | the messages of the outbox relay |
//! | `batches` | a partition's batches with their offsets, for backups |
//! | `copies` | the logs of a standby |
//! | `senders` | how far the messages of SQL and the rounds of senders have got, for backups |
//! | `purges` | deleted topics that a restore is about to bring back |
//! | `imported` | `…/imported-batches`: another cluster's records, for `underpin import` |
//! | `groups` | `/v1/consumer-groups`: lag, resetting and importing offsets, deleting |

mod activity;
mod batches;
mod catalog;
mod copies;
mod groups;
mod imported;
mod outbox;
mod purges;
mod records;
mod senders;
#[cfg(test)]
mod tests;

use crate::{Error, Partition, Topics};
use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use handle::db;
use kit::{Action, AuditKind, Caller, Context, Denied};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The largest body: the largest batch in base64, with room to spare.
/// It holds the largest batch in Base64.
const BODY_BYTES_MAX: usize = 24 << 20;

type Answer = Result<Json<Value>, Failure>;

/// Why a request failed. The answer is `{"message": …}`.
#[derive(Debug)]
enum Failure {
    Denied(Denied),
    Status(StatusCode, String),
}

#[derive(Clone)]
struct Node {
    context: Context,
    topics: Topics,
}

/// A request whose client has logged in.
struct Session {
    context: Context,
    topics: Topics,
    caller: Caller,
}

pub fn routes(context: &Context, topics: &Topics) -> Router {
    Router::new()
        .route("/v1/topics", get(catalog::list).post(catalog::create))
        .route(
            "/v1/topics/{topic}",
            get(catalog::show).patch(catalog::change).delete(catalog::delete),
        )
        .route("/v1/topic-purges", post(purges::run))
        .route("/v1/topic-sizes", get(activity::sizes))
        .route("/v1/topics/{topic}/rates", get(activity::rates))
        .route("/v1/topics/{topic}/name", post(catalog::publish))
        .route("/v1/topics/{topic}/records", post(records::produce))
        .route("/v1/topics/{topic}/partitions/{partition}/records", get(records::read))
        .route("/v1/topics/{topic}/partitions/{partition}/batches", post(batches::import))
        .route("/v1/topics/{topic}/outbox", post(outbox::deliver))
        .route("/v1/consumer-groups", get(groups::list))
        .route("/v1/consumer-groups/{group}", get(groups::show).delete(groups::delete))
        .route("/v1/consumer-groups/{group}/lag", get(activity::lag))
        .route("/v1/consumer-groups/{group}/offsets", post(groups::reset))
        .route("/v1/topics/{topic}/partitions/{partition}/imported-batches", post(imported::store))
        .route("/v1/consumer-groups/{group}/imported-offsets", post(groups::import))
        .with_state(Node { context: context.clone(), topics: topics.clone() })
}

/// Those with which a closed cluster is saved or filled.
pub fn maintenance(context: &Context) -> Router {
    let context = context.for_maintenance();
    Router::new()
        .route("/v1/topics/{topic}/partitions/{partition}/batches", get(batches::export))
        .route(
            "/v1/topics/{topic}/partitions/{partition}/sql-messages",
            get(senders::have_arrived).post(senders::skip_deleted),
        )
        .route("/v1/topics/{topic}/partitions/{partition}/rounds", post(senders::note_round))
        .route("/v1/partition-bounds", get(batches::bounds))
        .route("/v1/topic-copies/{partition}", post(copies::store))
        .route("/v1/topic-copies", axum::routing::delete(copies::remove))
        .with_state(Node { topics: Topics::new(context.database()), context })
}

impl FromRequestParts<Node> for Session {
    type Rejection = Denied;

    async fn from_request_parts(parts: &mut Parts, node: &Node) -> Result<Session, Denied> {
        let caller = node.context.login_request(&parts.headers, &parts.extensions).await?;
        Ok(Session { context: node.context.clone(), topics: node.topics.clone(), caller })
    }
}

impl Session {
    fn authorize(&self, action: &Action, resource: &str) -> Result<(), Failure> {
        self.context.authorize(&self.caller, action, resource).map_err(Failure::Denied)
    }

    /// The same for a request that only reads or writes records.
    fn authorize_records(&self, action: &Action, resource: &str) -> Result<(), Failure> {
        let kind = AuditKind::Routine;
        self.context.authorize_as(kind, &self.caller, action, resource).map_err(Failure::Denied)
    }

    fn may_see(&self, topic: &str) -> bool {
        crate::permissions::may_see(&self.context, &self.caller, topic)
    }

    async fn partition(
        &self,
        action: &Action,
        topic: &str,
        index: u32,
    ) -> Result<Partition, Failure> {
        self.authorize_records(action, topic)?;
        Ok(self.topics.partition(&self.topics.catalog().get(topic).await?, index)?)
    }
}

async fn read_body(body: Body) -> Result<bytes::Bytes, Failure> {
    let too_large = format!("the body is cut short or has more than {BODY_BYTES_MAX} bytes");
    let bytes = axum::body::to_bytes(body, BODY_BYTES_MAX).await;
    bytes.map_err(|_| Failure::Status(StatusCode::PAYLOAD_TOO_LARGE, too_large))
}

async fn parse<T: DeserializeOwned>(body: Body) -> Result<T, Failure> {
    serde_json::from_slice(&read_body(body).await?)
        .map_err(|error| invalid(format!("the body is not the expected JSON: {error}")))
}

/// Fails if a request is for another topic of the same name.
fn check_id(partition: &Partition, id: &str) -> Result<(), Error> {
    let crate::Topic { id: own, name, .. } = &**partition.topic();
    if id == format!("{own:032x}") { Ok(()) } else { Err(Error::NoSuchTopic(name.clone())) }
}

fn parse_id(id: &str) -> Result<u128, Failure> {
    let why = |_| invalid(format!("{id:?} is not a topic's id: use 32 hexadecimal digits"));
    u128::from_str_radix(id, 16).map_err(why)
}

fn invalid(message: impl Into<String>) -> Failure {
    Failure::Status(StatusCode::BAD_REQUEST, message.into())
}

impl<E: Into<Error>> From<E> for Failure {
    fn from(error: E) -> Failure {
        let error = error.into();
        let status = match &error {
            Error::NoSuchTopic(_) | Error::NoSuchPartition(..) | Error::NoSuchGroup(_) => {
                StatusCode::NOT_FOUND
            }
            Error::TopicExists(_)
            | Error::GroupInUse(_)
            | Error::FilterInUse(_)
            | Error::BeingImported(_)
            | Error::OnlyCompacted(_) => StatusCode::CONFLICT,
            Error::InvalidName(_)
            | Error::InvalidPartitions(_)
            | Error::InvalidConfig(_)
            | Error::Batch(_)
            | Error::Rejected(_) => StatusCode::BAD_REQUEST,
            Error::Denied(denied) => return Failure::Denied(denied.clone()),
            Error::QuotaExceeded { .. } => StatusCode::FORBIDDEN,
            Error::TooLarge(..) => StatusCode::PAYLOAD_TOO_LARGE,
            Error::Unreadable(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Error::Failed(db::Error::Unknown(_)) => StatusCode::GATEWAY_TIMEOUT,
            Error::Failed(db::Error::NotDone(_) | db::Error::Conflict | db::Error::Refused(_)) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
        };
        Failure::Status(status, error.to_string())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        match self {
            Failure::Denied(denied) => denied.into_response(),
            Failure::Status(status, message) => {
                (status, Json(json!({"message": message}))).into_response()
            }
        }
    }
}
