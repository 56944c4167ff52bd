//! Runs the [core](super::core): gives it inputs, and passes its effects on to the callers and the tasks.
//!
//! A call takes the lock once, and most calls are answered in that step. So a call on the manager's own
//! node is a function call.

use super::core::{Core, Effect, Errand, Input, Plan, Proposal, State, WriterJob};
use super::locks::CallId;
use super::metrics::Metrics;
use super::tenure;
use crate::layout::Tenure;
use crate::message::{Reply, Request};
use crate::signal::Stop;
use crate::{Options, Result, locked};
use bytes::Bytes;
use handle::db::Database;
use handle::peers::Peers;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, oneshot};

pub struct Manager {
    pub(super) db: Database,
    pub(super) peers: Option<Peers>,
    pub(super) options: Options,
    pub(super) metrics: Metrics,
    pub(super) epoch: u64,
    pub(super) filled: Filled,
    pub stop: Stop,
    running: Mutex<Running>,
    /// Tells the timer that the core's deadline has come closer.
    alarm_moved: Notify,
}

/// Where each task gets its jobs.
pub struct Jobs {
    pub journal: UnboundedReceiver<Proposal>,
    pub turns: UnboundedReceiver<()>,
    pub writer: UnboundedReceiver<WriterJob>,
    pub applier: UnboundedReceiver<Plan>,
    pub collector: UnboundedReceiver<Option<u64>>,
    pub errands: UnboundedReceiver<Errand>,
}

/// The queues that have got messages since the [watch](super::queue_watch) last asked.
#[derive(Default)]
pub struct Filled {
    /// Their names, and whether there may be others.
    queues: Mutex<(BTreeSet<Bytes>, bool)>,
    pub changed: Notify,
}

struct Running {
    core: Core,
    calls_begun: u64,
    /// The calls that were not answered at once.
    callers: BTreeMap<CallId, oneshot::Sender<Reply>>,
    /// Empty between steps.
    effects: Vec<Effect>,
    /// When the timer wakes next.
    alarm: Duration,
    journal: UnboundedSender<Proposal>,
    turns: UnboundedSender<()>,
    writer: UnboundedSender<WriterJob>,
    applier: UnboundedSender<Plan>,
    collector: UnboundedSender<Option<u64>>,
    errands: UnboundedSender<Errand>,
}

/// The core's state, for reading.
struct Inspected<'a>(MutexGuard<'a, Running>);

/// Tells the core if a call is dropped before it has its answer.
struct HangupOnDrop<'a>(&'a Manager, CallId);

impl Manager {
    pub(super) fn new(
        core: Core,
        (db, peers): (Database, Option<Peers>),
        options: Options,
        metrics: Metrics,
        stop: Stop,
    ) -> (Manager, Jobs) {
        let (journal, turns) = (unbounded_channel(), unbounded_channel());
        let (writer, applier) = (unbounded_channel(), unbounded_channel());
        let (collector, errands) = (unbounded_channel(), unbounded_channel());
        let epoch = core.state().holders.epoch();
        let running = Mutex::new(Running {
            core,
            calls_begun: 0,
            callers: BTreeMap::new(),
            effects: Vec::new(),
            alarm: Duration::ZERO,
            journal: journal.0,
            turns: turns.0,
            writer: writer.0,
            applier: applier.0,
            collector: collector.0,
            errands: errands.0,
        });
        let jobs = Jobs {
            journal: journal.1,
            turns: turns.1,
            writer: writer.1,
            applier: applier.1,
            collector: collector.1,
            errands: errands.1,
        };
        let (filled, alarm_moved) = Default::default();
        (Manager { db, peers, options, metrics, epoch, filled, stop, running, alarm_moved }, jobs)
    }

    pub async fn handle(&self, request: Request) -> Reply {
        let (id, mut answer) = {
            let running = &mut *locked(&self.running);
            if self.stop.is_set() {
                return Reply::NotManager;
            }
            running.calls_begun += 1;
            let id = CallId(running.calls_begun);
            if let Some(reply) = self.run(running, Input::Call(id, request)) {
                return reply;
            }
            let (caller, answer) = oneshot::channel();
            running.callers.insert(id, caller);
            (id, answer)
        };
        let hangup = HangupOnDrop(self, id);
        let reply = self.stop.or(&mut answer).await.and_then(|reply| reply.ok());
        std::mem::forget(hangup);
        reply.or_else(|| answer.try_recv().ok()).unwrap_or(Reply::Interrupted)
    }

