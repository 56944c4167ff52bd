//! Keeps several batches of one connection in flight to a partition, in their order.
//!
//! Requests to a log have no order, and one may fail while the next succeeds. So a batch that is sent
//! before its predecessor has been answered is *conditional* on it. The condition is the sequence
//! number of a producer: a log that knows the producer takes only the batch that continues its last.
//!
//! - An idempotent producer brings its own numbers.
//! - The batches of any other are numbered here, under an [id](crate::lent_ids) that the node lends to
//!   the connection. That begins when two of them first overlap. The stored batches do not show it.
//!
//! A batch that follows others is sent once. If it is not appended, it waits until it is the oldest,
//! and only the oldest is sent again. A batch goes alone, too, until the log is known to have its
//! producer, because a log may take any first number.
//!
//! If the cluster fails a batch, those that have arrived behind it fail too. Their client then sends
//! them all again in their order, as it does when one of Kafka's brokers loses a partition.
//!
//! `queue` has the batches that have not ended, and decides which of them may go on.

mod queue;
#[cfg(test)]
mod tests;

use crate::lent_ids::Loan;
use crate::records::Batch;
use crate::{Error, Partition, Result, sequences};
use base::ClusterVersion;
use futures_util::FutureExt;
use handle::db::log::{Append, Appended, LogError, Producer};
use handle::{db, locked};
use kit::resources::memory;
use queue::{Acknowledged, Numbering, Position, Queue, Sending, Stage};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

/// The batches of one connection for one partition.
#[derive(Debug, Default)]
pub struct Pipeline(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    queue: Mutex<Queue>,
    loan: Mutex<Option<Loan>>,
}

/// A batch's place in a pipeline. Dropping it ends the batch.
#[derive(Debug)]
pub struct Turn {
    shared: Arc<Shared>,
    number: u64,
    woken: Arc<Notify>,
    /// What becomes of its place when it is dropped.
    end: Stage,
}

impl Pipeline {
    /// Gives a batch the next place.
    pub fn enter(&self) -> Turn {
        let woken = Arc::new(Notify::new());
        let number = locked(&self.0.queue).push(Arc::clone(&woken));
        Turn { shared: Arc::clone(&self.0), number, woken, end: Stage::Unsent }
    }

    /// Whether all its batches have ended.
    pub fn is_idle(&self) -> bool {
        locked(&self.0.queue).is_empty()
    }
}

impl Turn {
    /// Does [`Partition::append`] in the pipeline's order. The timeout begins when the batch is sent.
    pub async fn append(
        &mut self,
        partition: &Partition,
        batch: Batch,
        transaction: Option<u64>,
        timeout: Duration,
    ) -> Result<Appended> {
        let result = self.check_and_send(partition, batch, transaction, timeout).await;
        if let Err(Error::Failed(_)) = result {
            self.fail_followers();
        }
        result
    }

    /// Waits until all earlier batches have ended. Later ones wait until this turn is dropped.
    pub async fn wait_until_oldest(&self) -> Result<()> {
        self.wait(|queue| queue.is_oldest(self.number).then_some(())).await
    }

    /// Fails the batches that have arrived behind this one, because its client will send it again.
    pub fn fail_followers(&self) {
        locked(&self.shared.queue).abandon_behind(self.number);
    }

    async fn check_and_send(
        &mut self,
        partition: &Partition,
        batch: Batch,
        transaction: Option<u64>,
        timeout: Duration,
    ) -> Result<Appended> {
        // Batches are checked in their order, so that the times of their appends keep it too.
        self.wait(|queue| queue.may_check(self.number).then_some(())).await?;
        let received = batch.bytes().as_ptr().addr();
        let append = partition.prepare(batch, transaction).await?;
        let is_copy = append.body.as_ptr().addr() != received;
        let _charge = is_copy.then(|| memory::charge(append.body.len())).transpose()?;
        self.set_stage(Stage::Waiting);

        let (db, log) = (partition.topics().database(), partition.id());
        let (mut deadline, mut has_missed) = (None, false);
        let mut with_time_left = || {
            let left = deadline.get_or_insert(db.now() + timeout).saturating_sub(db.now());
            let is_late = left.is_zero().then(|| not_done("the batch was not appended in time"));
            is_late.map_or_else(|| Ok(partition.clone().with_timeout(left)), Err)
        };
        loop {
            let (numbering, number) = (numbering(partition, &append), self.number);
            let decide =
                |queue: &Queue| queue.sending(number, log, numbering, db.now(), has_missed);
            let Sending::Conditional { producer, is_oldest } = self.wait(decide).await? else {
                break;
            };
            let conditional = Append { producer: Some(producer), ..append.clone() };
            if let Some(appended) = self.send_once(&with_time_left()?, conditional).await? {
                return Ok(appended);
            } else if is_oldest {
                break;
            }
            has_missed = true;
        }
        self.send_alone(&with_time_left()?, append).await
    }

