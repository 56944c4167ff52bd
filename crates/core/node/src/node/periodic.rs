//! Timers, and the work that a node does at fixed intervals.

use super::Node;
use super::skew::Skew;
use crate::control::{full_replicas, membership, registration, reports};
use crate::core::Origin;
use crate::core::shard_ids::KV;
use crate::router::Router;
use crate::tasks::{index, leaderless};
use algorithms::{liveness, multicast};
use base::{ConnId, Failure, Mono};
use std::time::Duration;

/// How often requests are checked for passed deadlines, and links for lost answers.
const HOUSEKEEPING: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Timers {
    housekeeping_at: Mono,
    control_at: Mono,
}

impl Timers {
    pub fn new(now: Mono) -> Timers {
        Timers { housekeeping_at: now + HOUSEKEEPING, control_at: now }
    }

    pub fn deadline(&self) -> Mono {
        self.housekeeping_at
    }
}

impl Node {
    /// Does what is due at the beginning of a turn.
    pub(super) fn tick(&mut self) {
        let now = self.core.now.mono;
        if self.core.liveness.deadline().is_some_and(|at| at <= now) {
            self.core.step_liveness(liveness::Input::Tick);
        }
        self.core.mind_lapses();
        self.store.tick(&mut self.core);
        if self.timers.housekeeping_at <= now {
            self.timers.housekeeping_at = now + HOUSEKEEPING;
            self.housekeeping();
        }
        self.with_tasks(|tasks, cx| {
            if tasks.pubsub.deadline().is_some_and(|at| at <= now) {
                tasks.pubsub.step_multicast(cx, multicast::Input::Tick);
            }
            tasks.tree.tick(cx);
            tasks.leaderless.tick(cx);
        });
    }

    fn housekeeping(&mut self) {
        let now = self.core.now.mono;
        self.router.parked.stir();
        self.forget_unwanted_fragments();
        self.unblock();
        // These are answered at once: a request that was "not done" must not be sent later in this turn.
        let overdue = self.router.clients.overdue(now);
        self.give_up(overdue);
        self.with_tasks(|tasks, cx| {
            tasks.pubsub.answer_overdue(cx);
            tasks.pubsub.tend_multicast(cx);
            tasks.pubsub.announce(cx.core);
        });
        if self.timers.control_at <= now {
            self.timers.control_at = now + Duration::from_nanos(self.core.options.sweep_ns);
            self.control_round();
        }
        self.with_tasks(|tasks, cx| {
            tasks.tree.check_leader(cx);
            tasks.tree.resume(cx);
            if cx.core.cached.any() {
                cx.request_replica(KV); // Its changes tell which keys the clients must forget.
            }
            index::peers::ask_for_entries(cx);
            index::trim_cache(cx);
        });
        self.with_router(Router::look_for_quorums);
        self.give_up(self.router.stranded(&self.core));
        self.fail_outlived();
        for verdict in self.with_tasks(|tasks, cx| tasks.in_doubt.tend(cx)) {
            self.deliver_verdict(verdict);
        }
        self.with_tasks(|tasks, cx| {
            leaderless::create_local_shard(cx);
            tasks.catalog.retry(cx);
            tasks.leaderless.tend(cx);
        });
        self.core.traces.tend(now);
    }

    /// Fails requests in flight, and withdraws those that are blocked.
    fn give_up(&mut self, requests: Vec<(ConnId, u64, Failure)>) {
        for (conn, seq, failure) in requests {
            self.with_router(|router, cx| router.cancel(cx, conn, Some(seq)));
            self.answer(Origin::Client(conn, seq), Err(failure));
        }
    }

    /// Moves the cluster towards what the map says. Of many idle shards, each round visits only some.
    fn control_round(&mut self) {
        self.store.tend_snapshots(&mut self.core);
        self.with_control(|_, cx| registration::tend(cx));
        if self.core.roster.end_farewells(self.core.now.mono) {
            self.tell_peers();
        }
        self.core.note_silence(&self.cluster.map);
        self.store.review_disks(&mut self.core, &self.cluster.map);
        self.skew = Skew::measure(&self.core, &self.store);
        let round = self.store.replicas.round();
        self.limit_caches(&round);
        let (tasks, control, mut cx) = self.parts();
        let cx = &mut cx;
        membership::place_replicas(cx, &round);
        membership::forget_gone_replicas(cx, &round);
        full_replicas::name_successors(cx);
        tasks.recovery.tend(cx);
        control.reports.tend(cx, |cx| {
            tasks.split_points.forget_dropped(&cx.store.replicas);
            tasks.split_points.sizes(&cx.store.replicas)
        });
        reports::ask_for_missing_leaders(cx);
        control.controller.tend(cx);
        tasks.index.flush(cx);
        if control.hosting.needs_check {
            control.hosting.check(cx);
        }
        tasks.splits.tend(cx);
        tasks.splits.shrunk.drain(..).for_each(|shard| tasks.split_points.remeasure(shard));
        tasks.split_points.tend(cx, &round);
        cx.store.trim_histories(cx.core, &round);
        cx.store.tend_disk(cx.core, &round);
    }
}
