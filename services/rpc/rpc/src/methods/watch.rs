//! Watches, as a series of long polls.
//!
//! The next poll starts only when the client has taken the last response, so a slow client costs
//! no memory here. If it falls behind the node's history, it is told that it missed changes.

use crate::call::Call;
use crate::error::{Error, Result};
use crate::proto::{Event, WatchRequest, WatchResponse};
use futures_util::{Stream, stream};
use resp_client::{Change, Seen, Watched};
use std::time::Duration;

/// How long one poll waits. After each poll, an idle watch reports its new cursor, so that it can
/// resume on a busy cluster without a gap.
const POLL: Duration = Duration::from_secs(5);

pub fn watch(call: Call, request: WatchRequest) -> impl Stream<Item = Result<WatchResponse>> {
    let WatchRequest { bucket, key, prefix, cursor } = request;
    let keys = if prefix { Watched::prefix(key) } else { Watched::key(key) };
    let watch = Watch::new(bucket, keys, cursor);
    stream::try_unfold((call, watch, true), |(call, mut watch, first)| async move {
        loop {
            let before = watch.cursor.clone();
            let Seen { changes, missed } =
                watch.poll(&call, if first { Duration::ZERO } else { POLL }).await?;
            if first || missed || !changes.is_empty() || watch.cursor != before {
                let events = changes.into_iter().map(event).collect();
                let response = WatchResponse { events, cursor: watch.cursor.clone(), missed };
                return Ok(Some((response, (call, watch, false))));
            }
        }
    })
}

/// A position in the changes of some keys.
pub struct Watch {
    bucket: String,
    keys: Watched,
    /// Empty until the first poll, if the watch starts at the present.
    cursor: String,
}

impl Watch {
    pub fn new(bucket: String, keys: Watched, cursor: String) -> Watch {
        Watch { bucket, keys, cursor }
    }

    /// Returns the next changes as soon as there are some, or none after `wait`.
    pub async fn poll(&mut self, call: &Call, wait: Duration) -> Result<Seen> {
        let after = Some(self.cursor.as_str()).filter(|cursor| !cursor.is_empty());
        let reply = call.run(&self.bucket, self.keys.command(after, wait)).await?;
        let (cursor, seen) = Seen::of(&reply).map_err(|_| Error::unexpected_reply())?;
        self.cursor = cursor;
        Ok(seen)
    }
}

fn event(change: Change) -> Event {
    Event { key: change.key, value: change.value, deleted: change.kind == "none" }
}
