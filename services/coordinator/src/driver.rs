//! Runs the state machine against the database and the participants.
//!
//! Every step has the same form: read the row, change it, [advance](progress::advance) it, and
//! commit it unless another node wrote it meanwhile. The node whose commit began some calls makes
//! them, and its next step records their outcomes. No node owns a transaction, so a slow or
//! partitioned node can at worst repeat a call that was already decided.

use crate::error::{Error, Result};
use crate::limits::RetryBudgets;
use crate::metrics::Counters;
use crate::participants::Participants;
use crate::store::{self, BUCKET, ROW_BYTES_MAX, Row};
use crate::transaction::Transaction;
use crate::transaction::progress::{self, Call, Context, Outcome, Policy};
use futures_util::future::join_all;
use handle::db::{self, Database};
use kit::metrics::Registry;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How often a step is tried when the outcome of its commit is unknown.
const COMMIT_TRIES: usize = 3;
/// A timer with at least this much time left is not moved while calls are made.
const TIMER_SLACK_MS: u64 = 1000;

/// The settings of a [`Driver`].
#[derive(Clone, Debug)]
pub struct Options {
    /// Defaults and limits for timing.
    pub policy: Policy,
    /// How long a finished transaction is kept.
    pub retention: Duration,
    /// How many retries a second one node sends to a destination that is failing.
    pub retries_per_second: u32,
    /// How often a node looks for timers that are due.
    pub scan_interval: Duration,
}

/// Moves transactions forward on one node.
pub struct Driver {
    pub db: Database,
    pub options: Options,
    pub participants: Arc<dyn Participants>,
    pub counters: Counters,
    budgets: RetryBudgets,
}

/// A transaction as it was committed, with the calls that this node must now make.
#[derive(Clone, Debug)]
pub struct Step {
    pub txn: Transaction,
    pub calls: Vec<Call>,
    /// The size of the row, or 0 if this step changed nothing.
    pub bytes: usize,
}

