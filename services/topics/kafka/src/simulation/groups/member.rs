//! A consumer, which follows its protocol as the Java client does.

use super::cluster::Cluster;
use super::history::Owner;
use super::link::Link;
use super::offsets::{self, Commit, Producer, of_topic};
use super::{GROUP, PARTITIONS, TOPIC};
use crate::wire::codec::{Codec, Field};
use crate::wire::*;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Classic. It gives up all partitions before it joins.
    Eager,
    /// Classic. It gives up only those that it loses, and then joins again (KIP-429).
    Cooperative,
    /// KIP-848.
    Consumer,
}

/// What a member is started with.
#[derive(Clone, Debug)]
pub struct Config {
    pub kind: Kind,
    pub process: u64,
    pub topic_id: u128,
    pub instance: Option<String>,
    pub transactional_id: Option<String>,
    pub assignor: &'static str,
    pub rebalance_timeout_ms: i32,
    /// Set when another process has been started in its place.
    pub is_replaced: Arc<AtomicBool>,
}

/// The member must stop, because another process has its instance id or its place.
pub struct Fenced;

pub struct Member {
    cluster: Arc<Cluster>,
    config: Config,
    link: Link,
    producer: Option<Producer>,
    id: String,
    generation: i32,
    must_join: bool,
    /// The number of its last claim to its instance id.
    claim: Option<usize>,
    assigned: BTreeSet<i32>,
    /// The assigned partitions, and those that it has yet to give up.
    owned: BTreeSet<i32>,
    /// The owned partitions whose offset it has read.
    positioned: BTreeSet<i32>,
    /// What the coordinator is known to have heard that it owns.
    reported: Option<BTreeSet<i32>>,
}

impl Member {
    pub fn new(cluster: &Arc<Cluster>, config: Config) -> Member {
        let id = (config.kind == Kind::Consumer).then(|| format!("member-{}", config.process));
        let (assigned, owned, positioned) = default();
        Member {
            link: Link::to_group(cluster),
            producer: config.transactional_id.clone().map(|id| Producer::new(cluster, id)),
            cluster: cluster.clone(),
            config,
            id: id.unwrap_or_default(),
            generation: 0,
            must_join: true,
            claim: None,
            assigned,
            owned,
            positioned,
            reported: None,
        }
    }

    /// Talks to the coordinator once, and then works. Returns its generation and its partitions if
    /// it is in good standing and has committed them all.
    pub async fn poll(&mut self) -> Result<Option<(i32, BTreeSet<i32>)>, Fenced> {
        let was_joining = self.must_join;
        let error = match self.config.kind {
            Kind::Consumer => self.consumer_heartbeat().await,
            _ if self.must_join => self.rebalance().await,
            _ => self.heartbeat().await,
        };
        // So of two processes with one instance id, the later one is the later owner.
        if was_joining && self.config.is_replaced.load(Relaxed) {
            return Err(Fenced);
        }
        error.map_or(Ok(()), |error| self.react(error))?;
        let has_committed = self.work().await;
        if !self.cluster.fails(2) {
            self.owned.clone_from(&self.assigned);
            self.positioned.retain(|partition| self.assigned.contains(partition));
        }
        let is_settled = error == Some(Code::NONE) && !self.must_join && has_committed;
        Ok(is_settled.then(|| (self.generation, self.owned.clone())))
    }

    /// A static member of the classic protocol stops without a word.
    pub async fn leave(&mut self) {
        let (group, member) = (GROUP.into(), self.id.clone());
        if self.config.kind == Kind::Consumer {
            let instance = self.config.instance.clone();
            let epoch = if instance.is_some() { -2 } else { -1 };
            let request =
                ConsumerGroupHeartbeatRequest { group, member, epoch, instance, ..default() };
            let error = |it: &GroupHeartbeatResponse| it.error;
            self.link.call((Api::ConsumerGroupHeartbeat, 1), request, error).await;
        } else if self.config.instance.is_none() {
            let request = LeaveGroupRequest { group, member, ..default() };
            self.link.call((Api::LeaveGroup, 2), request, |it: &LeaveGroupResponse| it.error).await;
        }
    }

