//! Scenarios for the Raft-only simulation. A scenario biases a seed's profile so that several rare
//! conditions occur together. A run may have several scenarios, or none.
//!
//! Each scenario creates the conditions that a known bug of some Raft implementation needed:
//!
//! * A leader dies when its first entries have reached one follower (figure 8 of the Raft paper).
//! * An acknowledgement arrives after its sender has lost the acknowledged entries.
//! * A snapshot is in transit for so long that the follower has caught up without it.
//! * A membership change is committed long before it is applied.

use super::profile::{Action, Profile};
use base::Random;
use base::time::MILLISECOND;

impl Profile {
    /// Gives the world its scenarios.
    pub(super) fn draw_scenarios(&mut self, random: &mut Random) {
        if random.chance(1, 4) {
            self.churn_leaders(random);
        }
        if random.chance(1, 6) {
            self.scenarios.repeats = random.between(2, 30);
            self.scenarios.repeat_ns = random.between(50, 2000) * MILLISECOND;
        }
        if random.chance(1, 8) {
            self.scenarios.muffled = random.between(5, 60);
        }
        if random.chance(1, 8) {
            self.crash_new_leaders(random);
        }
        if random.chance(1, 8) {
            self.churn_members(random);
        }
        if random.chance(1, 8) {
            self.compact_early(random);
        }
        if random.chance(1, 5) {
            self.replay_old_messages(random);
        }
        if random.chance(1, 8) {
            self.delay_snapshots(random);
        }
    }

    /// Leaders come and go: many elections at once, short promises, slow disks that have not kept the
    /// last vote when the next candidate asks, and messages of elections that are long over.
    fn churn_leaders(&mut self, random: &mut Random) {
        self.raft.election_ns_min = random.between(20, 60) * MILLISECOND;
        self.raft.election_ns_max = self.raft.election_ns_min + random.below(10 * MILLISECOND);
        self.liveness.heartbeat_ns = random.between(20, 40) * MILLISECOND;
        self.liveness.support_ns = 3 * self.liveness.heartbeat_ns;
        self.sync_ns_max = random.between(5, 40) * MILLISECOND;
        self.down_ns_max = random.between(30, 300) * MILLISECOND;
        self.action_ns_max = random.between(5, 40) * MILLISECOND;
        self.tails = random.between(4, 16);
        self.weigh(&[Action::Crash, Action::Cut, Action::Pause, Action::Transfer], 3);
        for (action, weight) in &mut self.weights {
            if matches!(action, Action::Append | Action::Read) {
                *weight /= 2;
            }
        }
    }

    /// Who is elected dies when little of what it wrote has reached others: entries of several terms
    /// stand at the same place, each on a few disks.
    fn crash_new_leaders(&mut self, random: &mut Random) {
        self.scenarios.fragile = random.between(30, 90);
        self.scenarios.fragile_ns = random.between(2, 60) * MILLISECOND;
        self.scenarios.muffled = random.between(5, 40);
        self.raft.append_bytes_max = 64;
        self.raft.inflight_messages_max = 1;
        self.raft.election_ns_min = random.between(20, 60) * MILLISECOND;
        self.raft.election_ns_max = 3 * self.raft.election_ns_min;
        self.liveness.heartbeat_ns = random.between(20, 40) * MILLISECOND;
        self.liveness.support_ns = 3 * self.liveness.heartbeat_ns;
        self.down_ns_max = random.between(20, 400) * MILLISECOND;
    }

    /// Members come and go all the time, replicas learn late that they did, and some of them by a
    /// snapshot.
    fn churn_members(&mut self, random: &mut Random) {
        self.nodes = self.nodes.max(self.voters + 3);
        self.scenarios.apply_ns_max = random.between(50, 800) * MILLISECOND;
        self.weigh_at_least(Action::Change, 40);
        self.weigh_at_least(Action::Transfer, 15);
        self.weigh_at_least(Action::Compact, 12);
    }

    /// Logs are short, so that whoever was away needs a snapshot; that is under way for long, another
    /// may overtake it, and commit indexes travel slowly.
    fn compact_early(&mut self, random: &mut Random) {
        self.raft.retain_bytes_max = random.below(200) as usize;
        self.raft.uncommitted_bytes_max = 8192;
        self.raft.commit_ns = random.between(1, 500) * MILLISECOND;
        self.scenarios.stream_ns_max = random.between(50, 2500) * MILLISECOND;
        self.scenarios.stream_patience_ns = random.between(50, 600) * MILLISECOND;
        self.weigh_at_least(Action::Compact, 40);
        self.weigh_at_least(Action::Cut, 6);
        self.weigh_at_least(Action::Mend, 6);
    }

    /// What was said in one term is heard again in a later one: votes, answers and acknowledgements
    /// come long after the leader they were for, who may lead again by then, while some nodes hear
    /// each other only through others.
    fn replay_old_messages(&mut self, random: &mut Random) {
        self.churn_leaders(random);
        self.scenarios.frayed = true;
        self.scenarios.timeless = true;
        self.scenarios.repeats = random.between(20, 60);
        self.scenarios.repeat_ns = random.between(100, 2000) * MILLISECOND;
        self.scenarios.echoes = random.between(1, 10);
        self.scenarios.muffled = random.between(2, 30);
        if random.chance(1, 2) {
            // Two may hold what no majority does.
            self.voters = 5;
            self.nodes = self.nodes.max(5);
        }
        self.liveness.support_ns = self.liveness.heartbeat_ns * random.between(3, 10);
    }

    /// Snapshots are under way for longer than their senders lead. Whoever waits for one is fed by
    /// the next leader, whose log reaches further back, and who does not know yet how much of it is
    /// committed.
    fn delay_snapshots(&mut self, random: &mut Random) {
        self.compact_early(random);
        self.scenarios.fragile = random.between(20, 80);
        self.scenarios.fragile_ns = random.between(20, 500) * MILLISECOND;
        self.scenarios.muffled = random.between(1, 30);
        self.weigh(&[Action::Crash, Action::Pause], 2);
        self.weigh(&[Action::Mend], 3);
        self.scenarios.timeless = true;
        self.scenarios.repeats = random.between(2, 30);
        self.scenarios.repeat_ns = random.between(50, 2000) * MILLISECOND;
        let compactions = random.between(6, 40);
        self.weights.retain(|(action, _)| *action != Action::Compact);
        self.weights.push((Action::Compact, compactions));
        self.tails = random.between(2, 16);
        self.raft.append_bytes_max = 1024;
        self.raft.election_ns_min = random.between(20, 80) * MILLISECOND;
        self.raft.election_ns_max = 2 * self.raft.election_ns_min;
        self.liveness.heartbeat_ns = random.between(20, 40) * MILLISECOND;
        self.liveness.support_ns = 3 * self.liveness.heartbeat_ns;
        self.down_ns_max = random.between(20, 400) * MILLISECOND;
    }

    fn weigh(&mut self, actions: &[Action], factor: u64) {
        let chosen = self.weights.iter_mut().filter(|(action, _)| actions.contains(action));
        chosen.for_each(|(_, weight)| *weight *= factor);
    }

    fn weigh_at_least(&mut self, of: Action, least: u64) {
        let chosen = self.weights.iter_mut().filter(|(action, _)| *action == of);
        chosen.for_each(|(_, weight)| *weight = (*weight).max(least));
    }
}
