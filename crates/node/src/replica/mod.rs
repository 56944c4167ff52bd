//! The replicas on this node: Raft, the log, rows, snapshots and flushes.
//!
//! A [`Replica`] is one Raft member with its state machine and the requests that wait for either.
//! The [`Store`] has all replicas of the node, and what they share on disk.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `write`, `parts` | commands on their way into the log, and entries that are too large for it |
//! | `apply`, `large` | committed entries become rows and answers |
//! | `read` | reads and scans, and what they wait for |
//! | `rows`, `cold_reads`, `deferred` | rows in memory, and the requests that wait for others |
//! | `inquiry` | questions about forwarded writes whose answer was lost |
//! | `driver` | the part that depends on the kind of shard |
//! | `kv` | commands that the leader executes before it logs them, transactions and watches |
//! | `store`, `open`, `set`, `timed` | the node's replicas, their start, and which of them are idle |
//! | `journal`, `flush`, `disk_space` | the write-ahead log, memtables and full disks |
//! | `scan`, `snapshot`, `segments` | long reads, state transfer, and the files of topics |

mod apply;
mod cold_reads;
mod deferred;
pub mod disk_space;
mod driver;
mod flush;
mod inquiry;
mod journal;
mod kv;
mod large;
mod open;
mod parts;
mod read;
mod rows;
pub mod scan;
mod segments;
mod set;
pub mod snapshot;
mod store;
mod timed;
mod write;

pub(crate) use read::{Read, Waiter, Walk};
pub(crate) use set::Replicas;
pub(crate) use store::Store;

use crate::core::descriptor::Descriptor;
use crate::core::peer::Message;
use crate::core::shard_ids::is_dynamic;
use crate::core::{Core, Followup};
use crate::machine::Driver;
use crate::machine::kv::key_samples::KeySamples;
use api::ShardStatus;
use base::log::LogStart;
use base::{Entry, Failure, Index, Mono, NodeId, NotDone, ReplicaId, ShardId, Stamp, Term};
use kv::history::History;
use large::Half;
use parts::Parts;
use protocols::raft::{self, Raft, TimeSource};
use read::Reads;
use rows::Fetches;
use state::Machine;
use std::collections::BTreeMap;
use storage::wal::Record;
use timed::Timed;
use write::{Writes, not_done};

/// Entries by which a replica may be behind and still count as caught up: they are on their way.
const LAG_ENTRIES: u64 = 8;

/// A replica in numbers that are cheap to have, for those who watch every turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observed {
    /// The shard.
    pub shard: ShardId,
    /// The replica here; it may leave, and another one come.
    pub replica: ReplicaId,
    /// Whether the replica here leads.
    pub leads: bool,
    /// Raft's term.
    pub term: Term,
    /// The highest index known to be committed.
    pub commit: Index,
    /// The highest index applied here.
    pub applied: Index,
    /// The stamp of the entry there.
    pub stamp: Stamp,
    /// How a leader came to know the shard's time, if it does.
    pub time_source: Option<TimeSource>,
    /// Whether a membership change has two majorities now.
    pub joint: bool,
    /// How reads were dealt with here so far.
    pub reads: ReadCounts,
}

/// How a replica's strong reads began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadCounts {
    /// Reads for which the leader's lease was enough.
    pub leased: u64,
    /// Rounds that confirmed the leadership.
    pub confirmed: u64,
    /// Reads that were refused because it had ended.
    pub refused: u64,
}

/// A replica of a shard.
#[derive(Debug)]
pub(crate) struct Replica {
    pub id: ShardId,
    pub raft: Timed,
    pub machine: Machine,
    pub descriptor: Descriptor,
    /// A snapshot's rows are in place, but not durably; Raft does not know yet.
    pub installing: Option<LogStart>,
    /// The machine's memory is being rebuilt by this scan; nothing is applied meanwhile.
    pub loading: Option<u64>,
    driver: Driver,
    committed: Index,
    /// The highest commit index that a leader has announced to this replica.
    leader_commit: Index,
    /// The commit index when this replica first heard from a leader or became one.
    first_commit: Option<Index>,
    /// When a snapshot last replaced the rows.
    restored_at: Mono,
    /// An entry that is half applied.
    half: Option<Half>,
    parts: Parts,
    writes: Writes,
    reads: Reads,
    fetches: Fetches,
    history: History,
    /// Replicas that sent something, and where they live.
    spoke: BTreeMap<ReplicaId, NodeId>,
    pub leader: Option<NodeId>,
    pub role: raft::Role,
    /// Applied through here as of the newest flush that is on disk.
    pub flushed: Index,
    /// What the log entries cost that were applied since the newest memtable was frozen.
    pub applied_bytes: usize,
    pub hash: Option<(Index, u64)>,
    /// What the applied entries cost since this process began.
    pub written: u64,
    /// It was made for keys that another shard has yet to give it. Only the cluster's map tells, and a node that
    /// starts may not know that part of it yet.
    pub begins_empty: Option<bool>,
    /// Of an ordered bucket: what it is asked for.
    pub samples: KeySamples,
    /// Whether this turn, or the next one, looks at it; and when it wants to be woken otherwise.
    pub awake: bool,
    pub wakes_at: Option<Mono>,
    /// Snapshots delivered to others, and installed here, since the start.
    snapshots: (u64, u64),
    effects: Vec<raft::Effect>,
}