    /// The newest timestamp that is published. The bucket has all messages up to it.
    pub fn published(&self) -> u64 {
        self.state().published.timestamp
    }

    /// Does nothing once the manager has stopped.
    pub(super) fn step(&self, input: Input) {
        let running = &mut *locked(&self.running);
        if !self.stop.is_set() {
            self.run(running, input);
        }
    }

    pub(super) fn state(&self) -> impl Deref<Target = State> {
        Inspected(locked(&self.running))
    }

    /// Tells the core of each deadline that has passed. It never ends.
    pub(super) async fn keep_time(&self) {
        loop {
            self.step(Input::Tick);
            let alarm = {
                let (running, latest) =
                    (&mut *locked(&self.running), self.db.now() + self.options.tick());
                running.alarm = running.core.deadline().map_or(latest, |it| it.min(latest));
                running.alarm
            };
            self.db.within(alarm.saturating_sub(self.db.now()), self.alarm_moved.notified()).await;
        }
    }

    /// Succeeds if no other manager had begun to serve at some instant of the call.
    pub(super) async fn confirm(&self) -> Result<()> {
        if !tenure::is_own(&self.db, self.epoch).await? {
            self.stop.set();
            return Err(tenure::replaced());
        }
        Ok(())
    }

    /// Changes the stored tenure, if this is still the manager.
    pub(super) async fn change_tenure(&self, change: impl Fn(&mut Tenure)) -> Result<()> {
        self.metrics.keys.add(1);
        tenure::change(&self.db, self.epoch, change).await
    }

    /// Takes one step. If that is a call's, it returns the answer that the call has got.
    fn run(&self, running: &mut Running, input: Input) -> Option<Reply> {
        // The state may be half changed after a panic, so a new manager must take over.
        let _guard = self.stop.on_panic();
        let own = if let Input::Call(id, _) = input { Some(id) } else { None };
        let (waiting, mut answer) = (running.core.state().holders.waiting(), None);
        running.core.step(self.db.now(), input, &mut running.effects);
        for effect in running.effects.drain(..) {
            // A task is gone only once the manager has stopped.
            match effect {
                Effect::Reply(id, reply) if Some(id) == own => answer = Some(reply),
                Effect::Reply(id, reply) => {
                    _ = running.callers.remove(&id).map(|it| it.send(reply))
                }
                Effect::Yield => _ = running.turns.send(()),
                Effect::WriteBatch(proposal) => _ = running.journal.send(proposal),
                Effect::Writer(job) => _ = running.writer.send(job),
                Effect::Apply(plan) => _ = running.applier.send(plan),
                Effect::Collect(horizon) => _ = running.collector.send(horizon),
                Effect::Errand(errand) => _ = running.errands.send(errand),
                Effect::Count(count) => self.metrics.count(count),
                Effect::Stop => self.stop.set(),
            }
        }
        if running.core.state().holders.waiting() != waiting {
            self.metrics.waiting.set(running.core.state().holders.waiting() as u64);
        }
        if let Some(deadline) = running.core.deadline().filter(|it| *it < running.alarm) {
            running.alarm = deadline;
            self.alarm_moved.notify_one();
        }
        answer
    }
}

impl Filled {
    /// Call this once the messages are published.
    pub fn add(&self, names: BTreeSet<Bytes>) {
        if !names.is_empty() {
            locked(&self.queues).0.extend(names);
            self.changed.notify_one();
        }
    }

    /// Any queue may have got messages.
    pub fn add_unknown(&self) {
        locked(&self.queues).1 = true;
        self.changed.notify_one();
    }

    /// The names, and whether there may be others.
    pub fn take(&self) -> (BTreeSet<Bytes>, bool) {
        std::mem::take(&mut locked(&self.queues))
    }
}

impl Deref for Inspected<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        self.0.core.state()
    }
}

impl Drop for HangupOnDrop<'_> {
    fn drop(&mut self) {
        self.0.step(Input::Hangup(self.1));
        locked(&self.0.running).callers.remove(&self.1);
    }
}
