//! A group whose members speak both protocols, as during a rolling restart (KIP-848).
//!
//! The first member of the consumer protocol converts a classic group. The coordinator assigns the
//! partitions from then on, also to the classic members. None of them leads. A member's JoinGroup
//! acts as a heartbeat that reports what it owns, SyncGroup fetches its assignment, and Heartbeat tells
//! it to join again when that can change. Its generation is its epoch.
//!
//! When only classic members are left and all have their target, the group becomes classic again.

use super::{ConsumerGroup, Heartbeat, Member, Partitions, Resolve, StoredMember};
use crate::groups::classic::{self, ClassicGroup, Join, PROTOCOLS_MAX};
use crate::groups::{Effects, GROUP_BYTES_MAX};
use crate::wire::codec::{Codec, message};
use crate::wire::*;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;

const CONSUMER: &str = "consumer";

message! {
    /// What a classic member has in addition to the others.
    ClassicMember { id: String, session_timeout_ms: i32, protocols: Vec<Protocol> }
}

/// What converting a classic group needs.
pub struct Upgrade<'a> {
    pub now: Duration,
    /// It must find all topics, whoever asks.
    pub resolve: Resolve<'a>,
}

impl Upgrade<'_> {
    /// Only a stable group says reliably who owns what, so a new member waits for a rebalance to end.
    pub(in crate::groups) fn convert(
        self,
        group: &ClassicGroup,
        effects: &mut Effects,
    ) -> Result<ConsumerGroup, Code> {
        if group.protocol_type() != CONSUMER {
            return Err(Code::GROUP_ID_NOT_FOUND);
        } else if group.state() != "Stable" {
            return Err(Code::COORDINATOR_LOAD_IN_PROGRESS);
        }
        let classic::StoredGroup { generation, protocol, members, .. } = group.stored();
        let mut converted = ConsumerGroup { epoch: generation, members: BTreeMap::new() };
        for old in members {
            let member = self.member(old, &protocol, generation).ok_or(Code::GROUP_ID_NOT_FOUND)?;
            converted.members.insert(member.stored.id.clone(), member);
        }
        converted.retarget(effects);
        Ok(converted)
    }

    /// It fails if the member's assignor passes data of its own, as that of Kafka Streams does.
    fn member(&self, old: classic::StoredMember, protocol: &str, epoch: i32) -> Option<Member> {
        let (names, owned) = subscription(&old.metadata(protocol)?)?;
        let assignment: ClassicAssignment = match old.assignment.is_empty() {
            true => default(),
            false => Codec::reader(old.assignment.clone(), 0, false).read().ok()?,
        };
        // The sticky assignors of librdkafka only repeat the member's earlier partitions there.
        if !assignment.user_data.is_empty() && !matches!(protocol, "cooperative-sticky" | "sticky")
        {
            return None;
        }
        let assigned = Partitions::from_topics(&by_id(&assignment.topics, self.resolve).ok()?);
        // A cooperative member may still be giving these up.
        let revoking = &Partitions::from_topics(&by_id(&owned, self.resolve).ok()?).0 - &assigned.0;
        let stored = StoredMember {
            id: old.id.clone(),
            instance: old.instance,
            client_id: old.client_id,
            client_host: old.client_host,
            epoch,
            previous_epoch: epoch,
            commits_from_epoch: epoch,
            rebalance_timeout_ms: old.rebalance_timeout_ms,
            topics: (self.resolve)(&names, "").ok()?,
            names,
            target: assigned.clone(),
            revoking: Partitions(revoking),
            assigned,
            ..default()
        };
        Some(Member {
            expires: self.now + millis(old.session_timeout_ms),
            revoke_by: self.now + millis(old.rebalance_timeout_ms),
            classic: Some(ClassicMember {
                id: old.id,
                session_timeout_ms: old.session_timeout_ms,
                protocols: old.protocols,
            }),
            stored,
            ..default()
        })
    }
}

impl ConsumerGroup {
    pub fn is_classic(&self, id: &str) -> bool {
        self.members.get(id).is_some_and(|member| member.classic.is_some())
    }

    pub fn stored_classic(&self) -> Vec<ClassicMember> {
        self.members.values().filter_map(|member| member.classic.clone()).collect()
    }

