//! Fetch.
//!
//! A consumer asks for all its partitions several times a second, and most of them are usually
//! idle. So a connection keeps one *poll* for each partition that it has read to the end: a read
//! that returns no batches and waits at the log's leader. While a poll is unanswered its partition
//! has nothing new, and a fetch costs it no request. Fetch sessions are declined.
//!
//! The node has checked the batches when it read them. Large ones go to the socket from the buffers
//! that they were read into, behind a copy of their header that has their offset.

use super::Call;
use crate::errors::Refusal;
use crate::permissions::READ;
use crate::wire::*;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{join_all, poll_fn};
use handle::Task;
use handle::db::log::{self, Bounds, Content, LogId, Read};
use std::collections::BTreeMap;
use std::ops::Range;
use std::task::Poll::{Pending, Ready};
use std::time::Duration;
use topics::Partition;
use topics::records::Batch;

/// The most bytes of batches in one answer, unless its first batch is larger.
const ANSWER_BYTES_MAX: usize = 8 << 20;
/// How many partitions are read at once. Each may bring a whole batch beyond the limit.
const WAVE: usize = 16;
/// A smaller read is copied, since it may keep a much larger buffer alive for a slow consumer.
const SHARED_READ_BYTES_MIN: usize = 128 << 10;
/// The part of a batch before its records.
const HEADER_BYTES: usize = 61;
const WAIT_MAX: Duration = Duration::from_secs(30);
const POLL_WAIT_MS: u32 = 10_000;
/// A partition without a leader holds up the others for this long.
const READ_TIMEOUT: Duration = Duration::from_secs(4);
/// The most polls of one connection. Further partitions are read by each fetch.
const POLLS_MAX: usize = 10_000;
/// The producer of the markers that stand for empty offsets. No transaction has this id.
const NO_PRODUCER: i64 = i64::MAX;

/// A connection's unanswered polls.
#[derive(Debug, Default)]
pub struct Polls {
    waiting: BTreeMap<LogId, Poll>,
    /// Its last answer was large, so the next partitions will probably fill their parts too.
    is_behind: bool,
}

#[derive(Debug)]
struct Poll {
    offset: u64,
    committed: bool,
    /// The bounds when it began.
    bounds: Bounds,
    task: Task<()>,
}

/// One partition of a fetch.
struct Cursor {
    /// It is `None` after an error, and when the partition's part of the answer is full.
    source: Option<(LogId, Partition)>,
    offset: u64,
    bytes_max: usize,
    records: Rope,
    answer: FetchedPartition,
}

pub async fn fetch(call: &Call, request: FetchRequest, polls: &mut Polls) -> FetchResponse {
    if request.session != 0 && request.session_epoch > 0 {
        return FetchResponse { error: Code::FETCH_SESSION_ID_NOT_FOUND, ..default() };
    }
    let (db, committed) = (&call.broker.db, request.isolation == 1);
    let deadline = db.now() + millis(request.wait_ms).min(WAIT_MAX);
    let bytes_max = (request.bytes_max.max(0) as usize).min(ANSWER_BYTES_MAX);
    let mut cursors = Vec::new();
    for asked in &request.topics {
        let topic = call.topic(&asked.name, asked.id, Some(&READ)).await;
        for part in &asked.partitions {
            cursors.push(Cursor::new(part, call.partition(&topic, part.index).await));
        }
    }
    let mut fetch =
        Fetch { call, committed, polls, bytes: 0, bytes_max, trusts_polls: request.wait_ms > 0 };
    fetch.polls.waiting.retain(|_, poll| (&mut poll.task).now_or_never().is_none());
    loop {
        fetch.read_all(&mut cursors).await;
        let is_final = fetch.bytes >= (request.bytes_min.max(0) as usize).min(bytes_max.max(1))
            || cursors.iter().any(|cursor| cursor.source.is_none());
        let time_left = deadline.saturating_sub(db.now());
        if is_final
            || time_left.is_zero()
            || db.within(time_left, fetch.polls.any_answer()).await.is_none()
        {
            break;
        }
    }
    fetch.polls.is_behind = fetch.bytes > bytes_max / 2;
    call.broker.metrics.fetched_bytes.add(fetch.bytes as u64);
    let errors = cursors.iter().filter(|cursor| cursor.answer.error != Code::NONE).count();
    call.broker.metrics.fetch_errors.add(errors as u64);
    let mut answers = cursors
        .into_iter()
        .map(|cursor| FetchedPartition { records: cursor.records, ..cursor.answer });
    let answer = |asked: FetchTopic| FetchedTopic {
        partitions: answers.by_ref().take(asked.partitions.len()).collect(),
        name: asked.name,
        id: asked.id,
    };
    FetchResponse { topics: request.topics.into_iter().map(answer).collect(), ..default() }
}

