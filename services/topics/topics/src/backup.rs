//! Backups of the records of topics, which are not in any bucket.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `cut` | which records belong to a snapshot |
//! | `export` | saving them, and continuing where an archive's last point has ended |
//! | `compacted` | compaction that overtakes a backup |
//! | `deleted_messages` | queued messages of SQL whose batches were deleted before the copy |
//! | `stale_keys` | deleted keys that a merge cannot remove |
//! | `standby` | following an archive |
//! | `extract` | restoring one topic under a new name |

mod compacted;
mod cut;
mod deleted_messages;
mod export;
mod extract;
mod stale_keys;
mod standby;
#[cfg(test)]
mod tests;

pub use extract::EXTRACT;

use crate::commits::Deleted;
use crate::{Round, groups, held, queue};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, base64};
use kit::backup::{Backup, Restorer, Rows};
use kit::cli::report::{Exit, Failed};
use kit::cli::{Session, escape};
use serde_json::{Value, json};
use stale_keys::StaleKeys;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// For how long a request is repeated while nodes are unavailable.
const RETRY_MAX: Duration = Duration::from_secs(60);
/// A node refuses a read if records are deleted at that moment. The next one begins behind them.
const READ_RETRIES: usize = 100;
/// In a block, this stands in place of an offset before the deleted messages. No batch can have it.
const DELETED_TAG: u64 = u64::MAX;
/// The same before a round.
const ROUND_TAG: u64 = u64::MAX - 1;

pub const BACKUP: Backup = Backup {
    flag: "without-records",
    flag_help: "Leave the records of topics out, and the groups that read them",
    block_kind: 21,
    buckets: &[
        // A delayed message that is due would otherwise be released into the offsets that the
        // records need.
        (held::BUCKET, Rows::AfterBlocks),
        (groups::GROUPS, Rows::Positions),
        (queue::BUCKET, Rows::Positions),
    ],
    begin: export::begin,
    check_block: |block| {
        Ok(Page::decode(block)?.batches.iter().map(|(_, bytes)| bytes.len() as u64).sum())
    },
    amend_block: export::amend,
    describe_series: export::describe,
    size_label: None,
    restorer: || Box::<Import>::default(),
    follower: &standby::Logs,
};

/// A block: some consecutive batches of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Page {
    topic: String,
    /// The topic's id, in hexadecimal.
    id: String,
    partition: u32,
    /// The partition's first offset.
    start: u64,
    /// The offset behind these batches.
    next: u64,
    /// Each with its offset.
    batches: Vec<(u64, Bytes)>,
    /// A page that has these follows all others of its partition, and has no batches.
    deleted: Option<Deleted>,
    /// So does a page that names a round among the earlier batches.
    round: Option<Round>,
}

#[derive(Default)]
struct Import {
    /// By topic and partition.
    stale: BTreeMap<(String, u32), StaleKeys>,
}

impl Restorer for Import {
    /// Stores batches at their offsets. Those of a topic that is younger than the snapshot are
    /// skipped.
    fn store(&mut self, session: &dyn Session, block: Bytes) -> Result<(), Failed> {
        let page = Page::decode(block).map_err(malformed)?;
        let Page { topic, partition, deleted, round, .. } = &page;
        if let Some(round) = round {
            return restore_round(session, &page, round);
        }
        if let Some(deleted) = deleted {
            return deleted_messages::restore(session, &page, deleted);
        }
        let answer = send(session, "POST", &path(topic, *partition), Some(&page.to_json()))?;
        let answer = answer.unwrap_or_default();
        let stale = self.stale.entry((topic.clone(), *partition)).or_default();
        stale.compare(session, &page, answer["own_end"].as_u64().unwrap_or(0))?;
        if let Some(offset) = answer["gap_until"].as_u64() {
            return Err(gap(topic, *partition, offset));
        }
        answer["conflict"].as_u64().map_or(Ok(()), |at| Err(conflict(topic, *partition, at)))
    }

    fn conflicts(&self) -> Vec<Failed> {
        let partitions = self.stale.iter();
        partitions.filter_map(|((topic, index), stale)| stale.failure(topic, *index)).collect()
    }
}

/// Passes it to the cluster, unless the page's topic is not there.
fn restore_round(session: &dyn Session, page: &Page, round: &Round) -> Result<(), Failed> {
    let target = format!("/v1/topics/{}/partitions/{}/rounds", escape(&page.topic), page.partition);
    send(session, "POST", &target, Some(&json!({"id": page.id, "round": round}))).map(drop)
}

fn malformed(why: impl std::fmt::Display) -> Failed {
    Failed::new(Exit::No, format!("a block of records is malformed: {why}"))
}

fn deleted(name: &str) -> Failed {
    let what = format!("the topic {name:?} was deleted before its records were saved");
    Failed::new(Exit::Unavailable, what).help("start the backup again")
}

fn conflict(topic: &str, partition: u32, offset: u64) -> Failed {
    let what = format!(
        "some records of the topic {topic:?} were not restored, because the cluster has others at \
         their offsets"
    );
    let help = "restore into a new cluster and copy them from there; check the offsets of this \
                topic's groups, which are now the backup's";
    let place = format!("partition {partition}, offset {offset}");
    Failed::new(Exit::Conflict, what).line("first", place).help(help)
}

