//! DTM's gRPC service `dtmgimp.Dtm`. All its methods are unary.

use super::{Node, RUN, Session, TOPICS, read_body};
use crate::error::{Error, Result};
use crate::topics::{self, Subscriber};
use crate::transaction::plan::{self, Request};
use crate::transaction::requests::Registration;
use crate::transaction::{Mode, Protocol};
use axum::Router;
use axum::body::Body;
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body_util::{BodyExt, Full};
use kit::Denied;
use prost::Message;
use std::collections::BTreeMap;

#[derive(Message)]
struct DtmRequest {
    #[prost(string, tag = "1")]
    gid: String,
    #[prost(string, tag = "2")]
    trans_type: String,
    #[prost(message, tag = "3")]
    options: Option<DtmTransOptions>,
    #[prost(string, tag = "4")]
    custom_data: String,
    #[prost(bytes = "bytes", repeated, tag = "5")]
    payloads: Vec<Bytes>,
    #[prost(string, tag = "6")]
    query_prepared: String,
    /// A JSON array.
    #[prost(string, tag = "7")]
    steps: String,
    #[prost(btree_map = "string, string", tag = "8")]
    req_extra: BTreeMap<String, String>,
    #[prost(string, tag = "9")]
    rollback_reason: String,
}

#[derive(Message)]
struct DtmTransOptions {
    #[prost(bool, tag = "1")]
    wait_result: bool,
    #[prost(int64, tag = "2")]
    timeout_to_fail: i64,
    #[prost(int64, tag = "3")]
    retry_interval: i64,
    #[prost(btree_map = "string, string", tag = "5")]
    branch_headers: BTreeMap<String, String>,
    #[prost(int64, tag = "6")]
    request_timeout: i64,
    #[prost(int64, tag = "7")]
    retry_limit: i64,
}

#[derive(Message)]
struct DtmBranchRequest {
    #[prost(string, tag = "1")]
    gid: String,
    #[prost(string, tag = "2")]
    trans_type: String,
    #[prost(string, tag = "3")]
    branch_id: String,
    #[prost(btree_map = "string, string", tag = "5")]
    data: BTreeMap<String, String>,
    #[prost(bytes = "bytes", tag = "6")]
    payload: Bytes,
}

#[derive(Message)]
struct DtmTopicRequest {
    #[prost(string, tag = "1")]
    topic: String,
    #[prost(string, tag = "2")]
    url: String,
    #[prost(string, tag = "3")]
    remark: String,
}

#[derive(Message)]
struct DtmProgressesReply {
    #[prost(message, tag = "1")]
    transaction: Option<DtmTransaction>,
    #[prost(message, repeated, tag = "2")]
    progresses: Vec<DtmProgress>,
}

#[derive(Message)]
struct DtmTransaction {
    #[prost(string, tag = "1")]
    gid: String,
    #[prost(string, tag = "2")]
    status: String,
    #[prost(string, tag = "3")]
    rollback_reason: String,
    #[prost(string, tag = "4")]
    result: String,
}

#[derive(Message)]
struct DtmProgress {
    #[prost(string, tag = "1")]
    status: String,
    #[prost(bytes = "bytes", tag = "2")]
    data: Bytes,
    #[prost(string, tag = "3")]
    branch_id: String,
    #[prost(string, tag = "4")]
    op: String,
}

/// The routes on the gRPC listener.
pub fn routes(node: Node) -> Router {
    let routes = Router::new().route("/dtmgimp.Dtm/{method}", post(serve));
    kit::quota::limit_grpc(routes.with_state(node.clone()), &node.context)
}

async fn serve(session: Result<Session>, Path(method): Path<String>, body: Body) -> Response {
    let result = async { call(&session?, &method, read_body(body).await?).await }.await;
    let (code, message, reply) = match result {
        Ok(Some(reply)) => (0, String::new(), Some(reply)),
        Ok(None) => (12, format!("there is no method {method}"), None),
        Err(error) => (code(&error), error.to_string(), None),
    };
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", code.into());
    trailers.extend(
        HeaderValue::try_from(kit::cli::escape(&message))
            .map(|value| (http::HeaderName::from_static("grpc-message"), value)),
    );
    let head = [(http::header::CONTENT_TYPE, "application/grpc")];
    let Some(reply) = reply else { return (head, trailers).into_response() };
    let frame = [&[0][..], &(reply.len() as u32).to_be_bytes(), &reply].concat();
    let body = Full::<Bytes>::from(frame).with_trailers(std::future::ready(Some(Ok(trailers))));
    // Without a known length, the answer does not end before its trailers.
    (head, Body::new(body.map_frame(|frame| frame))).into_response()
}

