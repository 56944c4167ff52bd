//! Takes the messages of `underpin outbox relay`.
//!
//! The relay delivers at least once. So its message is [held](crate::held) under its id and
//! released at once, and a repeat finds the id taken. The answer waits for the release, so that the
//! next message with the same key cannot overtake it.

use super::{Answer, Session, invalid, read_body};
use crate::Record;
use crate::held::Held;
use crate::permissions::WRITE;
use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use axum::http::HeaderMap;
use bytes::Bytes;
use percent_encoding::percent_decode;
use serde_json::json;

const ID_HEADER: &str = "underpin-message-id";

pub(super) async fn deliver(
    session: Session,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    session.authorize(&WRITE, &name)?;
    session.context.audit_write(&session.caller, &WRITE, &[&name]);
    let header = |name| {
        let value = headers.get(name).filter(|value| !value.is_empty())?;
        Some(Bytes::from_iter(percent_decode(value.as_bytes())))
    };
    let id =
        header(ID_HEADER).ok_or_else(|| invalid(format!("the header {ID_HEADER} is missing")))?;
    let (key, value, topics) =
        (header("underpin-key"), Some(read_body(body).await?), &session.topics);
    let (topic, now_ms) = (topics.catalog().cached(&name).await?, topics.now_ms().await?);
    let partition = topics.partition(&topic, topic.partition_of(key.as_ref().unwrap_or(&id)))?;
    let headers = vec![(ID_HEADER.into(), Some(id.clone()))];
    let record = Record { offset: 0, timestamp_ms: now_ms as i64, key, value, headers };
    Held::new(topics).deliver_once(&partition, Held::id_of(&[b"outbox", &id]), &record).await?;
    Ok(Json(json!({"partition": partition.index()})))
}