    fn react(&mut self, error: Code) -> Result<(), Fenced> {
        match error {
            Code::NONE => return Ok(()),
            Code::REBALANCE_IN_PROGRESS | Code::UNRELEASED_INSTANCE_ID => {}
            Code::UNKNOWN_MEMBER_ID if self.config.kind != Kind::Consumer => {
                self.id.clear();
                self.give_up_all();
            }
            Code::UNKNOWN_MEMBER_ID | Code::ILLEGAL_GENERATION | Code::FENCED_MEMBER_EPOCH => {
                self.give_up_all();
            }
            Code::FENCED_INSTANCE_ID => {
                self.cluster.history.fenced(self.claim.expect("only a static member is fenced so"));
                return Err(Fenced);
            }
            error => self.cluster.history.unexpected("a member", error),
        }
        self.must_join = true;
        Ok(())
    }

    /// Reads the offsets of new partitions, and commits. Returns whether it has committed all.
    async fn work(&mut self) -> bool {
        let cluster = self.cluster.clone();
        let by = Owner { generation: self.generation, process: self.config.process };
        let new = Vec::from_iter(&self.owned - &self.positioned);
        if !new.is_empty() {
            self.positioned.extend(offsets::fetch(&cluster, &mut self.link, Some(by), new).await);
        }
        cluster.dawdle(25).await;
        // A wrong offset is seen only if no commit replaces it at once.
        let partitions =
            Vec::from_iter(self.positioned.iter().copied().filter(|_| !cluster.fails(2)));
        let is_all = partitions.len() == self.owned.len();
        if partitions.is_empty() {
            return is_all;
        }
        let (member, instance) = (self.id.clone(), self.config.instance.clone());
        let commit = Commit { by, member, instance, partitions };
        let has_committed = match &mut self.producer {
            Some(producer) => producer.commit(commit).await,
            None => offsets::commit(&cluster, &mut self.link, commit).await,
        };
        has_committed && is_all
    }

    fn give_up_all(&mut self) {
        (self.assigned, self.owned, self.positioned, self.reported) = default();
    }

    fn take_assigned(&mut self, generation: i32) {
        self.generation = generation;
        self.owned.extend(&self.assigned);
        let name = self.config.instance.as_ref().unwrap_or(&self.id);
        self.owned.iter().for_each(|index| self.cluster.history.owns(name, generation, *index));
    }

    /// It leaves out what the coordinator has already heard.
    async fn consumer_heartbeat(&mut self) -> Option<Code> {
        let reported = self.reported.take().filter(|_| !self.link.may_be_overtaken());
        let partitions = self.owned.iter().copied().collect();
        let owned = vec![TopicPartitions { id: self.config.topic_id, partitions }];
        let request = ConsumerGroupHeartbeatRequest {
            group: GROUP.into(),
            member: self.id.clone(),
            epoch: if self.must_join { 0 } else { self.generation },
            instance: self.config.instance.clone(),
            rebalance_timeout_ms: self.config.rebalance_timeout_ms,
            topics: reported.is_none().then(|| vec![TOPIC.into()]),
            assignor: reported.is_none().then(|| self.config.assignor.into()),
            owned: (reported.as_ref() != Some(&self.owned)).then_some(owned),
            ..default()
        };
        let error = |it: &GroupHeartbeatResponse| it.error;
        let api = (Api::ConsumerGroupHeartbeat, 1);
        let response = self.call_claiming(self.must_join, api, request, error).await?;
        if response.error == Code::NONE {
            (self.must_join, self.reported) = (false, Some(self.owned.clone()));
            if let Some(Assignment { topics }) = response.assignment {
                self.assigned = topics.into_iter().flat_map(|topic| topic.partitions).collect();
            }
            self.take_assigned(response.epoch);
        }
        Some(response.error)
    }

    async fn heartbeat(&mut self) -> Option<Code> {
        let (member, instance) = (self.id.clone(), self.config.instance.clone());
        let request =
            HeartbeatRequest { group: GROUP.into(), generation: self.generation, member, instance };
        let error = |it: &HeartbeatResponse| it.error;
        Some(self.link.call((Api::Heartbeat, 4), request, error).await?.error)
    }

