//! Producing and reading records as JSON.

use super::{Answer, Failure, Session, invalid, parse};
use crate::held::Held;
use crate::permissions::{READ, WRITE};
use crate::records::{Batch, Compression};
use crate::{Error, Record, TopicType};
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query};
use base::base64;
use bytes::Bytes;
use kit::http::hold_for_json;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const RECORDS_MAX: usize = 10_000;
/// A page ends early if its JSON would take more memory.
const PAGE_BYTES_MAX: usize = 64 << 20;
const WAIT_MS_MAX: u32 = 30_000;

/// Bytes in JSON: a text if they are UTF-8, and otherwise `{"base64": …}`.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a text or {\"base64\": text}")]
enum Data {
    Text(String),
    Binary { base64: String },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Produce {
    records: Vec<NewRecord>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    key: Option<Data>,
    value: Option<Data>,
    #[serde(default)]
    headers: Vec<(Data, Option<Data>)>,
    partition: Option<u32>,
    timestamp_ms: Option<i64>,
}

#[derive(Deserialize)]
pub(super) struct Page {
    #[serde(default)]
    offset: u64,
    time_ms: Option<i64>,
    limit: Option<usize>,
    #[serde(default)]
    wait_ms: u32,
}

/// Each partition's records are appended as one batch. Those without a key share a partition.
pub(super) async fn produce(session: Session, Path(name): Path<String>, body: Body) -> Answer {
    session.authorize(&WRITE, &name)?;
    session.context.audit_write(&session.caller, &WRITE, &[&name]);
    let (Produce { records }, topics) = (parse(body).await?, &session.topics);
    if records.len() > RECORDS_MAX {
        return Err(invalid(format!(
            "got {} records, expected at most {RECORDS_MAX}",
            records.len()
        )));
    }
    let (topic, now_ms) = (topics.catalog().get(&name).await?, topics.now_ms().await? as i64);
    let any = (topics.database().random() % u64::from(topic.partitions)) as u32;
    let (mut places, mut batches) = (Vec::new(), BTreeMap::<u32, Vec<Record>>::new());
    for NewRecord { key, value, headers, partition, timestamp_ms } in records {
        let header = |(name, value): (Data, _)| Ok((name.bytes()?, optional(value)?));
        let headers = headers.into_iter().map(header).collect::<Result<_, Failure>>()?;
        let (key, value, timestamp_ms) =
            (optional(key)?, optional(value)?, timestamp_ms.unwrap_or(now_ms));
        let partition =
            partition.or(key.as_ref().map(|key| topic.partition_of(key))).unwrap_or(any);
        topic.log(partition)?;
        let batch = batches.entry(partition).or_default();
        places.push((partition, batch.len() as u64));
        batch.push(Record { offset: 0, timestamp_ms, key, value, headers });
    }
    let mut bases = BTreeMap::new();
    for (index, records) in batches {
        let partition = topics.partition(&topic, index)?;
        if topic.config.topic_type() == TopicType::Delay {
            let batch = Batch::encode(&records, Compression::None);
            Held::new(topics).delay_batch(&partition, &batch).await?;
        } else {
            bases.insert(index, partition.produce(&records).await?.offset);
        }
    }
    // A delayed record has no offset yet.
    let offset = |partition, delta| bases.get(&partition).map(|base| base + delta);
    let place = |(index, delta)| json!({"partition": index, "offset": offset(index, delta)});
    Ok(Json(json!({"records": Vec::from_iter(places.into_iter().map(place))})))
}

pub(super) async fn read(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    Query(page): Query<Page>,
) -> Answer {
    let partition = session.partition(&READ, &name, index).await?;
    let limit = page.limit.unwrap_or(100).min(RECORDS_MAX);
    let offset = match page.time_ms {
        None => page.offset,
        Some(time_ms) => {
            // This is read first, so that a record that arrives meanwhile is not skipped.
            let stable = partition.bounds().await?.stable;
            partition.at_time(time_ms).await?.map_or(stable, |first| first.offset)
        }
    };
    let fetched = partition.fetch(offset, limit, page.wait_ms.min(WAIT_MS_MAX)).await?;
    let (mut records, mut next, mut page_bytes) = (Vec::new(), fetched.next, 0);
    for record in &fetched.records {
        let bytes = record.json_bytes();
        page_bytes += bytes;
        if page_bytes > PAGE_BYTES_MAX && !records.is_empty() {
            next = record.offset;
            break;
        }
        hold_for_json(bytes).await.map_err(Error::from)?;
        let header = |(name, value): &(Bytes, Option<Bytes>)| {
            json!([data(name), value.as_deref().map(data)])
        };
        let mut view = json!({
            "partition": index,
            "offset": record.offset,
            "timestamp_ms": record.timestamp_ms,
            "key": record.key.as_deref().map(data),
            "value": record.value.as_deref().map(data),
            "headers": Vec::from_iter(record.headers.iter().map(header)),
        });
        for (field, bytes) in [("key", &record.key), ("value", &record.value)] {
            if let Some(bytes) = bytes
                && let Ok(decoded) = session.topics.0.decoder.decode(bytes).await
            {
                view[format!("decoded_{field}")] =
                    json!({"schema": decoded.id, "json": decoded.json});
            }
        }
        records.push(view);
    }
    let (start, stable) = (fetched.bounds.start, fetched.bounds.stable);
    Ok(Json(json!({"records": records, "next": next, "start": start, "stable": stable})))
}

impl Data {
    fn bytes(self) -> Result<Bytes, Failure> {
        match self {
            Data::Text(text) => Ok(text.into()),
            Data::Binary { base64 } => Ok(base64::decode(&base64)
                .ok_or_else(|| invalid("a field is not valid base64"))?
                .into()),
        }
    }
}

fn optional(data: Option<Data>) -> Result<Option<Bytes>, Failure> {
    data.map(Data::bytes).transpose()
}

fn data(bytes: &[u8]) -> Value {
    str::from_utf8(bytes).map_or_else(|_| json!({"base64": base64::encode(bytes)}), Value::from)
}
