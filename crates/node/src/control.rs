//! What a node does on its own account: tells the cluster who it is, follows the cluster's map,
//! replaces lost replicas where it leads, looks for what is due, and leaves in good order.

use crate::copies;
use crate::core::Origin;
use crate::effect::Effect;
use crate::node::{FOUNDING, META, Node};
use crate::placement::View;
use crate::shard::Shard;
use crate::spans::is_given;
use api::Call;
use base::{Incarnation, Mono, Refusal, ShardId};
use protocols::raft::{Change, Role};
use state::command::Command;
use state::meta::{self, NodeRecord, ShardRecord};
use std::collections::BTreeSet;
use std::time::Duration;

/// The peer protocol's and the log's versions that this build speaks.
const PROTOCOL: (u32, u32) = (1, 1);
/// How often requests are looked at for passed deadlines, and links for lost answers.
const HOUSEKEEPING: Duration = Duration::from_millis(100);
/// How long a node that is told to stop takes at most.
const STOP: Duration = Duration::from_secs(2);
/// And of that, for answers from others to its clients' writes.
const FOR_ANSWERS: Duration = Duration::from_millis(300);
/// The apply level that this build supports: logs hold only what every node can apply.
const APPLY_LEVEL: u32 = 11;
/// The apply level from which on logs may hold commands about ids.
pub(crate) const IDS_LEVEL: u32 = 2;
/// The apply level from which on logs may hold rows that a leader computed, and keys other types than
/// strings.
pub(crate) const COMPUTED_LEVEL: u32 = 3;
/// The apply level from which on a tree's log may raise numbers of children, and hold changes that quotas
/// don't bind; and namespaces of ids may be asked for in two forms.
pub(crate) const TREE_LEVEL: u32 = 3;
/// The apply level from which on nodes may come and go.
pub(crate) const MEMBERS_LEVEL: u32 = 4;
/// The apply level from which on there may be buckets without a leader.
pub(crate) const COPIES_LEVEL: u32 = 5;
/// The apply level from which on buckets may have shards of their own.
pub(crate) const SHARDS_LEVEL: u32 = 6;
/// The apply level from which on an entry of a log may come in parts.
pub(crate) const PARTS_LEVEL: u32 = 7;
/// The apply level from which on nodes tell each other what is traced.
pub(crate) const TRACES_LEVEL: u32 = 7;
/// The apply level from which on all shards can be seen as of one moment.
pub(crate) const MOMENTS_LEVEL: u32 = 8;
/// The apply level from which on nodes may have zones.
pub(crate) const ZONES_LEVEL: u32 = 8;
/// The apply level from which on ranges of keys are watched and guarded on any shard.
pub(crate) const RANGES_LEVEL: u32 = 8;
/// From here on values of a moment can be read in slices.
pub(crate) const SLICES_LEVEL: u32 = 9;
/// The apply level from which on log entries carry receipts for forwarded writes.
pub(crate) const RECEIPTS_LEVEL: u32 = 10;
/// The apply level from which on any reason for a refusal passes between nodes.
pub(crate) const REASONS_LEVEL: u32 = 10;
/// The apply level from which on channels may travel over a multicast tree.
pub(crate) const MULTICAST_LEVEL: u32 = 11;
/// The apply level from which on the Raft messages of several shards may share a frame.
pub(crate) const RAFT_FRAMES_LEVEL: u32 = 11;

/// Why a node can't be removed just now.
const MOVING: &str = "node: its replicas are still moving to other nodes; try again in a moment";

/// When a node next does something on its own account.
#[derive(Debug)]
pub(crate) struct Agenda {
    housekeeping_at: Mono,
    control_at: Mono,
    /// It was told to stop, and does so by then.
    stop_by: Option<Mono>,
}

impl Agenda {
    pub fn new(now: Mono) -> Agenda {
        Agenda { housekeeping_at: now + HOUSEKEEPING, control_at: now, stop_by: None }
    }

    pub fn deadline(&self) -> Mono {
        self.housekeeping_at
    }

    /// Whether it is time for housekeeping, which is then taken as done.
    pub fn is_housekeeping_due(&mut self, now: Mono) -> bool {
        let is_due = self.housekeeping_at <= now;
        if is_due {
            self.housekeeping_at = now + HOUSEKEEPING;
        }
        is_due
    }
}