    /// Completes a group that was restored.
    pub fn with_classic(mut self, stored: Vec<ClassicMember>, now: Duration) -> ConsumerGroup {
        for classic in stored {
            if let Some(member) = self.members.get_mut(&classic.id) {
                member.expires = now + millis(classic.session_timeout_ms);
                member.classic = Some(classic);
            }
        }
        self
    }

    pub fn classic_join(
        &mut self,
        now: Duration,
        Join { request, version, client, new_id, .. }: Join,
        resolve: Resolve,
        effects: &mut Effects,
    ) -> Result<JoinGroupResponse, Code> {
        let (is_new, holder) = (request.member.is_empty(), self.id_of(&request.instance));
        let id = if is_new { new_id } else { request.member.clone() };
        self.check_fit(&request, holder.as_ref().unwrap_or(&id))?;
        let (names, owned) = subscription(&request.protocols[0].metadata)
            .ok_or(Code::INCONSISTENT_GROUP_PROTOCOL)?;
        if is_new && request.instance.is_none() && version >= 4 {
            return Ok(JoinGroupResponse {
                error: Code::MEMBER_ID_REQUIRED,
                member: id,
                ..default()
            });
        } else if !is_new && (request.instance.is_some() || self.members.contains_key(&id)) {
            self.identify_classic(&id, &request.instance)?;
        }
        let owned = by_id(&owned, resolve)?;
        let beat = ConsumerGroupHeartbeatRequest {
            member: id.clone(),
            epoch: self.members.get(&id).map_or(0, |member| member.stored.epoch),
            instance: request.instance,
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                ..=0 => request.session_timeout_ms,
                timeout_ms => timeout_ms,
            },
            topics: Some(names),
            pattern: Some(String::new()),
            owned: Some(owned),
            ..default()
        };
        let session_timeout_ms = request.session_timeout_ms;
        let session_timeout = millis(session_timeout_ms);
        self.heartbeat(
            now,
            Heartbeat { request: beat, client, session_timeout, resolve },
            effects,
        )?;
        // The copy lets go of the buffer of the whole request.
        let own =
            |one: Protocol| Protocol { metadata: Bytes::copy_from_slice(&one.metadata), ..one };
        let protocols = Vec::from_iter(request.protocols.into_iter().map(own));
        let (member, protocol) =
            (self.members.get_mut(&id).expect("it has joined"), protocols[0].name.clone());
        member.classic = Some(ClassicMember { id: id.clone(), session_timeout_ms, protocols });
        effects.store = true;
        Ok(JoinGroupResponse {
            generation: member.stored.epoch,
            protocol_type: Some(CONSUMER.into()),
            protocol,
            member: id,
            ..default()
        })
    }

    pub fn classic_sync(
        &mut self,
        now: Duration,
        request: &SyncGroupRequest,
    ) -> Result<SyncGroupResponse, Code> {
        let member =
            self.renew_classic(now, &request.member, &request.instance, request.generation)?;
        Ok(SyncGroupResponse {
            protocol_type: Some(CONSUMER.into()),
            protocol: request.protocol.clone(),
            assignment: assignment(&member.stored),
            ..default()
        })
    }

    pub fn classic_heartbeat(
        &mut self,
        now: Duration,
        request: &HeartbeatRequest,
        resolve: Resolve,
    ) -> Result<(), Code> {
        self.renew_classic(now, &request.member, &request.instance, request.generation)?;
        let own = &self.members[&request.member].stored;
        let is_free = |partition| {
            !self
                .members()
                .any(|it| it.assigned.0.contains(partition) || it.revoking.0.contains(partition))
        };
        if own.epoch == self.epoch
            && own.revoking.0.is_empty()
            && !own.target.0.difference(&own.assigned.0).any(is_free)
            && resolve(&own.names, "")? == own.topics
        {
            return Ok(());
        }
        let member = self.members.get_mut(&request.member).expect("it was identified");
        member.rejoin_by.get_or_insert(now + millis(member.stored.rebalance_timeout_ms));
        Err(Code::REBALANCE_IN_PROGRESS)
    }

    /// The same group in the classic protocol, if it is ready for that. It begins with a rebalance,
    /// in which it gets a leader.
    pub(in crate::groups) fn downgrade(&self, now: Duration) -> Option<ClassicGroup> {
        let convert = |Member { stored, classic, .. }: &Member| {
            let classic = classic.as_ref().filter(|_| stored.revoking.0.is_empty())?;
            Some(classic::StoredMember {
                id: stored.id.clone(),
                instance: stored.instance.clone(),
                client_id: stored.client_id.clone(),
                client_host: stored.client_host.clone(),
                session_timeout_ms: classic.session_timeout_ms,
                rebalance_timeout_ms: stored.rebalance_timeout_ms,
                protocols: classic.protocols.clone(),
                assignment: assignment(stored),
            })
        };
        if self.members.values().any(|member| member.classic.is_none()) || self.state() != "Stable"
        {
            return None;
        }
        let stored = classic::StoredGroup {
            state: "PreparingRebalance".into(),
            generation: self.epoch,
            protocol_type: CONSUMER.into(),
            members: self.members.values().map(convert).collect::<Option<_>>()?,
            ..default()
        };
        Some(ClassicGroup::restore(stored, now))
    }

    /// Classic members must share a protocol, since they may be left alone.
    fn check_fit(&self, request: &JoinGroupRequest, id: &str) -> Result<(), Code> {
        let others = self.members.values().filter_map(|it| it.classic.as_ref());
        let others = Vec::from_iter(others.filter(|other| other.id != id));
        let is_shared = |own: &Protocol| {
            others.iter().all(|it| it.protocols.iter().any(|one| one.name == own.name))
        };
        if request.protocol_type != CONSUMER
            || request.protocols.len() > PROTOCOLS_MAX
            || !request.protocols.iter().any(is_shared)
        {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        let protocols = others.iter().flat_map(|other| &other.protocols).chain(&request.protocols);
        let bytes: usize = protocols.map(|one| one.name.len() + one.metadata.len()).sum();
        if bytes > GROUP_BYTES_MAX { Err(Code::GROUP_MAX_SIZE_REACHED) } else { Ok(()) }
    }

    fn identify_classic(&self, id: &str, instance: &Option<String>) -> Result<(), Code> {
        match self.id_of(instance) {
            Some(holder) if holder != id => Err(Code::FENCED_INSTANCE_ID),
            _ if self.is_classic(id) => Ok(()),
            _ => Err(Code::UNKNOWN_MEMBER_ID),
        }
    }

    fn renew_classic(
        &mut self,
        now: Duration,
        id: &str,
        instance: &Option<String>,
        generation: i32,
    ) -> Result<&Member, Code> {
        self.identify_classic(id, instance)?;
        let member = self.members.get_mut(id).expect("it was identified");
        if generation != member.stored.epoch {
            return Err(Code::ILLEGAL_GENERATION);
        }
        member.expires =
            now + millis(member.classic.as_ref().map_or(0, |it| it.session_timeout_ms));
        Ok(member)
    }
}

