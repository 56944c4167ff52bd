//! The batches of a pipeline that have not ended, and which of them may go on.

use handle::db::log::{LENT_PRODUCERS, LogId, Producer};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How many batches are checked or in flight at once. An idempotent producer sends no more.
const WINDOW: usize = 5;
/// For this long after an acknowledgement, the log is taken to know its producer. It forgets one only
/// after a week, or after 10,000 others have written.
const KNOWN_FOR: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub struct Queue {
    /// Oldest first. The first one has not ended.
    places: VecDeque<Place>,
    /// The number of the first place.
    first: u64,
    /// The numbers of the batches that are not sent any more.
    abandoned: Range<u64>,
    /// What the last batch that was sent and has left the queue allows the next one.
    acknowledged: Option<Acknowledged>,
    has_overlapped: bool,
}

#[derive(Debug)]
struct Place {
    stage: Stage,
    woken: Arc<Notify>,
}

#[derive(Clone, Copy, Debug)]
pub enum Stage {
    /// Its checks have not ended.
    Checking,
    /// No batch may follow it now. It waits, or it is being sent alone.
    Waiting,
    /// It is in flight, and the log takes a batch at `next` only after it.
    Sent { from: Position, next: Position },
    /// It has ended without having been sent.
    Unsent,
    /// It has ended after it was sent, so its sequence numbers must not be used again.
    Failed,
    /// It has ended, and is in the log.
    Appended(Option<Acknowledged>),
}

/// A place in a producer's sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    id: u64,
    epoch: u16,
    sequence: u32,
}

/// A log has acknowledged a producer's batch, and expects the next one at this position.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledged {
    pub log: LogId,
    pub next: Position,
    pub at: Duration,
}

/// Where a batch's sequence number comes from.
#[derive(Clone, Copy)]
pub enum Numbering {
    /// Its producer has numbered it, and the log sees it like this.
    Own(Producer),
    /// Its producer has numbered it, and this node does not know yet how the log sees that.
    Unknown,
    /// It has none, and continues the numbers of a lent id.
    Lent,
}

/// How a batch may be sent now.
pub enum Sending {
    /// The log takes it only after all earlier batches, if it has this producer.
    Conditional { producer: Producer, is_oldest: bool },
    /// It is the oldest, and nothing may follow it.
    Alone,
}

impl Position {
    pub fn of(Producer { id, epoch, sequence, .. }: Producer) -> Position {
        Position { id, epoch, sequence }
    }

    /// The position behind a batch of `count` records.
    pub fn after(producer: Producer, count: u32) -> Position {
        let sequence = producer.sequence.wrapping_add(count) & i32::MAX as u32;
        Position { sequence, ..Position::of(producer) }
    }
}

impl Queue {
    /// Adds a batch, and returns its number. `woken` is notified when it may be able to go on.
    pub fn push(&mut self, woken: Arc<Notify>) -> u64 {
        self.has_overlapped |= !self.places.is_empty();
        self.places.push_back(Place { stage: Stage::Checking, woken });
        self.end() - 1
    }

    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Whether a batch has ever arrived before its predecessor had ended.
    pub fn has_overlapped(&self) -> bool {
        self.has_overlapped
    }

    pub fn is_oldest(&self, number: u64) -> bool {
        number == self.first
    }

    pub fn is_abandoned(&self, number: u64) -> bool {
        self.abandoned.contains(&number)
    }

    /// Whether a batch is in the window, and all earlier ones have been checked.
    pub fn may_check(&self, number: u64) -> bool {
        self.index(number) < WINDOW && !self.before(number).any(|it| matches!(it, Stage::Checking))
    }

    /// How a checked batch may be sent, unless it must wait. One that `has_missed` was sent before.
    pub fn sending(
        &self,
        number: u64,
        log: LogId,
        numbering: Numbering,
        now: Duration,
        has_missed: bool,
    ) -> Option<Sending> {
        let is_oldest = self.is_oldest(number);
        let producer = self.expected(number, log, now).and_then(|expected| {
            let Position { id, epoch, sequence } = expected;
            match numbering {
                Numbering::Own(producer) => {
                    (Position::of(producer) == expected).then_some(producer)
                }
                Numbering::Lent if LENT_PRODUCERS.contains(&id) => {
                    Some(Producer { id, epoch, sequence, transaction: None })
                }
                Numbering::Lent | Numbering::Unknown => None,
            }
        });
        match producer.filter(|_| is_oldest || !has_missed) {
            Some(producer) => Some(Sending::Conditional { producer, is_oldest }),
            None => is_oldest.then_some(Sending::Alone),
        }
    }

    pub fn set_stage(&mut self, number: u64, stage: Stage) {
        let index = self.index(number);
        self.places[index].stage = stage;
        while let Some(oldest) = self.places.front() {
            match oldest.stage {
                Stage::Checking | Stage::Waiting | Stage::Sent { .. } => break,
                Stage::Unsent => {}
                Stage::Failed => self.acknowledged = None,
                Stage::Appended(acknowledged) => self.acknowledged = acknowledged,
            }
            self.places.pop_front();
            self.first += 1;
        }
        self.wake();
    }

    /// Gives up a batch and those behind it. One that was given up itself does not pass that on to
    /// newer ones, which may be its client's retries.
    pub fn abandon_behind(&mut self, number: u64) {
        if !self.is_abandoned(number) {
            let earlier = (self.first < self.abandoned.end).then_some(self.abandoned.start);
            self.abandoned = earlier.unwrap_or(number).min(number)..self.end();
            self.wake();
        }
    }

    /// The position that the log expects once it has all earlier batches, if they are all in flight
    /// and each is conditional on the one before it.
    fn expected(&self, number: u64, log: LogId, now: Duration) -> Option<Position> {
        let known = self.acknowledged.filter(|it| it.log == log && now < it.at + KNOWN_FOR)?;
        self.before(number).try_fold(known.next, |expected, stage| match stage {
            Stage::Sent { from, next } if from == expected => Some(next),
            _ => None,
        })
    }

    fn before(&self, number: u64) -> impl Iterator<Item = Stage> {
        self.places.range(..self.index(number)).map(|place| place.stage)
    }

    fn index(&self, number: u64) -> usize {
        (number - self.first) as usize
    }

    fn end(&self) -> u64 {
        self.first + self.places.len() as u64
    }

    fn wake(&self) {
        self.places.iter().take(WINDOW).for_each(|place| place.woken.notify_one());
    }
}
