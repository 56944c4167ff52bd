//! Keeps a group's consumers to one filter.
//!
//! A group has one cursor, so it skips for good what any of its consumers filters out. Its filter
//! is therefore stored while it is in use, and a consumer with another one is refused.

use super::Queue;
use super::rows::{BUCKET, FILTER};
use crate::catalog::{decode_row, encode_row};
use crate::{Error, Result};
use handle::Pending;
use handle::db::{Transaction, Write};
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_128;

/// How often a filter's use is noted.
const RENEW_MS: u64 = 10_000;
/// How long it is in use after that. A receive waits for at most 30 seconds.
const LASTS_MS: u64 = RENEW_MS + 35_000;

impl Queue {
    /// Notes that a consumer receives with a filter, unless the group is using another one. The
    /// consumer that was noted last may change it, if it has a name.
    pub fn use_filter<'a>(
        &'a self,
        filter: &'a str,
        consumer: Option<&'a str>,
    ) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            let (key, now_ms) = (&self.keys.prefix(FILTER), self.queues.topics.now_ms().await?);
            let (filter, consumer) =
                (xxh3_128(filter.as_bytes()), consumer.map(|it| xxh3_128(it.as_bytes())));
            let note = |txn: Transaction| async move {
                if let Some(row) = txn.get(&BUCKET, key).await? {
                    let (used, user, used_ms) = decode_row("a group's filter", row, |row| {
                        Ok((row.u128()?, row.option(|row| row.u128())?, row.u64()?))
                    })?;
                    let (age_ms, is_own) =
                        (now_ms.saturating_sub(used_ms), user.is_some() && user == consumer);
                    if used == filter && age_ms < RENEW_MS {
                        return Ok(());
                    } else if used != filter && age_ms < LASTS_MS && !is_own {
                        return Err(Error::FilterInUse(self.group.clone()));
                    }
                }
                let row = encode_row(|row| {
                    row.u128(filter);
                    row.option(consumer, |row, consumer| row.u128(consumer));
                    row.u64(now_ms);
                });
                txn.write(&BUCKET, key, Write::set_with_ttl(row, Duration::from_millis(LASTS_MS)));
                Ok(())
            };
            self.db().transact(note).await
        })
    }
}
