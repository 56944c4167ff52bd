//! Moods of a world of whole nodes: what a seed adds to an average one, so that several things that
//! are rare by themselves come together. Raft alone has its own (`raft::scenarios`).
//!
//! * *Cornered* leaders soon hear few others, or nobody: what they wrote last is on one more disk, or
//!   on all of them and they do not know; another leader replaces it, or a third one brings it back,
//!   while clients still wait for the first one's answer (figure 8 of the Raft paper).
//! * *Forgetful* nodes drop their logs early, so that who was away for a moment comes back by a
//!   snapshot; and tables are written slowly, so that much can happen while one is made durable.

use crate::profile::{Fault, Profile};
use base::Random;
use base::time::{MILLISECOND, SECOND};

/// Of so many worlds one has a mood; such worlds cost several times what others do.
const MOODY: u64 = 16;

impl Profile {
    /// Gives the world its moods.
    pub(crate) fn draw_scenarios(&mut self, random: &mut Random) {
        if random.chance(1, MOODY) {
            self.isolate_leaders(random);
        }
        if random.chance(1, MOODY) {
            self.compact_early(random);
        }
    }

    /// Transactions over several shards are many and quick, and so are the faults that meet them half way.
    pub fn suit_shards(&mut self, random: &mut Random) {
        (self.clients, self.sessions, self.bankers, self.scanners) = ([1; 4], 0, 0, 0);
        self.turn_ns = self.turn_ns.min(50_000);
        self.sync_ns = self.sync_ns.min(2 * MILLISECOND);
        self.latency_ns = self.latency_ns.min(MILLISECOND);
        self.fault_every_ns = random.between(400, 1500) * MILLISECOND;
        self.down_ns_max = random.between(100, 2000) * MILLISECOND;
        self.faults.extend([Fault::Isolate, Fault::Kill, Fault::Pause, Fault::Reset]);
        // Up to two of three faults wait for their moment.
        let targeted = self.faults.len() * random.below(3) as usize;
        self.faults.extend(std::iter::repeat_n(Fault::Ambush, targeted));
        self.hurry_elections(random);
        self.make_clients_wait(random);
    }

    /// Nobody leads for long, and clients wait for what becomes of their requests.
    fn isolate_leaders(&mut self, random: &mut Random) {
        self.scenarios.cornered = random.between(40, 95);
        self.scenarios.cornered_ns = random.between(50, 1500) * MILLISECOND;
        self.scenarios.corner_ns_max = random.between(300, 3000) * MILLISECOND;
        self.hurry_elections(random);
        self.make_clients_wait(random);
    }

    /// Leaders are replaced within a moment.
    fn hurry_elections(&mut self, random: &mut Random) {
        let options = &mut self.options;
        options.liveness.heartbeat_ns = random.between(20, 60) * MILLISECOND;
        options.liveness.support_ns = 3 * options.liveness.heartbeat_ns;
        options.raft.election_ns_min = random.between(30, 120) * MILLISECOND;
        options.raft.election_ns_max = 2 * options.raft.election_ns_min;
    }

    /// Clients ask often, and stay where they asked until they are told.
    fn make_clients_wait(&mut self, random: &mut Random) {
        self.patience_ns = random.between(2, 8) * SECOND;
        self.think_ns_max = random.between(20, 100) * MILLISECOND;
    }

    /// Whoever misses a few entries needs all rows.
    fn compact_early(&mut self, random: &mut Random) {
        let options = &mut self.options;
        options.raft.retain_bytes_max = random.between(0, 2048) as usize;
        options.flush_log_bytes = random.between(512, 8192);
        options.engine.memtable_bytes = random.between(2 << 10, 16 << 10) as usize;
        options.memtables_bytes_max =
            options.engine.memtable_bytes * random.between(8, 64) as usize;
        self.scenarios.slow_tables = 1 << random.below(8);
        self.fault_every_ns = self.fault_every_ns.min(random.between(150, 1000) * MILLISECOND);
        self.down_ns_max = self.down_ns_max.min(random.between(50, 1000) * MILLISECOND);
        self.faults.extend([Fault::Isolate, Fault::Kill, Fault::Transfer]);
        self.make_clients_wait(random);
        if self.scenarios.cornered == 0 && random.chance(1, 2) {
            self.isolate_leaders(random);
        }
    }
}