impl Node {
    /// Called every housekeeping period.
    pub(crate) fn control(&mut self) {
        let now = self.core.now.mono;
        if now < self.agenda.control_at {
            return;
        }
        self.agenda.control_at = now + Duration::from_nanos(self.core.options.sweep_ns);
        self.tend_snapshots();
        self.register();
        self.part_from_removed();
        self.roster.note_silence(&self.core, &self.map);
        let round = self.shards.round();
        self.place_replicas(&round);
        self.forget_gone_replicas(&round);
        self.tend_transactions();
        self.place_spans();
        if self.spans.unhosted {
            self.host_spans();
        }
        self.tend_splits(&round);
        self.leave_full_disk();
        self.flush_full_disk();
        self.sweep(&round);
        self.tend_logs(&round);
    }

    /// The meta shard's leader writes the first map, and every node its own record, whenever the
    /// map does not say what is true.
    fn register(&mut self) {
        let Some(meta) = self.shards.get(&META) else { return };
        if meta.loading.is_some() || self.core.stopping {
            return;
        }
        let own = self.own_record();
        if meta.leads() && self.map.nodes.is_empty() {
            self.propose_first_map();
        } else if !self.map.nodes.is_empty()
            && self.map.nodes.get(&self.core.me).is_none_or(|r| differs(r, &own))
        {
            self.ask_meta(Call::Register(Box::new(own)));
        }
    }

    /// A second one changes nothing.
    pub(crate) fn propose_first_map(&mut self) {
        let command = self.first_map();
        self.propose_own(META, Command::Meta(Box::new(command)));
    }

    fn own_record(&self) -> NodeRecord {
        NodeRecord {
            node: self.core.me,
            incarnation: self.identity.incarnation,
            peer_address: self.identity.members.get(&self.core.me).cloned().unwrap_or_default(),
            client_address: self.boot.client_address.clone(),
            protocol_min: PROTOCOL.0,
            protocol_max: PROTOCOL.1,
            apply_level: APPLY_LEVEL,
            ..NodeRecord::default()
        }
    }

    fn first_map(&self) -> meta::Command {
        let nodes = self.identity.members.iter().map(|(node, address)| NodeRecord {
            node: *node,
            incarnation: Incarnation::default(),
            peer_address: address.clone(),
            protocol_min: PROTOCOL.0,
            protocol_max: PROTOCOL.1,
            apply_level: 0,
            ..NodeRecord::default()
        });
        meta::Command::Init {
            cluster: self.identity.cluster,
            nodes: nodes.collect(),
            shards: founding_shards(),
        }
    }

    fn propose_own(&mut self, id: ShardId, command: Command) {
        if let Some(shard) = self.shards.get_mut(&id) {
            shard.propose(Origin::Own, command);
        }
    }

    /// A wish of this node for the meta shard; nobody waits, and the next round asks again.
    fn ask_meta(&mut self, call: Call) {
        let Some(meta) = self.shards.get(&META) else { return };
        match (meta.leads(), meta.leader) {
            (true, _) => {
                if let Call::Register(record) = call {
                    let command = Command::Meta(Box::new(meta::Command::Register(*record)));
                    self.propose_own(META, command);
                }
            }
            (false, Some(leader)) if leader != self.core.me => self.forward_own(META, leader, call),
            _ => {}
        }
    }

    /// Where this node leads, replicas come, go and get votes as [`crate::placement`] says.
    fn place_replicas(&mut self, round: &BTreeSet<ShardId>) {
        for id in round.iter().copied() {
            let shard = &self.shards[&id];
            if !shard.leads() || copies::is_own(id) || self.has_its_members(id) {
                continue;
            }
            let change = match is_given(id) {
                true if self.is_span(id) && self.knows_map() => self.wanted_of_span(id),
                true => continue,
                false => self.wanted_change(id),
            };
            if let Some(change) = change {
                let shard = self.shards.get_mut(&id).expect("just listed");
                match shard.raft.propose_membership(self.core.context(), &change) {
                    Ok((index, _)) => tracing::info!(
                        node = %self.core.me, shard = %id, %index, "changing the membership: {change:?}"
                    ),
                    Err(error) => tracing::debug!(shard = %id, "not now: {error:?}"),
                }
            }
            self.end_move(id);
        }
    }

    fn wanted_change(&self, id: ShardId) -> Option<Change> {
        let (shard, now) = (&self.shards[&id], self.core.now.mono);
        let patience = Duration::from_nanos(self.core.options.lost_ns);
        let view = View {
            map: &self.map,
            membership: shard.raft.membership(),
            live: &|node| self.core.hears(node),
            lost: &|node| self.roster.is_silent_for(node, patience, now),
            caught_up: &|replica| shard.raft.is_caught_up(replica),
        };
        view.next_change()
    }

