//! Runs the state machine against the database and the participants.
//!
//! Every step has the same form: read the row, change it, [advance](progress::advance) it, and
//! commit it unless another node wrote it meanwhile. The node whose commit began some calls makes
//! them, and its next step records their outcomes. No node owns a transaction, so a slow or
//! partitioned node can at worst repeat a call that was already decided.
//!
//! A step skips the read if it can guess the row: a new gid has none, and after a call the row is
//! usually as the previous step left it. The commit checks the guess.

use crate::error::{Error, Result};
use crate::limits::RetryBudgets;
use crate::metrics::Counters;
use crate::participants::Participants;
use crate::store::{self, BUCKET, ROW_BYTES_MAX, Row};
use crate::transaction::Transaction;
use crate::transaction::progress::{self, Call, Context, Outcome, Policy};
use base::Backoff;
use bytes::Bytes;
use futures_util::future::join_all;
use handle::Live;
use handle::db::{self, Database, Version};
use kit::metrics::Registry;
use std::sync::Arc;
use std::time::Duration;

/// How often a step is tried when the outcome of its commit is unknown.
const COMMIT_TRIES: usize = 3;
/// How long a step is tried again while other writers come first.
const CONFLICTS_LAST: Duration = Duration::from_secs(10);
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
    pub options: Live<Options>,
    pub participants: Arc<dyn Participants>,
    pub counters: Counters,
    budgets: RetryBudgets,
}

/// A transaction's row as it was committed, with the calls that this node must now make.
#[derive(Clone, Debug)]
pub struct Step {
    pub row: Row,
    pub version: Version,
    pub calls: Vec<Call>,
    /// The size of the row, or 0 if this step changed nothing.
    pub bytes: usize,
}

/// What a step takes the stored row to be. The default is that there is none.
#[derive(Debug, Default)]
pub struct Stored {
    row: Option<Row>,
    version: Version,
}

