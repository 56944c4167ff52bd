//! The sizes and rates of topics, and the lag of groups over time.
//!
//! Rates are not sampled. A log finds the first batch at or after a time, so the offsets at two times
//! tell how many records lie between them. That covers producers of every protocol, and it survives
//! restarts. It trusts the records' timestamps, and counts a batch at its largest one.

use super::{Answer, Failure, Session, invalid};
use crate::catalog::FAN_OUT;
use crate::janitor::PAUSE;
use crate::lag_history::{LagHistory, SPAN_MS_MAX};
use crate::permissions::{GROUP, READ};
use crate::{Partition, Result, Topic, Topics};
use axum::extract::{Path, Query};
use axum::{Extension, Json};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// A topic with many partitions gets fewer points, so that it needs about this many look-ups.
const LOOKUPS: u64 = 1_024;
const POINTS_MAX: u64 = 60;
const MINUTE_MS: u64 = 60_000;
const NAMES_MAX: usize = 100;
/// So many topics are measured at a time, and each has this long.
const TOPICS_AT_A_TIME: usize = 8;
const TOPIC_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Deserialize)]
pub(super) struct Span {
    span_ms: Option<u64>,
}

#[derive(Deserialize)]
pub(super) struct Names {
    names: String,
}

/// What some partitions hold, and how it has grown.
struct Activity {
    bytes: u64,
    records: u64,
    /// The records in each step, without those that retention has deleted since.
    growth: Vec<u64>,
}

/// A topic that is missing, hidden or unavailable is left out.
pub(super) async fn sizes(session: Session, Query(Names { names }): Query<Names>) -> Answer {
    let mut names = Vec::from_iter(names.split(',').map(str::to_owned));
    if names.len() > NAMES_MAX {
        return Err(invalid(format!("got {} names, expected at most {NAMES_MAX}", names.len())));
    }
    names.retain(|name| session.may_see(name));
    let (topics, now_ms) = (&session.topics, session.topics.now_ms().await?);
    let sizes = stream::iter(names).map(|name| size(topics, name, now_ms));
    let sizes: Vec<_> = sizes.buffered(TOPICS_AT_A_TIME).collect().await;
    Ok(Json(json!({"topics": Vec::from_iter(sizes.into_iter().flatten())})))
}

pub(super) async fn rates(
    session: Session,
    Path(name): Path<String>,
    Query(span): Query<Span>,
) -> Answer {
    if !session.may_see(&name) {
        session.authorize(&READ, &name)?;
    }
    let (topics, span_ms) = (&session.topics, span.checked_ms()?);
    let (topic, now_ms) = (topics.catalog().get(&name).await?, topics.now_ms().await?);
    let count = (LOOKUPS / u64::from(topic.partitions)).clamp(1, POINTS_MAX);
    let step_ms = span_ms / count;
    let times = Vec::from_iter((0..=count).rev().map(|it| now_ms.saturating_sub(it * step_ms)));
    let Activity { growth, .. } = measure(topics, &topic, &times).await?;
    let point = |(at_ms, records): (&u64, u64)| {
        let rate = per_second(records, step_ms);
        json!({"at_ms": at_ms, "records_per_s": rate})
    };
    let series = Vec::from_iter(times[1..].iter().zip(growth).map(point));
    Ok(Json(json!({"step_ms": step_ms, "series": series})))
}

pub(super) async fn lag(
    session: Session,
    Extension(history): Extension<LagHistory>,
    Path(name): Path<String>,
    Query(span): Query<Span>,
) -> Answer {
    session.authorize(&GROUP, &name)?;
    let span_ms = span.checked_ms()?;
    let from_ms = session.topics.now_ms().await?.saturating_sub(span_ms);
    let lags = history.read(&name, span_ms, |topic| session.may_see(topic)).await;
    let series = lags.range(from_ms..).map(|(at_ms, lag)| json!({"at_ms": at_ms, "lag": lag}));
    let step_ms = LagHistory::step_ms(span_ms, PAUSE);
    Ok(Json(json!({"step_ms": step_ms, "series": Vec::from_iter(series)})))
}

impl Span {
    fn checked_ms(&self) -> std::result::Result<u64, Failure> {
        match self.span_ms.unwrap_or(60 * MINUTE_MS) {
            span_ms @ MINUTE_MS..=SPAN_MS_MAX => Ok(span_ms),
            other => {
                Err(invalid(format!("span_ms is {other}, expected {MINUTE_MS} to {SPAN_MS_MAX}")))
            }
        }
    }
}

async fn size(topics: &Topics, name: String, now_ms: u64) -> Option<Value> {
    let times = [now_ms.saturating_sub(MINUTE_MS), now_ms];
    let work = async { measure(topics, &topics.catalog().get(&name).await?, &times).await };
    let Activity { bytes, records, growth } =
        topics.database().within(TOPIC_TIMEOUT, work).await?.ok()?;
    let rate = per_second(growth[0], MINUTE_MS);
    Some(json!({"name": name, "bytes": bytes, "records": records, "records_per_s": rate}))
}

/// A topic's activity between each two of the `times`, which ascend.
async fn measure(topics: &Topics, topic: &Arc<Topic>, times: &[u64]) -> Result<Activity> {
    let each = stream::iter(topics.partitions(topic)).map(|one| measure_partition(one, times));
    let each: Vec<Activity> = each.buffered(FAN_OUT).try_collect().await?;
    Ok(Activity {
        bytes: each.iter().map(|it| it.bytes).sum(),
        records: each.iter().map(|it| it.records).sum(),
        growth: (1..times.len()).map(|at| each.iter().map(|it| it.growth[at - 1]).sum()).collect(),
    })
}

async fn measure_partition(partition: Partition, times: &[u64]) -> Result<Activity> {
    let bounds = partition.bounds().await?;
    // The batch that was found last is also the answer for all times up to its own.
    let (mut offsets, mut found) = (Vec::new(), (bounds.end, i64::MIN));
    for time in times.iter().map(|time| *time as i64) {
        if found.1 < time && bounds.start < bounds.end {
            let batch = partition.log().at_time(time).await?;
            found = batch.map_or((bounds.end, i64::MAX), |batch| (batch.offset, batch.time));
        }
        offsets.push(found.0.clamp(bounds.start, bounds.end));
    }
    let growth = |pair: &[u64]| pair[1].saturating_sub(pair[0]);
    let growth = offsets.windows(2).map(growth).collect();
    Ok(Activity { bytes: bounds.bytes, records: bounds.end - bounds.start, growth })
}

fn per_second(records: u64, step_ms: u64) -> f64 {
    records as f64 * 1_000.0 / step_ms as f64
}