    async fn rebalance(&mut self) -> Option<Code> {
        if self.config.kind == Kind::Eager {
            self.give_up_all();
        }
        let mut joined = self.join().await?;
        if joined.error == Code::MEMBER_ID_REQUIRED {
            self.id = joined.member;
            joined = self.join().await?;
        }
        if joined.error != Code::NONE {
            return Some(joined.error);
        }
        self.id = joined.member;
        let members = if joined.skip_assignment { &[][..] } else { &joined.members };
        let request = SyncGroupRequest {
            group: GROUP.into(),
            generation: joined.generation,
            member: self.id.clone(),
            instance: self.config.instance.clone(),
            assignments: self.assign(members),
            ..default()
        };
        let error = |it: &SyncGroupResponse| it.error;
        let synced = self.link.call((Api::SyncGroup, 5), request, error).await?;
        if synced.error == Code::NONE {
            let own = Codec::reader(synced.assignment, 0, false).read::<ClassicAssignment>();
            self.assigned = own.into_iter().flat_map(|it| indexes(it.topics)).collect();
            self.must_join = !self.owned.is_subset(&self.assigned);
            self.owned.clear();
            self.positioned.retain(|partition| self.assigned.contains(partition));
            self.take_assigned(joined.generation);
        }
        Some(synced.error)
    }

    async fn join(&mut self) -> Option<JoinGroupResponse> {
        let mut metadata = Codec::writer(1, false);
        metadata.write(&mut Subscription { version: 1, topics: vec![TOPIC.into()] });
        let owned = of_topic(self.owned.iter().copied().collect());
        metadata.write(&mut SubscriptionRest { owned, ..default() });
        let name = if self.config.kind == Kind::Eager { "range" } else { "cooperative-sticky" };
        let request = JoinGroupRequest {
            group: GROUP.into(),
            session_timeout_ms: self.cluster.session.as_millis() as i32,
            rebalance_timeout_ms: self.config.rebalance_timeout_ms,
            member: self.id.clone(),
            instance: self.config.instance.clone(),
            protocol_type: "consumer".into(),
            protocols: vec![Protocol { name: name.into(), metadata: metadata.finish().into() }],
            reason: None,
        };
        let error = |it: &JoinGroupResponse| it.error;
        self.call_claiming(self.id.is_empty(), (Api::JoinGroup, 9), request, error).await
    }

    /// Sends a request with which a new member claims its instance id, if it has one.
    async fn call_claiming<T: Field>(
        &mut self,
        is_new: bool,
        api: (Api, i16),
        request: impl Field,
        error: fn(&T) -> Code,
    ) -> Option<T> {
        let instance = self.config.instance.as_ref().filter(|_| is_new);
        let claim = instance.map(|instance| self.cluster.history.begin_join(instance));
        self.claim = claim.or(self.claim);
        let response = self.link.call(api, request, error).await?;
        claim.into_iter().for_each(|claim| self.cluster.history.end_join(claim));
        Some(response)
    }

    /// The leader's part. It gives nobody a partition that another member still owns. A leader that
    /// is asked twice may answer differently.
    fn assign(&self, members: &[JoinedMember]) -> Vec<MemberAssignment> {
        let shift = usize::from(self.cluster.fails(2));
        let assign = |(place, own): (usize, &JoinedMember)| {
            let others = members.iter().filter(|other| other.member != own.member);
            let taken = BTreeSet::from_iter(others.flat_map(|other| owned(&other.metadata)));
            let wanted =
                (0..PARTITIONS).filter(|it| (*it as usize + shift) % members.len() == place);
            let topics = of_topic(wanted.filter(|index| !taken.contains(index)).collect());
            let mut assignment = Codec::writer(0, false);
            assignment.write(&mut ClassicAssignment { topics, ..default() });
            MemberAssignment { member: own.member.clone(), assignment: assignment.finish().into() }
        };
        members.iter().enumerate().map(assign).collect()
    }
}

/// The partitions that a classic member says that it owns.
fn owned(metadata: &Bytes) -> impl Iterator<Item = i32> + use<> {
    let mut input = Codec::reader(metadata.clone(), 1, false);
    input.read::<Subscription>().unwrap();
    indexes(input.read::<SubscriptionRest>().unwrap().owned)
}

fn indexes(topics: Vec<ByTopic<i32>>) -> impl Iterator<Item = i32> {
    topics.into_iter().flat_map(|topic| topic.partitions)
}
