//! Saves the records of a [cut](super::cut).
//!
//! Each partition is a series. Its pages are settled up to the first batch that is left out, since a
//! later point of an archive may have that one. The next point reads on from there.
//!
//! Compaction goes on meanwhile. Where it may have removed a key's record before that was read, the
//! backup reads on to the record that has superseded it. If that is not possible, it fails. If it
//! has thereby saved later transactions, or anything later in an archive, it saves all the rest and
//! reports a conflict. An archive then takes a new cut, which has those records.
//!
//! Retention goes on too. If it may have removed the last stamp of messages that the snapshot still
//! has in a queue of SQL, a restored cluster would append them again. A last page then says which to
//! [skip](super::deleted_messages). If that is not known, it is a conflict as well.

use super::compacted::Compacted;
use super::cut::{AllBounds, Cut, items};
use super::{Page, deleted, deleted_messages, list};
use crate::Topic;
use crate::catalog::TOPICS;
use crate::commits::Stamp;
use crate::records::Batch;
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use handle::db::log::LogId;
use kit::backup::{Blocks, Saver, Snapshot};
use kit::cli::report::{Exit, Failed};
use kit::cli::{Remote, Session};
use serde_json::Value;

/// A compacted partition is saved again once an archive has twice its size, and this much more.
const SLACK_BYTES: u64 = 16 << 20;

#[derive(Default)]
pub struct Export {
    /// Unless no topic had ever been created then.
    before: Option<AllBounds>,
    cut: Cut,
}

/// What a point of an archive has of a partition.
#[derive(Clone, Debug, Default)]
pub struct Note {
    topic: String,
    /// The partition's first offset.
    pub start: u64,
    /// The offset behind the settled pages.
    pub settled: u64,
    /// The size of all batches that were ever settled.
    bytes: u64,
    /// When a compacted partition was last read, by the cluster's clock.
    read_ms: u64,
}

pub fn begin(cluster: &dyn Remote) -> Result<Box<dyn Saver>, Failed> {
    let session = cluster.has_bucket(&TOPICS)?.then(|| cluster.session()).transpose()?;
    Ok(Box::new(session.map_or(Ok(Export::default()), |it| Export::begin(&*it))?))
}

/// Gives a page the first offset and the topic's name that its partition has in a later point.
pub fn amend(note: &[u8], block: Bytes) -> Result<Bytes, DecodeError> {
    let (note, mut page) = (Note::decode(note)?, Page::decode(block)?);
    (page.topic, page.start) = (note.topic, note.start.min(page.next));
    let ends = page.batches.iter().skip(1).map(|(offset, _)| *offset).chain([page.next]);
    let expired = ends.take_while(|end| *end <= page.start).count();
    page.batches.drain(..expired.min(page.batches.len()));
    Ok(page.encode())
}

pub fn describe(series: &[u8], note: &[u8]) -> String {
    let partition = series.last_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes));
    format!("partition {partition} of the topic {:?}", Note::decode(note).unwrap_or_default().topic)
}

/// The name of a partition's series. It begins with the topic's id.
fn series(log: LogId) -> Vec<u8> {
    [&log.set.to_be_bytes()[..], &log.partition.to_be_bytes()].concat()
}

impl Saver for Export {
    fn reads_logs(&self) -> bool {
        true
    }

    fn cut(&mut self, cluster: &dyn Remote, snapshot: &mut dyn Snapshot) -> Result<(), Failed> {
        if self.before.is_none() && snapshot.scan(&TOPICS, b"name/", 1)?.is_empty() {
            return Ok(());
        }
        self.cut_with(&*cluster.session()?, snapshot)
    }

    fn save(&mut self, cluster: &dyn Remote, blocks: &mut dyn Blocks) -> Result<(), Failed> {
        if self.cut.topics.is_empty() {
            return Ok(());
        }
        self.save_all(&*cluster.session()?, blocks)
    }
}

impl Export {
    pub fn begin(session: &dyn Session) -> Result<Export, Failed> {
        Ok(Export { before: Some(AllBounds::read(session)?), cut: Cut::default() })
    }

    pub fn cut_with(
        &mut self,
        session: &dyn Session,
        snapshot: &mut dyn Snapshot,
    ) -> Result<(), Failed> {
        let (after, before) = (AllBounds::read(session)?, self.before.take().unwrap_or_default());
        self.cut = Cut::take(session, snapshot, (&before, &after))?;
        Ok(())
    }

