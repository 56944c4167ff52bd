//! What records' timestamps mean for a topic: which it takes, and how long it keeps them.
//!
//! A log deletes a batch `retention.ms` after it was appended, and Kafka that long after its
//! largest timestamp. For a record from the future, the log would be too early. So a topic
//! remembers how far ahead its records have been, and its logs keep everything that much longer.

use crate::records::{BatchError, Record};
use crate::{Config, Result, Topic, Topics};
use std::ops::RangeInclusive;

const BEFORE: &str = "message.timestamp.before.max.ms";
const AFTER: &str = "message.timestamp.after.max.ms";
/// The setting that the other two have replaced in Kafka. It applies where they are not set.
const DIFFERENCE: &str = "message.timestamp.difference.max.ms";
/// The timestamp of a record that has none.
const NONE: i64 = -1;
/// A record that is ahead by less only shows that clocks differ.
const SKEW_MS: i64 = 1_000;
/// By default, Kafka refuses a record that is further ahead.
const AHEAD_MS_DEFAULT: i64 = 3_600_000;
/// Our default only refuses what is no time in milliseconds, such as one in microseconds.
pub const CENTURY_MS: &str = "3153600000000";

/// The timestamps that a topic takes at one time.
pub struct Allowed(RangeInclusive<i64>);

impl Allowed {
    pub fn new(topic: &Topic, now_ms: i64) -> Allowed {
        let limit = |key| {
            topic.setting(key).parse::<i64>().ok().filter(|_| !topic.config.uses_append_time())
        };
        let earliest_ms = limit(BEFORE)
            .filter(|ms| *ms < i64::MAX)
            .map_or(i64::MIN, |ms| now_ms.saturating_sub(ms));
        Allowed(earliest_ms..=limit(AFTER).map_or(i64::MAX, |ms| now_ms.saturating_add(ms)))
    }

    pub fn check(&self, record: &Record) -> std::result::Result<(), BatchError> {
        let Record { offset, timestamp_ms, .. } = *record;
        if timestamp_ms == NONE || self.0.contains(&timestamp_ms) {
            return Ok(());
        }
        let (side, bound, key) = match timestamp_ms < *self.0.start() {
            true => ("least", self.0.start(), BEFORE),
            false => ("most", self.0.end(), AFTER),
        };
        Err(BatchError::Timestamp(
            offset,
            format!(
                "record {offset} has the timestamp {timestamp_ms}, expected at {side} {bound}; correct the \
             producer's time, or raise {key}"
            ),
        ))
    }
}

/// Makes sure that a record with this timestamp is kept until `retention.ms` after it.
pub async fn retain(topics: &Topics, topic: &Topic, timestamp_ms: i64, now_ms: i64) -> Result<()> {
    let ahead_ms = timestamp_ms.saturating_sub(now_ms);
    if ahead_ms < SKEW_MS || topic.config.uses_append_time() {
        return Ok(());
    }
    let most_ms = limit(&topic.config, AFTER).unwrap_or(AHEAD_MS_DEFAULT) as u64;
    let needed_ms = most_ms.min(ahead_ms as u64);
    if needed_ms <= topic.ahead_ms {
        return Ok(());
    }
    let (catalog, _alone) = (topics.catalog(), topics.0.provisioning.lock().await);
    if needed_ms > catalog.cached(&topic.name).await?.ahead_ms {
        // Rounding up keeps the changes of the topic few.
        let rounded_ms = needed_ms.next_power_of_two().min(most_ms);
        let extend = |topic: &mut Topic| {
            topic.ahead_ms = topic.ahead_ms.max(rounded_ms);
            Ok(())
        };
        catalog.update(&topic.name, &extend).await?;
    }
    Ok(())
}

/// The value of a topic's limit on timestamps that is not set, unless it has none.
pub fn default_limit<'a>(topic: &'a Topic, key: &str) -> Option<&'a str> {
    let difference = topic.config.explicit(DIFFERENCE);
    match key {
        BEFORE => difference,
        AFTER => difference.or(topic.limits_ahead.then_some(CENTURY_MS)),
        _ => None,
    }
}

fn limit(config: &Config, key: &str) -> Option<i64> {
    config.explicit(key).or_else(|| config.explicit(DIFFERENCE))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use crate::tests::{offsets, partition, record};
    use crate::{Error, Topic, records::BatchError};
    use std::sync::Arc;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn only_a_new_topic_refuses_microseconds_and_it_takes_next_year() {
        let (topics, new) = partition(&[]).await;
        let microseconds = [record("a", "1", 1_800_000_000_000_000)];
        let refused = new.produce(&microseconds).await;
        assert!(matches!(refused, Err(Error::Batch(BatchError::Timestamp(..)))), "{refused:?}");
        let next_year_ms = topics.now_ms().await.unwrap() as i64 + 365 * 86_400_000;
        new.produce(&[record("a", "1", next_year_ms)]).await.unwrap();
        let old = Arc::new(Topic { limits_ahead: false, ..Topic::clone(new.topic()) });
        topics.partition(&old, 0).unwrap().produce(&microseconds).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_record_from_the_future_is_kept_until_the_retention_after_its_timestamp() {
        let (topics, partition) = partition(&[("retention.ms", "3000")]).await;
        let ahead_ms = topics.now_ms().await.unwrap() as i64 + 1_800_000;
        partition.produce(&[record("a", "1", ahead_ms)]).await.unwrap();
        for (seconds, kept) in [(1_802, vec![0, 1]), (4_000, vec![2])] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            partition.produce(&[record("a", "2", 0)]).await.unwrap();
            assert_eq!(offsets(&partition, 0, 10).await.0, kept);
        }
    }
}
