//! The coordinator's operations. HTTP, JSON-RPC and gRPC all arrive here.

use crate::driver::{Change, Driver, Step, Stored};
use crate::error::{Error, Result};
use crate::limits::InFlight;
use crate::topics::{self, Subscriber};
use crate::transaction::plan::{self, Request};
use crate::transaction::progress::Context;
use crate::transaction::requests::{self, Intervention, Registration};
use crate::transaction::{Mode, Protocol, Status, Transaction};
use crate::{scanner, store};
use handle::Task;
use handle::db::Database;
use kit::resources::tasks::supervise;
use std::sync::Arc;

/// The coordinator on one node. It is cheap to clone.
#[derive(Clone)]
pub struct Coordinator {
    pub driver: Arc<Driver>,
    in_flight: Arc<InFlight>,
}

impl Coordinator {
    /// Creates a coordinator that takes requests. It wakes nothing until it [scans](Self::scan).
    pub fn new(driver: Driver) -> Coordinator {
        Coordinator { driver: Arc::new(driver), in_flight: Arc::default() }
    }

    /// Starts to look for due transactions in the background.
    pub fn scan(&self) {
        let driver = Arc::clone(&self.driver);
        self.db().spawn(supervise("coordinator", move || scanner::run(Arc::clone(&driver))));
    }

    pub fn db(&self) -> &Database {
        &self.driver.db
    }

    /// A new gid: 128 random bits.
    pub fn new_gid(&self) -> String {
        format!("{:016x}{:016x}", self.db().random(), self.db().random())
    }

