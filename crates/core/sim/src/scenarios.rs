//! Scenarios for the simulation of whole nodes. A scenario biases a seed's profile so that several
//! rare conditions occur together. The Raft-only simulation has its own (`raft::scenarios`).
//!
//! * *Isolated leaders* lose contact with most or all other nodes soon after their election. Their
//!   last entries are then on one more disk, or on all disks without their knowledge. A second
//!   leader overwrites these entries, or a third one restores them, while clients still wait for
//!   the first leader's answer (figure 8 of the Raft paper).
//! * With *early compaction*, nodes drop their logs early, so a replica that was briefly away needs
//!   a snapshot. Tables are written slowly, so much can happen while one becomes durable.

use crate::profile::{Fault, Profile};
use base::Random;
use base::time::{MILLISECOND, SECOND};

/// Of so many worlds one has a scenario; such worlds cost several times what others do.
const MOODY: u64 = 16;

impl Profile {
    /// Gives the world its scenarios.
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

    /// Large collections change often. The limits leave room for their pages, which are far larger
    /// than the rows of other worlds.
    pub(crate) fn suit_collections(&mut self, random: &mut Random) {
        self.suit_shards(random);
        self.faults.retain(|fault| *fault != Fault::DiskFull);
        self.faults.extend([Fault::PowerLoss, Fault::Transfer]);
        self.think_ns_max = 400 * MILLISECOND;
        self.wal.segment_bytes = 2 << 20;
        let options = &mut self.options;
        options.sweep_ns = options.sweep_ns.min(300 * MILLISECOND);
        options.entry_whole_bytes_max = options.entry_whole_bytes_max.max(16 << 10);
        options.entry_part_bytes = options.entry_part_bytes.max(2 << 10);
        options.flush_log_bytes = options.flush_log_bytes.max(32 << 10);
        options.move_bytes_per_second = options.flush_log_bytes * 16;
        options.engine.memtable_bytes = options.engine.memtable_bytes.max(32 << 10);
        options.memtables_bytes_max = options.engine.memtable_bytes * 32;
        options.engine.cache_bytes = (32 << 10) << random.below(9);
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
