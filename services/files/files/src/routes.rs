//! The routes on the HTTP port.

use crate::error::{Code, Error, Result, ensure};
use crate::leases::{self, Outcome};
use crate::namespace::Bucket;
use crate::namespace::objects::Download;
use crate::namespace::restore::Restored;
use crate::s3::access::{BACKUP, LIST, MANAGE, QUOTA, STATUS};
use crate::s3::{self, Front};
use axum::body::Body;
use axum::extract::{Path, Query, Request, State};
use axum::http::header::{self, HeaderValue};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get, post, put};
use axum::{Json, Router};
use base::codec::Reader;
use bytes::Bytes;
use chunks::{BlobId, BlobInfo, Extent};
use futures_util::future::join_all;
use kit::{Action, AuditKind, Connection, Denied};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

const S3_PATH: &str = "/v1/files/s3";
/// A backup renews its hold long before this.
const HOLD: Duration = Duration::from_secs(600);
/// A restore sends a quarter of this, and one row more.
const ROWS_BYTES_MAX: usize = 2 << 20;

pub fn routes(front: Front) -> Router {
    Router::new()
        .route("/v1/files/s3/", any(s3))
        .route("/v1/files/s3/{*path}", any(s3))
        .route("/v1/files/degraded", get(crate::degraded::list))
        .merge(crate::mount_routes::routes())
        .route("/v1/files/quotas/{bucket}", get(show_quota).put(set_quota))
        .route("/v1/files/keys/{id}/check", post(check_key))
        .route("/v1/files/leases/{bucket}", post(lease))
        .route("/v1/files/rows", put(restore_rows))
        .with_state(front)
}

/// Those that use only the chunk store.
pub fn maintenance(front: Front) -> Router {
    Router::new()
        .route("/v1/files/status", get(status))
        .route("/v1/files/holds/{number}", put(hold).delete(hold))
        .route("/v1/files/index", put(follow_index).delete(follow_index))
        .route("/v1/files/blobs/{id}", get(export).put(import))
        .with_state(front)
}

/// Begins the names under which [`s3`] shows the headers of an object that it replaces.
pub const STORED_PREFIX: &str = "x-underpin-stored-";

/// The S3 API for clients that have the cluster's login, and no access key.
async fn s3(State(front): State<Front>, request: Request) -> Result<Response, Denied> {
    let (mut head, body) = request.into_parts();
    let caller = front.api.context.login_request(&head.headers, &head.extensions).await?;
    kit::http::stream_body(&head.extensions);
    let connection = head.extensions.remove::<Connection>().ok_or(Denied::Login)?;
    let rest = head.uri.path_and_query().and_then(|all| all.as_str().strip_prefix(S3_PATH));
    head.uri = rest.and_then(|rest| Uri::try_from(rest).ok()).unwrap_or_default();
    head.headers.remove(header::AUTHORIZATION);
    head.headers.remove(header::ORIGIN);
    head.headers.insert(header::HOST, HeaderValue::from_static("underpin"));
    let request = Request::from_parts(head, s3s::Body::http_body_unsync(body));
    let mut response = front.call(request, connection, Some(caller)).await.map(Body::new);
    // This origin holds the web page's login, so stored HTML and scripts must never run in it.
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'"),
        (header::CONTENT_DISPOSITION, "attachment"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
        (header::CONTENT_TYPE, "application/octet-stream"),
    ] {
        let headers = response.headers_mut();
        let stored = headers.insert(&name, HeaderValue::from_static(value));
        if let Some(stored) = stored
            && let Ok(name) = header::HeaderName::try_from(format!("{STORED_PREFIX}{name}"))
        {
            headers.insert(name, stored);
        }
    }
    Ok(response)
}

