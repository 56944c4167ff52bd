//! The classic group protocol, as a pure state machine.
//!
//! A rebalance has two steps. While the group is *preparing*, every member sends JoinGroup and
//! waits. When all have, or the rebalance timeout is over, the generation goes up and the joins are
//! answered. While it is *completing*, the leader computes the assignment and sends it with
//! SyncGroup, and the other members wait for their parts. Cooperative rebalancing needs nothing
//! more from the coordinator: its members join again with new metadata after they have revoked
//! partitions.

use super::{Client, Effects, GROUP_BYTES_MAX, MEMBERS_MAX, Reply, Ticket};
use crate::wire::codec::{Codec, message};
use crate::wire::*;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A group of the classic protocol.
#[derive(Debug, Default)]
pub struct ClassicGroup {
    phase: Phase,
    generation: i32,
    protocol_type: String,
    protocol: String,
    leader: String,
    members: BTreeMap<String, Member>,
    /// Ids that were handed out and have not joined yet, each with its expiry.
    offered: BTreeMap<String, Duration>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Empty,
    Preparing {
        not_before: Duration,
        deadline: Duration,
    },
    Completing {
        deadline: Duration,
    },
    Stable,
}

#[derive(Debug, Default)]
struct Member {
    stored: StoredMember,
    expires: Duration,
    /// Its JoinGroup while the group is preparing, or its SyncGroup while it is completing.
    waiting: Option<Ticket>,
}

message! {
    /// What a coordinator stores of a classic group.
    StoredGroup {
        state: String,
        generation: i32,
        protocol_type: String,
        protocol: String,
        leader: String,
        members: Vec<StoredMember>,
    }
    StoredMember {
        id: String,
        instance: Option<String>,
        client_id: String,
        client_host: String,
        session_timeout_ms: i32,
        rebalance_timeout_ms: i32,
        protocols: Vec<Protocol>,
        assignment: Bytes,
    }
}

/// A JoinGroup request with what the coordinator adds to it.
#[derive(Debug)]
pub struct Join {
    pub request: JoinGroupRequest,
    pub version: i16,
    pub client: Client,
    /// The id that the member gets if it has none.
    pub new_id: String,
    /// How long an empty group waits for further members.
    pub initial_delay: Duration,
}

impl ClassicGroup {
    pub fn empty(generation: i32) -> ClassicGroup {
        ClassicGroup { generation, ..default() }
    }

    /// The group as a new coordinator finds it. Every member gets a whole session to find that
    /// node.
    pub fn restore(stored: StoredGroup, now: Duration) -> ClassicGroup {
        let StoredGroup { state, generation, protocol_type, protocol, leader, members } = stored;
        let mut group =
            ClassicGroup { generation, protocol_type, protocol, leader, ..Default::default() };
        for stored in members {
            let mut member = Member { stored, ..Member::default() };
            member.renew(now);
            group.members.insert(member.stored.id.clone(), member);
        }
        let deadline = now + group.rebalance_timeout();
        group.phase = match state.as_str() {
            "Empty" => Phase::Empty,
            "Stable" => Phase::Stable,
            "CompletingRebalance" => Phase::Completing { deadline },
            _ => Phase::Preparing { not_before: now, deadline },
        };
        group
    }

    pub fn stored(&self) -> StoredGroup {
        StoredGroup {
            state: self.state().into(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            members: self.members.values().map(|member| member.stored.clone()).collect(),
        }
    }

    /// Kafka's name for the phase.
    pub fn state(&self) -> &'static str {
        match self.phase {
            Phase::Empty => "Empty",
            Phase::Preparing { .. } => "PreparingRebalance",
            Phase::Completing { .. } => "CompletingRebalance",
            Phase::Stable => "Stable",
        }
    }

    pub fn protocol_type(&self) -> &str {
        &self.protocol_type
    }

    pub fn generation(&self) -> i32 {
        self.generation
    }

    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    pub fn waiting_count(&self) -> usize {
        self.members.values().filter(|member| member.waiting.is_some()).count()
    }

    /// Whether a member may be reading this topic.
    pub fn is_subscribed(&self, topic: &str) -> bool {
        let mut protocols = self.members.values().flat_map(|member| &member.stored.protocols);
        protocols.any(|protocol| {
            subscription(&protocol.metadata).is_none_or(|all| all.iter().any(|name| name == topic))
        })
    }

