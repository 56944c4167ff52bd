//! Keeps a deletion whose client has given up from removing a topic that was restored since.
//!
//! A restore notes its time in the row `restored` before it looks at the topics. A deletion reads
//! that row in its transaction, and fails if it is older. So it commits before the restore begins, or
//! never.
//!
//! No protocol says when a request was sent. It may have waited in a socket while its node was frozen
//! or cut off, so a request that arrives shortly after such an outage counts as sent at its beginning.

use super::{Catalog, TOPICS, decode_row, encode_row};
use crate::Result;
use base::codec::Reader;
use handle::db::{self, Transaction};
use handle::locked;
use std::time::Duration;

pub(crate) const RESTORED: &str = "restored";
/// How often a node notes that it runs.
const PULSE: Duration = Duration::from_secs(1);
/// For how long after an outage a node may still read what was sent to it meanwhile.
const BACKLOG_LASTS: Duration = Duration::from_secs(10);
/// How much two nodes' readings of the cluster's time may differ.
const TOLERANCE_MS: u64 = 1_000;

/// What a node knows of its own outages, by its own clock.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// When it was last running and connected.
    pulse_at: Option<Duration>,
    /// The beginning and the end of the last one.
    last: Option<(Duration, Duration)>,
}

impl Outages {
    /// When the outage began whose requests may be arriving now, if there is one.
    fn beginning(&self, now: Duration) -> Option<Duration> {
        let ongoing = self.pulse_at.filter(|at| now > *at + 2 * PULSE);
        let recent = self.last.filter(|(_, end)| ongoing.unwrap_or(now) < *end + BACKLOG_LASTS);
        recent.map(|(beginning, _)| beginning).or(ongoing)
    }

    fn pulse(&mut self, now: Duration) {
        if self.pulse_at.is_some_and(|at| now > at + 2 * PULSE) {
            self.last = self.beginning(now).map(|beginning| (beginning, now));
        }
        self.pulse_at = Some(now);
    }
}

impl Catalog {
    /// Begins to notice this node's outages. A catalog that deletes topics for clients needs that.
    pub fn watch_outages(&self) {
        let Catalog { db, cache } = self.clone();
        self.db.spawn(async move {
            loop {
                if !db.is_cut_off() {
                    locked(&cache).outages.pulse(db.now());
                }
                db.sleep(PULSE).await;
            }
        });
    }

    /// The cluster's time at which a request that arrives now may have been sent.
    pub(super) async fn sent_ms(&self) -> Result<u64> {
        let now = self.db.now();
        let sent_at = locked(&self.cache).outages.beginning(now).unwrap_or(now);
        let time = self.db.time().await?;
        Ok(time.saturating_sub(self.db.now().saturating_sub(sent_at)).as_millis() as u64)
    }
}

/// Notes that a restore brings topics at this time.
pub(crate) fn note_restore(txn: &Transaction, time_ms: u64) {
    txn.set(&TOPICS, RESTORED, encode_row(|row| row.u64(time_ms)));
}

/// Fails if a restore has begun since a deletion was sent.
pub(super) async fn check(txn: &Transaction, sent_ms: u64) -> Result<()> {
    let Some(row) = txn.get(&TOPICS, RESTORED).await? else { return Ok(()) };
    if decode_row("the time of a restore", row, Reader::u64)? <= sent_ms + TOLERANCE_MS {
        return Ok(());
    }
    let why = "the deletion may have been sent before the last restore of topics; repeat it in a \
               few seconds if it is still wanted";
    Err(db::Error::NotDone(why.into()).into())
}
