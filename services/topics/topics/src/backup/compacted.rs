//! Notices when compaction may have removed a record that a backup needs.
//!
//! A value that the backup has saved needs the tombstone that follows it. That stays for
//! `delete.retention.ms` from when the value was still there, and as long as the backup asks for the
//! next page within some minutes.
//!
//! A half message or a transaction that was committed after the snapshot is left out, and a restored
//! cluster may roll it back. The key then needs its older value, which it may have superseded.

use kit::cli::report::{Exit, Failed};
use serde_json::Value;

/// What the pages of one partition have said so far.
pub struct Compacted<'a> {
    topic: &'a str,
    partition: u32,
    /// When the first page was read.
    began_ms: Option<u64>,
    /// Until when the last page has kept the tombstones.
    kept_until_ms: u64,
    has_empty_offsets: bool,
}

impl<'a> Compacted<'a> {
    pub fn new(topic: &'a str, partition: u32) -> Compacted<'a> {
        Compacted { topic, partition, began_ms: None, kept_until_ms: 0, has_empty_offsets: false }
    }

    /// Takes the answer with the next page. `left_out` is the first offset in it that may have a
    /// record which the snapshot has not committed.
    pub fn check(&mut self, answer: &Value, left_out: Option<u64>) -> Result<(), Failed> {
        let number = |name: &str| answer["compaction"][name].as_u64();
        let Some(ended_ms) = number("ended_ms") else { return Ok(()) };
        let retention_ms = number("delete_retention_ms").unwrap_or(0);
        if let Some(began_ms) = self.began_ms
            && ended_ms > self.kept_until_ms.max(began_ms.saturating_add(retention_ms))
        {
            let failed = self.failure("the backup was held up, so a deleted key might come back");
            return Err(failed.help("start it again, or raise the topic's delete.retention.ms"));
        }
        self.began_ms = self.began_ms.or(number("began_ms"));
        self.kept_until_ms = number("kept_until_ms").unwrap_or(0);
        self.has_empty_offsets |= answer["superseded_before"].is_u64();
        if self.has_empty_offsets && left_out.is_some_and(|at| Some(at) < number("spared_from")) {
            let failed = self.failure(
                "a half message or a transaction that was committed during the backup may have \
                 replaced its key's value",
            );
            return Err(failed.help("start the backup again, or raise the topic's segment.ms"));
        }
        Ok(())
    }

    fn failure(&self, why: &str) -> Failed {
        let Compacted { topic, partition, .. } = self;
        let what = format!("partition {partition} of the compacted topic {topic:?} was not saved");
        Failed::new(Exit::Unavailable, format!("{what}: {why}"))
    }
}
