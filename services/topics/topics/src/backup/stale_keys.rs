//! Finds the keys that a merge cannot delete from a compacted partition.
//!
//! The cluster may have a key's value, while the backup is so much newer that compaction has removed
//! both this value and the tombstone that followed it. Such a key has no record in the backup at or
//! behind the offset of its value. It stays, because it may also be one that only the cluster has
//! ever had, and the restore reports it.

use super::{Page, malformed};
use crate::Record;
use crate::records::Batch;
use base::Bytes;
use kit::cli::Session;
use kit::cli::report::{Exit, Failed};
use std::collections::BTreeMap;

/// How many keys a failure names.
const NAMED_MAX: usize = 10;

/// The comparison of one partition.
#[derive(Debug, Default)]
pub struct StaleKeys {
    /// The offset behind the backup's pages so far.
    next: u64,
    /// The cluster's values that those pages neither have nor supersede, as their keys and offsets.
    unmatched: BTreeMap<Bytes, u64>,
}

impl StaleKeys {
    /// Takes the backup's next page. The cluster had records up to `own_end` before it was stored.
    pub fn compare(
        &mut self,
        session: &dyn Session,
        page: &Page,
        own_end: u64,
    ) -> Result<(), Failed> {
        let from = std::mem::replace(&mut self.next, page.next).max(page.start);
        let until = own_end.min(page.next);
        if from >= until && self.unmatched.is_empty() {
            return Ok(());
        }
        let mut saved = 0;
        each_record(page, |record| saved += u64::from((from..until).contains(&record.offset)))?;
        if from + saved < until {
            self.read_own(session, page, from, until)?;
        }
        each_record(page, |record| {
            if let Some(key) = &record.key
                && self.unmatched.get(key).is_some_and(|own| *own <= record.offset)
            {
                self.unmatched.remove(key);
            }
        })
    }

    /// What the restore reports, once it has compared all pages.
    pub fn failure(&self, topic: &str, partition: u32) -> Option<Failed> {
        let count = Some(self.unmatched.len()).filter(|count| *count > 0)?;
        let what = format!(
            "partition {partition} of the compacted topic {topic:?} keeps keys that were deleted \
             before the backup was taken, whose tombstones have expired ({count} in all)"
        );
        let named = self.unmatched.keys().take(NAMED_MAX);
        let failed = named.fold(Failed::new(Exit::Conflict, what), |failed, key| {
            failed.line("key", key.escape_ascii().to_string())
        });
        Some(failed.help("write tombstones for them, or delete the topic and repeat the restore"))
    }

    fn read_own(
        &mut self,
        session: &dyn Session,
        Page { topic, partition, .. }: &Page,
        mut from: u64,
        until: u64,
    ) -> Result<(), Failed> {
        while from < until
            && let Some((own, _)) = Page::read(session, topic, *partition, from, false)?
        {
            each_record(&own, |Record { offset, key, value, .. }| match (key, value) {
                _ if !(from..until).contains(&offset) => {}
                // The key is a slice of its batch, which must not stay in memory.
                (Some(key), Some(_)) => drop(self.unmatched.insert(key.to_vec().into(), offset)),
                (Some(key), None) => drop(self.unmatched.remove(&key)),
                (None, _) => {}
            })?;
            from = own.next;
        }
        Ok(())
    }
}

fn each_record(page: &Page, mut take: impl FnMut(Record)) -> Result<(), Failed> {
    for (offset, bytes) in &page.batches {
        let batch = Batch::parse(bytes.clone()).map_err(malformed)?;
        for record in batch.records(*offset).map_err(malformed)? {
            take(record.map_err(malformed)?);
        }
    }
    Ok(())
}
