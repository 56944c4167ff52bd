//! Which records belong to a backup's snapshot.
//!
//! The snapshot says where each log ends. The other bounds are read just before and just after it,
//! and so is the end of a log that is too new for the snapshot to know.
//!
//! ```text
//!          decided before the snapshot       the tail
//! ──────────────────────────────────────┼────────────────┼──────────────▶ offsets
//!                         stable offset before it        the end
//! ```
//!
//! Nothing behind the end is saved, and no offset in the snapshot lies there. A transaction in the
//! tail is saved if the snapshot has committed it, which its marker's number tells. A batch that a
//! service would append again after a restore is saved as a [round](crate::rounds) if it is known to
//! lie before the snapshot's end, and is otherwise left out. So are those of the tail with a message
//! of a SQL transaction that the snapshot lacks.

use super::{Page, deleted, path, send};
use crate::catalog::TOPICS;
use crate::commits::{self, Cursor, STAMPS};
use crate::{Round, Topic, held};
use handle::db::log::{Bounds, LogId};
use kit::backup::{Producer, Snapshot};
use kit::cli::Session;
use kit::cli::report::{Exit, Failed};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long the marker of a committed transaction may take.
const MARKER_WAIT: Duration = Duration::from_secs(30);
/// Sequence numbers wrap around at twice this.
const HALF_OF_SEQUENCES: u32 = 1 << 30;
/// A transactional id gets a new producer after this epoch, once the old one has no open transaction.
const LAST_EPOCH: i64 = i16::MAX as i64 - 1;

/// The bounds of all partitions.
#[derive(Default)]
pub struct AllBounds {
    by_log: BTreeMap<LogId, Bounds>,
}

/// The topics of a snapshot.
#[derive(Default)]
pub struct Cut {
    pub topics: Vec<Topic>,
    pub partitions: BTreeMap<LogId, PartitionCut>,
    /// The cursors of SQL's queues behind which the snapshot still has messages.
    pub queued: BTreeMap<LogId, Cursor>,
    held: held::Snapshot,
    producers: BTreeMap<u64, Producer>,
}

/// One partition of a snapshot.
pub struct PartitionCut {
    /// As they were right after the snapshot, but with the snapshot's end.
    pub bounds: Bounds,
    /// Whether the snapshot has told that end.
    is_exact: bool,
    /// Where the tail begins.
    pub tail: u64,
    /// The offsets of the tail's transactional batches that are committed in the snapshot.
    committed: BTreeSet<u64>,
}

/// The batches of a page that are not saved, by their offsets.
#[derive(Default)]
pub struct LeftOut {
    pub offsets: BTreeSet<u64>,
    /// The first one that a restored cluster may never append.
    pub first_undecided: Option<u64>,
    /// The batches that are saved although their senders may send them again.
    pub rounds: BTreeMap<u64, Round>,
}

/// Who has appended a batch.
struct Origin {
    offset: u64,
    producer: u64,
    epoch: i64,
    sequence: u32,
    is_transactional: bool,
}

impl AllBounds {
    pub fn read(session: &dyn Session) -> Result<AllBounds, Failed> {
        let mut all = AllBounds::default();
        let answer = send(session, "GET", "/v1/partition-bounds", None)?.unwrap_or_default();
        items(&answer["partitions"]).for_each(|facts| all.add(facts));
        Ok(all)
    }

    fn add(&mut self, facts: &Value) {
        let set = facts["id"].as_str().and_then(|id| u128::from_str_radix(id, 16).ok());
        let [partition, start, stable, end, bytes] =
            ["partition", "start", "stable", "end", "bytes"]
                .map(|name| facts[name].as_u64().unwrap_or(0));
        let log = set.map(|set| LogId { set, partition: partition as u32 });
        self.by_log.extend(log.map(|log| (log, Bounds { start, stable, end, bytes })));
    }
}

/// Whether a partition exists and has never had a record. After a restore, such a one has no log
/// until it is first used.
fn is_unused(session: &dyn Session, topic: &Topic, log: LogId) -> Result<bool, Failed> {
    let found = Page::read(session, &topic.name, log.partition, 0, true)?;
    let is_same = |page: &Page| u128::from_str_radix(&page.id, 16) == Ok(topic.id);
    Ok(found.is_some_and(|(page, _)| is_same(&page) && page.next == 0))
}