    /// What stands against a change of members, as far as it can be seen here: a node leaves once it has no
    /// vote any more.
    pub(crate) fn objection(&self, command: &meta::Command) -> Option<Refusal> {
        if let meta::Command::PlaceSpan { shard, .. } = command {
            let why = "shard: it has no known leader; move it once it has one";
            return self.is_being_founded(*shard).then_some(Refusal::Invalid(why));
        }
        let meta::Command::Remove { node } = command else { return None };
        let votes = |shard: &Shard| {
            let membership = shard.raft.membership();
            membership.voters.values().chain(membership.outgoing.values()).any(|home| home == node)
        };
        let has_copies = |bucket: &meta::BucketRecord| {
            !bucket.name.is_empty()
                && (bucket.members.contains_key(node) || bucket.next.contains_key(node))
        };
        let has_copies = self.map.buckets.values().any(has_copies) || self.hands_over(*node);
        if has_copies || self.spans_left(*node) > 0 {
            return Some(Refusal::Invalid(MOVING));
        }
        let votes = self.map.nodes.contains_key(node) && self.shared_shards().any(votes);
        votes.then_some(Refusal::Invalid("node: it still has voting replicas; drain it first"))
    }

    /// Shards that other nodes may have, too.
    pub(crate) fn shared_shards(&self) -> impl Iterator<Item = &Shard> {
        self.shards.values().filter(|shard| !copies::is_own(shard.id))
    }

    /// Whether this node is the whole cluster.
    pub(crate) fn is_alone(&self) -> bool {
        match self.map.nodes.len() {
            0 => self.identity.members.len() == 1,
            nodes => nodes == 1,
        }
    }

    /// Nobody waits for a replica whose data directory was replaced: it will not answer.
    fn forget_gone_replicas(&mut self, round: &BTreeSet<ShardId>) {
        for id in round {
            if self.shards.get(id).is_none_or(|shard| !shard.raft.remembers_removed()) {
                continue;
            }
            let (map, Some(shard)) = (&self.map, self.shards.get_mut(id)) else { continue };
            let span = map.spans.get(id);
            shard.raft.forget(|replica, node| match span {
                // It drops itself, whether it knows that it was removed or not.
                Some(span) => span.home_of(replica).is_none(),
                None => map.is_gone(replica, node),
            });
        }
    }

    fn sweep(&mut self, round: &BTreeSet<ShardId>) {
        for shard in round.iter().filter_map(|id| self.shards.get(id)) {
            if shard.leads() && shard.loading.is_none() {
                let due = shard.machine.due_spans(shard.raft.shard_time(&self.core));
                self.scans.sweep(&mut self.core, &shard.descriptor, due);
            }
        }
    }

    /// Leaves: leaderships go to others first.
    pub(crate) fn stop(&mut self) {
        self.core.stopping = true;
        let shared = |shard: &&mut Shard| shard.leads() && !copies::is_own(shard.id);
        self.shards.wake_all();
        for shard in self.shards.values_quietly().filter(shared) {
            if let Err(error) = shard.transfer(&mut self.core, None) {
                tracing::info!(shard = %shard.id, "could not transfer the leadership before stopping: {error:?}");
            }
        }
        self.agenda.stop_by = Some(self.core.now.mono + STOP);
    }

    /// Whether this node takes no more requests, and is about to end.
    pub fn is_stopping(&self) -> bool {
        self.core.stopping
    }

    /// Says so once nothing holds this node back any more.
    pub(crate) fn stop_if_ready(&mut self) {
        let Some(by) = self.agenda.stop_by else { return };
        let now = self.core.now.mono;
        // What is in the log is answered first, though another leads by now: nobody else knows who asked.
        let holds = |shard: &Shard| {
            shard.role == Role::Leader || shard.delay_ns(now) > 0 || shard.is_half_way()
        };
        let leads = !self.is_alone() && self.shared_shards().any(holds);
        // So is what others were asked to do. Who waits for something to come does not hold it up for long.
        let asked = self.clients.await_writes() && now + (STOP - FOR_ANSWERS) < by;
        if !leads && !asked || now >= by {
            self.agenda.stop_by = None;
            self.core.effects.push(Effect::Stopped);
        }
    }
}

fn differs(known: &NodeRecord, own: &NodeRecord) -> bool {
    known.incarnation != own.incarnation
        || known.client_address != own.client_address
        || known.apply_level != own.apply_level
}

fn founding_shards() -> Vec<ShardRecord> {
    FOUNDING.map(|(shard, kind)| ShardRecord { shard, kind, name: kind.name().into() }).to_vec()
}
