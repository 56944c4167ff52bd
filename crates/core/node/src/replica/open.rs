//! Opens replicas: those that the data directory holds, and new ones.

use super::{Replica, Store, bodies};
use crate::core::Core;
use crate::core::descriptor::Descriptor;
use crate::core::shard_ids::{FOUNDING, is_dynamic};
use algorithms::raft::{self, Raft};
use base::codec::DecodeError;
use base::log::LogStart;
use base::{Bytes, Index, Membership, Random, ReplicaId, ShardId};
use state::meta::ClusterMap;
use state::{Machine, ShardKind};
use std::collections::BTreeMap;
use storage::wal::{Record, RecoveredShard};

impl Store {
    /// Opens the replicas that the descriptors and the write-ahead log describe.
    pub fn restore(
        &mut self,
        core: &mut Core,
        mut descriptors: BTreeMap<ShardId, Descriptor>,
        recovered: storage::wal::Recovered,
        random: &mut Random,
    ) -> Result<(), String> {
        let mut logs = recovered.shards;
        if core.identity.founder && logs.is_empty() && descriptors.is_empty() {
            for (shard, kind) in FOUNDING {
                descriptors.insert(shard, self.founding(core, shard, kind));
            }
        }
        // A log without a descriptor: the shard was never flushed, so it starts at the log's start.
        for (shard, log) in &logs {
            let Some((replica, about)) = &log.replica else { continue };
            let kind = match about[..] {
                [kind] => api::recover::kind_of(kind),
                _ => Err(DecodeError::Invalid("kind of a shard")),
            };
            let kind = kind.map_err(|error| format!("log of {shard}: {error}"))?;
            // The shard left this node and came back since the last flush: those rows are another replica's.
            let is_former = |it: &Descriptor| it.replica != *replica;
            if descriptors.get(shard).is_some_and(is_former) {
                let former = descriptors.remove(shard).expect("it was looked at");
                former.spaces.into_values().for_each(|data| core.ids.release(data));
            }
            descriptors.entry(*shard).or_insert_with(|| Descriptor {
                shard: *shard,
                kind,
                replica: *replica,
                applied: log.log_start.clone(),
                spaces: BTreeMap::new(),
            });
        }
        for (id, descriptor) in descriptors {
            let log = logs.remove(&id);
            if log.is_none() && is_dynamic(id) {
                // It was dropped, and only the tables have yet to learn it.
                descriptor.spaces.into_values().for_each(|data| core.ids.release(data));
                self.flush.dropped.insert(id);
                continue;
            }
            self.restore_replica(core, descriptor, log, random.u64())?;
        }
        Ok(())
    }

    /// A replica of a shard as the founding members hold it: nothing applied, all of them voters.
    fn founding(&self, core: &Core, shard: ShardId, kind: ShardKind) -> Descriptor {
        let voters = core.identity.members.keys().map(|node| (ReplicaId(node.0), *node));
        let membership = Membership::of_voters(voters);
        Descriptor {
            shard,
            kind,
            replica: ReplicaId(core.identity.node.0),
            applied: LogStart { membership, ..LogStart::default() },
            spaces: BTreeMap::new(),
        }
    }

    fn restore_replica(
        &mut self,
        core: &mut Core,
        descriptor: Descriptor,
        log: Option<RecoveredShard>,
        seed: u64,
    ) -> Result<(), String> {
        let applied = descriptor.applied.clone();
        let known = log.is_some();
        let RecoveredShard { hard_state, log_start, entries, missing_body, .. } = log
            .unwrap_or_else(|| RecoveredShard { log_start: applied.clone(), ..Default::default() });
        // The rows may be ahead of the log: a snapshot was installed and flushed, but the log's own
        // reset was not written before a crash. Then the log begins where the rows are.
        let reaches = applied.index <= log_start.index
            || entries.iter().any(|e| e.index == applied.index && e.term == applied.term);
        if applied.index < log_start.index {
            return Err(format!(
                "{}: rows reach entry {}, the log begins after {}: entries between are missing; run \
                 \"underpin node rebuild\"",
                descriptor.shard, applied.index, log_start.index
            ));
        }
        let (mut log_start, mut entries) =
            if reaches { (log_start, entries) } else { (applied.clone(), Vec::new()) };
        if !known || !reaches {
            self.note_replica(core, &descriptor, log_start.clone());
        }
        let (shard, kind) = (descriptor.shard, descriptor.kind);
        if let Some((index, seen)) = missing_body.filter(|_| reaches) {
            if index > applied.index {
                return Err(format!(
                    "{seen}; that is entry {index} of {shard}, and the disk has changed what was \
                     durable, so run \"underpin node rebuild\" on this node"
                ));
            }
            // Its file was deleted after a flush, and the entry was only kept for slow followers.
            entries.retain(|entry| entry.index > applied.index);
            log_start = applied.clone();
            core.log.of(kind).records.push(Record::LogStart { shard, start: applied.clone() });
        }
        if kind == ShardKind::Log {
            // On a full disk, the log may have taken a body that its file has not got.
            for entry in entries.iter().filter(|entry| entry.index > applied.index) {
                bodies::write(core, (shard, descriptor.replica), entry);
            }
        }
        let last = entries.last().map_or(log_start.index, |entry| entry.index);
        let committed = hard_state.commit.max(applied.index).min(last);
        let restored = raft::Restored { hard_state, log_start, entries, applied: applied.index };
        self.add_replica(core, descriptor, restored, committed, seed, None);
        Ok(())
    }