struct Fetch<'a> {
    call: &'a Call,
    committed: bool,
    polls: &'a mut Polls,
    bytes: usize,
    bytes_max: usize,
    /// A poll's answer takes a moment, so a fetch that may not wait reads for itself.
    trusts_polls: bool,
}

impl Fetch<'_> {
    /// Reads every partition that may have something new.
    async fn read_all(&mut self, cursors: &mut [Cursor]) {
        let mut due = Vec::new();
        for cursor in cursors {
            match self.poll_of(cursor).filter(|_| self.trusts_polls) {
                Some(poll) => cursor.set_bounds(poll.bounds),
                None => due.extend(cursor.source.is_some().then_some(cursor)),
            }
        }
        let mut left = &mut due[..];
        while !left.is_empty() {
            let (wave, rest) = left.split_at_mut(self.wave_length(left));
            left = rest;
            let reads = Vec::from_iter(wave.iter().map(|cursor| self.read(cursor)));
            for (cursor, result) in wave.iter_mut().zip(join_all(reads).await) {
                match result {
                    Ok(found) => self.take(cursor, found),
                    Err(refusal) => {
                        // Partitions without a leader must not time out one after the other.
                        self.polls.is_behind = false;
                        cursor.fail(refusal);
                    }
                }
            }
        }
    }

    /// How many partitions to read at once. For a consumer that is behind, these are only as many
    /// as the answer has room for, since the batches of the others would be read and dropped.
    fn wave_length(&self, due: &[&mut Cursor]) -> usize {
        let mut bytes = 0;
        let fits = |cursor: &&&mut Cursor| {
            bytes += self.room(cursor);
            !self.polls.is_behind || bytes <= self.bytes_max.saturating_sub(self.bytes)
        };
        due.iter().take(WAVE).take_while(fits).count().max(1)
    }

    fn read(&self, cursor: &Cursor) -> impl Future<Output = Result<log::Records, Refusal>> + use<> {
        let room = self.room(cursor).max(usize::from(self.bytes == 0));
        let read = Read {
            offset: cursor.offset,
            bytes_max: room as u32,
            committed: self.committed,
            wait_ms: 0,
        };
        let (db, source) = (self.call.broker.db.clone(), cursor.source.clone());
        async move {
            let (_, partition) = source.ok_or(Code::UNKNOWN_SERVER_ERROR)?;
            Ok(db
                .within(READ_TIMEOUT, partition.read(read))
                .await
                .ok_or(Code::REQUEST_TIMED_OUT)??)
        }
    }

    /// Adds what a read has found to the answer, as far as it fits.
    fn take(&mut self, cursor: &mut Cursor, found: log::Records) {
        cursor.set_bounds(found.bounds);
        let visible_end = if self.committed { found.bounds.stable } else { found.bounds.end };
        let mut is_complete = true;
        let shares = found.batches.iter().map(stored_bytes).sum::<usize>() >= SHARED_READ_BYTES_MIN;
        for stored in &found.batches {
            let (body, end) = served(stored, stored.end() == visible_end);
            if end <= cursor.offset {
                continue;
            }
            // The answer's first batch always goes, or a consumer could be stuck behind it.
            if self.bytes > 0 && body.len() > self.room(cursor) {
                if self.bytes + body.len() > self.bytes_max {
                    // The answer is full. Further partitions would read batches only to drop them.
                    self.bytes_max = self.bytes;
                }
                is_complete = false;
                break;
            }
            self.serve(cursor, &body, stored.offset..end, shares);
        }
        let is_last = found.batches.is_empty() || found.next == visible_end;
        if is_complete && is_last && cursor.offset < found.next {
            // Compaction or a restore has left these offsets empty. An empty batch moves neither
            // librdkafka's position nor KafkaJS, but every client steps over a marker.
            let marker = Batch::marker(NO_PRODUCER, 0, true, -1);
            self.serve(cursor, marker.bytes(), found.next - 1..found.next, false);
        }
        if self.committed {
            let aborted = cursor.answer.aborted.get_or_insert_default();
            aborted.extend(found.aborted.iter().filter(|one| one.first < cursor.offset).map(
                |one| AbortedTransaction {
                    producer_id: one.producer as i64,
                    first_offset: one.first as i64,
                },
            ));
            aborted.sort_by_key(|one| one.first_offset);
            aborted.dedup();
        }
        if cursor.offset < visible_end {
            cursor.source = None;
        } else if self.poll_of(cursor).is_none() {
            self.start_poll(cursor, found.bounds);
        }
    }

    fn serve(&mut self, cursor: &mut Cursor, body: &Bytes, offsets: Range<u64>, shares: bool) {
        let copied = if shares { body.len().min(HEADER_BYTES) } else { body.len() };
        Batch::serve(&body[..copied], offsets.start, cursor.records.copied());
        cursor.records.push(body.slice(copied..));
        self.bytes += body.len();
        cursor.offset = offsets.end;
    }

    fn room(&self, cursor: &Cursor) -> usize {
        let own = cursor.bytes_max.saturating_sub(cursor.records.len());
        own.min(self.bytes_max.saturating_sub(self.bytes))
    }

    fn poll_of(&self, cursor: &Cursor) -> Option<&Poll> {
        let poll = self.polls.waiting.get(&cursor.source.as_ref()?.0)?;
        (poll.offset == cursor.offset && poll.committed == self.committed).then_some(poll)
    }

    fn start_poll(&mut self, cursor: &Cursor, bounds: Bounds) {
        let Some((log, _)) =
            cursor.source.as_ref().filter(|_| self.polls.waiting.len() < POLLS_MAX)
        else {
            return;
        };
        let (db, offset, committed) = (&self.call.broker.db, cursor.offset, self.committed);
        let (handle, read) =
            (db.log(*log), Read { offset, bytes_max: 0, committed, wait_ms: POLL_WAIT_MS });
        // If it fails, the next read reports why.
        let task = db.spawn(async move { drop(handle.read(read).await) });
        self.polls.waiting.insert(*log, Poll { offset, committed, bounds, task });
    }
}

