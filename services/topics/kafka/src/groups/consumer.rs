//! The consumer protocol of KIP-848, as a pure state machine.
//!
//! The coordinator computes a *target* assignment whenever the members or their topics change, and
//! moves each member towards it with the answers to its heartbeats. A member first gives up what it
//! must lose. It then gets the group's epoch, and each new partition as soon as nobody else holds
//! it. So no partition has two owners, and members whose partitions stay never pause.

pub mod migration;

use super::assignor::{self, Partitions, Subscriber};
use super::{Client, Effects, MEMBERS_MAX};
use crate::wire::codec::message;
use crate::wire::*;
use migration::ClassicMember;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The epoch with which a member leaves.
const LEAVING: i32 = -1;
/// The epoch with which a static member leaves for a while.
const PAUSING: i32 = -2;

/// A group of the consumer protocol.
#[derive(Debug, Default)]
pub struct ConsumerGroup {
    epoch: i32,
    members: BTreeMap<String, Member>,
}

#[derive(Debug, Default)]
struct Member {
    stored: StoredMember,
    expires: Duration,
    /// When it is removed if it is still revoking.
    revoke_by: Duration,
    /// Whether it has reported owning exactly its assignment.
    acknowledged: bool,
    /// What else is known of a member that speaks the classic protocol.
    classic: Option<ClassicMember>,
    /// When such a member is removed unless it has joined again, as it was told to.
    rejoin_by: Option<Duration>,
}

message! {
    /// What a coordinator stores of a consumer group.
    StoredGroup { epoch: i32, members: Vec<StoredMember> }
    StoredMember {
        id: String,
        instance: Option<String>,
        client_id: String,
        client_host: String,
        paused: bool,
        epoch: i32,
        previous_epoch: i32,
        // It has lost no partition since this epoch, so commits from then on are valid.
        commits_from_epoch: i32,
        rebalance_timeout_ms: i32,
        names: Vec<String>,
        pattern: String,
        assignor: Option<String>,
        topics: Vec<SubscribedTopic>,
        assigned: Partitions,
        revoking: Partitions,
        target: Partitions,
    }
    /// A topic that a member's names or pattern match.
    SubscribedTopic { id: u128, name: String, partitions: i32 }
}

/// Finds the topics for a member's names and pattern.
pub type Resolve<'a> = &'a dyn Fn(&[String], &str) -> Result<Vec<SubscribedTopic>, Code>;

/// A heartbeat with what the coordinator adds to it.
pub struct Heartbeat<'a> {
    /// The request. Its member has an id.
    pub request: ConsumerGroupHeartbeatRequest,
    pub client: Client,
    pub session_timeout: Duration,
    pub resolve: Resolve<'a>,
}

impl ConsumerGroup {
    pub fn empty(epoch: i32) -> ConsumerGroup {
        ConsumerGroup { epoch, ..default() }
    }

    /// The group as a new coordinator finds it. Every member gets a whole session to find that
    /// node.
    pub fn restore(stored: StoredGroup, now: Duration, session_timeout: Duration) -> ConsumerGroup {
        let restore = |stored: StoredMember| {
            let (expires, revoke_by) =
                (now + session_timeout, now + millis(stored.rebalance_timeout_ms));
            (stored.id.clone(), Member { stored, expires, revoke_by, ..default() })
        };
        ConsumerGroup {
            epoch: stored.epoch,
            members: stored.members.into_iter().map(restore).collect(),
        }
    }

    pub fn stored(&self) -> StoredGroup {
        StoredGroup { epoch: self.epoch, members: self.members().cloned().collect() }
    }

