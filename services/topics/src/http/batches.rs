//! A partition's batches with their offsets, for backups.
//!
//! An export has only committed batches, and they no longer name a producer. So it needs no
//! markers, and a restored partition has no transaction that could hang.

use super::{Answer, Session, invalid, parse};
use crate::Error;
use crate::partition::committed;
use crate::permissions::{MANAGE, READ};
use crate::records::{Batch, Producer};
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query};
use base::base64;
use handle::db::log::{Append, Read};
use serde::Deserialize;
use serde_json::json;

const NOBODY: Producer = Producer { id: -1, epoch: -1, sequence: -1 };
/// How long an export waits for an open transaction that is in its way.
const WAIT_MS: u32 = 2_000;

#[derive(Deserialize)]
pub(super) struct From {
    #[serde(default)]
    offset: u64,
}

/// What an export returns and an import takes.
#[derive(Deserialize)]
struct Page {
    /// The topic's id.
    id: String,
    /// Each batch's offset, and its bytes in base64.
    batches: Vec<(u64, String)>,
    /// The partition's first offset.
    start: u64,
    /// The offset behind this page.
    next: u64,
}

pub(super) async fn export(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    Query(from): Query<From>,
) -> Answer {
    let partition = session.partition(&READ, &name, index).await?;
    let bounds = partition.bounds().await?;
    let offset = from.offset.max(bounds.start);
    let wait_ms = if offset < bounds.end { WAIT_MS } else { 0 };
    let found =
        partition.read(Read { offset, bytes_max: 2 << 20, committed: true, wait_ms }).await?;
    let mut batches = Vec::new();
    for stored in &found.batches {
        if let Some(batch) = committed(stored, &found.aborted)? {
            batches.push((stored.offset, base64::encode(batch.produced_by(NOBODY, false).bytes())));
        }
    }
    let (start, next, end) = (bounds.start, found.next, bounds.end);
    let id = format!("{:032x}", partition.topic().id);
    Ok(Json(json!({"id": id, "batches": batches, "start": start, "next": next, "end": end})))
}

/// Batches whose offsets are taken are skipped, so an import can be repeated.
pub(super) async fn import(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    body: Body,
) -> Answer {
    let partition = session.partition(&MANAGE, &name, index).await?;
    let (page, log): (Page, _) = (parse(body).await?, partition.log());
    if page.id != format!("{:032x}", partition.topic().id) {
        // The batches belong to another topic of the same name.
        return Err(Error::NoSuchTopic(name).into());
    }
    let (mut end, mut appended) = (partition.bounds().await?.end, 0);
    for (offset, text) in &page.batches {
        if *offset < end {
            continue;
        }
        let bytes = base64::decode(text).ok_or_else(|| invalid("a batch is not valid base64"))?;
        let batch = Batch::parse(bytes.into())?;
        let mut next = 0;
        for record in batch.records(0)? {
            let delta = record?.offset;
            if !(next..batch.offset_count()).contains(&delta) {
                return Err(invalid("the records of a batch are out of order"));
            }
            next = delta + 1;
        }
        let count = i32::try_from(batch.offset_count()).ok();
        let count = count.filter(|_| {
            batch.producer().is_none() && !batch.is_transactional() && !batch.is_control()
        });
        let count = count.ok_or_else(|| invalid("a batch does not come from an export"))? as u32;
        if *offset > end {
            log.skip_to(*offset).await?;
        }
        let append = Append {
            body: batch.bytes().clone(),
            count,
            time: Some(batch.max_timestamp_ms()),
            producer: None,
        };
        if log.append(append).await?.offset != *offset {
            return Err(invalid(format!(
                "a producer writes to {name:?}; stop it and restore into a new cluster"
            )));
        }
        (end, appended) = (offset + u64::from(count), appended + 1);
    }
    if page.next > end {
        log.skip_to(page.next).await?;
    }
    if page.start > 0 {
        log.delete_before(page.start).await?;
    }
    Ok(Json(json!({"appended": appended})))
}