    /// Begins a TCC or XA transaction, a message or a workflow, and returns it as it is stored.
    pub async fn prepare(&self, request: &Request) -> Result<Transaction> {
        if request.mode()? == Mode::Saga {
            return Err(Error::invalid("trans_type", "a saga is not prepared; submit it"));
        }
        let new = self.build(request, Status::Prepared).await;
        let change = |found: Option<Transaction>, _: &Context<'_>| match found {
            Some(txn) => requests::prepare(&txn, request).map(|()| txn),
            None => new.clone(),
        };
        let step = self.driver.step(&request.gid, Some(Stored::default()), change).await?;
        Ok(self.follow(step, false).await)
    }

    /// Commits a prepared transaction, or begins a saga or a message.
    pub async fn submit(&self, request: &Request) -> Result<()> {
        let mode = request.mode()?;
        let new = match mode {
            Mode::Saga | Mode::Msg if request.steps.is_empty() => {
                Err(Error::invalid("steps", "is missing or empty, and the gid is not prepared"))
            }
            Mode::Saga | Mode::Msg => self.build(request, Status::Submitted).await,
            Mode::Tcc | Mode::Xa | Mode::Workflow => Err(Error::unknown_gid(&request.gid)),
        };
        let change = |found: Option<Transaction>, context: &Context<'_>| match found {
            Some(mut txn) => requests::submit(&mut txn, request, context.now_ms).map(|()| txn),
            None => new.clone(),
        };
        // Only a saga's gid is new as a rule. The others have usually been prepared.
        let guess = (mode == Mode::Saga).then(Stored::default);
        let step = self.driver.step(&request.gid, guess, change).await?;
        let txn = self.follow(step, request.wait_result).await;
        match txn.status {
            _ if !request.wait_result || mode == Mode::Workflow => Ok(()),
            Status::Succeed => Ok(()),
            Status::Failed => Err(requests::rolled_back(&txn)),
            Status::Prepared | Status::Submitted | Status::Aborting => Err(unfinished(&txn)),
        }
    }

    /// Rolls a prepared transaction back.
    pub async fn abort(&self, request: &Request) -> Result<()> {
        request.mode()?;
        let change = existing(&request.gid, |txn, now_ms| requests::abort(txn, request, now_ms));
        let txn = self.apply(&request.gid, request.wait_result, change).await?;
        if request.wait_result && !txn.status.is_final() { Err(unfinished(&txn)) } else { Ok(()) }
    }

    /// Adds a branch to a prepared transaction, or records a step of a workflow.
    pub async fn register(&self, gid: &str, registration: &Registration) -> Result<()> {
        plan::check_id("gid", gid)?;
        let change = existing(gid, |txn, now_ms| {
            if let Registration::Branch(mode, branch) = registration {
                let (forward, backward) =
                    if *mode == Mode::Xa { ("url", "url") } else { mode.ops() };
                self.check_url(forward, &branch.forward.url, txn.options.protocol)?;
                self.check_url(backward, &branch.backward.url, txn.options.protocol)?;
            }
            requests::register(txn, registration, now_ms)
        });
        self.apply(gid, false, change).await.map(drop)
    }

    /// Carries out an operator's intervention, and returns the transaction without waiting for the
    /// calls that follow from it.
    pub async fn intervene(
        &self,
        gid: &str,
        action: Intervention,
        user: &str,
        reason: &str,
    ) -> Result<Transaction> {
        plan::check_id("gid", gid)?;
        let change = existing(gid, |txn, now| requests::intervene(txn, action, user, reason, now));
        self.apply(gid, false, change).await
    }

    /// Reads a transaction.
    pub async fn query(&self, gid: &str) -> Result<Option<Transaction>> {
        plan::check_id("gid", gid)?;
        store::get(self.db(), gid).await
    }

    /// Subscribes an address to a topic.
    pub async fn subscribe(&self, topic: &str, subscriber: &Subscriber) -> Result<()> {
        if subscriber.url.is_empty() {
            return Err(Error::invalid("url", "is missing or empty"));
        }
        self.check_url("url", &subscriber.url, Protocol::Grpc)?;
        topics::subscribe(self.db(), topic, subscriber).await
    }

    /// The transaction that a request would create. An error matters only if the gid is new: a
    /// repeated request must not fail because a topic or the list of allowed hosts has changed.
    async fn build(&self, request: &Request, status: Status) -> Result<Transaction> {
        self.in_flight.check()?;
        let topics = topics::resolve(self.db(), request).await?;
        let txn = request.build(status, &topics, self.driver.now_ms().await?)?;
        let protocol = request.protocol;
        for (index, step) in request.steps.iter().enumerate() {
            let field = format!("steps[{index}].action");
            match step.action.strip_prefix(plan::TOPIC_PREFIX).filter(|_| txn.mode == Mode::Msg) {
                Some(topic) => (topics[topic].iter())
                    .try_for_each(|url| self.check_url(&field, url, Protocol::Grpc))?,
                None => self.check_url(&field, &step.action, protocol)?,
            }
            if let Some(url) = step.compensate.as_ref().filter(|_| txn.mode == Mode::Saga) {
                self.check_url(&format!("steps[{index}].compensate"), url, protocol)?;
            }
        }
        if let Some(callback) = &txn.callback {
            self.check_url("query_prepared", &callback.operation.url, protocol)?;
        }
        Ok(txn)
    }

    fn check_url(&self, field: &str, url: &str, protocol: Protocol) -> Result<()> {
        if url.is_empty() { Ok(()) } else { self.driver.participants.check(field, url, protocol) }
    }

    /// Commits a change to a transaction that exists, and makes the calls that follow from it.
    async fn apply(&self, gid: &str, wait: bool, change: impl Change) -> Result<Transaction> {
        let step = self.driver.step(gid, None, change).await?;
        Ok(self.follow(step, wait).await)
    }

    /// Makes a step's calls, in the background unless `wait`.
    async fn follow(&self, step: Step, wait: bool) -> Transaction {
        if step.calls.is_empty() {
            return step.row.txn;
        }
        let txn = step.row.txn.clone();
        let task = self.drive(step);
        // A database error after the commit leaves the transaction accepted and unfinished.
        if wait { task.await.unwrap_or(txn) } else { txn }
    }

    /// Drives in a task of its own, which goes on if the client disconnects.
    fn drive(&self, step: Step) -> Task<Result<Transaction>> {
        let (driver, share) = (Arc::clone(&self.driver), self.in_flight.add(step.bytes));
        self.db().spawn(async move {
            let result = driver.drive(step).await;
            drop(share);
            result
        })
    }
}

/// A change to a transaction that must exist.
fn existing(gid: &str, edit: impl Fn(&mut Transaction, u64) -> Result<()> + Sync) -> impl Change {
    move |found: Option<Transaction>, context: &Context<'_>| {
        let mut txn = found.ok_or_else(|| Error::unknown_gid(gid))?;
        edit(&mut txn, context.now_ms).map(|()| txn)
    }
}

fn unfinished(txn: &Transaction) -> Error {
    let status = txn.status.name();
    Error::Ongoing(format!("the transaction has status {status} and goes on; ask again later"))
}