    /// The topics that its members subscribe to. Only consumers name any.
    pub fn topics(&self) -> BTreeSet<String> {
        let members = self.members.values().filter(|_| self.protocol_type() == "consumer");
        let protocols = members.filter_map(|member| member.stored.protocols.first());
        protocols.filter_map(|protocol| subscription(&protocol.metadata)).flatten().collect()
    }

    /// Handles JoinGroup. The answer is a [`Reply`] for `ticket`, now or when the rebalance ends.
    pub fn join(&mut self, now: Duration, join: Join, ticket: Ticket, effects: &mut Effects) {
        let is_new = join.request.member.is_empty();
        let member = if is_new { join.new_id.clone() } else { join.request.member.clone() };
        if let Err(error) = self.admit(now, join, ticket, effects) {
            let member =
                if is_new && error != Code::MEMBER_ID_REQUIRED { "".into() } else { member };
            effects.reply(ticket, Reply::Join(JoinGroupResponse { error, member, ..default() }));
        }
        self.try_complete_join(now, effects);
    }

    /// Handles SyncGroup. The answer is a [`Reply`] for `ticket`, once the leader has sent its own.
    pub fn sync(
        &mut self,
        now: Duration,
        request: SyncGroupRequest,
        ticket: Ticket,
        effects: &mut Effects,
    ) {
        let differs = |sent: &Option<String>, own| sent.as_ref().is_some_and(|sent| sent != own);
        let is_foreign = differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol, &self.protocol);
        let beat = self.heartbeat(now, &request.member, &request.instance, request.generation);
        match beat {
            Err(error) => return effects.reply(ticket, Reply::Refused(error)),
            Ok(()) if is_foreign => {
                return effects.reply(ticket, Reply::Refused(Code::INCONSISTENT_GROUP_PROTOCOL));
            }
            Ok(()) => self.wait(&request.member, ticket, effects),
        }
        if request.member == self.leader && self.phase != Phase::Stable {
            for MemberAssignment { member, assignment } in request.assignments {
                if let Some(member) = self.members.get_mut(&member) {
                    member.stored.assignment = Bytes::copy_from_slice(&assignment);
                }
            }
            self.phase = Phase::Stable;
            effects.store = true;
        }
        if self.phase == Phase::Stable {
            self.answer_syncs(now, effects);
        }
    }

    pub fn heartbeat(
        &mut self,
        now: Duration,
        id: &str,
        instance: &Option<String>,
        generation: i32,
    ) -> Result<(), Code> {
        self.identify(id, instance)?;
        if generation != self.generation {
            return Err(Code::ILLEGAL_GENERATION);
        }
        self.member(id).renew(now);
        match self.phase {
            Phase::Preparing { .. } => Err(Code::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    /// Removes a member. An administrator may name a static member by its instance alone.
    pub fn leave(
        &mut self,
        now: Duration,
        leaving: &LeavingMember,
        effects: &mut Effects,
    ) -> Result<(), Code> {
        let by_instance = self.id_of(&leaving.instance).filter(|_| leaving.member.is_empty());
        let id = by_instance.unwrap_or_else(|| leaving.member.clone());
        if self.offered.remove(&id).is_none() {
            self.identify(&id, &leaving.instance)?;
            self.remove(now, &id, effects);
            self.try_complete_join(now, effects);
        }
        Ok(())
    }

    /// Whether a member may commit offsets. It may while the group prepares a rebalance, because
    /// that is when consumers commit the partitions that they give up.
    pub fn check_commit(
        &self,
        id: &str,
        instance: &Option<String>,
        generation: i32,
        transactional: bool,
    ) -> Result<(), Code> {
        self.identify(id, instance)?;
        match self.phase {
            _ if generation != self.generation => Err(Code::ILLEGAL_GENERATION),
            Phase::Completing { .. } if !transactional => Err(Code::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    /// Removes the members whose time is over.
    pub fn tick(&mut self, now: Duration, effects: &mut Effects) {
        self.offered.retain(|_, expires| *expires > now);
        let is_late = |member: &Member| match self.phase {
            // A static member keeps its place until its session expires.
            Phase::Preparing { deadline, .. } => {
                deadline <= now && member.stored.instance.is_none()
            }
            Phase::Completing { deadline } => deadline <= now,
            Phase::Empty | Phase::Stable => false,
        };
        let gone = (self.members.values()).filter(|member| {
            member.waiting.is_none() && (member.expires <= now || is_late(member))
        });
        for id in Vec::from_iter(gone.map(|member| member.stored.id.clone())) {
            self.remove(now, &id, effects);
        }
        self.try_complete_join(now, effects);
    }

    /// When to call [`tick`](ClassicGroup::tick) next.
    pub fn deadline(&self, now: Duration) -> Option<Duration> {
        let phase = match self.phase {
            Phase::Preparing { not_before, .. } if now < not_before => Some(not_before),
            Phase::Preparing { deadline, .. } | Phase::Completing { deadline } => Some(deadline),
            Phase::Empty | Phase::Stable => None,
        };
        let sessions = self.members.values().filter(|member| member.waiting.is_none());
        let sessions = sessions.map(|member| member.expires);
        sessions.chain(self.offered.values().copied()).chain(phase).min()
    }

    pub fn describe(&self) -> ClassicDescription {
        let is_stable = self.phase == Phase::Stable;
        let describe = |Member { stored, .. }: &Member| ClassicMemberDescription {
            member: stored.id.clone(),
            instance: stored.instance.clone(),
            client_id: stored.client_id.clone(),
            client_host: stored.client_host.clone(),
            metadata: stored.metadata(&self.protocol).filter(|_| is_stable).unwrap_or_default(),
            assignment: if is_stable { stored.assignment.clone() } else { Bytes::new() },
        };
        ClassicDescription {
            state: self.state().into(),
            protocol_type: self.protocol_type.clone(),
            protocol: if is_stable { self.protocol.clone() } else { String::new() },
            members: self.members.values().map(describe).collect(),
            ..default()
        }
    }

    fn admit(
        &mut self,
        now: Duration,
        join: Join,
        ticket: Ticket,
        effects: &mut Effects,
    ) -> Result<(), Code> {
        let Join { request, version, client, new_id, initial_delay } = join;
        let is_new = request.member.is_empty();
        let known_as =
            if is_new { self.id_of(&request.instance) } else { Some(request.member.clone()) };
        self.check_fit(&request, known_as.as_deref())?;
        if is_new && request.instance.is_none() && version >= 4 {
            // A client that repeats its first join would otherwise add a member each time.
            self.offered.insert(new_id, now + millis(request.session_timeout_ms));
            return Err(Code::MEMBER_ID_REQUIRED);
        }
        if !is_new && (request.instance.is_some() || self.offered.remove(&request.member).is_none())
        {
            self.identify(&request.member, &request.instance)?;
        }
        let id = if is_new { new_id } else { request.member.clone() };
        let before = known_as.and_then(|id| self.members.remove(&id));
        if let Some(old) = before.as_ref().and_then(|member| member.waiting) {
            let error = if is_new { Code::FENCED_INSTANCE_ID } else { Code::REBALANCE_IN_PROGRESS };
            effects.reply(old, Reply::Refused(error));
        }
        let before = before.map(|member| member.stored);
        self.protocol_type.clone_from(&request.protocol_type);
        let mut member = Member::new(id.clone(), request, client);
        member.renew(now);
        member.stored.assignment =
            before.as_ref().map(|old| old.assignment.clone()).unwrap_or_default();
        let was_leader = before.as_ref().is_some_and(|old| old.id == self.leader);
        let needs_no_rebalance = before.as_ref().is_some_and(|old| match self.phase {
            Phase::Stable if is_new => old.reads_the_same(&member.stored, &self.protocol),
            // The leader joins again to ask for a rebalance, as when a topic gains partitions.
            Phase::Stable => !was_leader && old.protocols == member.stored.protocols,
            Phase::Completing { .. } => !is_new && old.protocols == member.stored.protocols,
            Phase::Empty | Phase::Preparing { .. } => false,
        });
        self.members.insert(id.clone(), member);
        effects.store |= is_new && before.is_some();
        let old_leader = was_leader.then(|| std::mem::replace(&mut self.leader, id.clone()));
        if !needs_no_rebalance {
            let delay = if self.phase == Phase::Empty { initial_delay } else { Duration::ZERO };
            self.prepare_rebalance(now, delay, effects);
            self.wait(&id, ticket, effects);
            return Ok(());
        }
        // A static leader that returns must not assign again. Before version 9 there is no field
        // for that, so it is told that its old self leads.
        let mut response = self.join_response(&id);
        match old_leader.filter(|_| is_new) {
            Some(_) if version >= 9 => response.skip_assignment = true,
            Some(leader) => (response.leader, response.members) = (leader, Vec::new()),
            None => {}
        }
        effects.reply(ticket, Reply::Join(response));
        Ok(())
    }

    /// Whether a member fits in with the others: it shares a protocol with them, and there is room.
    fn check_fit(&self, request: &JoinGroupRequest, id: Option<&str>) -> Result<(), Code> {
        let others = self.members.values().map(|member| &member.stored);
        let others = Vec::from_iter(others.filter(|other| Some(other.id.as_str()) != id));
        let is_shared = |own: &Protocol| others.iter().all(|all| all.metadata(&own.name).is_some());
        let is_same_type = others.is_empty() || request.protocol_type == self.protocol_type;
        if request.protocols.len() > PROTOCOLS_MAX
            || request.protocol_type.is_empty()
            || !is_same_type
            || !request.protocols.iter().any(is_shared)
        {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        let protocols = others.iter().flat_map(|other| &other.protocols).chain(&request.protocols);
        let bytes: usize = protocols.map(|one| one.name.len() + one.metadata.len()).sum();
        let offered = if request.member.is_empty() { self.offered.len() } else { 0 };
        if others.len() + offered >= MEMBERS_MAX || bytes > GROUP_BYTES_MAX {
            return Err(Code::GROUP_MAX_SIZE_REACHED);
        }
        Ok(())
    }

    fn identify(&self, id: &str, instance: &Option<String>) -> Result<(), Code> {
        match self.members.get(id) {
            Some(member) if instance.is_none() || member.stored.instance == *instance => Ok(()),
            _ if self.id_of(instance).is_some() => Err(Code::FENCED_INSTANCE_ID),
            _ => Err(Code::UNKNOWN_MEMBER_ID),
        }
    }

    fn id_of(&self, instance: &Option<String>) -> Option<String> {
        instance.as_ref()?;
        let member = self.members.values().find(|member| member.stored.instance == *instance)?;
        Some(member.stored.id.clone())
    }

    fn member(&mut self, id: &str) -> &mut Member {
        self.members.get_mut(id).expect("the member was identified")
    }

    fn wait(&mut self, id: &str, ticket: Ticket, effects: &mut Effects) {
        if let Some(earlier) = self.member(id).waiting.replace(ticket) {
            effects.reply(earlier, Reply::Refused(Code::REBALANCE_IN_PROGRESS));
        }
    }

    fn remove(&mut self, now: Duration, id: &str, effects: &mut Effects) {
        if let Some(ticket) = self.members.remove(id).and_then(|member| member.waiting) {
            effects.reply(ticket, Reply::Refused(Code::UNKNOWN_MEMBER_ID));
        }
        self.prepare_rebalance(now, Duration::ZERO, effects);
    }

    fn prepare_rebalance(&mut self, now: Duration, delay: Duration, effects: &mut Effects) {
        if matches!(self.phase, Phase::Preparing { .. }) {
            return;
        }
        for member in self.members.values_mut() {
            let Some(ticket) = member.waiting.take() else { continue };
            // It could send no heartbeat while it waited for the leader.
            member.renew(now);
            effects.reply(ticket, Reply::Refused(Code::REBALANCE_IN_PROGRESS));
        }
        let timeout = self.rebalance_timeout();
        self.phase =
            Phase::Preparing { not_before: now + delay.min(timeout), deadline: now + timeout };
    }

    fn try_complete_join(&mut self, now: Duration, effects: &mut Effects) {
        let Phase::Preparing { not_before, deadline } = self.phase else { return };
        if self.members.is_empty() {
            let (generation, protocol_type) = (self.generation + 1, self.protocol_type.clone());
            let offered = std::mem::take(&mut self.offered);
            *self = ClassicGroup { generation, protocol_type, offered, ..default() };
            effects.store = true;
            return;
        }
        let is_excused = |member: &Member| deadline <= now && member.stored.instance.is_some();
        let is_ready = |member: &Member| member.waiting.is_some() || is_excused(member);
        if now < not_before || !self.members.values().all(is_ready) {
            return;
        }
        let deadline = now + self.rebalance_timeout();
        let joined = self.members.iter().filter(|(_, member)| member.waiting.is_some());
        let Some((leader, _)) = joined.max_by_key(|(id, _)| **id == self.leader) else {
            self.phase = Phase::Preparing { not_before, deadline };
            return;
        };
        self.leader = leader.clone();
        self.protocol = self.vote();
        self.generation += 1;
        self.phase = Phase::Completing { deadline };
        effects.store = true;
        for id in Vec::from_iter(self.members.keys().cloned()) {
            let member = self.member(&id);
            member.stored.assignment = Bytes::new();
            if let Some(ticket) = member.waiting.take() {
                member.renew(now);
                effects.reply(ticket, Reply::Join(self.join_response(&id)));
            }
        }
        let is_answered = self.members.values().all(|member| member.waiting.is_none());
        assert!(is_answered, "a join outlives the start of generation {}", self.generation);
    }

    /// Each member votes for the first of its protocols that all members know.
    fn vote(&self) -> String {
        let members = || self.members.values().map(|member| &member.stored);
        let names = self.members[&self.leader].stored.protocols.iter().map(|one| &one.name);
        let shared = names.filter(|name| members().all(|member| member.metadata(name).is_some()));
        let mut votes = BTreeMap::from_iter(shared.map(|name| (name, 0)));
        for member in members() {
            if let Some(first) = member.protocols.iter().find(|one| votes.contains_key(&one.name)) {
                *votes.entry(&first.name).or_default() += 1;
            }
        }
        let winner = votes.into_iter().max_by_key(|(_, votes)| *votes);
        winner.expect("a member joins only if it shares a protocol").0.clone()
    }

    fn join_response(&self, id: &str) -> JoinGroupResponse {
        let joined = |Member { stored, .. }: &Member| JoinedMember {
            member: stored.id.clone(),
            instance: stored.instance.clone(),
            metadata: stored.metadata(&self.protocol).unwrap_or_default(),
        };
        let is_leader = id == self.leader;
        JoinGroupResponse {
            generation: self.generation,
            protocol_type: Some(self.protocol_type.clone()),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            member: id.into(),
            members: if is_leader { self.members.values().map(joined).collect() } else { vec![] },
            ..default()
        }
    }

    fn answer_syncs(&mut self, now: Duration, effects: &mut Effects) {
        for member in self.members.values_mut() {
            let Some(ticket) = member.waiting.take() else { continue };
            member.renew(now);
            let response = SyncGroupResponse {
                protocol_type: Some(self.protocol_type.clone()),
                protocol: Some(self.protocol.clone()),
                assignment: member.stored.assignment.clone(),
                ..default()
            };
            effects.reply(ticket, Reply::Sync(response));
        }
    }

    fn rebalance_timeout(&self) -> Duration {
        let timeouts = self.members.values().map(|member| member.stored.rebalance_timeout_ms);
        millis(timeouts.max().unwrap_or(0))
    }
}

/// The most assignment strategies that a member may offer.
pub(super) const PROTOCOLS_MAX: usize = 32;

impl Member {
    fn new(id: String, request: JoinGroupRequest, client: Client) -> Member {
        // The copy lets go of the buffer of the whole request.
        let own =
            |one: Protocol| Protocol { metadata: Bytes::copy_from_slice(&one.metadata), ..one };
        let stored = StoredMember {
            id,
            instance: request.instance,
            client_id: client.id,
            client_host: client.host,
            session_timeout_ms: request.session_timeout_ms,
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                ..=0 => request.session_timeout_ms,
                timeout_ms => timeout_ms,
            },
            protocols: request.protocols.into_iter().map(own).collect(),
            assignment: Bytes::new(),
        };
        Member { stored, ..Member::default() }
    }

    fn renew(&mut self, now: Duration) {
        self.expires = now + millis(self.stored.session_timeout_ms);
    }
}

impl StoredMember {
    pub(super) fn metadata(&self, protocol: &str) -> Option<Bytes> {
        Some(self.protocols.iter().find(|one| one.name == protocol)?.metadata.clone())
    }

    /// Whether a restarted member subscribes to the same topics. The rest of its metadata differs,
    /// because it owns no partitions yet.
    fn reads_the_same(&self, restarted: &StoredMember, protocol: &str) -> bool {
        let topics = |member: &StoredMember| Some(subscription(&member.metadata(protocol)?));
        topics(self) == topics(restarted)
    }
}

/// The topics in a consumer's metadata, sorted.
fn subscription(metadata: &Bytes) -> Option<Vec<String>> {
    let mut topics = Codec::reader(metadata.clone(), 0, false).read::<Subscription>().ok()?.topics;
    topics.sort();
    Some(topics)
}