    /// Kafka's name for the group's state.
    pub fn state(&self) -> &'static str {
        let is_settled = |one: &StoredMember| one.epoch == self.epoch && one.assigned == one.target;
        match self.members.len() {
            0 => "Empty",
            _ if self.members().all(is_settled) => "Stable",
            _ => "Reconciling",
        }
    }

    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    pub fn is_subscribed(&self, topic: &str) -> bool {
        self.members().flat_map(|member| &member.topics).any(|one| one.name == topic)
    }

    /// The topics that its members subscribe to.
    pub fn topics(&self) -> BTreeSet<String> {
        self.members().flat_map(|member| &member.topics).map(|one| one.name.clone()).collect()
    }

    pub fn heartbeat(
        &mut self,
        now: Duration,
        heartbeat: Heartbeat,
        effects: &mut Effects,
    ) -> Result<GroupHeartbeatResponse, Code> {
        let Heartbeat { request, client, session_timeout, resolve } = heartbeat;
        let (id, member) = (&request.member, Some(request.member.clone()));
        if let LEAVING | PAUSING = request.epoch {
            self.leave(id, request.epoch == PAUSING, effects)?;
            return Ok(GroupHeartbeatResponse { member, epoch: request.epoch, ..default() });
        }
        if request.assignor.as_ref().is_some_and(|name| !assignor::NAMES.contains(&name.as_str())) {
            return Err(Code::UNSUPPORTED_ASSIGNOR);
        }
        let owned = request.owned.as_deref().map(Partitions::from_topics);
        let mut next = match request.epoch {
            0 => self.admit(&request, client)?,
            epoch => self.identify(id, epoch, owned.as_ref())?.clone(),
        };
        next.update(&request);
        next.topics = resolve(&next.names, &next.pattern)?;

        let replaced = self.id_of(&next.instance).unwrap_or_else(|| id.clone());
        let before = self.members.remove(&replaced);
        let (revoke_by, acknowledged) =
            before.as_ref().map_or((now, false), |old| (old.revoke_by, old.acknowledged));
        let before = before.map(|old| old.stored);
        let is_same =
            |old: &StoredMember| old.topics == next.topics && old.assignor == next.assignor;
        // A member that takes another's instance id leaves its own target behind.
        let needs_target = !before.as_ref().is_some_and(is_same) || self.members.contains_key(id);
        let expires = now + session_timeout;
        self.members.insert(
            id.clone(),
            Member { stored: next, expires, revoke_by, acknowledged, ..default() },
        );
        if needs_target {
            self.retarget(effects);
        }
        self.reconcile(now, id, owned.as_ref());

        let own = self.members.get_mut(id).expect("it was inserted");
        effects.store |= before.as_ref() != Some(&own.stored);
        let is_unchanged = before.is_some_and(|old| old.assigned == own.stored.assigned);
        own.acknowledged = is_unchanged
            && request.epoch == own.stored.epoch
            && owned.map_or(acknowledged, |owned| owned == own.stored.assigned);
        let assignment =
            (!own.acknowledged).then(|| Assignment { topics: own.stored.assigned.by_topic() });
        Ok(GroupHeartbeatResponse { member, epoch: own.stored.epoch, assignment, ..default() })
    }

    /// Whether a member may commit offsets.
    pub fn check_commit(&self, id: &str, epoch: i32) -> Result<(), Code> {
        let member = self.members.get(id).filter(|member| !member.stored.paused);
        let member = &member.ok_or(Code::UNKNOWN_MEMBER_ID)?.stored;
        let is_valid = (member.commits_from_epoch..=member.epoch).contains(&epoch);
        if is_valid { Ok(()) } else { Err(Code::STALE_MEMBER_EPOCH) }
    }

    /// Removes the members whose session has expired, or that took too long to revoke.
    pub fn tick(&mut self, now: Duration, effects: &mut Effects) {
        let count = self.members.len();
        self.members.retain(|_, member| now < member.deadline());
        if self.members.len() < count {
            self.retarget(effects);
        }
    }

    /// When to call [`tick`](ConsumerGroup::tick) next.
    pub fn deadline(&self) -> Option<Duration> {
        self.members.values().map(Member::deadline).min()
    }

    pub fn describe(&self) -> ConsumerDescription {
        let topics = self.members().flat_map(|member| &member.topics);
        let names = BTreeMap::from_iter(topics.map(|topic| (topic.id, &topic.name)));
        let named = |partitions: &Partitions| {
            let name = |TopicPartitions { id, partitions }| {
                Some(NamedPartitions { id, name: (*names.get(&id)?).clone(), partitions })
            };
            NamedAssignment { topics: partitions.by_topic().into_iter().filter_map(name).collect() }
        };
        let describe = |member: &StoredMember| ConsumerMemberDescription {
            member: member.id.clone(),
            instance: member.instance.clone(),
            epoch: if member.paused { PAUSING } else { member.epoch },
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            topics: member.names.clone(),
            pattern: Some(member.pattern.clone()).filter(|pattern| !pattern.is_empty()),
            assignment: named(&member.assigned),
            target: named(&member.target),
            member_type: (!self.is_classic(&member.id)).into(),
            ..default()
        };
        ConsumerDescription {
            state: self.state().into(),
            epoch: self.epoch,
            assignment_epoch: self.epoch,
            assignor: self.assignor().into(),
            members: self.members().map(describe).collect(),
            ..default()
        }
    }

    /// Handles LeaveGroup. An administrator may name a static member by its instance alone.
    pub fn remove(&mut self, leaving: &LeavingMember, effects: &mut Effects) -> Result<(), Code> {
        let id = self.id_of(&leaving.instance).unwrap_or_else(|| leaving.member.clone());
        if !leaving.member.is_empty() && leaving.member != id {
            return Err(Code::FENCED_INSTANCE_ID);
        }
        self.leave(&id, false, effects)
    }

    /// Removes a member, or keeps the place of a static one that will return.
    fn leave(&mut self, id: &str, pausing: bool, effects: &mut Effects) -> Result<(), Code> {
        let member = &mut self.members.get_mut(id).ok_or(Code::UNKNOWN_MEMBER_ID)?.stored;
        if pausing && member.instance.is_some() {
            (member.paused, member.revoking) = (true, Partitions::default());
            effects.store = true;
        } else {
            self.members.remove(id);
            self.retarget(effects);
        }
        Ok(())
    }

    /// The id of a static member.
    fn id_of(&self, instance: &Option<String>) -> Option<String> {
        instance.as_ref()?;
        Some(self.members().find(|member| member.instance == *instance)?.id.clone())
    }

    fn members(&self) -> impl Iterator<Item = &StoredMember> {
        self.members.values().map(|member| &member.stored)
    }

    /// The member that a first heartbeat makes. It owns nothing, whatever it was before.
    fn admit(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
        client: Client,
    ) -> Result<StoredMember, Code> {
        let holder = self.id_of(&request.instance).map(|id| &self.members[&id].stored);
        // A static member of the classic protocol stops without a word.
        let is_running = |holder: &StoredMember| !holder.paused && !self.is_classic(&holder.id);
        if holder.is_some_and(|holder| is_running(holder) && holder.id != request.member) {
            return Err(Code::UNRELEASED_INSTANCE_ID);
        }
        let before = holder.or(self.members.get(&request.member).map(|member| &member.stored));
        if before.is_none() && self.members.len() >= MEMBERS_MAX {
            return Err(Code::GROUP_MAX_SIZE_REACHED);
        }
        Ok(StoredMember {
            id: request.member.clone(),
            instance: request.instance.clone(),
            client_id: client.id,
            client_host: client.host,
            commits_from_epoch: self.epoch,
            target: before.map(|old| old.target.clone()).unwrap_or_default(),
            ..default()
        })
    }

    fn identify(
        &self,
        id: &str,
        epoch: i32,
        owned: Option<&Partitions>,
    ) -> Result<&StoredMember, Code> {
        let member = &self.members.get(id).ok_or(Code::UNKNOWN_MEMBER_ID)?.stored;
        // The answer that raised its epoch may have been lost.
        let missed_answer = epoch == member.previous_epoch
            && owned.is_some_and(|owned| owned.0.is_subset(&member.assigned.0));
        let is_current = !member.paused && (epoch == member.epoch || missed_answer);
        if is_current { Ok(member) } else { Err(Code::FENCED_MEMBER_EPOCH) }
    }

    /// The assignor that most members ask for.
    fn assignor(&self) -> &'static str {
        let votes = |name: &&str| {
            self.members().filter(|one| one.assignor.as_deref() == Some(name)).count()
        };
        assignor::NAMES.into_iter().rev().max_by_key(votes).expect("there are assignors")
    }

    fn retarget(&mut self, effects: &mut Effects) {
        let name = self.assignor();
        let mut members = Vec::from_iter(self.members.values_mut().map(|one| &mut one.stored));
        // A static member then keeps its range when it returns under another id.
        members.sort_by(|one, other| one.instance.cmp(&other.instance));
        let subscribers = members
            .into_iter()
            .map(|one| Subscriber { topics: &one.topics, target: &mut one.target });
        assignor::assign(name, &mut Vec::from_iter(subscribers));
        self.epoch += 1;
        effects.store = true;
    }

    /// Moves a member as far towards its target as is safe.
    fn reconcile(&mut self, now: Duration, id: &str, owned: Option<&Partitions>) {
        let mut member = self.members.remove(id).expect("the member exists");
        let own = &mut member.stored;
        own.finish_revoking(owned);
        if own.revoking.0.is_empty() {
            own.revoking.0 = &own.assigned.0 - &own.target.0;
            own.assigned.0.retain(|partition| own.target.0.contains(partition));
            member.revoke_by = now + millis(own.rebalance_timeout_ms);
            // A member that never heard of these partitions would see no change, and report none.
            own.finish_revoking(owned);
        }
        // After a migration, a member may have been revoking in the group's own epoch.
        self.epoch = self.epoch.max(own.commits_from_epoch);
        // A member that must revoke more than before still leaves the epoch of its first loss.
        let epoch = if own.revoking.0.is_empty() {
            self.epoch
        } else {
            own.epoch.max(own.commits_from_epoch)
        };
        assert!(own.epoch <= epoch, "the epoch of {id} went back from {} to {epoch}", own.epoch);
        assert!(own.commits_from_epoch <= epoch, "{id} could not commit in its epoch {epoch}");
        if own.epoch != epoch {
            (own.previous_epoch, own.epoch) = (own.epoch, epoch);
        }
        if own.revoking.0.is_empty() {
            for partition in &own.target.0 - &own.assigned.0 {
                let holds = |other: &StoredMember| {
                    other.assigned.0.contains(&partition) || other.revoking.0.contains(&partition)
                };
                if !self.members().any(holds) {
                    own.assigned.0.insert(partition);
                }
            }
            assert!(own.assigned.0.is_subset(&own.target.0), "{id} keeps what it should revoke");
            assert_eq!(own.epoch, self.epoch, "{id} got partitions in an old epoch");
        }
        self.members.insert(id.into(), member);
    }
}

impl Member {
    fn deadline(&self) -> Duration {
        let revoke_by = (!self.stored.revoking.0.is_empty()).then_some(self.revoke_by);
        revoke_by.into_iter().chain(self.rejoin_by).fold(self.expires, Duration::min)
    }
}

impl StoredMember {
    /// Releases the partitions that it is revoking, if it reports owning none of them.
    fn finish_revoking(&mut self, owned: Option<&Partitions>) {
        let revoking = &mut self.revoking.0;
        if !revoking.is_empty() && owned.is_some_and(|owned| owned.0.is_disjoint(revoking)) {
            revoking.clear();
            self.commits_from_epoch = self.epoch + 1;
        }
    }

    /// A heartbeat leaves out what has not changed.
    fn update(&mut self, request: &ConsumerGroupHeartbeatRequest) {
        if request.rebalance_timeout_ms >= 0 {
            self.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        if let Some(names) = &request.topics {
            self.names.clone_from(names);
        }
        if let Some(pattern) = &request.pattern {
            self.pattern.clone_from(pattern);
        }
        if request.assignor.is_some() {
            self.assignor.clone_from(&request.assignor);
        }
    }
}
