use super::*;
use crate::groups::Effects;
use crate::groups::consumer::{ConsumerGroup, Heartbeat, SubscribedTopic};
use base::Random;
use std::collections::{BTreeMap, BTreeSet};

pub fn join_request(
    member: &str,
    instance: Option<&str>,
    metadata: &'static str,
) -> JoinGroupRequest {
    JoinGroupRequest {
        group: GROUP.into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 30_000,
        member: member.into(),
        instance: instance.map(Into::into),
        protocol_type: "consumer".into(),
        protocols: vec![Protocol { name: "range".into(), metadata: metadata.into() }],
        reason: None,
    }
}

pub fn first_heartbeat(member: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group: GROUP.into(),
        member: member.into(),
        rebalance_timeout_ms: 60_000,
        topics: Some(vec![TOPIC.into()]),
        owned: Some(Vec::new()),
        ..default()
    }
}

impl Client {
    async fn join(&mut self, member: &str, instance: Option<&str>) -> JoinGroupResponse {
        let first: JoinGroupResponse =
            self.call(Api::JoinGroup, 9, join_request(member, instance, "m")).await;
        match first.error {
            Code::MEMBER_ID_REQUIRED => {
                self.call(Api::JoinGroup, 9, join_request(&first.member, None, "m")).await
            }
            _ => first,
        }
    }

    /// As the leader, it assigns each member its own id.
    async fn sync(&mut self, joined: &JoinGroupResponse) -> SyncGroupResponse {
        let assign = |one: &JoinedMember| MemberAssignment {
            member: one.member.clone(),
            assignment: one.member.clone().into(),
        };
        let request = SyncGroupRequest {
            group: GROUP.into(),
            generation: joined.generation,
            member: joined.member.clone(),
            assignments: joined.members.iter().map(assign).collect(),
            ..default()
        };
        self.call(Api::SyncGroup, 5, request).await
    }

    pub async fn enter(&mut self, member: &str, instance: Option<&str>) -> JoinGroupResponse {
        let joined = self.join(member, instance).await;
        assert_eq!((joined.error, self.sync(&joined).await.error), (Code::NONE, Code::NONE));
        joined
    }

    async fn beat(&mut self, joined: &JoinGroupResponse, instance: Option<&str>) -> Code {
        let (member, instance) = (joined.member.clone(), instance.map(Into::into));
        let request = HeartbeatRequest {
            group: GROUP.into(),
            generation: joined.generation,
            member,
            instance,
        };
        self.call::<HeartbeatResponse>(Api::Heartbeat, 4, request).await.error
    }
}