    /// Sends a batch that later ones may follow. Returns `None` if it is known not to be appended.
    async fn send_once(
        &mut self,
        partition: &Partition,
        append: Append,
    ) -> Result<Option<Appended>> {
        let producer = append.producer.expect("a conditional batch has a producer");
        let (from, next) = (Position::of(producer), Position::after(producer, append.count));
        self.end = Stage::Failed;
        let mut sending = pin!(partition.log().append_once(append));
        // The first poll hands the request to the node. A follower that came earlier would be refused.
        let result = match sending.as_mut().now_or_never() {
            Some(result) => result,
            None => {
                self.set_stage(Stage::Sent { from, next });
                sending.await
            }
        };
        match result {
            Ok(appended) => {
                self.note_appended(partition, Some(next));
                Ok(Some(appended))
            }
            Err(LogError::Failed(unknown @ db::Error::Unknown(_))) => Err(unknown.into()),
            Err(_) => {
                self.set_stage(Stage::Waiting);
                Ok(None)
            }
        }
    }

    /// Sends the oldest batch, with retries. No later one is sent until it has ended.
    async fn send_alone(&mut self, partition: &Partition, append: Append) -> Result<Appended> {
        self.end = Stage::Failed;
        let (count, has_overlapped) = (append.count, locked(&self.shared.queue).has_overlapped());
        let version = partition.topics().database().cluster_version();
        let (appended, producer) = match append.producer {
            // The previous release would count a lent id among the producers that it has forgotten.
            None if has_overlapped && version >= ClusterVersion::V0_5 => {
                // A new epoch also refuses an earlier batch whose outcome is unknown, if that is late.
                let producer = Some(next_epoch(&mut locked(&self.shared.loan), partition));
                (partition.send(&Append { producer, ..append }).await?, producer)
            }
            own => {
                let appended = partition.send_produced(append).await?;
                (appended, own.and_then(|by| sequences::in_log(partition, by)))
            }
        };
        self.note_appended(partition, producer.map(|it| Position::after(it, count)));
        Ok(appended)
    }

    fn note_appended(&mut self, partition: &Partition, next: Option<Position>) {
        let (log, at) = (partition.id(), partition.topics().database().now());
        self.end = Stage::Appended(next.map(|next| Acknowledged { log, next, at }));
    }

    fn set_stage(&self, stage: Stage) {
        locked(&self.shared.queue).set_stage(self.number, stage);
    }

    async fn wait<T>(&self, decide: impl Fn(&Queue) -> Option<T>) -> Result<T> {
        loop {
            {
                let queue = locked(&self.shared.queue);
                if queue.is_abandoned(self.number) {
                    return Err(not_done("an earlier batch of this connection has failed"));
                } else if let Some(decision) = decide(&queue) {
                    return Ok(decision);
                }
            }
            self.woken.notified().await;
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.set_stage(self.end);
    }
}

fn numbering(partition: &Partition, append: &Append) -> Numbering {
    let in_log = |by: Producer| sequences::in_log(partition, by);
    append
        .producer
        .map_or(Numbering::Lent, |by| in_log(by).map_or(Numbering::Unknown, Numbering::Own))
}

fn next_epoch(loan: &mut Option<Loan>, partition: &Partition) -> Producer {
    let topics = partition.topics();
    topics.0.spare_ids.next_epoch(loan, partition.id(), topics.database())
}

fn not_done(why: &str) -> Error {
    Error::Failed(db::Error::NotDone(why.into()))
}
