//! A role's background task. The holder checks its own progress, and the others watch the holder.
//!
//! An overloaded machine must not look like a failure. So patience is counted in sleeps that have
//! ended on time, and a holder counts as gone only if two independent parts of it are silent: the
//! services' threads, which answer calls, and the node's thread, which sends heartbeats.

use super::Role;
use super::calls::Question;
use futures_util::future::{join, join_all};
use handle::db::election::{Leader, Lease};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// Patience is counted in this share of the lease: 100 ms.
const STEPS_IN_PERIOD: u32 = 40;
/// After this many steps without an answer, a node is silent.
const SILENT_STEPS: u32 = 6;
/// After this many steps without a successful check, a holder has stalled.
const STALLED_STEPS: u32 = 30;
/// How many other nodes are asked whether the holder is silent.
const PEERS_ASKED: usize = 2;
/// After this many periods without a request, a node stops watching the holder.
const IDLE_PERIODS: u32 = 3;

/// Starts the task, unless it runs.
pub fn start(role: &Role) {
    if std::mem::replace(&mut role.state().is_watching, true) {
        return;
    }
    let (weak, db, first_pause) = (Arc::downgrade(&role.0), role.0.db.clone(), role.tick());
    role.0.db.spawn(resources::tasks::supervise("role", move || {
        let (weak, db) = (weak.clone(), db.clone());
        async move {
            let mut pause = first_pause;
            loop {
                db.sleep(pause).await;
                let Some(role) = weak.upgrade().map(Role) else { return };
                let Some(next) = role.round().await else { return };
                pause = next;
            }
        }
    }));
}

impl Role {
    /// Returns the pause before the next round, or `None` if the task ends.
    async fn round(&self) -> Option<Duration> {
        let (tenure, known) = {
            let mut state = self.state();
            let is_idle = self.0.db.now() > state.used_at + self.0.period * IDLE_PERIODS;
            if is_idle && state.tenure.is_none() {
                state.is_watching = false;
                return None;
            }
            (state.tenure.clone(), state.known)
        };
        if self.0.db.is_cut_off() {
            self.0.changed.notify_waiters();
        }
        Some(match (tenure, known.filter(|holder| holder.node != self.node())) {
            (Some(lease), _) if lease.has_ended() => self.lose(&lease).await,
            (Some(_), _) => self.check_progress().await,
            (None, Some(holder)) if !self.0.db.is_cut_off() => self.watch_holder(holder).await,
            (None, _) => self.tick(),
        })
    }

    async fn lose(&self, lease: &Lease) -> Duration {
        let lost = self.state().tenure.take_if(|it| it.epoch() == lease.epoch());
        if lost.is_some() {
            tracing::info!(role = self.name(), epoch = lease.epoch(), "lost a role");
            self.0.work.finish().await;
        }
        self.tick()
    }

    async fn check_progress(&self) -> Duration {
        let progress = async {
            while !self.0.work.check().await {
                self.0.db.sleep(self.tick()).await;
            }
        };
        let is_stalled = self.patiently(STALLED_STEPS, progress).await.is_none();
        let was_stalled = {
            let mut state = self.state();
            // The work may have been finished meanwhile.
            let is_stalled = is_stalled && state.tenure.as_ref().is_some_and(|it| !it.has_ended());
            self.0.election.pause_renewals(is_stalled);
            std::mem::replace(&mut state.is_stalled, is_stalled)
        };
        if is_stalled {
            if !was_stalled {
                tracing::info!(role = self.name(), "a role makes no progress; its lease runs out");
            }
            return Duration::ZERO;
        }
        if self.is_draining().await {
            self.step_aside().await;
        }
        self.0.period / 4
    }

    async fn watch_holder(&self, holder: Leader) -> Duration {
        let must_replace = match self.ask(holder.node, Question::Working(holder.epoch)).await {
            Some(true) => return self.tick(),
            Some(false) => self.can_do_better(holder).await,
            None => self.is_gone(holder.node).await,
        };
        if must_replace && !self.abstains() {
            // The finding is outdated if the rows cannot be written soon.
            self.0.db.within(self.0.period / 2, self.replace(holder)).await;
        } else {
            self.0.db.within(self.tick(), self.look()).await;
        }
        self.tick() / 2
    }

    /// Whether this node can do the work while `holder` still cannot.
    async fn can_do_better(&self, holder: Leader) -> bool {
        let db = &self.0.db;
        // A holder also says no while it begins or hands over, which is soon done.
        for _ in 0..4 {
            if db.within(self.tick(), self.look()).await != Some(Ok(Some(holder)))
                || db.within(self.tick(), self.0.work.check()).await != Some(true)
            {
                return false;
            }
            db.sleep(self.tick()).await;
            if self.ask(holder.node, Question::Working(holder.epoch)).await != Some(false) {
                return false;
            }
        }
        true
    }

    /// Whether a node is silent to this one and to others. One broken link does not suffice.
    async fn is_gone(&self, node: u64) -> bool {
        let nodes = self.0.peers.nodes().await;
        let others =
            Vec::from_iter(nodes.iter().filter(|it| ![node, self.node()].contains(&it.id)));
        let peers = others.iter().filter(|it| it.alive).take(PEERS_ASKED);
        let asked = Vec::from_iter(peers.map(|it| self.ask(it.id, Question::Silent(node))));
        let (is_silent, answers) = join(self.finds_silent(node), join_all(asked)).await;
        let is_confirmed = answers.contains(&Some(true)) && !answers.contains(&Some(false));
        is_silent && (is_confirmed || others.is_empty())
    }

    pub(super) async fn finds_silent(&self, node: u64) -> bool {
        let answer = self.patiently(SILENT_STEPS, self.ask(node, Question::Willing)).await;
        answer.flatten().is_none()
            && !self.0.db.is_cut_off()
            && !self.0.peers.current_nodes().await.iter().any(|it| it.id == node && it.alive)
    }

    /// The result of `work` if it ends within `steps` during which this node was not held up itself.
    async fn patiently<T>(&self, mut steps: u32, work: impl Future<Output = T>) -> Option<T> {
        let (db, step, mut work) = (&self.0.db, self.0.period / STEPS_IN_PERIOD, pin!(work));
        while steps > 0 {
            let began = db.now();
            if let Some(result) = db.within(step, work.as_mut()).await {
                return Some(result);
            }
            steps -= u32::from(db.now() - began <= step * 2);
        }
        None
    }
}
