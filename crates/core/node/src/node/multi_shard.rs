//! Starts the requests that span shards, are bulky or wait for a lookup, each when its turn on its
//! connection has come.

use super::Node;
use crate::core::Origin;
use crate::router::Route;
use crate::router::streams::{OUTCOME_PATIENCE, bulky_bytes};
use crate::tasks::sums::is_sum;
use crate::tasks::{Purpose, watch};
use api::{Call, Reply, Request};
use base::{ConnId, Failure, KeyRange, NotDone, Refusal, Stamp};
use state::keyspace::sharded::at_position;
use state::kv;
use state::kv::scan::WalkRequest;

impl Node {
    pub(super) fn advance_multi_shard(&mut self) {
        self.with_tasks(|tasks, cx| tasks.snapshot_reads.retry_due(cx));
        if self.tasks.transactions.deadline().is_none() && self.router.streams.is_empty() {
            return;
        }
        self.with_tasks(|tasks, cx| {
            tasks.transactions.retry_due(cx);
            tasks.scans.retry_due(cx);
        });
        for conn in self.router.streams.idle() {
            self.advance_stream(conn);
        }
    }

    fn advance_stream(&mut self, conn: ConnId) {
        while let Some(next) = self.router.streams.next(conn) {
            if !self.router.clients.wants(conn, next.seq) {
                continue;
            }
            let route = self.route_of(&next.call);
            if self.awaits_lookup(&next.call, &route) {
                return self.router.streams.put_back(next);
            }
            let spans_shards = route == Ok(Route::Several);
            let bulky = bulky_bytes(&self.core, &next.call).filter(|_| !spans_shards);
            if bulky.is_none() && !spans_shards && !self.router.clients.is_behind_old_route(&next) {
                self.dispatch_now(next);
                continue;
            }
            if self.router.clients.waits_before(conn, next.seq)
                || bulky.is_some_and(|bytes| !self.router.streams.reserve(bytes))
            {
                return self.router.streams.put_back(next);
            }
            self.router.streams.set_busy(conn, true);
            match bulky {
                Some(bytes) => self.send_bulky(next, bytes),
                None => self.start_task(next),
            }
        }
    }

    /// Returns whether a call needs entries that the map lacks, and has them looked up. Scans and
    /// transactions look up theirs as they go.
    fn awaits_lookup(&mut self, call: &Call, route: &Result<Route, Refusal>) -> bool {
        let (cluster, now) = (&mut self.cluster, self.core.now.mono);
        match (call, route) {
            (Call::Kv(batch), Ok(Route::Unknown)) => {
                if let Some((bucket, key)) = kv::keys(batch).next() {
                    at_position(bucket, key, |position| {
                        cluster.want_position(bucket, position, now)
                    });
                }
                true
            }
            (Call::Walk(WalkRequest { bucket, walk }), Ok(Route::Several)) if is_sum(walk) => {
                !cluster.hold_range(*bucket, &KeyRange::all(), now)
            }
            (Call::Watch(watch), Ok(Route::Several)) => {
                !cluster.hold_range(watch.bucket, &watch::positions(watch), now)
            }
            _ => false,
        }
    }

    fn start_task(&mut self, request: Request) {
        let client = (Origin::Client(request.conn, request.seq), request.deadline);
        self.with_tasks(|tasks, cx| match request.call {
            Call::Walk(walk) if is_sum(&walk.walk) => tasks.sums.begin(cx, client, walk),
            Call::Walk(walk) => tasks.scans.begin(cx, client, walk),
            Call::Watch(watch) => tasks.watches.begin(cx, client, *watch),
            _ => tasks.transactions.begin(cx, request),
        });
    }

    /// A bulky request travels as a subrequest, since later requests on its connection would overtake it.
    fn send_bulky(&mut self, request: Request, bytes: usize) {
        let Request { conn, seq, deadline, call, .. } = request;
        if call.describe().writes() {
            self.router.clients.is_logged(conn, seq);
        }
        let failure = match self.route_of(&call) {
            Ok(Route::One(shard)) => {
                let purpose = Purpose::Bulky(conn, seq, bytes);
                let blocks = call.describe().blocks();
                let sent = self.with_tasks(|_, cx| cx.send(shard, deadline, call, purpose));
                if !blocks {
                    self.router.clients.await_outcome(sent, 1, deadline + OUTCOME_PATIENCE);
                }
                return;
            }
            Ok(Route::Several | Route::Unknown) => Failure::NotDone(NotDone::Moved),
            Err(refusal) => Failure::Refused(refusal),
        };
        self.bulky_answered((conn, seq), bytes, Err(failure), Stamp(0));
    }

    pub(super) fn bulky_answered(
        &mut self,
        (conn, seq): (ConnId, u64),
        bytes: usize,
        result: Result<Reply, Failure>,
        at: Stamp,
    ) {
        self.router.streams.release(bytes);
        self.router.streams.set_busy(conn, false);
        self.answer_as_of(Origin::Client(conn, seq), false, result, at);
    }
}
