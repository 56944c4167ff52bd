//! An observer of shard time ([`algorithms::clock`]): it lags behind true time by as long as the
//! messages were on their way that told it, and by no more.
//!
//! A message is late by the time since it was sent, and by what its sender was late itself. A
//! leader that steps to the clocks of the others knows them from messages too.

use super::world::World;
use crate::violation::Checker;
use algorithms::raft::{Context, TimeSource};
use base::time::MILLISECOND;
use base::{NodeId, ReplicaId, Term};

impl World<'_> {
    /// The moment of which a message says the time that is sent now.
    pub(super) fn time_told(&self, id: NodeId, replica: ReplicaId) -> u64 {
        self.t - self.nodes[&id].replicas[&replica].late.ns
    }

    /// A message is about to be read that tells the time of the moment `of` on the line of `by`.
    pub(super) fn hearing(&mut self, id: NodeId, replica: ReplicaId, by: Term, of: u64) {
        let late = self.t - of;
        self.replica(id, replica).late.hearing = (by, late);
    }

    /// A replica has done something, and what it sends is yet to be sent.
    pub(super) fn see_time(&mut self, id: NodeId, replica: ReplicaId) {
        let oldest = self.oldest_clock_ns;
        let replica = self.replica(id, replica);
        let (Some(raft), late) = (&replica.raft, &mut replica.late) else { return };
        let (by, (told, ns)) = (raft.time_by(), std::mem::take(&mut late.hearing));
        let heard = if told > late.by { late.ns.max(ns) } else { late.ns };
        late.ns = match raft.time_source() {
            None if by == told && by == late.by => late.ns.min(ns),
            None if by == told => ns,
            _ if by == late.by => late.ns,
            // It has just come to lead and to know the time; and may have lost the lead at once.
            Some(TimeSource::Carried) => heard,
            _ => heard.max(oldest),
        };
        late.by = by;
    }

    /// What a leader takes for the time now is the time, but for messages that were late.
    pub(super) fn check_time(&mut self, id: NodeId, replica: ReplicaId) {
        let node = &self.nodes[&id];
        let ctx = Context {
            now: node.time(self.t),
            liveness: node.liveness.as_ref().expect("who leads is up"),
        };
        let time = self.raft(id, replica).shard_time(ctx);
        // Followers carry on at twice the drift more slowly, and their clocks may be slow.
        let drift = self.t / 1_000_000 * self.profile.liveness.drift_ppm * 3;
        let may = node.replicas[&replica].late.ns + drift + MILLISECOND;
        let lag = (super::node::EPOCH + self.t).saturating_sub(time.0);
        // A quorum's clocks may be slow, if the others are out of reach for long.
        if lag > may && self.stats.slow_steps == 0 {
            let (lag, may) = (lag / MILLISECOND, may / MILLISECOND);
            let what = format!("shard time lags behind true time by {lag} ms, it may by {may}");
            self.fail(Checker::Client, what);
        }
    }
}