    /// Writes the records of all topics. It fails if one was deleted before it was read.
    pub fn save_all(&self, session: &dyn Session, blocks: &mut dyn Blocks) -> Result<(), Failed> {
        let mut conflict = None;
        for topic in &self.cut.topics {
            let [first, last] = [0, u32::MAX].map(|partition| LogId { set: topic.id, partition });
            for (log, partition) in self.cut.partitions.range(first..=last) {
                let (bounds, known) = (partition.bounds, blocks.open(&series(*log)));
                let known = known.and_then(|note| Note::decode(&note).ok());
                let is_unchanged = known.as_ref().is_some_and(|it| {
                    (&it.topic, it.start, it.settled) == (&topic.name, bounds.start, bounds.end)
                });
                if is_unchanged && !self.needs_stamp(*log, bounds.start) {
                    continue;
                }
                let is_of_use = |note: &Note| {
                    (bounds.start + 1..=bounds.end).contains(&note.settled)
                        && (!topic.config.is_compacted()
                            || note.bytes < 2 * bounds.bytes + SLACK_BYTES)
                };
                let known = known.filter(is_of_use);
                conflict = self.save_partition(session, topic, *log, known, blocks)?.or(conflict);
            }
        }
        conflict.map_or(Ok(()), Err)
    }

    /// Whether a partition may have had queued messages of SQL before its first offset. Only a later
    /// stamp can then tell a restored cluster so.
    fn needs_stamp(&self, log: LogId, start: u64) -> bool {
        self.cut.queued.get(&log).is_some_and(|cursor| cursor.offset < start)
    }

    /// Continues after the settled pages of `known`, or starts over. Returns a conflict unless what
    /// it has saved agrees with the cut.
    fn save_partition(
        &self,
        session: &dyn Session,
        topic: &Topic,
        log: LogId,
        known: Option<Note>,
        blocks: &mut dyn Blocks,
    ) -> Result<Option<Failed>, Failed> {
        let partition = &self.cut.partitions[&log];
        let (start, mut tail, mut end) =
            (partition.bounds.start, partition.tail, partition.bounds.end);
        blocks.rewind(if known.is_some() { start } else { u64::MAX });
        let mut note =
            Note { topic: topic.name.clone(), start, ..known.clone().unwrap_or_default() };
        let (mut offset, mut compacted) =
            (note.settled, Compacted::new(&topic.name, log.partition));
        let (mut is_straddled, mut stamped_until, mut rounds) = (false, 0, Vec::new());
        while offset < end {
            let is_tail = offset >= tail;
            let (mut page, answer) = read(session, topic, log, offset, is_tail)?;
            let number = |name: &str| answer["compaction"][name].as_u64();
            if let Some(stable) = answer["superseded_before"].as_u64() {
                let retention_ms = number("delete_retention_ms").unwrap_or(0);
                // The tombstone of a value that an earlier point has saved may be gone.
                if known
                    .as_ref()
                    .is_some_and(|it| number("ended_ms") > Some(it.read_ms + retention_ms))
                {
                    return self.save_partition(session, topic, log, None, blocks);
                } else if number("spared_from") > Some(tail) && stable > tail {
                    (tail, end) = (stable.max(end), stable.max(end));
                }
            }
            // A page with uncommitted batches ends with the cut, even if more is read afterwards.
            page.split_off(if is_tail { partition.bounds.end } else { tail });
            let mut left_out = self.cut.left_out(log, &answer, is_tail);
            left_out.offsets.split_off(&page.next);
            left_out.rounds.split_off(&page.next);
            rounds.extend(left_out.rounds.values().copied());
            compacted.check(&answer, left_out.first_undecided.filter(|at| *at < page.next))?;
            page.batches.retain(|(offset, _)| !left_out.offsets.contains(offset));
            if self.cut.queued.contains_key(&log) {
                stamped_until = end_of_last_stamp(&page).unwrap_or(stamped_until);
            }
            let is_late = |it: &Value| it[4] == true && it[0].as_u64() >= Some(partition.tail);
            is_straddled |= tail > partition.tail && items(&answer["producers"]).any(is_late);
            if page.start > offset {
                // Retention has overtaken it, and the older pages would leave a gap.
                note.start = note.start.max(page.start);
            }
            let is_settled = note.settled == offset;
            if is_settled {
                note.read_ms = number("began_ms").unwrap_or(0);
            }
            if std::mem::replace(&mut offset, page.next) >= page.next {
                continue;
            }
            // The next point must see a round again, since it may still be under way.
            let unsettled = left_out.offsets.iter().chain(left_out.rounds.keys()).min();
            let rest = unsettled.filter(|_| is_settled).map(|at| page.split_off(*at));
            blocks.put(page.encode())?;
            if is_settled {
                note.settled = page.next;
                note.bytes += page.batches.iter().map(|it| it.1.len() as u64).sum::<u64>();
                blocks.settle(page.next);
            }
            rest.map_or(Ok(()), |rest| blocks.put(rest.encode()))?;
        }
        for round in rounds {
            let (topic, id) = (topic.name.clone(), format!("{:032x}", topic.id));
            let (partition, batches, round) = (log.partition, Vec::new(), Some(round));
            let (start, next, deleted) = (end, end, None);
            blocks.put(
                Page { topic, id, partition, start, next, batches, deleted, round }.encode(),
            )?;
        }
        let mut lacks_stamp = self.needs_stamp(log, note.start) && stamped_until <= note.start;
        if lacks_stamp
            && let Some(found) =
                deleted_messages::find(session, &self.cut, (topic, log), note.start)?
        {
            let (topic, id) = (topic.name.clone(), format!("{:032x}", topic.id));
            let (partition, batches, deleted) = (log.partition, Vec::new(), Some(found));
            let page =
                Page { topic, id, partition, start: end, next: end, batches, deleted, round: None };
            blocks.put(page.encode())?;
            lacks_stamp = false;
        }
        blocks.close(note.encode());
        // Only an archive remembers a series. Its points have a time, after which nothing counts.
        let is_late = tail > partition.tail && blocks.open(&series(log)).is_some();
        if is_straddled || is_late {
            return Ok(Some(overtaken(topic)));
        }
        Ok(lacks_stamp.then(|| stamp_removed(topic, log)))
    }
}