impl Cut {
    /// `before` was read before the snapshot was opened, and `after` afterwards.
    pub fn take(
        session: &dyn Session,
        snapshot: &mut dyn Snapshot,
        (before, after): (&AllBounds, &AllBounds),
    ) -> Result<Cut, Failed> {
        let rows = snapshot.scan(&TOPICS, b"name/", usize::MAX)?.into_iter();
        let topics: crate::Result<Vec<Topic>> = rows.map(|(_, row)| Topic::decode(row)).collect();
        let topics = topics.map_err(|error| Failed::new(Exit::No, error.to_string()))?;
        let with_id = |producer: Producer| match producer {
            Producer::Transactional { id, .. } | Producer::Resuming { id, .. } => (id, producer),
        };
        let mut cut = Cut {
            queued: commits::queued(snapshot)?,
            held: held::Snapshot::read(snapshot, &topics)?,
            producers: snapshot.producers()?.into_iter().map(with_id).collect(),
            ..Cut::default()
        };
        for topic in &topics {
            for log in (0..topic.partitions).map(|partition| LogId { set: topic.id, partition }) {
                // A topic's row is written before its logs, which may be newer than the snapshot.
                let is_new = topic.pending && !before.by_log.contains_key(&log);
                // Asking for an end that the snapshot lacks costs another snapshot.
                let end = |it: &Bounds| if it.end == 0 { Some(0) } else { snapshot.log_end(log) };
                let found = after.by_log.get(&log).map(|bounds| (bounds, end(bounds)));
                let is_exact = matches!(found, Some((_, Some(_))));
                let bounds = match found {
                    Some((_, None | Some(0))) if is_new => continue,
                    Some((bounds, end)) => up_to(*bounds, end.unwrap_or(bounds.end)),
                    None if topic.pending || is_unused(session, topic, log)? => continue,
                    None => return Err(deleted(&topic.name)),
                };
                let stable = before.by_log.get(&log).map_or(0, |bounds| bounds.stable);
                let tail = stable.min(bounds.end);
                let committed = cut.find_committed(session, topic, log, tail..bounds.end)?;
                cut.partitions.insert(log, PartitionCut { bounds, is_exact, tail, committed });
            }
        }
        Ok(Cut { topics, ..cut })
    }

    /// The timestamp of the snapshot's last commit of SQL.
    pub fn last_commit(&self) -> u64 {
        let resumed = self.producers.range(STAMPS).next();
        resumed.map_or(0, |(id, _)| (id - STAMPS.start).saturating_sub(1))
    }

    /// Reads a tail with its markers.
    fn find_committed(
        &self,
        session: &dyn Session,
        topic: &Topic,
        log: LogId,
        tail: std::ops::Range<u64>,
    ) -> Result<BTreeSet<u64>, Failed> {
        let (mut committed, mut offset) = (BTreeSet::new(), tail.start);
        if !self.producers.values().any(|it| matches!(it, Producer::Transactional { .. })) {
            return Ok(committed);
        }
        // The batches that have no marker yet, and the producers whose last decision has been seen.
        let (mut open, mut done) = (BTreeMap::<u64, Vec<Origin>>::new(), BTreeSet::new());
        let mut deadline = None;
        while offset < tail.end || open.keys().any(|id| self.is_committing(*id, log)) {
            let found = Page::read(session, &topic.name, log.partition, offset, true)?;
            let (page, answer) = found.ok_or_else(|| deleted(&topic.name))?;
            for origin in origins(&answer) {
                if origin.is_transactional && tail.contains(&origin.offset) {
                    open.entry(origin.producer).or_default().push(origin);
                }
            }
            for marker in items(&answer["markers"]) {
                let [at, id, number] = [0, 1, 2].map(|at| marker[at].as_u64().unwrap_or(0));
                let decided = match self.producers.get(&id) {
                    Some(Producer::Transactional { decided, .. }) => Some(*decided),
                    _ => None,
                };
                for batch in open.entry(id).or_default().extract_if(.., |it| it.offset < at) {
                    let is_decided = decided.map_or(batch.epoch >= LAST_EPOCH, |it| number <= it);
                    committed.extend((is_decided && marker[3] == true).then_some(batch.offset));
                }
                done.extend(decided.is_some_and(|it| number >= it).then_some(id));
            }
            open.retain(|id, batches| !batches.is_empty() && !done.contains(id));
            if offset >= tail.end {
                if *deadline.get_or_insert(Instant::now() + MARKER_WAIT) < Instant::now() {
                    let place = path(&topic.name, log.partition);
                    let what = format!("a committed transaction has not ended in {place}");
                    return Err(Failed::new(Exit::Unavailable, what).help("start again"));
                }
                std::thread::sleep(Duration::from_millis(if page.next > offset { 0 } else { 20 }));
            }
            offset = page.next;
        }
        Ok(committed)
    }