    /// Notes in the log which replica lives here, and where its log starts.
    fn note_replica(&mut self, core: &mut Core, descriptor: &Descriptor, start: LogStart) {
        let (shard, replica) = (descriptor.shard, descriptor.replica);
        let about = Bytes::copy_from_slice(&[api::recover::kind_byte(descriptor.kind)]);
        let records = [Record::Replica { shard, replica, about }, Record::Reset { shard, start }];
        core.log.of(descriptor.kind).records.extend(records);
    }

    /// Hosts a replica from now on.
    fn add_replica(
        &mut self,
        core: &mut Core,
        descriptor: Descriptor,
        restored: raft::Restored,
        committed: Index,
        seed: u64,
        begins_empty: Option<bool>,
    ) {
        let mut options = core.options.raft.clone();
        if descriptor.kind == ShardKind::Tree {
            // Its clients are answered where they are connected, once that replica has applied what
            // they asked for: they wait for the commit index, not only for the commit. A lock goes from
            // client to client in 0.65 ms instead of 7.7.
            options.commit_ns = 0;
        }
        let raft = Raft::new(
            options,
            descriptor.shard,
            descriptor.replica,
            core.me,
            seed,
            restored,
            core.now,
        );
        let id = descriptor.shard;
        let machine = Machine::new(descriptor.kind);
        let mut shard = Replica::new(raft, machine, descriptor, committed);
        if is_dynamic(id) {
            shard.data.begins_empty = begins_empty;
            // Thousands may begin at once: one of each asks for votes first.
            let voters = &shard.member.raft.membership().voters;
            let before =
                voters.keys().take_while(|replica| **replica != shard.data.descriptor.replica);
            let before = before.count() as u32;
            shard.member.raft.stand_back(before);
        }
        // What the machine keeps in memory is in the rows; a shard without rows has nothing to load.
        let spans = shard.data.machine.memory_spans();
        if spans.iter().any(|(space, _)| shard.data.descriptor.spaces.contains_key(space)) {
            let scan = self.scans.load(core, &shard.data.descriptor, &shard.data.machine);
            shard.data.loading = Some(scan);
        }
        self.replicas.insert(id, shard);
    }

    /// Creates an empty replica. The first replicas of a shard know each other. A later one has no
    /// membership, and learns everything from the leader that contacts it.
    pub fn create_replica(
        &mut self,
        core: &mut Core,
        map: &ClusterMap,
        (id, kind): (ShardId, ShardKind),
        replica: ReplicaId,
        membership: Membership,
    ) {
        let log_start = LogStart { membership, ..LogStart::default() };
        let applied = log_start.clone();
        let descriptor = Descriptor { shard: id, kind, replica, applied, spaces: BTreeMap::new() };
        self.note_replica(core, &descriptor, log_start.clone());
        let restored = raft::Restored {
            hard_state: base::HardState::default(),
            log_start,
            entries: Vec::new(),
            applied: Index(0),
        };
        let seed = core.random.u64();
        self.flush.dropped.remove(&id);
        let begins_empty = map.spans.get(&id).map(|span| span.from.is_some());
        self.add_replica(core, descriptor, restored, Index(0), seed, begins_empty);
    }
}