/// The offset behind a page's last batch with a stamp.
fn end_of_last_stamp(page: &Page) -> Option<u64> {
    page.batches.iter().rev().find_map(|(offset, bytes)| {
        let batch = Batch::parse(bytes.clone()).ok()?;
        Stamp::of(&batch).map(|_| offset + batch.offset_count())
    })
}

fn stamp_removed(topic: &Topic, log: LogId) -> Failed {
    let what = format!(
        "retention or DeleteRecords has removed records from partition {} of the topic {:?} while \
         messages of SQL were on their way there, so a restored cluster may deliver these again",
        log.partition, topic.name
    );
    Failed::new(Exit::Conflict, what)
        .help("start again, keep the topic's records for longer, or use an archive")
}

fn overtaken(topic: &Topic) -> Failed {
    let what = format!(
        "compaction has overtaken the copy of the topic {:?}, so it has later transactions than \
         the rest",
        topic.name
    );
    Failed::new(Exit::Conflict, what)
        .help("start again, raise the topic's segment.ms and segment.bytes, or use an archive")
}

/// A page of this very topic, with the whole answer.
pub fn read(
    session: &dyn Session,
    topic: &Topic,
    log: LogId,
    offset: u64,
    uncommitted: bool,
) -> Result<(Page, Value), Failed> {
    let id = format!("{:032x}", topic.id);
    let found = match Page::read(session, &topic.name, log.partition, offset, uncommitted) {
        // A new topic of the same name does not have this offset.
        Err(_) if list(session)?.iter().all(|it| it["id"] != id) => None,
        found => found?,
    };
    found.filter(|(page, _)| page.id == id).ok_or_else(|| deleted(&topic.name))
}

impl Note {
    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.blob(self.topic.as_bytes());
        [self.start, self.settled, self.bytes, self.read_ms].iter().for_each(|it| out.varint(*it));
        out.finish()
    }

    /// A later version may add fields.
    pub fn decode(note: &[u8]) -> Result<Note, DecodeError> {
        let mut from = Reader::new(Bytes::copy_from_slice(note));
        let topic = crate::catalog::text(&mut from)?;
        let (start, settled) = (from.varint()?, from.varint()?);
        Ok(Note { topic, start, settled, bytes: from.varint()?, read_ms: from.varint()? })
    }
}