/// A change to a transaction, which is `None` if it does not exist. It may run several times.
pub trait Change: Fn(Option<Transaction>, &Context<'_>) -> Result<Transaction> + Sync {}

impl<F: Fn(Option<Transaction>, &Context<'_>) -> Result<Transaction> + Sync> Change for F {}

impl Driver {
    pub fn new(
        db: Database,
        options: Live<Options>,
        participants: Arc<dyn Participants>,
        metrics: &Registry,
    ) -> Driver {
        let own = options.clone();
        let budgets = RetryBudgets::new(Live::new(move || own.get().retries_per_second));
        Driver { db, options, participants, counters: Counters::new(metrics), budgets }
    }

    /// The cluster's time.
    pub async fn now_ms(&self) -> Result<u64> {
        Ok(u64::try_from(self.db.time().await?.as_millis()).unwrap_or(u64::MAX))
    }

    /// Applies a change, advances the transaction, and commits it. A wrong guess only costs time.
    pub async fn step(
        &self,
        gid: &str,
        mut guess: Option<Stored>,
        change: impl Change,
    ) -> Result<Step> {
        // Writes with an unknown outcome. Each may land at any time.
        let mut unknown: Vec<Step> = Vec::new();
        let (deadline, mut backoff) = (self.db.now() + CONFLICTS_LAST, Backoff::millis(1, 128));
        loop {
            let is_guess = guess.is_some();
            let Stored { row: old, version } = match guess.take() {
                Some(guess) => guess,
                None => self.read(gid).await?,
            };
            let has_landed =
                |sent: &Step| old.as_ref().is_some_and(|old| old.write_id == sent.row.write_id);
            if let Some(index) = unknown.iter().position(has_landed) {
                return Ok(self.committed(unknown.swap_remove(index), version));
            }
            let (row, calls, value) = match self.plan(old.as_ref(), &change, self.now_ms().await?) {
                Ok((row, calls, Some(value))) => (row, calls, value),
                // Without a commit, nothing would check the guess.
                _ if is_guess => continue,
                Ok((row, calls, None)) => return Ok(Step { row, version, calls, bytes: 0 }),
                Err(error) => return Err(error),
            };
            let step = Step { row, version, calls, bytes: value.len() };
            let put = |to: &db::Transaction| {
                store::put(to, old.as_ref(), &step.row, value, self.options.get().retention);
            };
            match self.db.commit_if(&BUCKET, &[(store::row_key(gid), version)], put).await {
                Ok(version) => return Ok(self.committed(step, version)),
                Err(db::Error::Conflict) if is_guess => {}
                Err(db::Error::Conflict) if self.db.now() < deadline => {
                    let pause_ms_max = backoff.advance().as_millis() as u64;
                    self.db.sleep(Duration::from_millis(self.db.random() % pause_ms_max)).await;
                }
                Err(db::Error::Unknown(_)) if unknown.len() + 1 < COMMIT_TRIES => {
                    unknown.push(step);
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Makes a step's calls, and goes on until the transaction has finished or has to wait. If the
    /// database fails, the transaction's timer makes some node take it up again.
    pub async fn drive(&self, mut step: Step) -> Result<Transaction> {
        while !step.calls.is_empty() {
            let Step { row, version, calls, .. } = step;
            let outcomes = join_all(calls.iter().map(|call| self.call(&row.txn, call))).await;
            let (gid, created_ms) = (row.txn.gid.clone(), row.txn.created_ms);
            let record = |found: Option<Transaction>, context: &Context<'_>| {
                let same = found.filter(|found| found.created_ms == created_ms);
                let mut found = same.ok_or_else(|| Error::unknown_gid(&gid))?;
                for (call, outcome) in calls.iter().zip(&outcomes) {
                    progress::record(&mut found, call, outcome, context);
                }
                Ok(found)
            };
            step = self.step(&gid, Some(Stored { row: Some(row), version }), record).await?;
        }
        Ok(step.row.txn)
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

    async fn read(&self, gid: &str) -> Result<Stored> {
        let Some(found) = self.db.get(&BUCKET, store::row_key(gid)).await? else {
            return Ok(Stored::default());
        };
        Ok(Stored { row: Some(Row::decode(gid, &found.value)?), version: found.version })
    }

    fn committed(&self, step: Step, version: Version) -> Step {
        self.counters.stored(&step.row.txn);
        Step { version, ..step }
    }

    /// The next row, the calls that it begins, and its encoding unless nothing has changed.
    fn plan(
        &self,
        old: Option<&Row>,
        change: &impl Change,
        now_ms: u64,
    ) -> Result<(Row, Vec<Call>, Option<Bytes>)> {
        let context = Context {
            now_ms,
            policy: &self.options.get().policy,
            random: &|| self.db.random(),
            admit_retry: &|url| self.budgets.admit(url, self.db.now()),
        };
        let mut txn = change(old.map(|old| old.txn.clone()), &context)?;
        let calls = progress::advance(&mut txn, &context);
        let timer_ms = match (old.and_then(|old| old.timer_ms), txn.wake_ms) {
            (Some(timer_ms), Some(wake_ms))
                if !calls.is_empty() && (now_ms + TIMER_SLACK_MS..=wake_ms).contains(&timer_ms) =>
            {
                Some(timer_ms)
            }
            (_, wake_ms) => wake_ms,
        };
        let unchanged = |old: &&Row| old.txn == txn && old.timer_ms.is_none_or(|ms| ms > now_ms);
        if let Some(old) = old.filter(unchanged) {
            return Ok((Row { txn, ..*old }, calls, None));
        }

        let new = Row { write_id: self.db.random(), timer_ms, txn };
        let value = new.encode();
        let bytes = value.len();
        // Only requests that add data are refused, so that every transaction can finish.
        if bytes > ROW_BYTES_MAX && old.is_none_or(|old| has_grown(&old.txn, &new.txn)) {
            let problem = format!(
                "the transaction would take {bytes} bytes, and the limit is {ROW_BYTES_MAX}; \
                 send references to large data"
            );
            return Err(Error::invalid("payloads", problem));
        }
        Ok((new, calls, Some(value)))
    }
}

fn has_grown(old: &Transaction, new: &Transaction) -> bool {
    new.branches.len() > old.branches.len()
        || new.progress.len() > old.progress.len()
        || new.result.len() > old.result.len()
}