fn gap(topic: &str, partition: u32, until: u64) -> Failed {
    let what = format!(
        "partition {partition} of the compacted topic {topic:?} has a gap before offset {until}, \
         so keys that were deleted there may have come back"
    );
    let help = "unless you need the records before that offset, delete them with DeleteRecords";
    Failed::new(Exit::Conflict, what).help(help)
}

impl Page {
    /// Removes the batches from an offset on, and returns them as the next page.
    fn split_off(&mut self, offset: u64) -> Page {
        let batches = self.batches.split_off(self.batches.partition_point(|it| it.0 < offset));
        let (topic, id) = (self.topic.clone(), self.id.clone());
        let rest = Page { topic, id, batches, ..*self };
        self.next = self.next.min(offset);
        self.start = self.start.min(self.next);
        rest
    }

    /// The body of a request that stores its batches.
    fn to_json(&self) -> Value {
        let Page { id, start, next, batches, .. } = self;
        let batches = batches.iter().map(|(offset, bytes)| json!([offset, base64::encode(bytes)]));
        json!({"id": id, "start": start, "next": next, "batches": Value::from_iter(batches)})
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.blob(self.topic.as_bytes());
        out.blob(self.id.as_bytes());
        out.u32(self.partition);
        out.u64(self.start);
        out.u64(self.next);
        for (offset, bytes) in &self.batches {
            out.u64(*offset);
            out.blob(bytes);
        }
        if let Some(deleted) = self.deleted {
            out.u64(DELETED_TAG);
            out.blob(&deleted.encode());
        }
        if let Some(round) = self.round {
            out.u64(ROUND_TAG);
            out.blob(&round.encode());
        }
        out.finish()
    }

    fn decode(block: Bytes) -> Result<Page, DecodeError> {
        let mut from = Reader::new(block);
        let mut text = || from.blob().map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        let (topic, id) = (text()?, text()?);
        let (partition, start, next) = (from.u32()?, from.u64()?, from.u64()?);
        let mut batches = Vec::new();
        while from.left() > 0 {
            batches.push((from.u64()?, from.blob()?));
        }
        let round = batches.pop_if(|(offset, _)| *offset == ROUND_TAG);
        let round = round.map(|(_, bytes)| Round::decode(&bytes)).transpose()?;
        let deleted = batches.pop_if(|(offset, _)| *offset == DELETED_TAG);
        let deleted = deleted.map(|(_, row)| Deleted::decode(row)).transpose();
        let deleted = deleted.map_err(|_| DecodeError::Invalid("count of deleted messages"))?;
        Ok(Page { topic, id, partition, start, next, batches, deleted, round })
    }

    /// The cluster's page at an offset with the whole answer, unless the partition does not exist.
    fn read(
        session: &dyn Session,
        topic: &str,
        partition: u32,
        offset: u64,
        uncommitted: bool,
    ) -> Result<Option<(Page, Value)>, Failed> {
        let target =
            format!("{}?offset={offset}&uncommitted={uncommitted}", path(topic, partition));
        let mut answers = std::iter::repeat_with(|| send(session, "GET", &target, None));
        let is_taken = |it: &Result<_, Failed>| !matches!(it, Err(why) if why.exit == Exit::Usage);
        let answer = answers.by_ref().take(READ_RETRIES).find(is_taken).or_else(|| answers.next());
        let Some(answer) = answer.transpose()?.flatten() else { return Ok(None) };
        let malformed = || Failed::new(Exit::No, "a node sent malformed batches");
        Ok(Some((Page::of(topic, partition, &answer).ok_or_else(malformed)?, answer)))
    }

    fn of(topic: &str, partition: u32, answer: &Value) -> Option<Page> {
        let batch =
            |pair: &Value| Some((pair[0].as_u64()?, base64::decode(pair[1].as_str()?)?.into()));
        Some(Page {
            topic: topic.into(),
            id: answer["id"].as_str()?.into(),
            partition,
            start: answer["start"].as_u64()?,
            next: answer["next"].as_u64()?,
            batches: answer["batches"].as_array()?.iter().map(batch).collect::<Option<_>>()?,
            deleted: None,
            round: None,
        })
    }
}

fn list(session: &dyn Session) -> Result<Vec<Value>, Failed> {
    let listed = send(session, "GET", "/v1/topics", None)?.unwrap_or_default();
    Ok(listed["topics"].as_array().cloned().unwrap_or_default())
}

fn path(topic: &str, partition: u32) -> String {
    format!("/v1/topics/{}/partitions/{partition}/batches", escape(topic))
}

fn sql_messages_path(topic: &str, partition: u32) -> String {
    format!("/v1/topics/{}/partitions/{partition}/sql-messages", escape(topic))
}

/// The answer, or `None` if the topic or the partition does not exist.
fn send(
    session: &dyn Session,
    method: &str,
    target: &str,
    body: Option<&Value>,
) -> Result<Option<Value>, Failed> {
    let began = Instant::now();
    loop {
        let failed = match session.json(method, target, body, RETRY_MAX) {
            Ok(answer) if answer.status == 404 => return Ok(None),
            answer => match answer.and_then(|answer| answer.json()) {
                Ok(json) => return Ok(Some(json)),
                Err(failed) => failed,
            },
        };
        if !matches!(failed.exit, Exit::Unavailable | Exit::Unknown) || began.elapsed() > RETRY_MAX
        {
            let what = format!("the records of topics cannot be copied: {}", failed.what);
            return Err(Failed { what, ..failed }.help("--without-records leaves them out"));
        }
        std::thread::sleep(Duration::from_secs(1));
    }
}
