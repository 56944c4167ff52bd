//! Reads keys at a snapshot: from the tail, else from the caches, and else from the shards.

use crate::client::node::{Client, Pin};
use crate::client::tail::Value;
use crate::client::versions;
use crate::{Result, locked};
use bytes::Bytes;

/// How a read uses the node's caches.
#[derive(Clone, Copy)]
pub struct Caching {
    /// See [`Tail::get`](crate::client::tail::Tail::get).
    pub ranges_until: Option<u64>,
    /// Whether the values that the shards return are cached.
    pub keeps: bool,
}

/// Fills in the values that are missing. Returns a timestamp that none of them is newer than.
pub async fn read(
    client: &Client,
    keys: &[Bytes],
    values: &mut [Option<Option<Bytes>>],
    pin: &Pin,
    caching: Caching,
) -> Result<u64> {
    let (timestamp, mut newest, mut missing) = (pin.snapshot.timestamp, 0, Vec::new());
    let mut take = |value: Value| {
        newest = value.timestamp.max(newest);
        value.bytes
    };
    {
        let tail = locked(&client.tail);
        for (key, value) in keys.iter().zip(&mut *values).filter(|(_, value)| value.is_none()) {
            *value = tail.get(key, timestamp, caching.ranges_until).map(&mut take);
            missing.extend(value.is_none().then(|| key.clone()));
        }
    }
    if !missing.is_empty() {
        let found = Box::pin(async {
            let stored = versions::newest(&client.db, &missing).await?;
            versions::resolve(client, &missing, stored, pin).await
        });
        let found = found.await?;
        if caching.keeps {
            let mut tail = locked(&client.tail);
            missing.iter().zip(&found).for_each(|(key, it)| tail.keep(key, it, timestamp));
        }
        for (value, found) in values.iter_mut().filter(|value| value.is_none()).zip(found) {
            *value = Some(take(found));
        }
    }
    pin.check().await?;
    Ok(newest)
}