/// A change to a transaction, which is `None` if it does not exist. It may run several times.
pub trait Change: Fn(Option<Transaction>, &Context<'_>) -> Result<Transaction> + Sync {}

impl<F: Fn(Option<Transaction>, &Context<'_>) -> Result<Transaction> + Sync> Change for F {}

/// Tells a failure of the database apart from a refusal by the change.
enum StepError {
    Database(db::Error),
    Change(Error),
}

impl Driver {
    pub fn new(
        db: Database,
        options: Options,
        participants: Arc<dyn Participants>,
        metrics: &Registry,
    ) -> Driver {
        let budgets = RetryBudgets::new(options.retries_per_second);
        Driver { db, options, participants, counters: Counters::new(metrics), budgets }
    }

    /// The cluster's time.
    pub async fn now_ms(&self) -> Result<u64> {
        Ok(u64::try_from(self.db.time().await?.as_millis()).unwrap_or(u64::MAX))
    }

    /// Applies a change, advances the transaction, and commits it.
    pub async fn step(&self, gid: &str, change: impl Change) -> Result<Step> {
        // Every write that this call has sent. One with an unknown outcome may land at any time.
        let sent: Mutex<Vec<(u64, Step)>> = Mutex::default();
        let mut tries = 0;
        loop {
            tries += 1;
            match self.db.transact(|to| self.try_step(to, gid, &change, &sent)).await {
                Ok(step) => {
                    if step.bytes > 0 {
                        self.counters.stored(&step.txn);
                    }
                    return Ok(step);
                }
                Err(StepError::Database(db::Error::Unknown(_))) if tries < COMMIT_TRIES => {}
                Err(StepError::Database(error)) => return Err(error.into()),
                Err(StepError::Change(error)) => return Err(error),
            }
        }
    }

    /// Makes a step's calls, and goes on until the transaction has finished or has to wait. If the
    /// database fails, the transaction's timer makes some node take it up again.
    pub async fn drive(&self, mut step: Step) -> Result<Transaction> {
        while !step.calls.is_empty() {
            let Step { txn, calls, .. } = &step;
            let outcomes = join_all(calls.iter().map(|call| self.call(txn, call))).await;
            let record = |found: Option<Transaction>, context: &Context<'_>| {
                let same = found.filter(|found| found.created_ms == txn.created_ms);
                let mut found = same.ok_or_else(|| Error::unknown_gid(&txn.gid))?;
                for (call, outcome) in calls.iter().zip(&outcomes) {
                    progress::record(&mut found, call, outcome, context);
                }
                Ok(found)
            };
            step = self.step(&txn.gid, record).await?;
        }
        Ok(step.txn)
    }

    async fn call(&self, txn: &Transaction, call: &Call) -> Outcome {
        let timeout = Duration::from_millis(call.timeout_ms);
        let outcome = self.db.within(timeout, self.participants.call(txn, call)).await;
        let outcome =
            outcome.unwrap_or_else(|| Outcome::Error(format!("no answer within {timeout:?}")));
        self.budgets.observe(&call.url, matches!(outcome, Outcome::Error(_)));
        self.counters.called(&outcome);
        outcome
    }

    async fn try_step(
        &self,
        to: db::Transaction,
        gid: &str,
        change: &impl Change,
        sent: &Mutex<Vec<(u64, Step)>>,
    ) -> std::result::Result<Step, StepError> {
        let now_ms = self.now_ms().await?;
        let stored = to.get(&BUCKET, store::row_key(gid)).await?;
        let old = stored.as_ref().map(|value| Row::decode(gid, value)).transpose()?;
        let mut sent = sent.lock().expect("no step panics");
        let landed = |id: u64| old.as_ref().is_some_and(|old| old.write_id == id);
        if let Some((_, step)) = sent.iter().find(|(id, _)| landed(*id)) {
            return Ok(step.clone());
        }

        let context = Context {
            now_ms,
            policy: &self.options.policy,
            random: &|| self.db.random(),
            admit_retry: &|url| self.budgets.admit(url, self.db.now()),
        };
        let mut txn = change(old.as_ref().map(|old| old.txn.clone()), &context)?;
        let calls = progress::advance(&mut txn, &context);
        let timer_ms = match (old.as_ref().and_then(|old| old.timer_ms), txn.wake_ms) {
            (Some(timer_ms), Some(wake_ms))
                if !calls.is_empty() && (now_ms + TIMER_SLACK_MS..=wake_ms).contains(&timer_ms) =>
            {
                Some(timer_ms)
            }
            (_, wake_ms) => wake_ms,
        };
        let unchanged = |old: &Row| old.txn == txn && old.timer_ms.is_none_or(|ms| ms > now_ms);
        if old.as_ref().is_some_and(unchanged) {
            return Ok(Step { txn, calls, bytes: 0 });
        }

        let new = Row { write_id: self.db.random(), timer_ms, txn };
        let value = new.encode();
        let bytes = value.len();
        // Only requests that add data are refused, so that every transaction can finish.
        if bytes > ROW_BYTES_MAX && old.as_ref().is_none_or(|old| has_grown(&old.txn, &new.txn)) {
            let problem = format!(
                "the transaction would take {bytes} bytes, and the limit is {ROW_BYTES_MAX}; \
                 send references to large data"
            );
            return Err(Error::invalid("payloads", problem).into());
        }
        store::put(&to, old.as_ref(), &new, value, self.options.retention);
        let step = Step { txn: new.txn, calls, bytes };
        sent.push((new.write_id, step.clone()));
        Ok(step)
    }
}

fn has_grown(old: &Transaction, new: &Transaction) -> bool {
    new.branches.len() > old.branches.len()
        || new.progress.len() > old.progress.len()
        || new.result.len() > old.result.len()
}

impl From<db::Error> for StepError {
    fn from(error: db::Error) -> StepError {
        StepError::Database(error)
    }
}

impl From<Error> for StepError {
    fn from(error: Error) -> StepError {
        StepError::Change(error)
    }
}