    fn is_committing(&self, producer: u64, log: LogId) -> bool {
        let found = self.producers.get(&producer);
        matches!(found, Some(Producer::Transactional { committing, .. }) if committing.contains(&log))
    }

    /// Judges the answer with a page. `is_tail` says that it has the batches of all transactions.
    pub fn left_out(&self, log: LogId, answer: &Value, is_tail: bool) -> LeftOut {
        let (partition, mut left_out) = (&self.partitions[&log], LeftOut::default());
        let mut undecided = BTreeSet::new();
        for Origin { offset, producer, sequence, is_transactional, .. } in origins(answer) {
            let round = Round { producer, sequence };
            if partition.is_exact && offset < partition.bounds.end && self.is_under_way(log, round)
            {
                left_out.rounds.insert(offset, round);
            } else if is_tail && is_transactional && !partition.committed.contains(&offset) {
                undecided.insert(offset);
            } else if STAMPS.contains(&producer) {
                let resumes_at = self.producers.range(STAMPS).next().map_or(0, |(id, _)| *id);
                let is_later = offset >= partition.tail && producer >= resumes_at;
                undecided.extend(is_later.then_some(offset));
            } else if let Some(Producer::Resuming { sequences, .. }) = self.producers.get(&producer)
            {
                let ahead = sequence.wrapping_sub(*sequences.get(&log.partition).unwrap_or(&0));
                let is_recent = offset + u64::from(HALF_OF_SEQUENCES) > partition.bounds.end;
                let is_later = is_recent && ahead & HALF_OF_SEQUENCES == 0;
                left_out.offsets.extend(is_later.then_some(offset));
            }
        }
        for batch in items(&answer["released"]) {
            let [offset, producer, sequence] = [0, 1, 2].map(|at| batch[at].as_u64().unwrap_or(0));
            if !left_out.rounds.contains_key(&offset)
                && self.held.may_hold(log, producer, sequence as u32)
            {
                left_out.offsets.insert(offset);
                undecided.extend(self.held.has_undecided(log.set).then_some(offset));
            }
        }
        left_out.first_undecided = undecided.first().copied();
        left_out.offsets.extend(undecided);
        left_out
    }

    /// Whether the snapshot has a sender that would resume with this batch.
    fn is_under_way(&self, log: LogId, batch: Round) -> bool {
        match self.producers.get(&batch.producer) {
            Some(Producer::Resuming { sequences, .. }) if !STAMPS.contains(&batch.producer) => {
                batch.sequence == *sequences.get(&log.partition).unwrap_or(&0)
            }
            _ => self.held.is_releasing(log, batch),
        }
    }
}

fn origins(answer: &Value) -> impl Iterator<Item = Origin> {
    items(&answer["producers"]).map(|batch| {
        let [offset, producer, epoch, sequence] =
            [0, 1, 2, 3].map(|at| batch[at].as_i64().unwrap_or(0));
        let (offset, producer) = (offset.cast_unsigned(), producer.cast_unsigned());
        let (sequence, is_transactional) = (sequence as u32, batch[4] == true);
        Origin { offset, producer, epoch, sequence, is_transactional }
    })
}

/// Bounds without what was appended from `end` on.
fn up_to(bounds: Bounds, end: u64) -> Bounds {
    let [start, stable, end] = [bounds.start, bounds.stable, bounds.end].map(|it| it.min(end));
    Bounds { start, stable, end, ..bounds }
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