/// A stored batch as a consumer gets it, and the offset behind it. The partition's last batch ends
/// at its last record, so that a marker can stand for the empty offsets behind that.
fn served(stored: &log::Batch, is_last: bool) -> (Bytes, u64) {
    match &stored.content {
        Content::Records(body) => match is_last.then(|| Batch::trimmed(body)).flatten() {
            Some(batch) => (batch.bytes().clone(), stored.offset + batch.offset_count()),
            None => (body.clone(), stored.end()),
        },
        Content::Marker(end) => {
            let (id, epoch) = (end.producer as i64, end.epoch as i16);
            (Batch::marker(id, epoch, end.commit, stored.time).bytes().clone(), stored.end())
        }
    }
}

fn stored_bytes(stored: &log::Batch) -> usize {
    match &stored.content {
        Content::Records(body) => body.len(),
        Content::Marker(_) => 0,
    }
}

impl Polls {
    /// Waits until a poll is answered, and forgets all that are.
    async fn any_answer(&mut self) {
        poll_fn(|context| {
            let count = self.waiting.len();
            self.waiting.retain(|_, poll| poll.task.poll_unpin(context).is_pending());
            if self.waiting.len() < count { Ready(()) } else { Pending }
        })
        .await;
    }
}

impl Cursor {
    fn new(asked: &FetchPartition, partition: Result<Partition, Refusal>) -> Cursor {
        let mut cursor = Cursor {
            source: None,
            // A negative offset lies beyond every end this way.
            offset: asked.offset as u64,
            bytes_max: asked.bytes_max.max(0) as usize,
            records: Rope::default(),
            answer: FetchedPartition { index: asked.index, ..default() },
        };
        match partition {
            Ok(partition) => cursor.source = Some((partition.id(), partition)),
            Err(refusal) => cursor.fail(refusal),
        }
        cursor
    }

    fn set_bounds(&mut self, bounds: Bounds) {
        self.answer.start_offset = bounds.start as i64;
        self.answer.stable_offset = bounds.stable as i64;
        self.answer.end_offset = bounds.end as i64;
    }

    /// Ends the partition's part. If that has batches, the next fetch will meet the error again.
    fn fail(&mut self, refusal: Refusal) {
        self.source = None;
        if self.records.is_empty() {
            self.answer.error = refusal.for_reader();
        }
    }
}
