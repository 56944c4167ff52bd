//! The routes by which a mount keeps open files readable, and finds the links in a directory.

use crate::error::{Code, Error, Result, ensure};
use crate::namespace::rows::Row;
use crate::namespace::{Bucket, FILES, Head, head_key};
use crate::pins::{self, Name};
use crate::rules::facts::Details;
use crate::s3::access::{LIST, Permission, READ};
use crate::s3::{self, Front};
use axum::body::Body;
use axum::extract::{Path, Query, Request, State};
use axum::http::header;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::{post, put};
use axum::{Json, Router};
use kit::resources::memory;
use kit::{Connection, Denied};
use serde::Deserialize;
use std::collections::BTreeMap;

const GET: Permission = (READ, "s3:GetObject");
const NAMES_MAX: usize = 1_000;
/// Each byte of a name may need six in JSON.
const BODY_BYTES_MAX: usize = NAMES_MAX * 6 * 1_024;

pub fn routes() -> Router<Front> {
    Router::new()
        .route("/v1/files/pins/{bucket}", put(pin).get(read_pin).delete(unpin))
        .route("/v1/files/modes/{bucket}", post(modes))
}

#[derive(Deserialize)]
struct Version {
    etag: String,
}

async fn pin(
    State(front): State<Front>,
    Path(bucket): Path<String>,
    Query(name): Query<Name>,
    Query(Version { etag }): Query<Version>,
    head: Parts,
) -> Result<()> {
    let bucket = admit(&front, &head, GET, &bucket, &name.key).await?;
    pins::set(&front.api.namespace, &bucket, &name, &etag).await
}

#[derive(Deserialize)]
struct Span {
    offset: u64,
    length: u64,
}

async fn read_pin(
    State(front): State<Front>,
    Path(bucket): Path<String>,
    Query(name): Query<Name>,
    Query(Span { offset, length }): Query<Span>,
    head: Parts,
) -> Result<Response> {
    let bucket = admit(&front, &head, GET, &bucket, &name.key).await?;
    let range = offset..offset.saturating_add(length);
    let download = pins::open(&front.api.namespace, &bucket, &name, range).await?;
    let body = Body::from_stream(s3::stream(download, front.api.metrics.sent.clone()).await?);
    // This origin holds the web page's login, so stored HTML must never run in it.
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, body).into_response())
}

async fn unpin(
    State(front): State<Front>,
    Path(bucket): Path<String>,
    Query(name): Query<Name>,
    head: Parts,
) -> Result<()> {
    let bucket = admit(&front, &head, GET, &bucket, &name.key).await?;
    pins::delete(&front.api.namespace, &bucket, &name).await
}

#[derive(Deserialize)]
struct Folder {
    prefix: String,
}

/// The metadata `mode` of the objects with these names below a prefix, which a listing lacks.
async fn modes(
    State(front): State<Front>,
    Path(bucket): Path<String>,
    Query(Folder { prefix }): Query<Folder>,
    request: Request,
) -> Result<Json<BTreeMap<String, String>>> {
    let (head, body) = request.into_parts();
    admit(&front, &head, (LIST, "s3:ListBucket"), &bucket, &prefix).await?;
    let invalid = |why: String| {
        Error::new(Code::InvalidArgument, format!("The body must be a JSON list of names: {why}."))
    };
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await;
    let body = body.map_err(|why| invalid(why.to_string()))?;
    memory::hold(10 * body.len()).await?;
    let names: Vec<String> =
        serde_json::from_slice(&body).map_err(|why| invalid(why.to_string()))?;
    ensure(names.len() <= NAMES_MAX, Code::InvalidArgument, "List at most 1,000 names.")?;
    let is_entry = |name: &String| name.len() <= 1_024 && !name.contains(['/', '\0']);
    let why = "A name has at most 1,024 bytes, and no slash or zero byte.";
    ensure(names.iter().all(is_entry), Code::InvalidArgument, why)?;
    let mut modes = BTreeMap::new();
    for names in names.chunks(100) {
        let keys =
            Vec::from_iter(names.iter().map(|it| head_key(&bucket, &format!("{prefix}{it}"))));
        for (name, row) in names.iter().zip(front.api.namespace.db.get_many(&FILES, keys).await?) {
            let Some(row) = row else { continue };
            let mut metadata = Head::decode(row.value)?.latest.attributes.metadata.into_iter();
            modes.extend(metadata.find(|it| it.0 == "mode").map(|it| (name.clone(), it.1)));
        }
    }
    Ok(Json(modes))
}

async fn admit(
    front: &Front,
    head: &Parts,
    permission: Permission,
    bucket: &str,
    key: &str,
) -> Result<Bucket> {
    let caller = front.api.context.login_request(&head.headers, &head.extensions).await?;
    let connection = head.extensions.get::<Connection>().ok_or(Denied::Login)?;
    let is_valid = s3s::path::check_bucket_name(bucket);
    ensure(is_valid, Code::InvalidBucketName, "The bucket's name is invalid.")?;
    let visit = front.api.visit_as(Some(caller), connection, bucket).await?;
    // A policy may decide by the object's tags, for as long as the key has an object.
    let existing = match visit.source(key, None) {
        Ok(source) if visit.reads_tags() => front.api.namespace.find(source).await?,
        _ => None,
    };
    visit.check_with(
        permission,
        key,
        Details { existing: existing.as_ref(), ..Details::default() },
    )?;
    visit.bucket().cloned()
}
