//! Reads a topic partition by partition, each up to the end that it has when its turn comes.

use super::Tables;
use super::errors::topic_error;
use super::rows::Shape;
use futures_util::future::BoxFuture;
use kit::resources::memory::{self, Charge};
use sql_query::topics::{Narrowing, OFFSET, PARTITION, TIMESTAMP, TopicRows};
use sql_types::{Context, Result, Type, Value};
use std::ops::Range;
use std::sync::Arc;
use topics::{Partition, Record};

const PAGE_RECORDS: u64 = 2_000;
const PAGE_BYTES: u32 = 256 << 10;
/// A local time may mean an earlier instant by this much, when the zone's offset has just changed.
const ZONE_MARGIN_MS: i64 = 3 * 3_600_000;

pub struct Scan {
    tables: Arc<Tables>,
    shape: Shape,
    wanted: Vec<bool>,
    /// The messages of all commits up to this timestamp are waited for.
    snapshot: u64,
    offsets: Range<u64>,
    since_ms: Option<i64>,
    partitions: std::vec::IntoIter<Partition>,
    /// The partition that is being read, with the offsets that are left.
    current: Option<(Partition, Range<u64>)>,
    page: std::vec::IntoIter<(u32, Record)>,
    _charge: Charge,
}

impl Scan {
    pub fn new(
        (tables, shape): (Arc<Tables>, Shape),
        mut partitions: Vec<Partition>,
        (narrowings, wanted): (Vec<(usize, Narrowing<Value>)>, &[bool]),
        snapshot: u64,
        cx: &Context,
    ) -> Scan {
        let (mut offsets, mut since_ms, cx) = (0..u64::MAX, None, &cx.quiet());
        for (column, narrowing) in &narrowings {
            match (*column, numbers(narrowing, cx)) {
                (PARTITION, Some(ranges)) => partitions
                    .retain(|it| ranges.iter().any(|range| range.contains(&it.index().into()))),
                (OFFSET, Some(ranges)) => {
                    let start = ranges.iter().map(|it| it.start).min().unwrap_or(0);
                    let end = ranges.iter().map(|it| it.end).max().unwrap_or(0);
                    offsets = offsets.start.max(start)..offsets.end.min(end);
                }
                (TIMESTAMP, _) => since_ms = since_ms.max(earliest_ms(narrowing, cx)),
                _ => {}
            }
        }
        partitions.retain(|_| !offsets.is_empty());
        Scan {
            tables,
            shape,
            wanted: wanted.to_vec(),
            snapshot,
            offsets,
            since_ms,
            partitions: partitions.into_iter(),
            current: None,
            page: Vec::new().into_iter(),
            _charge: Charge::default(),
        }
    }

    async fn next_record(&mut self) -> topics::Result<Option<(u32, Record)>> {
        loop {
            if let Some(record) = self.page.next() {
                return Ok(Some(record));
            } else if self.current.as_ref().is_some_and(|(_, left)| !left.is_empty()) {
                Box::pin(self.read_page()).await?;
            } else if let Some(partition) = self.partitions.next() {
                let offsets = Box::pin(self.offsets_in(&partition)).await?;
                self.current = Some((partition, offsets));
            } else {
                return Ok(None);
            }
        }
    }

    async fn offsets_in(&self, partition: &Partition) -> topics::Result<Range<u64>> {
        let mut bounds = partition.bounds().await?;
        if bounds.end < self.offsets.end {
            self.tables.delivery.await_arrival(partition.id(), self.snapshot).await?;
            bounds = partition.bounds().await?;
        }
        let mut start = self.offsets.start.max(bounds.start);
        if let Some(since_ms) = self.since_ms {
            start = start.max(partition.at_time(since_ms).await?.map_or(u64::MAX, |it| it.offset));
        }
        Ok(start..self.offsets.end.min(bounds.stable))
    }

    async fn read_page(&mut self) -> topics::Result<()> {
        let Some((partition, left)) = &mut self.current else { return Ok(()) };
        let count = (left.end - left.start).min(PAGE_RECORDS) as usize;
        let bytes_max = if count == 1 { 1 } else { PAGE_BYTES };
        let mut fetched = partition.fetch_some(left.start, count, bytes_max).await?;
        fetched.records.retain(|record| record.offset < left.end);
        if fetched.next <= left.start {
            let why = "the replica that was asked lacks records of the partition".into();
            return Err(handle::db::Error::NotDone(why).into());
        }
        left.start = fetched.next;
        self._charge = memory::charge(fetched.records.iter().map(Record::memory_bytes).sum())?;
        let records = fetched.records.into_iter().map(|record| (partition.index(), record));
        self.page = Vec::from_iter(records).into_iter();
        Ok(())
    }
}

impl TopicRows for Scan {
    fn next<'a>(&'a mut self, cx: &'a mut Context) -> BoxFuture<'a, Result<Option<Vec<Value>>>> {
        Box::pin(async move {
            let Some(record) = self.next_record().await.map_err(topic_error)? else {
                return Ok(None);
            };
            self.shape.row(record, &self.wanted, cx).await.map(Some)
        })
    }
}

/// Ranges that have all numbers which meet a condition, if its values are numbers. NULL meets none.
fn numbers(narrowing: &Narrowing<Value>, cx: &Context) -> Option<Vec<Range<u64>>> {
    let range = |value: &Value| {
        let number = match value {
            Value::Int(_)
            | Value::UInt(_)
            | Value::Decimal(_)
            | Value::Double(_)
            | Value::Text(_) => {
                value.to_f64(cx).ok().filter(|it| it.abs() < (1_u64 << 53) as f64)?
            }
            _ => return None,
        };
        // The casts saturate at 0.
        let (start, end) = (number.floor() as u64, (number.ceil() + 1.0) as u64);
        Some(match narrowing {
            Narrowing::AtLeast(_) => start..u64::MAX,
            Narrowing::AtMost(_) => 0..end,
            Narrowing::OneOf(_) => start..end,
        })
    };
    narrowing.values().iter().filter(|value| !value.is_null()).map(range).collect()
}

/// A time before which no record meets a condition. Timestamps need not rise with the offsets, so
/// an upper limit says nothing about where to stop.
fn earliest_ms(narrowing: &Narrowing<Value>, cx: &Context) -> Option<i64> {
    let instant = |value: &Value| {
        let is_time = matches!(value, Value::Date(_) | Value::DateTime(_) | Value::Timestamp(_));
        let value = Some(value.clone()).filter(|it| is_time || matches!(it, Value::Text(_)))?;
        let Ok(Value::DateTime(local)) = sql_types::convert(value, &Type::datetime(6), cx) else {
            return None;
        };
        let margin_ms = if cx.zone.is_utc() { 0 } else { ZONE_MARGIN_MS };
        let is_whole = local.month > 0 && local.day > 0;
        is_whole.then(|| cx.zone.to_utc(local).unix_micros().div_euclid(1_000) - margin_ms)
    };
    match narrowing {
        Narrowing::AtMost(_) => None,
        _ => narrowing.values().iter().map(instant).min().flatten(),
    }
}