#[tokio::test(start_paused = true)]
async fn a_rebalance_waits_for_known_members_and_a_silent_one_expires() {
    let brokers = Brokers::start().await;
    let (mut a, mut b) = (brokers.at_coordinator().await, brokers.at_coordinator().await);
    let alone = a.enter("", None).await;
    let rejoin = async {
        pass(5).await;
        assert_eq!(a.beat(&alone, None).await, Code::REBALANCE_IN_PROGRESS);
        assert_eq!(a.commit(&alone.member, 1, 10).await, Code::NONE);
        a.enter(&alone.member, None).await
    };
    let (leader, follower) = tokio::join!(rejoin, b.enter("", None));
    assert_eq!((leader.generation, leader.members.len(), follower.members.len()), (2, 2, 0));
    assert_eq!(b.sync(&follower).await.assignment, follower.member);
    assert_eq!(a.commit(&alone.member, 1, 11).await, Code::ILLEGAL_GENERATION);
    assert_eq!(a.commit("", -1, 11).await, Code::UNKNOWN_MEMBER_ID);
    pass(6).await;
    assert_eq!(a.beat(&leader, None).await, Code::NONE);
    pass(6).await;
    assert_eq!(a.beat(&leader, None).await, Code::REBALANCE_IN_PROGRESS);
    assert_eq!(b.commit(&follower.member, 2, 12).await, Code::UNKNOWN_MEMBER_ID);
    assert_eq!(b.offset().await, Ok(10));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_waited_for_a_dead_leader_has_a_whole_session_to_join_again() {
    let brokers = Brokers::start().await;
    let (mut a, mut b) = (brokers.at_coordinator().await, brokers.at_coordinator().await);
    let alone = a.enter("", None).await;
    let rejoin = async {
        pass(1).await;
        a.join(&alone.member, None).await
    };
    let (_, follower) = tokio::join!(rejoin, b.join("", None));
    assert_eq!(b.sync(&follower).await.error, Code::REBALANCE_IN_PROGRESS);
    pass(9).await;
    assert_eq!(b.join(&follower.member, None).await.error, Code::NONE);
}

#[tokio::test(start_paused = true)]
async fn the_generation_counts_on_when_an_empty_group_changes_its_protocol() {
    let brokers = Brokers::start().await;
    let (mut client, mut generations) = (brokers.at_coordinator().await, Vec::new());
    let leave = |member| LeaveGroupRequest { group: GROUP.into(), member, ..default() };
    for _ in 0..2 {
        let joined = client.enter("", None).await;
        client.call::<LeaveGroupResponse>(Api::LeaveGroup, 1, leave(joined.member)).await;
        let beat: GroupHeartbeatResponse =
            client.call(Api::ConsumerGroupHeartbeat, 1, first_heartbeat("m")).await;
        assert_eq!(client.commit("m", beat.epoch, 1).await, Code::NONE);
        client.call::<LeaveGroupResponse>(Api::LeaveGroup, 1, leave("m".into())).await;
        generations.extend([joined.generation, beat.epoch]);
    }
    assert_eq!(generations, [1, 3, 5, 7]);
}

#[tokio::test(start_paused = true)]
async fn a_static_member_returns_without_a_rebalance_and_fences_its_old_self() {
    let brokers = Brokers::start().await;
    let mut client = brokers.at_coordinator().await;
    let old = client.enter("", Some("i")).await;
    let new = client.join("", Some("i")).await;
    assert_eq!((new.generation, new.skip_assignment), (old.generation, true));
    assert_eq!(client.sync(&new).await.assignment, old.member);
    assert_eq!(client.beat(&old, Some("i")).await, Code::FENCED_INSTANCE_ID);
    brokers.cluster.stop(brokers.coordinator().await);
    assert_eq!(brokers.at_coordinator().await.beat(&new, Some("i")).await, Code::NONE);
}

#[tokio::test(start_paused = true)]
async fn another_node_takes_a_group_over_without_a_rebalance() {
    let brokers = Brokers::start().await;
    let joined = brokers.at_coordinator().await.enter("", None).await;
    let dead = brokers.coordinator().await;
    let mut early = brokers.connect(dead % 3 + 1).await;
    assert_eq!(early.beat(&joined, None).await, Code::NOT_COORDINATOR);
    brokers.cluster.stop(dead);
    let mut client = brokers.at_coordinator().await;
    assert_eq!(client.beat(&joined, None).await, Code::NONE);
    assert_eq!(client.commit(&joined.member, joined.generation, 5).await, Code::NONE);
}

#[tokio::test(start_paused = true)]
async fn of_two_coordinators_the_outdated_one_can_neither_commit_nor_start_a_generation() {
    let brokers = Brokers::start().await;
    let mut old = brokers.at_coordinator().await;
    let zombie = old.enter("", None).await;
    // The others take the node for dead, while it still runs and reaches the database.
    brokers.cluster.network().update(brokers.coordinator().await, |node| node.alive = false);
    let mut new = brokers.at_coordinator().await;
    let leave =
        LeaveGroupRequest { group: GROUP.into(), member: zombie.member.clone(), ..default() };
    new.call::<LeaveGroupResponse>(Api::LeaveGroup, 1, leave).await;
    let owner = new.enter("", None).await;
    assert_eq!(new.commit(&owner.member, owner.generation, 20).await, Code::NONE);
    assert_eq!(old.beat(&zombie, None).await, Code::NONE, "the old node has not noticed");
    assert_eq!(old.commit(&zombie.member, zombie.generation, 3).await, Code::UNKNOWN_MEMBER_ID);
    assert_eq!(new.offset().await, Ok(20));

    // Both now have the group in memory. The first to store a generation wins.
    assert_eq!(new.join(&owner.member, None).await.generation, owner.generation + 1);
    assert_eq!(old.join(&owner.member, None).await.error, Code::COORDINATOR_NOT_AVAILABLE);
}

#[tokio::test(start_paused = true)]
async fn an_outdated_coordinator_does_not_fence_a_member_that_has_joined_elsewhere() {
    for api in [Api::Heartbeat, Api::JoinGroup, Api::OffsetCommit] {
        let brokers = Brokers::start().await;
        let (node, mut old) = (brokers.coordinator().await, brokers.at_coordinator().await);
        old.enter("", Some("i")).await;
        brokers.cluster.network().update(node, |node| node.alive = false);
        let joined = brokers.at_coordinator().await.enter("", Some("i")).await;
        let error = match api {
            Api::Heartbeat => old.beat(&joined, Some("i")).await,
            Api::JoinGroup => old.join(&joined.member, Some("i")).await.error,
            _ => old.commit(&joined.member, joined.generation, 1).await,
        };
        assert_eq!(error, Code::NOT_COORDINATOR, "{api:?}");
        assert_eq!(old.beat(&joined, Some("i")).await, Code::NONE, "{api:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_coordinator_that_returns_drops_the_commits_that_waited_for_it() {
    for has_member in [false, true] {
        let brokers = Brokers::start().await;
        let (paused, mut old) = (brokers.coordinator().await, brokers.at_coordinator().await);
        let (member, generation) = match has_member {
            true => (old.enter("", None).await.member, 1),
            false => (String::new(), -1),
        };
        brokers.cluster.network().update(paused, |node| node.alive = false);
        let mut other = brokers.at_coordinator().await;
        assert_eq!(other.commit(&member, generation, 500).await, Code::NONE);
        brokers.cluster.network().update(paused, |node| node.alive = true);
        assert_eq!(old.commit(&member, generation, 10).await, Code::NOT_COORDINATOR);
        assert_eq!(old.next_frame().await, None);

        let mut new = brokers.connect(paused).await;
        assert_eq!(new.offset().await, Ok(500));
        assert_eq!(new.commit(&member, generation, 600).await, Code::NONE);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stand_in_that_has_missed_the_coordinators_return_drops_the_commits_that_waited() {
    for has_returned in [false, true] {
        let brokers = Brokers::start().await;
        let (first, mut at_first) = (brokers.coordinator().await, brokers.at_coordinator().await);
        assert_eq!(at_first.commit("", -1, 5).await, Code::NONE);
        pass(5).await;
        // Only the others take the node for dead, as a paused stand-in goes on doing.
        brokers.cluster.network().update(first, |node| node.alive = false);
        let mut waiting = brokers.at_coordinator().await;
        pass(5).await;
        let mut expected = (Code::NONE, Ok(10));
        if has_returned {
            assert_eq!(at_first.commit("", -1, 500).await, Code::NONE);
            expected = (Code::NOT_COORDINATOR, Ok(500));
        }
        assert_eq!((waiting.commit("", -1, 10).await, at_first.offset().await), expected);
        assert_eq!(brokers.at_coordinator().await.commit("", -1, 600).await, Code::NONE);
    }
}

#[tokio::test(start_paused = true)]
async fn a_fence_from_another_cluster_costs_one_connection() {
    let brokers = Brokers::start().await;
    let owner = Some(topics::Owner { node: brokers.coordinator().await, fence: 1_000 });
    let row = topics::Group { owner, ..default() };
    brokers.topics.groups().store(GROUP, &row, handle::db::Version::ABSENT).await.unwrap();
    for expected in [Code::NOT_COORDINATOR, Code::NONE] {
        assert_eq!(brokers.at_coordinator().await.commit("", -1, 5).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn members_that_died_with_their_coordinator_expire_and_so_does_their_group() {
    let brokers = Brokers::start().await;
    brokers.at_coordinator().await.enter("", None).await;
    brokers.cluster.stop(brokers.coordinator().await);
    pass(80).await;
    assert_eq!(brokers.topics.groups().get(GROUP).await.unwrap().unwrap().0.state(), "Empty");
    tokio::time::advance(Duration::from_secs(8 * 24 * 3600)).await;
    pass(80).await;
    assert_eq!(brokers.topics.groups().get(GROUP).await.unwrap(), None);
}

/// A consumer of KIP-848 as a model: its epoch, and the partitions that it is reading.
#[derive(Default)]
struct Model {
    epoch: i32,
    owned: BTreeSet<i32>,
}

#[test]
fn the_consumer_protocol_never_gives_a_partition_two_owners_and_ends_balanced() {
    for seed in 0..40 {
        let (mut random, mut group) = (Random::new(seed), ConsumerGroup::default());
        let (mut members, mut partitions) = (BTreeMap::<String, Model>::new(), 7);
        let assignor = Some(["uniform", "range"][seed as usize % 2].to_owned());
        for step in 0..300 {
            let (id, is_calm) =
                (format!("m{}", if step < 250 { random.below(5) } else { step % 5 }), step >= 250);
            partitions += i32::from(!is_calm && random.chance(1, 60));
            let member = members.entry(id.clone()).or_default();
            let leaves = !is_calm && member.epoch > 0 && random.chance(1, 8);
            let request = ConsumerGroupHeartbeatRequest {
                epoch: if leaves { -1 } else { member.epoch },
                owned: Some(vec![TopicPartitions {
                    id: 1,
                    partitions: member.owned.iter().copied().collect(),
                }]),
                assignor: assignor.clone(),
                ..first_heartbeat(&id)
            };
            let resolve = &|_: &[String], _: &str| {
                Ok(vec![SubscribedTopic { id: 1, name: TOPIC.into(), partitions }])
            };
            let session_timeout = Duration::from_secs(45);
            let heartbeat = Heartbeat { request, client: default(), session_timeout, resolve };
            let answer = group.heartbeat(Duration::ZERO, heartbeat, &mut Effects::default());
            match answer.ok().filter(|_| !leaves) {
                None => *member = Model::default(),
                Some(_) if !is_calm && random.chance(1, 5) => {} // The answer is lost.
                Some(answer) => {
                    member.epoch = answer.epoch;
                    if let Some(Assignment { topics }) = answer.assignment {
                        member.owned = topics.into_iter().flat_map(|one| one.partitions).collect();
                    }
                }
            }
            if random.chance(1, 20) {
                group = ConsumerGroup::restore(group.stored(), Duration::ZERO, session_timeout);
            }
            let owned = Vec::from_iter(members.values().flat_map(|member| &member.owned));
            assert_eq!(BTreeSet::from_iter(&owned).len(), owned.len(), "seed {seed}, step {step}");
        }
        let loads = Vec::from_iter(members.values().map(|member| member.owned.len()));
        assert_eq!(loads.iter().sum::<usize>(), partitions as usize, "seed {seed}");
        assert!(
            loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1,
            "seed {seed}: {loads:?}"
        );
        assert_eq!(group.state(), "Stable");
    }
}