impl Replica {
    pub fn new(raft: Raft, machine: Machine, descriptor: Descriptor, committed: Index) -> Replica {
        let flushed = descriptor.applied.index;
        Replica {
            id: descriptor.shard,
            raft: Timed::new(raft),
            machine,
            installing: None,
            loading: None,
            driver: Driver::new(descriptor.kind),
            committed: committed.max(flushed),
            restored_at: Mono(0),
            leader_commit: Index(0),
            first_commit: None,
            half: None,
            parts: Parts::default(),
            writes: Writes::default(),
            reads: Reads::default(),
            fetches: Fetches::default(),
            history: History::from(descriptor.applied.stamp),
            spoke: BTreeMap::new(),
            leader: None,
            role: raft::Role::Follower,
            flushed,
            applied_bytes: 0,
            hash: None,
            written: 0,
            begins_empty: Some(false),
            samples: KeySamples::default(),
            awake: false,
            wakes_at: None,
            snapshots: (0, 0),
            effects: Vec::new(),
            descriptor,
        }
    }

    /// When it wants to be looked at, if nothing happens first.
    pub fn wants_at(&self, core: &Core) -> Option<Mono> {
        let moment = self.writes.locks.pause_ends_at();
        let own = [self.raft.rests_until(core), self.sleeps_until(), self.watches_until(), moment];
        own.into_iter().flatten().chain(self.driver.deadline()).min()
    }

    /// Whether this replica leads.
    pub fn leads(&self) -> bool {
        self.role == raft::Role::Leader
    }

    /// The applied index.
    pub fn applied(&self) -> Index {
        self.descriptor.applied.index
    }