async fn status(State(front): State<Front>, head: Parts) -> Result<Json<Value>, Denied> {
    authorize(&front, &head, &STATUS).await?;
    let (nodes, health) = front.api.namespace.chunks.survey().await;
    let store = &front.api.namespace.chunks;
    let ask = |node: Option<u64>| async move { store.disks_of(node?).await };
    let disks = join_all(nodes.iter().map(|(member, status)| ask(status.map(|_| member.id)))).await;
    let show_disk = |disk: chunks::DiskStatus| {
        json!({
            "path": disk.name,
            "fault": disk.fault,
            "draining": disk.is_draining,
            "disk_bytes": disk.disk_bytes,
            "free_bytes": disk.free_bytes,
            "volume_bytes": disk.volume_bytes,
            "live_bytes": disk.live_bytes,
        })
    };
    type Node = (chunks::Member, Option<chunks::NodeStatus>);
    let show = |((member, status), disks): (&Node, Option<Vec<_>>)| {
        json!({
            "id": member.id,
            "zone": member.zone,
            "draining": member.draining,
            "alive": member.alive,
            "reachable": status.is_some(),
            "disk_bytes": status.map(|status| status.disk_bytes),
            "free_bytes": status.map(|status| status.free_bytes),
            "volume_bytes": status.map(|status| status.volume_bytes),
            "live_bytes": status.map(|status| status.live_bytes),
            "disks": disks.map(|disks| Vec::from_iter(disks.into_iter().map(show_disk))),
        })
    };
    Ok(Json(json!({
        "checking": health.checking,
        "degraded_blobs": health.degraded,
        "unavailable_blobs": health.unavailable,
        "draining_blobs": health.draining,
        "rebalancing": nodes.iter().any(|(_, it)| it.is_some_and(|it| it.is_rebalancing)),
        "nodes": Vec::from_iter(nodes.iter().zip(disks).map(show)),
    })))
}

