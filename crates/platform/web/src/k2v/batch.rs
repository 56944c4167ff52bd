//! Many items in one request. It is no transaction: if it fails, some may be written.
//!
//! ```text
//! POST /v1/k2v/BUCKET           [{pk, sk, ct, v}, ...]                              InsertBatch; v: null deletes
//! POST /v1/k2v/BUCKET?search    [{partitionKey, start: SORT, singleItem: true}, ...]    ReadBatch
//! POST /v1/k2v/BUCKET?delete    the same                                                DeleteBatch
//! ```

use super::{Asker, Bucket, Item, key, put, run_commands, versions, wrong};
use crate::redis::{BODY_BYTES_MAX, Unanswered, json_response};
use crate::{Client, Site, password};
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base::{Bytes, base64};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Items in one request.
const ITEMS_MAX: usize = 1_000;

pub(super) async fn carry_out(
    State(site): State<Arc<Site>>,
    Extension(client): Extension<Client>,
    Path(bucket): Path<String>,
    Query(query): Query<BTreeMap<String, String>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    // No browser signs a request for a foreign page without asking first; others have to declare JSON.
    let signed =
        headers.get(header::AUTHORIZATION).is_some_and(|it| it.as_bytes().starts_with(b"AWS4-"));
    if !signed {
        password::own_page(&headers).map_err(IntoResponse::into_response)?;
    }
    let login = password::admit(&site, &headers).map_err(IntoResponse::into_response)?;
    let body = to_bytes(body, BODY_BYTES_MAX).await.map_err(|error| {
        (StatusCode::PAYLOAD_TOO_LARGE, format!("the body: {error}\n")).into_response()
    })?;
    let asked = serde_json::from_slice::<Vec<Value>>(&body);
    let asked =
        asked.map_err(|error| wrong(&format!("expected a list: {error}")).into_response())?;
    if asked.len() > ITEMS_MAX {
        let text = format!("{} items in one request; up to {ITEMS_MAX} may be", asked.len());
        return Err(wrong(&text).into_response());
    }
    let bucket = Bucket::of(&bucket, &query).map_err(IntoResponse::into_response)?;
    let asker = (&*site, client, &login);
    if query.contains_key("search") {
        read(asker, &bucket, &asked).await
    } else if query.contains_key("delete") {
        delete(asker, &bucket, &asked).await
    } else {
        insert(asker, &bucket, &asked).await
    }
}

async fn insert(asker: Asker<'_>, bucket: &Bucket, items: &[Value]) -> Result<Response, Response> {
    let commands = items.iter().map(written).collect::<Result<Vec<_>, Unanswered>>();
    run_commands(asker, bucket, commands.map_err(IntoResponse::into_response)?).await?;
    Ok(StatusCode::OK.into_response())
}

/// What writes an item.
fn written(item: &Value) -> Result<Vec<Bytes>, Unanswered> {
    let text = |name: &str| item[name].as_str();
    let (Some(partition), Some(sort)) = (text("pk"), text("sk")) else {
        return Err(wrong(&format!("{item}: expected {{pk, sk, ct, v}}")));
    };
    let value = match &item["v"] {
        Value::Null => None,
        value => {
            let bytes = value.as_str().and_then(base64::decode);
            Some(Bytes::from(bytes.ok_or_else(|| wrong("v: expected base64, or null"))?))
        }
    };
    let token = text("ct").unwrap_or_default().to_owned();
    Ok(put(key(partition, sort), value, token.into()))
}

/// The items that searches name, each with what is known of it.
async fn found(
    asker: Asker<'_>,
    bucket: &Bucket,
    searches: &[Value],
) -> Result<Vec<(Bytes, Option<Item>)>, Response> {
    let keys = searches.iter().map(|search| match (search["partitionKey"].as_str(), search["start"].as_str()) {
        (Some(partition), Some(sort)) if search["singleItem"] == true => Ok(key(partition, sort)),
        _ => Err(wrong(&format!(
            "{search}: expected {{partitionKey, start, singleItem: true}}; there are no ranges, since \
             keys lie in the order of their hashes"
        ))),
    });
    let keys: Vec<Bytes> =
        keys.collect::<Result<_, Unanswered>>().map_err(IntoResponse::into_response)?;
    let answers = run_commands(asker, bucket, keys.iter().map(versions).collect()).await?;
    Ok(keys.into_iter().zip(answers.into_iter().map(Item::of)).collect())
}

async fn read(asker: Asker<'_>, bucket: &Bucket, searches: &[Value]) -> Result<Response, Response> {
    let found = found(asker, bucket, searches).await?;
    let told = searches.iter().zip(found).map(|(search, (_, item))| {
        let asked = |name: &str| search[name] == true;
        let shown = item.filter(|item| match item.values.len() {
            0 => asked("tombstones") && !asked("conflictsOnly"),
            values => values > 1 || !asked("conflictsOnly"),
        });
        let items = shown
            .iter()
            .map(|item| json!({ "sk": search["start"], "ct": item.token, "v": item.json() }));
        let mut told = json!({
            "prefix": null, "end": null, "limit": null, "reverse": false, "singleItem": true,
            "conflictsOnly": asked("conflictsOnly"), "tombstones": asked("tombstones"),
            "items": items.collect::<Value>(), "more": false, "nextStart": null,
        });
        ["partitionKey", "start"].iter().for_each(|name| told[*name] = search[*name].clone());
        told
    });
    Ok(json_response(&told.collect()))
}

async fn delete(
    asker: Asker<'_>,
    bucket: &Bucket,
    searches: &[Value],
) -> Result<Response, Response> {
    let found = found(asker, bucket, searches).await?;
    let there = |item: &Option<Item>| item.as_ref().is_some_and(|item| !item.values.is_empty());
    let told = searches.iter().zip(&found).map(|(search, (_, item))| {
        json!({
            "partitionKey": search["partitionKey"], "prefix": null, "start": search["start"], "end": null,
            "singleItem": true, "deletedItems": u8::from(there(item)),
        })
    });
    let told = told.collect::<Value>();
    let known = found.into_iter().filter(|(_, item)| there(item));
    let commands = known.filter_map(|(key, item)| Some(put(key, None, item?.token.into())));
    run_commands(asker, bucket, commands.collect()).await?;
    Ok(json_response(&told))
}