    /// Runs Raft and carries out what it wants.
    pub fn drive<R>(
        &mut self,
        core: &mut Core,
        run: impl FnOnce(&mut Raft, raft::Context<'_>, &mut Vec<raft::Effect>) -> R,
    ) -> R {
        let mut effects = std::mem::take(&mut self.effects);
        let result = run(&mut self.raft, core.context(), &mut effects);
        for effect in effects.drain(..) {
            self.carry_out(core, effect);
        }
        self.effects = effects;
        result
    }

    fn carry_out(&mut self, core: &mut Core, effect: raft::Effect) {
        match effect {
            raft::Effect::Persist { ticket, hard_state, entries, reset } => {
                self.persist(core, hard_state, entries, reset);
                core.owed.push((self.id, ticket));
            }
            raft::Effect::Send { to, message } => self.send(core, to, message),
            raft::Effect::Commit { index } => self.committed = self.committed.max(index),
            raft::Effect::ReadReady { id, index } => self.confirmed(id, index),
            raft::Effect::ReadsFailed => self.unconfirmed(core),
            raft::Effect::NeedSnapshot { to } => {
                core.followups.push(Followup::Snapshot { shard: self.id, to });
            }
            raft::Effect::Role { role, leader, .. } => self.role_changed(core, role, leader),
            raft::Effect::MembershipChanged(_) => core.followups.push(Followup::Routes(self.id)),
            raft::Effect::TimeSet(source) => self.time_set(core, source),
            raft::Effect::Compact { log_start } => {
                core.records.push(Record::LogStart { shard: self.id, start: log_start });
            }
            raft::Effect::Truncated { from } => self.cut_off(core, from),
        }
    }

    fn persist(
        &mut self,
        core: &mut Core,
        hard_state: Option<base::HardState>,
        entries: Vec<Entry>,
        reset: Option<LogStart>,
    ) {
        let shard = self.id;
        if let Some(log_start) = reset {
            core.records.push(Record::Reset { shard, start: log_start });
        }
        if let Some(state) = hard_state {
            core.records.push(Record::HardState { shard, state });
        }
        if !entries.is_empty() {
            core.records.push(Record::Entries { shard, entries });
        }
    }

    fn send(&mut self, core: &mut Core, to: ReplicaId, message: raft::Message) {
        let Some(node) = self.node_of(to) else { return };
        if node != core.me {
            let (from, kind) = (self.descriptor.replica, self.descriptor.kind);
            let bytes = message.cost();
            core.send_raft(node, &Message::Raft { shard: self.id, kind, from, to, message }, bytes);
        }
    }

    /// Whether a leader has applied all that was committed before it led.
    pub fn is_settled(&self) -> bool {
        self.descriptor.applied.term == self.raft.term()
    }

    /// Whether this replica follows the leader's log, rather than waiting for a snapshot.
    pub fn is_caught_up(&self) -> bool {
        self.is_settled() && self.installing.is_none() && self.raft.commit() >= self.leader_commit
    }

    /// All replicas, as far as it is committed who they are.
    pub fn settled_members(&self) -> Vec<ReplicaId> {
        self.descriptor.applied.membership.all().into_keys().collect()
    }

    /// Those of them that vote.
    pub fn settled_voters(&self) -> Vec<ReplicaId> {
        self.descriptor.applied.membership.voters.keys().copied().collect()
    }

    /// A replica's node. A replica that has just joined knows no membership yet, only who spoke.
    pub fn node_of(&self, replica: ReplicaId) -> Option<NodeId> {
        let member = self.raft.membership().node_of(replica);
        member.or_else(|| self.spoke.get(&replica).copied())
    }

    /// A replica on this node sent a message.
    pub fn heard(&mut self, replica: ReplicaId, node: NodeId) {
        if self.spoke.get(&replica) != Some(&node) {
            self.spoke.insert(replica, node);
        }
    }

    /// Notes how far the leader has committed, which may be beyond this replica's log.
    pub fn note_leader_commit(&mut self, message: &raft::Message) {
        if let raft::Body::Append { commit, .. } = message.body {
            self.leader_commit = self.leader_commit.max(commit);
            self.first_commit.get_or_insert(commit);
        }
    }

    fn role_changed(&mut self, core: &mut Core, role: raft::Role, leader: Option<ReplicaId>) {
        let before = (self.role, self.leader);
        self.role = role;
        self.leader = leader.and_then(|replica| self.node_of(replica));
        self.writes.inherited = match role {
            raft::Role::Leader => Some((self.raft.status().last, core.now.mono)),
            _ => None,
        };
        // Whatever was worked out or waited for belongs to the leadership under which it was.
        self.writes.speculation.clear();
        (self.writes.halt, self.writes.large) = (None, None);
        let last = self.raft.last_index();
        self.writes.last_of.values_mut().for_each(|index| *index = last.min(*index));
        self.resume_all_deferred();
        self.end_locks();
        self.void_parting(core);
        if self.leads() {
            self.first_commit.get_or_insert(self.raft.commit());
            self.refuse_stale_writes(core);
        }
        if (before.0 == raft::Role::Leader) != self.leads() {
            self.send_sleepers_away(core);
            self.with_driver(core, Driver::leadership_changed);
        }
        if before != (self.role, self.leader) {
            let (role, term, leader) = (role_word(role), self.raft.term(), self.leader);
            let leader = leader.map_or_else(|| "none known".into(), |leader| leader.to_string());
            match is_dynamic(self.id) {
                // There may be thousands.
                true => {
                    tracing::debug!(node = %core.me, shard = %self.id, %term, role, leader, "role changed")
                }
                false => {
                    tracing::info!(node = %core.me, shard = %self.id, %term, role, leader, "role changed")
                }
            }
        }
        core.followups.push(Followup::Routes(self.id));
    }

    fn time_set(&mut self, core: &mut Core, source: raft::TimeSource) {
        self.writes.led_since = self.raft.shard_time(core);
        if source == raft::TimeSource::QuorumClocks {
            let (shard, term) = (self.id, self.raft.term());
            tracing::warn!(node = %core.me, %shard, %term, "no replica knows the shard's time, and \
                 some voters' clocks are unknown: if the known clocks run slow, keys will expire \
                 late");
        }
        core.followups.push(Followup::Routes(self.id));
    }

    /// Lets Raft write and send what was proposed and asked in this turn.
    pub fn flush(&mut self, core: &mut Core) {
        if self.raft.is_unflushed() {
            self.drive(core, |raft, context, effects| raft.flush(context, effects));
        }
    }

    /// Hands the leadership over, to a replica or to the best of the others.
    pub fn transfer(&mut self, core: &mut Core, to: Option<ReplicaId>) -> Result<(), Failure> {
        self.drive(core, |raft, context, effects| raft.transfer(context, to, effects))
            .map_err(|error| Failure::NotDone(not_done(&error)))
    }

    /// The rows of an installed snapshot are durable: the log may start again behind them.
    pub fn installed(&mut self, core: &mut Core) {
        let log_start = self.installing.take().expect("a snapshot is being installed");
        let applied = log_start.index;
        let accepted = self.drive(core, |raft, context, effects| {
            raft.snapshot_received(context, log_start, effects)
        });
        // If it was not accepted the log has moved past it by itself, to the very same rows.
        assert!(accepted || applied <= self.raft.commit(), "{}: snapshot refused", self.id);
        self.snapshots.1 += u64::from(accepted);
        self.committed = self.committed.max(applied);
        while self.writes.pending.front().is_some_and(|pending| pending.index <= applied) {
            let pending = self.writes.pending.pop_front().expect("just seen");
            for origin in pending.origins {
                core.reply(origin, Err(Failure::Unknown));
            }
        }
    }

    /// How sending a snapshot ended.
    pub fn snapshot_outcome(
        &mut self,
        core: &mut Core,
        to: ReplicaId,
        index: Index,
        delivered: bool,
    ) {
        self.snapshots.0 += u64::from(delivered);
        self.drive(core, |raft, context, effects| {
            raft.snapshot_outcome(context, to, index, delivered, effects);
        });
    }

    /// The shard is no more, or not here: whoever waits for something is told that nothing is known of it.
    pub fn abandon(&mut self, core: &mut Core) {
        for origin in self.writes.pending.drain(..).flat_map(|pending| pending.origins) {
            core.reply(origin, Err(Failure::Unknown));
        }
        self.resume_all_deferred();
        self.end_locks();
        self.end_parting(core, &Failure::NotDone(NotDone::LeaderChanged));
        for proposal in self.writes.queue.drain(..) {
            core.reply(proposal.origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        self.send_sleepers_away(core);
        self.abandon_reads(core);
        self.driver.abandon(core);
        self.forget_half(core);
        self.end_fetches(core);
    }

    // ---- status ------------------------------------------------------------------------------

    pub fn observe(&self) -> Observed {
        Observed {
            shard: self.id,
            replica: self.descriptor.replica,
            leads: self.leads(),
            term: self.raft.term(),
            commit: self.committed,
            applied: self.applied(),
            stamp: self.descriptor.applied.stamp,
            time_source: self.raft.time_source(),
            joint: self.raft.membership().is_joint(),
            reads: self.reads.counts,
        }
    }

    pub fn status(&self, core_me: NodeId) -> ShardStatus {
        let status = self.raft.status();
        let is_new = self.descriptor.applied.term == Term(0) && self.leader_commit.0 <= LAG_ENTRIES;
        let is_learner = !status.membership.votes(status.id);
        let has_applied = |commit: Index| commit.0 <= self.reached().0 + LAG_ENTRIES;
        ShardStatus {
            shard: self.id,
            kind: self.descriptor.kind.name(),
            replica: self.descriptor.replica,
            role: role_name(&status),
            leader: self.leader,
            term: status.term,
            commit: self.committed,
            leader_commit: self.leader_commit.max(self.committed),
            has_caught_up: self.first_commit.is_some_and(has_applied),
            is_forming: is_dynamic(self.id) && (is_new || is_learner),
            applied: self.applied(),
            last: status.last,
            first: status.start.next(),
            voters: status.membership.voters.values().copied().collect(),
            replicas: replicas(&status, core_me),
            hash: self.hash,
            snapshots_sent: self.snapshots.0,
            snapshots_installed: self.snapshots.1,
        }
    }
}

fn role_word(role: raft::Role) -> &'static str {
    match role {
        raft::Role::Leader => "leader",
        raft::Role::PreCandidate | raft::Role::Candidate => "candidate",
        raft::Role::Follower => "follower",
    }
}

fn role_name(status: &raft::Status) -> &'static str {
    match status.role {
        raft::Role::Follower if !status.membership.votes(status.id) => "learner",
        role => role_word(role),
    }
}

fn replicas(status: &raft::Status, me: NodeId) -> Vec<(ReplicaId, NodeId, &'static str, Index)> {
    if status.role != raft::Role::Leader {
        return Vec::new();
    }
    let part = |replica| if status.membership.votes(replica) { "voter" } else { "learner" };
    let matched = |replica, node| match status.progress.get(&replica) {
        _ if node == me => status.last,
        Some(progress) => progress.matched,
        None => Index(0),
    };
    let all = status.membership.all().into_iter();
    all.map(|(replica, node)| (replica, node, part(replica), matched(replica, node))).collect()
}
