//! Lists the objects that lack redundancy or cannot be read, by name.

use crate::error::{Code, Error, Result};
use crate::namespace::rows::Row;
use crate::namespace::{FILES, Head, Namespace, Object, Upload};
use crate::s3::Front;
use crate::s3::access::{LIST, STATUS};
use axum::Json;
use axum::extract::{Query, State};
use axum::http::request::Parts;
use base::base64;
use bytes::Bytes;
use chunks::{BlobId, Condition};
use handle::db::Range;
use kit::resources::memory;
use serde::Deserialize;
use serde_json::{Value, json};

/// The first bytes of the rows of latest versions, uploads and older versions, in their order.
const KINDS: [u8; 3] = *b"ouv";
/// How many rows one request reads. Each may hold a small body.
const PAGE_ROWS: usize = 500;
const ROW_BYTES: usize = 20 << 10;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Position {
    after: Option<String>,
}

/// A version or an incomplete upload.
struct Entry {
    bucket: String,
    key: String,
    version: Option<String>,
    upload: Option<String>,
    blobs: Vec<BlobId>,
}

/// Answers with the findings in one page of rows, which may be none although more follow.
pub async fn list(
    State(front): State<Front>,
    Query(Position { after }): Query<Position>,
    head: Parts,
) -> Result<Json<Value>> {
    let (context, namespace) = (&front.api.context, &front.api.namespace);
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    context.authorize(&caller, &STATUS, "cluster")?;
    let start = after.map_or(Some(vec![KINDS[0]]), |text| base64::decode(&text));
    let start = start.filter(|key| key.first().is_some_and(|kind| KINDS.contains(kind)));
    let why = "The parameter after must be the field next of an earlier answer.";
    let start = Bytes::from(start.ok_or_else(|| Error::new(Code::InvalidArgument, why))?);
    memory::hold(PAGE_ROWS * ROW_BYTES).await?;
    if start.len() == 1 {
        // This node may not have asked the others yet.
        namespace.chunks.survey().await;
    }
    let range = Range::prefix(start.slice(..1)).after(&start).limit(PAGE_ROWS);
    let rows = namespace.db.range(&FILES, &range).await?;
    let next = match rows.last().filter(|_| rows.len() == PAGE_ROWS) {
        Some((last, _)) => Some(base64::encode(last)),
        None => KINDS.iter().find(|kind| **kind > start[0]).map(|kind| base64::encode(&[*kind])),
    };
    let mut entries = Vec::new();
    for (key, value) in &rows {
        entries.push(Entry::read(namespace, key, value.clone()).await?);
    }
    let blobs = Vec::from_iter(entries.iter().flat_map(|entry| entry.blobs.clone()));
    let mut conditions = chunks::conditions(&namespace.chunks, &blobs).await?.into_iter();
    let (mut objects, mut hidden) = (Vec::new(), 0);
    for ((row, value), Entry { bucket, key, version, upload, blobs }) in rows.iter().zip(entries) {
        let state = match conditions.by_ref().take(blobs.len()).max() {
            None | Some(Condition::Healthy) => continue,
            Some(Condition::Degraded) => "degraded",
            Some(Condition::Unavailable) => "unavailable",
            Some(Condition::Lost) => "lost",
        };
        // The blobs of an object that was deleted meanwhile are gone, and not lost.
        if state == "lost"
            && namespace.db.get(&FILES, row).await?.is_none_or(|it| it.value != value)
        {
            continue;
        }
        if context.may(&caller, &LIST, &format!("{bucket}/{key}")) {
            objects.push(json!({
                "bucket": bucket, "key": key, "version": version, "upload": upload, "state": state,
            }));
        } else {
            hidden += 1;
        }
    }
    Ok(Json(json!({"objects": objects, "hidden": hidden, "next": next})))
}

impl Entry {
    async fn read(namespace: &Namespace, row: &[u8], value: Bytes) -> Result<Entry> {
        let mut names = row[1..].split(|byte| *byte == 0).map(String::from_utf8_lossy);
        let [bucket, key] = [(); 2].map(|()| names.next().unwrap_or_default().into_owned());
        if row[0] == b'u' {
            let upload = Upload::decode(value)?;
            let parts = namespace.parts(&upload, 0, 10_000).await?;
            let blobs = parts.iter().map(|part| part.extent.blob).collect();
            return Ok(Entry { bucket, key, version: None, upload: Some(upload.id), blobs });
        }
        let is_latest = row[0] == b'o';
        let object = if is_latest { Head::decode(value)?.latest } else { Object::decode(value)? };
        let version = (!is_latest || !object.is_null).then(|| object.version().to_string());
        let blobs = object.extents().iter().map(|extent| extent.blob).collect();
        Ok(Entry { bucket, key, version, upload: None, blobs })
    }
}