/// Runs a method and returns its encoded reply, or `None` if there is no such method.
async fn call(session: &Session, method: &str, frame: Bytes) -> Result<Option<Vec<u8>>> {
    match method {
        // `DtmGidReply` has the gid in field 1, as does the well-known `StringValue`.
        "NewGid" => return Ok(Some(session.node.coordinator.new_gid().encode_to_vec())),
        "PrepareWorkflow" => return prepare_workflow(session, &request(frame)?).await.map(Some),
        "Prepare" | "Submit" | "Abort" => {
            let request = request(frame)?;
            let coordinator = session.allowed(&RUN, &request.gid)?;
            match method {
                "Prepare" => drop(coordinator.prepare(&request).await?),
                "Submit" => coordinator.submit(&request).await?,
                _ => coordinator.abort(&request).await?,
            }
        }
        "RegisterBranch" => {
            let DtmBranchRequest { gid, trans_type, branch_id, data, payload } = decode(frame)?;
            let registration = Registration::parse(&trans_type, &branch_id, &payload, &data)?;
            session.allowed(&RUN, &gid)?.register(&gid, &registration).await?;
        }
        "Subscribe" | "Unsubscribe" | "DeleteTopic" => {
            let DtmTopicRequest { topic, url, remark } = decode(frame)?;
            let coordinator = session.allowed(&TOPICS, &topic)?;
            match method {
                "Subscribe" => coordinator.subscribe(&topic, &Subscriber { url, remark }).await?,
                "Unsubscribe" => topics::unsubscribe(coordinator.db(), &topic, Some(&url)).await?,
                _ => topics::unsubscribe(coordinator.db(), &topic, None).await?,
            }
        }
        _ => return Ok(None),
    }
    Ok(Some(Vec::new()))
}

async fn prepare_workflow(session: &Session, request: &Request) -> Result<Vec<u8>> {
    if request.mode()? != Mode::Workflow {
        return Err(Error::invalid("trans_type", "expected workflow"));
    }
    let txn = session.allowed(&RUN, &request.gid)?.prepare(request).await?;
    let progresses = txn.progress.into_iter().map(|step| DtmProgress {
        status: if step.succeeded { "succeed" } else { "failed" }.into(),
        data: step.data,
        branch_id: step.branch_id,
        op: step.op,
    });
    let transaction = Some(DtmTransaction {
        gid: txn.gid,
        status: txn.status.name().into(),
        rollback_reason: txn.rollback_reason,
        result: txn.result,
    });
    Ok(DtmProgressesReply { transaction, progresses: progresses.collect() }.encode_to_vec())
}

fn request(frame: Bytes) -> Result<Request> {
    let given: DtmRequest = decode(frame)?;
    let options = given.options.unwrap_or_default();
    let steps = if given.steps.is_empty() { "null" } else { &given.steps };
    Ok(Request {
        steps: plan::parse_json::<Option<_>>("steps", steps.as_bytes())?.unwrap_or_default(),
        gid: given.gid,
        trans_type: given.trans_type,
        protocol: Protocol::Grpc,
        payloads: given.payloads,
        query_prepared: given.query_prepared,
        custom_data: given.custom_data,
        wait_result: options.wait_result,
        concurrent: false,
        timeout_to_fail: options.timeout_to_fail,
        retry_interval: options.retry_interval,
        request_timeout: options.request_timeout,
        retry_limit: options.retry_limit,
        branch_headers: options.branch_headers,
        rollback_reason: given.rollback_reason,
        req_extra: given.req_extra,
    })
}

fn decode<T: Message + Default>(frame: Bytes) -> Result<T> {
    match frame.split_first_chunk::<5>() {
        Some(([0, length @ ..], rest)) if u32::from_be_bytes(*length) as usize == rest.len() => {
            T::decode(frame.slice(5..)).map_err(|error| Error::invalid("message", error))
        }
        _ => Err(Error::invalid("message", "expected one uncompressed gRPC message")),
    }
}

/// The gRPC status. DTM reads ABORTED (10) as FAILURE, and FAILED_PRECONDITION (9) as ONGOING.
fn code(error: &Error) -> u16 {
    match error {
        Error::Invalid(_) => 3,
        Error::Forbidden(_) | Error::Denied(Denied::Permission { .. }) => 7,
        Error::Ongoing(_) => 9,
        Error::NotFound(_) | Error::Conflict(_) => 10,
        Error::Unavailable(_) | Error::Denied(Denied::Unavailable) => 14,
        Error::Denied(Denied::Login | Denied::NoVerifier) => 16,
    }
}