async fn show_quota(
    State(front): State<Front>,
    Path(name): Path<String>,
    head: Parts,
) -> Result<Json<Value>> {
    let (context, resource) = (&front.api.context, format!("{name}/"));
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    if !context.may(&caller, &MANAGE, &resource) {
        context.authorize(&caller, &LIST, &resource)?;
    }
    describe_quota(&front, &name).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewQuota {
    /// It must be given, so that only `null` removes a quota.
    #[serde(deserialize_with = "Option::deserialize")]
    bytes: Option<u64>,
}

async fn set_quota(
    State(front): State<Front>,
    Path(name): Path<String>,
    request: Request,
) -> Result<Json<Value>> {
    let ((head, body), context) = (request.into_parts(), &front.api.context);
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    context.authorize(&caller, &MANAGE, &format!("{name}/"))?;
    context.authorize(&caller, &QUOTA, "*")?;
    let NewQuota { bytes } =
        serde_json::from_slice(&read_body(body, 1 << 10).await?).map_err(|why| {
            let why =
                format!("The body must be a JSON object with a number or null as bytes: {why}.");
            Error::new(Code::InvalidArgument, why)
        })?;
    front.api.namespace.set_quota(&name, bytes).await?;
    describe_quota(&front, &name).await
}

async fn describe_quota(front: &Front, name: &str) -> Result<Json<Value>> {
    let namespace = &front.api.namespace;
    let Some(bytes) = namespace.bucket(name).await?.ok_or_else(Bucket::missing)?.quota else {
        return Ok(Json(Value::Null));
    };
    let usage = namespace.usage(name).await?;
    Ok(Json(json!({"bytes": bytes, "used_bytes": usage.bytes, "counting": usage.is_counting})))
}

/// Tells an administrator whether the body is the secret of an access key. Only a node can open a
/// sealed one.
async fn check_key(
    State(front): State<Front>,
    Path(id): Path<String>,
    request: Request,
) -> Result<Json<bool>> {
    let ((head, body), context) = (request.into_parts(), &front.api.context);
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    let users = context.users();
    users.catch_up().await;
    let may =
        users.list().iter().any(|it| it.incarnation == caller.incarnation && it.administrator);
    ensure(may, Code::AccessDenied, "Only an administrator may check an access key.")?;
    let secret = serde_json::from_slice::<String>(&read_body(body, 1 << 10).await?);
    let secret =
        secret.map_err(|_| Error::new(Code::InvalidArgument, "The body must be a JSON string."))?;
    Ok(Json(users.access_key(&id).await?.is_some_and(|key| key.secret == secret)))
}

async fn lease(
    State(front): State<Front>,
    Path(name): Path<String>,
    request: Request,
) -> Result<Json<Outcome>> {
    let ((head, body), api) = (request.into_parts(), &front.api);
    let caller = api.context.login_request(&head.headers, &head.extensions).await?;
    let connection = head.extensions.get::<Connection>().ok_or(Denied::Login)?;
    ensure(
        s3s::path::check_bucket_name(&name),
        Code::InvalidBucketName,
        "The bucket's name is invalid.",
    )?;
    let invalid = |why| Error::new(Code::InvalidArgument, format!("The body is invalid: {why}."));
    let request: leases::Request =
        serde_json::from_slice(&read_body(body, 8 << 10).await?).map_err(invalid)?;
    api.check_may_open((caller, connection), &name, &request.key).await?;
    Ok(Json(leases::serve(&api.namespace.db, &name, &request).await?))
}

async fn hold(State(front): State<Front>, Path(number): Path<u64>, head: Parts) -> Result<()> {
    authorize(&front, &head, &BACKUP).await?;
    let time = if head.method == "PUT" { HOLD } else { Duration::ZERO };
    Ok(front.api.namespace.chunks.hold(number, time).await?)
}

#[derive(Deserialize)]
struct Export {
    size: u64,
    offset: u64,
    length: u64,
}

async fn export(
    State(front): State<Front>,
    Path(id): Path<String>,
    Query(Export { size, offset, length }): Query<Export>,
    head: Parts,
) -> Result<Body> {
    authorize(&front, &head, &BACKUP).await?;
    let blob = Extent { blob: parse_id(&id)?, size };
    let reader =
        front.api.namespace.chunks.export(blob, offset..offset.saturating_add(length)).await?;
    let reader = reader.ok_or_else(|| Error::new(Code::NoSuchKey, "The blob does not exist."))?;
    Ok(Body::from_stream(s3::stream(Download::Blobs(reader), Default::default()).await?))
}

#[derive(Deserialize)]
struct Import {
    size: u64,
    offset: u64,
    redundancy: String,
}

async fn import(
    State(front): State<Front>,
    Path(id): Path<String>,
    Query(Import { size, offset, redundancy }): Query<Import>,
    request: Request,
) -> Result<()> {
    let (head, body) = request.into_parts();
    authorize(&front, &head, &BACKUP).await?;
    let redundancy = redundancy.parse().map_err(|why| Error::new(Code::InvalidArgument, why))?;
    let info = BlobInfo { id: parse_id(&id)?, size, redundancy };
    let piece = read_body(body, info.piece_bytes() as usize).await?;
    Ok(front.api.namespace.chunks.import(info, offset, piece).await?)
}

/// The body is a series of keys and values, each with its length in front.
async fn restore_rows(State(front): State<Front>, request: Request) -> Result<Response> {
    let (head, body) = request.into_parts();
    authorize(&front, &head, &BACKUP).await?;
    let (mut from, mut rows) = (Reader::new(read_body(body, ROWS_BYTES_MAX).await?), Vec::new());
    while from.left() > 0 {
        let row = from.blob().and_then(|key| Restored::decode(key, from.blob()?));
        rows.push(row.map_err(|error| {
            let why =
                format!("A row is unreadable ({error}). A newer version may have written it.");
            Error::new(Code::InvalidArgument, why)
        })?);
    }
    let replaces = !head.headers.contains_key(header::IF_NONE_MATCH);
    let taken = front.api.namespace.restore(&rows, replaces).await?;
    Ok(match taken.is_empty() {
        true => ().into_response(),
        false => (StatusCode::CONFLICT, Json(json!({"kept": taken}))).into_response(),
    })
}

/// Takes changed rows of the primary's chunk store, or forgets them all. Each key has its length in
/// front, and is followed by an optional value.
async fn follow_index(State(front): State<Front>, request: Request) -> Result<()> {
    let ((head, body), chunks) = (request.into_parts(), &front.api.namespace.chunks);
    authorize(&front, &head, &BACKUP).await?;
    ensure(front.api.context.gate().is_filling(), Code::AccessDenied, "This is no standby.")?;
    if head.method == "DELETE" {
        return Ok(chunks.forget_primary().await?);
    }
    let (mut from, mut rows) = (Reader::new(read_body(body, ROWS_BYTES_MAX).await?), Vec::new());
    while from.left() > 0 {
        let row = from.blob().and_then(|key| Ok((key, from.option(Reader::blob)?)));
        rows.push(row.map_err(|why| Error::new(Code::InvalidArgument, format!("{why}.")))?);
    }
    Ok(chunks.follow(&rows).await?)
}

async fn read_body(body: Body, limit: usize) -> Result<Bytes> {
    let incomplete = |error| Error::new(Code::IncompleteBody, format!("{error}"));
    axum::body::to_bytes(body, limit).await.map_err(incomplete)
}

async fn authorize(front: &Front, head: &Parts, action: &Action) -> Result<(), Denied> {
    let caller = front.api.context.login_request(&head.headers, &head.extensions).await?;
    front.api.context.authorize_as(AuditKind::Routine, &caller, action, "cluster")
}

fn parse_id(text: &str) -> Result<BlobId> {
    let invalid = |_| Error::new(Code::InvalidArgument, "A blob's ID is 32 hexadecimal digits.");
    u128::from_str_radix(text, 16).map(BlobId).map_err(invalid)
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let status = self.0.status_code().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, format!("{}\n", self.0.message().unwrap_or_default())).into_response()
    }
}
