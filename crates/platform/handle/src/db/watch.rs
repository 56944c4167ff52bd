//! Changes of keys, as they happen.

use super::{Bucket, Changes, Database, Error, Position, Version};
use crate::world::Pending;
use base::KeyRange;
use bytes::Bytes;
use std::time::Duration;

/// How long one request waits for a change.
const WAIT: Duration = Duration::from_secs(20);

/// Follows the keys with a prefix. It continues across failovers.
#[derive(Debug)]
pub struct Watch {
    db: Database,
    bucket: Bucket,
    prefix: Bytes,
    position: Position,
}

/// A key that changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// The version of the change.
    pub version: Version,
    /// The new value, or `None` if the key was deleted.
    pub value: Option<Bytes>,
}

impl Watch {
    pub(super) fn begin<'a>(
        db: &'a Database,
        bucket: &'a Bucket,
        prefix: Bytes,
    ) -> Pending<'a, Result<Watch, Error>> {
        Box::pin(async move {
            let keys = KeyRange::of_prefix(&prefix);
            let ask = |time_left| db.backend.position(bucket.clone(), keys.clone(), time_left);
            let position = db.read(ask).await?;
            Ok(Watch { db: db.clone(), bucket: bucket.clone(), prefix, position })
        })
    }

    /// Waits until something has changed or was [missed](Changes::missed). Nothing is lost if this
    /// fails or is dropped: the next call continues at the same place.
    pub async fn next(&mut self) -> Result<Changes, Error> {
        loop {
            let ask = |time_left| {
                let (bucket, prefix) = (self.bucket.clone(), self.prefix.clone());
                self.db.backend.changes(
                    bucket,
                    prefix,
                    self.position.clone(),
                    WAIT,
                    WAIT + time_left,
                )
            };
            let seen = self.db.read(ask).await?;
            self.position.clone_from(&seen.position);
            if seen.missed || !seen.changes.is_empty() {
                return Ok(seen);
            }
        }
    }
}
