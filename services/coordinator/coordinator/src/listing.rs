//! Pages through transactions, using the narrowest index that covers the filter.

use crate::error::{Error, Result};
use crate::store::{self, Entry, Index};
use crate::transaction::{Mode, Status, Transaction};
use futures_util::future::try_join_all;
use handle::db::Database;

/// The most transactions on one page.
pub const LIMIT_MAX: usize = 1000;
/// The most rows that one request reads. A page can be short, or empty, and still have a successor.
const READS_MAX: usize = 2000;
/// How many rows are read at a time.
const BATCH: usize = 25;

/// Which transactions to list.
#[derive(Clone, Copy, Debug, Default)]
pub struct Filter {
    pub status: Option<Status>,
    pub mode: Option<Mode>,
    pub unfinished: bool,
    pub stuck: bool,
}

/// Some transactions, and where the next page begins.
#[derive(Debug)]
pub struct Page<T> {
    pub items: Vec<T>,
    /// Empty on the last page.
    pub next_position: String,
}

impl Filter {
    /// Reads the value of a `status` parameter. Besides DTM's statuses it takes two groups.
    pub fn with_status(self, name: &str) -> Result<Filter> {
        match (name, Status::named(name)) {
            ("", _) => Ok(self),
            ("unfinished", _) => Ok(Filter { unfinished: true, ..self }),
            ("stuck", _) => Ok(Filter { stuck: true, ..self }),
            (_, Some(status)) => Ok(Filter { status: Some(status), ..self }),
            (_, None) => {
                let expected =
                    "prepared, submitted, aborting, succeed, failed, unfinished or stuck";
                Err(Error::invalid("status", format!("got {name:?}, expected {expected}")))
            }
        }
    }

    fn index(self) -> Index {
        if self.stuck {
            Index::Stuck
        } else if self.unfinished || self.status.is_some_and(|status| !status.is_final()) {
            Index::Timers
        } else {
            Index::Created
        }
    }

    fn matches(self, txn: &Transaction) -> bool {
        self.status.is_none_or(|status| status == txn.status)
            && self.mode.is_none_or(|mode| mode == txn.mode)
            && !(self.unfinished && txn.status.is_final())
            && (txn.stuck || !self.stuck)
    }
}

/// Lists transactions newest first, or unfinished ones by the time of their next attempt. `view`
/// reduces each to what the caller needs, or skips it, so that large rows are not kept.
pub async fn list<T>(
    db: &Database,
    filter: Filter,
    position: &str,
    limit: usize,
    view: impl Fn(&Transaction) -> Option<T>,
) -> Result<Page<T>> {
    let mut after = decode_position(position)?;
    let mut items = Vec::new();
    let chunk = limit.max(100);
    for _ in 0..READS_MAX / chunk {
        let entries = filter.index().merge(db, &after, chunk).await?;
        for batch in entries.chunks(BATCH) {
            let reads = batch.iter().map(|entry| async { store::get(db, &entry.gid()).await });
            for (entry, txn) in batch.iter().zip(try_join_all(reads).await?) {
                if items.len() == limit {
                    return Ok(Page { items, next_position: encode_position(&after) });
                }
                items.extend(txn.filter(|txn| filter.matches(txn)).as_ref().and_then(&view));
                after = entry.clone();
            }
        }
        if entries.len() < chunk {
            return Ok(Page { items, next_position: String::new() });
        }
    }
    Ok(Page { items, next_position: encode_position(&after) })
}

/// The position in a list of unfinished transactions at which those due at this time begin.
pub fn due_at(time_ms: u64) -> String {
    encode_position(&Entry::at(time_ms))
}

fn encode_position(entry: &Entry) -> String {
    kit::hex(&entry.0)
}

fn decode_position(position: &str) -> Result<Entry> {
    let bytes = hex_simd::decode_to_vec(position).ok().filter(|bytes| bytes.len() <= 256);
    let problem = "is not the next_position of an earlier page";
    bytes.map(|bytes| Entry(bytes.into())).ok_or_else(|| Error::invalid("position", problem))
}
