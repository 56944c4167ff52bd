//! Asks producers what became of their half messages, and parks those that nobody decides.

use super::rows::{self, BUCKET, Timer};
use super::{Held, State, Waiting};
use crate::{Record, Result, Topic};
use futures_util::future::BoxFuture;
use handle::db::Transaction;
use kit::paused::Work;

/// What a restore pauses. A sender that is asked about a message gives up its local transaction.
pub(crate) const CHECK_BACKS: Work = Work {
    name: "check-backs",
    what: "the check-back of half messages by URL",
    bucket: "_held",
    piece: |key, row| {
        let is_half = key.first() == Some(&State::Half.tag());
        let half = is_half.then(|| Waiting::decode(State::Half, row.clone()))?.ok()?;
        (!half.check_url.is_empty()).then_some(key)
    },
};

/// How often a half message is checked.
#[derive(Clone, Copy, Debug)]
pub struct CheckPolicy {
    /// The time between two checks, and between the last one and parking.
    pub interval_ms: u64,
    /// How many checks must have reached a producer before the message is parked.
    pub checks_max: u32,
}

/// The way to producers.
pub trait Checker: Send + Sync + 'static {
    /// Asks for a decision, which arrives as a call of [`Held::decide`]. Returns whether the
    /// question has reached a producer.
    fn ask<'a>(
        &'a self,
        topic: &'a Topic,
        half: &'a Waiting,
        record: Record,
    ) -> BoxFuture<'a, bool>;

    /// Learns that this node has parked a message.
    fn parked(&self, topic: &Topic, half: &Waiting);
}

impl Held {
    pub(super) async fn check(
        &self,
        topic: &Topic,
        timer: Timer,
        checker: &dyn Checker,
        policy: CheckPolicy,
    ) -> Result<()> {
        rows::check_restored(self.db().get(&BUCKET, rows::restore_mark(topic.id)).await?)?;
        let key = &rows::key(State::Half.tag(), topic.id, timer.id);
        let Some(row) = self.db().get(&BUCKET, key).await? else { return Ok(()) };
        let half = &Waiting::decode(State::Half, row.value.clone())?;
        if half.due_ms != timer.due_ms {
            return Ok(());
        }
        let next = &if half.checks >= policy.checks_max {
            Waiting { state: State::Parked, due_ms: self.topics.now_ms().await?, ..half.clone() }
        } else {
            let Some(record) = self.record(topic, half).await? else { return Ok(()) };
            let is_paused =
                !half.check_url.is_empty() && CHECK_BACKS.is_paused(self.db(), key).await?;
            let has_arrived = !is_paused && checker.ask(topic, half, record).await;
            let checks = half.checks + u32::from(has_arrived);
            let due_ms = self.topics.now_ms().await? + policy.interval_ms;
            Waiting { checks, due_ms, ..half.clone() }
        };
        let read = Some(&row.value);
        let advance = |txn: Transaction| async move {
            let is_unchanged = txn.get(&BUCKET, key).await?.as_ref() == read;
            if is_unchanged {
                rows::remove(&txn, topic.id, half);
                rows::insert(&txn, topic.id, next);
            }
            Result::Ok(is_unchanged)
        };
        if self.db().transact(advance).await? && next.state == State::Parked {
            checker.parked(topic, next);
        }
        Ok(())
    }
}
