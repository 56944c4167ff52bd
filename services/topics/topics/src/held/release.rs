//! Appends due messages to their partition, exactly once.
//!
//! Each partition has one *release row* with a [sender](crate::sender), and a release takes three
//! steps:
//!
//! 1. A transaction writes the list of messages into the release row. A recall fails now.
//! 2. They are appended as that sender's next round.
//! 3. A transaction deletes their timers and records, and stores the sender of the next round.
//!
//! The timers stay until the last step, so any node finds an interrupted release and repeats it
//! from the second step. The log recognises the repeated batch. No step relies on a lease or a
//! clock.

use super::rows::{self, BUCKET, Clock, Timer};
use super::{Decision, Held, State, Waiting};
use crate::catalog::{decode_row, encode_row};
use crate::sender::{Admission, Sender};
use crate::{Error, Partition, Result, Round};
use bytes::Bytes;
use handle::db::Transaction;

/// A batch takes more messages only while it stays below this size.
const BATCH_BYTES: u32 = 512 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Release {
    /// Names its batch, if it has one.
    pub round: Round,
    pub batch: Vec<Timer>,
}

enum Claim {
    Ours(Release),
    /// Another release is under way, and must be finished first.
    Other(Release),
    /// A message that is due at this time must be released first.
    Overlooked(u64),
}

impl Held {
    /// Releases these due messages of one partition, in order. If that would overtake another
    /// message, it stops and returns the time of that one.
    pub(super) async fn release(&self, to: &Partition, mut due: &[Timer]) -> Result<Option<u64>> {
        while !due.is_empty() {
            let mut bytes = due[0].bytes;
            let more = due[1..].iter().take_while(|timer| {
                bytes += timer.bytes;
                bytes <= BATCH_BYTES
            });
            let (next, rest) = due.split_at(1 + more.count());
            let (release, is_ours) = match self.claim(to, next).await? {
                Claim::Ours(release) => (release, true),
                Claim::Other(release) => (release, false),
                Claim::Overlooked(due_ms) => return Ok(Some(due_ms)),
            };
            assert!(is_ours || !release.batch.is_empty(), "an empty release would block the rest");
            if !release.batch.is_empty() {
                self.finish(to, &release).await?;
            }
            if is_ours {
                due = rest;
            }
        }
        Ok(None)
    }

    /// The producer whose id the next released batch of a partition will have, unless that is new.
    pub(crate) async fn releasing_producer(&self, of: &Partition) -> Result<Option<u64>> {
        let row = self.db().get(&BUCKET, key(of)).await?;
        row.map(|row| Ok(Release::decode(row.value)?.round.producer)).transpose()
    }

    /// Begins a release of those timers that still exist, unless another one is under way.
    async fn claim(&self, to: &Partition, due: &[Timer]) -> Result<Claim> {
        let claim = |txn: Transaction| async move {
            let timers = due.iter().map(|timer| timer.key(Clock::Release));
            let delayed = due.iter().map(|it| rows::key(State::Delayed.tag(), it.topic, it.id));
            let keys =
                timers.chain(delayed).chain([key(to), rows::restore_mark(to.topic().id)]).collect();
            let mut found = txn.get_many(&BUCKET, keys).await?;
            rows::check_restored(found.pop().flatten())?;
            let mut release = match found.pop().flatten() {
                Some(row) => Release::decode(row)?,
                None => Release::new(&Sender::new(self.db()), to),
            };
            if !release.batch.is_empty() {
                return Ok(Claim::Other(release));
            }
            let delayed = found.split_off(due.len());
            if delayed.iter().any(Option::is_some)
                && let Some(due_ms) = self.overlooked_ms(due).await?
            {
                return Ok(Claim::Overlooked(due_ms));
            }
            for ((timer, exists), delayed) in due.iter().zip(found).zip(delayed) {
                if exists.is_none() {
                    continue;
                }
                release.batch.push(*timer);
                if let Some(row) = delayed {
                    let waiting = Waiting::decode(State::Delayed, row)?;
                    txn.delete(&BUCKET, rows::key(State::Delayed.tag(), timer.topic, timer.id));
                    rows::remember(&txn, timer.topic, &waiting, Decision::Commit);
                }
            }
            if !release.batch.is_empty() {
                txn.set(&BUCKET, key(to), release.encode());
            }
            Ok(Claim::Ours(release))
        };
        self.db().transact(claim).await
    }

    async fn finish(&self, to: &Partition, release: &Release) -> Result<()> {
        let (db, Round { producer, sequence }) = (self.db(), release.round);
        let mut sender = Sender::resume(producer, to.index(), sequence);
        let renewed = || Release::new(&Sender::new(db), to);
        sender.find_restored(db, &[to.id()]).await?;
        if sender.has_restored() {
            return self.replace(to, release, &renewed()).await;
        }
        let Some(records) = rows::records(self.db(), &release.batch).await? else {
            // Another node has finished this release, unless the rows are damaged.
            let current = self.db().get(&BUCKET, key(to)).await?;
            return match current.is_some_and(|row| row.value == release.encode()) {
                true => Err(Error::Unreadable("a held record".into())),
                false => Ok(()),
            };
        };
        let Some(next) = sender.send(&[(to.clone(), records)], Admission::Earlier).await? else {
            let again = Release { batch: release.batch.clone(), ..renewed() };
            self.replace(to, release, &again).await?;
            return Err(Error::Failed(handle::db::Error::Conflict));
        };
        let next = Release::new(&next, to);
        let next = if next.round.sequence < Sender::SEQUENCE_MAX { next } else { renewed() };
        self.replace(to, release, &next).await
    }

    /// Replaces the release row if it is unchanged. If the new one is empty, the messages are done.
    async fn replace(&self, to: &Partition, old: &Release, new: &Release) -> Result<()> {
        let is_whole = new.batch.is_empty() || new.batch == old.batch;
        assert!(is_whole, "{old:?} would change its messages after they may have been appended");
        let is_later =
            new.round.producer != old.round.producer || new.round.sequence > old.round.sequence;
        assert!(is_later, "the log would take the batch after {old:?} for a repeat");
        let replace = |txn: Transaction| async move {
            if txn.get(&BUCKET, key(to)).await? == Some(old.encode()) {
                txn.set(&BUCKET, key(to), new.encode());
                for timer in old.batch.iter().filter(|_| new.batch.is_empty()) {
                    txn.delete(&BUCKET, timer.key(Clock::Release));
                    timer.delete_body(&txn);
                }
            }
            Ok(())
        };
        self.db().transact(replace).await
    }
}

impl Release {
    fn new(sender: &Sender, to: &Partition) -> Release {
        Release { round: sender.round(to.index()), batch: Vec::new() }
    }

    fn encode(&self) -> Bytes {
        encode_row(|row| {
            row.u64(self.round.producer);
            row.u32(self.round.sequence);
            self.batch.iter().for_each(|timer| timer.write(row));
        })
    }

    pub fn decode(row: Bytes) -> Result<Release> {
        decode_row("a release", row, |row| {
            let (producer, sequence, mut batch) = (row.u64()?, row.u32()?, Vec::new());
            while row.left() > 0 {
                batch.push(Timer::read(row)?);
            }
            Ok(Release { round: Round { producer, sequence }, batch })
        })
    }
}

fn key(to: &Partition) -> Bytes {
    rows::key(rows::RELEASE, to.topic().id, to.index().into())
}
