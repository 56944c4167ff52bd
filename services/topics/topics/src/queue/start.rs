//! Where a group begins in a topic that it has not read yet.
//!
//! The choice is a row of `_topic_groups` with the key `start/GROUP`, and holds for all topics and
//! protocols. The group's first receive from a topic stores its cursors. From then on, a partition
//! without a cursor is read from its beginning. So neither a later change of the choice nor a new
//! partition makes a group skip messages.

use super::rows::BUCKET;
use super::{Queue, Queues, check_group};
use crate::catalog::{FAN_OUT, decode_row, encode_row, text};
use crate::groups::GROUPS;
use crate::{Error, Result};
use futures_util::{StreamExt, TryStreamExt, stream};
use handle::db::Transaction;

/// A value of Kafka's `share.auto.offset.reset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Earliest,
    Latest,
    /// The first message that is at most this many milliseconds old.
    AgeMs(u64),
}

impl Start {
    fn parse(value: &str) -> Result<Start> {
        let start = match value {
            "earliest" => Some(Start::Earliest),
            "latest" => Some(Start::Latest),
            _ => value.strip_prefix("by_duration:").and_then(duration_ms).map(Start::AgeMs),
        };
        start.ok_or_else(|| {
            Error::InvalidConfig(format!(
                "got {value:?}, expected earliest, latest or a duration such as by_duration:PT1H"
            ))
        })
    }
}

impl Queues {
    /// Where a group begins, if that was set.
    pub async fn start(&self, group: &str) -> Result<Option<String>> {
        let row = self.topics.database().get(&GROUPS, key(group)?).await?;
        row.map(|row| decode_row("a group's start", row.value, text)).transpose()
    }

    /// Checks that a group could begin there.
    pub fn check_start(value: &str) -> Result<()> {
        Start::parse(value).map(drop)
    }

    /// Sets where a group begins. With `None`, that is the oldest message.
    pub async fn set_start(&self, group: &str, value: Option<&str>) -> Result<()> {
        let (db, key) = (self.topics.database(), key(group)?);
        let Some(value) = value else { return Ok(db.delete(&GROUPS, key).await?) };
        Queues::check_start(value)?;
        db.set(&GROUPS, key, encode_row(|row| row.blob(value.as_bytes()))).await?;
        Ok(())
    }
}

impl Queue {
    /// The same queue, which begins at the end unless its group has a start.
    #[must_use]
    pub fn latest_by_default(self) -> Queue {
        Queue { default_start: Start::Latest, ..self }
    }

    /// Stores the first cursors as the group's start says, unless another consumer has done so.
    pub(super) async fn begin(&self) -> Result<()> {
        let start = self.queues.start(&self.group).await?;
        let start = start.map_or(Ok(self.default_start), |value| Start::parse(&value))?;
        let offsets = stream::iter(0..self.topic.partitions).map(|it| self.first_offset(it, start));
        let offsets: &Vec<u64> = &offsets.buffered(FAN_OUT).try_collect().await?;
        let store = |txn: Transaction| async move {
            let keys = Vec::from_iter((0..self.topic.partitions).map(|it| self.keys.cursor(it)));
            if txn.get_many(&BUCKET, keys.clone()).await?.iter().all(Option::is_none) {
                // The first partition's cursor shows that the group has begun, even if it is 0.
                let cursors = keys.into_iter().zip(offsets).enumerate();
                for (_, (key, offset)) in cursors.filter(|(at, (_, it))| *at == 0 || **it > 0) {
                    txn.set(&BUCKET, key, encode_row(|row| row.u64(*offset)));
                }
            }
            Result::Ok(())
        };
        self.db().transact(store).await
    }

    /// Keeps the group's start from applying again after a reset.
    pub(super) async fn begin_with_oldest(&self) -> Result<()> {
        if self.queues.start(&self.group).await?.is_some() {
            self.db().set(&BUCKET, self.keys.cursor(0), encode_row(|row| row.u64(0))).await?;
        }
        Ok(())
    }

    async fn first_offset(&self, index: u32, start: Start) -> Result<u64> {
        let topics = &self.queues.topics;
        let partition = topics.partition(&self.topic, index)?;
        // The records of an open transaction are still to come.
        let end = async || partition.bounds().await.map(|bounds| bounds.stable);
        match start {
            Start::Earliest => Ok(0),
            Start::Latest => end().await,
            Start::AgeMs(age_ms) => {
                let (end, time_ms) = (end().await?, topics.now_ms().await?.saturating_sub(age_ms));
                let first = partition.at_time(time_ms as i64).await?;
                Ok(first.map_or(end, |record| record.offset.min(end)))
            }
        }
    }
}

fn key(group: &str) -> Result<String> {
    check_group(group).map(|()| format!("start/{group}"))
}

/// Reads ISO 8601's `PnDTnHnMn.nS`.
fn duration_ms(text: &str) -> Option<u64> {
    let text = text.to_ascii_uppercase();
    let text = text.strip_prefix('P').filter(|rest| !rest.is_empty() && !rest.ends_with('T'))?;
    let (days, time) = text.split_once('T').unwrap_or((text, ""));
    let mut total = 0.0;
    for (mut rest, units) in
        [(days, &[('D', 86_400.0)][..]), (time, &[('H', 3_600.0), ('M', 60.0), ('S', 1.0)])]
    {
        for (unit, seconds) in units {
            let Some((number, after)) = rest.split_once(*unit) else { continue };
            let is_digit = |it: char| it.is_ascii_digit() || it == '.' && *unit == 'S';
            total += number.parse::<f64>().ok().filter(|_| number.chars().all(is_digit))? * seconds;
            rest = after;
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Some((total * 1_000.0) as u64)
}

#[cfg(test)]
mod tests {
    use super::duration_ms;

    #[test]
    fn durations_are_those_of_iso_8601() {
        for (text, expected) in [("P1DT2H3M4.5S", 93_784_500), ("pt0s", 0), ("P2D", 172_800_000)] {
            assert_eq!(duration_ms(text), Some(expected), "{text}");
        }
        for text in ["", "P", "PT", "P1DT", "P1H", "PT-1S", "PT1S1M", "PT1.5H", "1h", "PT1e3S"] {
            assert_eq!(duration_ms(text), None, "{text}");
        }
    }
}