/// The topics in a consumer's metadata, and the partitions that it owns.
fn subscription(metadata: &Bytes) -> Option<(Vec<String>, Vec<ByTopic<i32>>)> {
    let mut input = Codec::reader(metadata.clone(), 0, false);
    let Subscription { version, topics } = input.read().ok()?;
    input.version = version;
    Some((topics, input.read::<SubscriptionRest>().ok()?.owned))
}

/// The same partitions by their topics' ids, without those of topics that are gone.
fn by_id(named: &[ByTopic<i32>], resolve: Resolve) -> Result<Vec<TopicPartitions>, Code> {
    let topics = resolve(&Vec::from_iter(named.iter().map(|topic| topic.name.clone())), "")?;
    let ids = BTreeMap::from_iter(topics.iter().map(|topic| (&topic.name, topic.id)));
    let convert = |it: &ByTopic<i32>| {
        Some(TopicPartitions { id: *ids.get(&it.name)?, partitions: it.partitions.clone() })
    };
    Ok(named.iter().filter_map(convert).collect())
}

/// A member's partitions as a classic leader would send them.
fn assignment(member: &StoredMember) -> Bytes {
    let names = BTreeMap::from_iter(member.topics.iter().map(|topic| (topic.id, &topic.name)));
    let name = |TopicPartitions { id, partitions }| {
        Some(ByTopic { name: (*names.get(&id)?).clone(), partitions })
    };
    let topics = member.assigned.by_topic().into_iter().filter_map(name).collect();
    let mut out = Codec::writer(0, false);
    out.write(&mut ClassicAssignment { topics, ..default() });
    out.finish().into()
}
