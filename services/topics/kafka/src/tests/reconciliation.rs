//! Rare ways in which a member of a group of the consumer protocol reaches its target.

use super::groups::{first_heartbeat, join_request};
use super::*;
use crate::groups::classic::{self, ClassicGroup, Join};
use crate::groups::consumer::migration::Upgrade;
use crate::groups::consumer::{ConsumerGroup, Heartbeat, SubscribedTopic};
use crate::groups::{Effects, Group};

const NOW: Duration = Duration::ZERO;

fn topic(partitions: i32) -> impl Fn(&[String], &str) -> Result<Vec<SubscribedTopic>, Code> {
    move |_, _| Ok(vec![SubscribedTopic { id: 1, name: TOPIC.into(), partitions }])
}

fn request(member: &str, epoch: i32, owned: &[i32]) -> ConsumerGroupHeartbeatRequest {
    let owned = Some(vec![TopicPartitions { id: 1, partitions: owned.into() }]);
    let assignor = Some("range".into());
    ConsumerGroupHeartbeatRequest { epoch, owned, assignor, ..first_heartbeat(member) }
}

fn of_instance(request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest { instance: Some("i".into()), ..request }
}

/// Returns the member's epoch, and its assignment if it is sent one.
fn beat(
    group: &mut ConsumerGroup,
    partitions: i32,
    request: ConsumerGroupHeartbeatRequest,
) -> (i32, Vec<i32>) {
    let (resolve, session_timeout) = (&topic(partitions), Duration::from_secs(45));
    let heartbeat = Heartbeat { request, client: default(), session_timeout, resolve };
    let answer = group.heartbeat(NOW, heartbeat, &mut Effects::default()).unwrap();
    let topics = answer.assignment.into_iter().flat_map(|it| it.topics);
    (answer.epoch, topics.flat_map(|it| it.partitions).collect())
}

fn protocols(owned: &[i32]) -> Vec<Protocol> {
    let mut metadata = Codec::writer(1, false);
    metadata.write(&mut Subscription { version: 1, topics: vec![TOPIC.into()] });
    let owned = vec![ByTopic { name: TOPIC.into(), partitions: owned.into() }];
    metadata.write(&mut SubscriptionRest { owned, ..default() });
    vec![Protocol { name: "sticky".into(), metadata: metadata.finish().into() }]
}

/// Converts a classic group, from each member's id, what it owned, and what it was then assigned.
fn upgraded(members: [(&str, &[i32], &[i32]); 2]) -> ConsumerGroup {
    let member = |(id, owned, assigned): (&str, &[i32], &[i32])| {
        let topics = vec![ByTopic { name: TOPIC.into(), partitions: assigned.into() }];
        let mut assignment = Codec::writer(0, false);
        assignment.write(&mut ClassicAssignment { topics, ..default() });
        let (protocols, assignment) = (protocols(owned), assignment.finish().into());
        classic::StoredMember { id: id.into(), protocols, assignment, ..default() }
    };
    let stored = classic::StoredGroup {
        state: "Stable".into(),
        generation: 1,
        protocol_type: "consumer".into(),
        protocol: "sticky".into(),
        members: members.map(member).into(),
        ..default()
    };
    let mut group = Group::Classic(ClassicGroup::restore(stored, NOW));
    let upgrade = Upgrade { now: NOW, resolve: &topic(4) };
    std::mem::take(group.consumer(Some(upgrade), &mut Effects::default()).unwrap())
}

fn targets(group: &ConsumerGroup) -> Vec<i32> {
    let topics = group.describe().members.into_iter().flat_map(|member| member.target.topics);
    let mut targets = Vec::from_iter(topics.flat_map(|topic| topic.partitions));
    targets.sort_unstable();
    targets
}

#[test]
fn a_member_need_not_revoke_a_partition_of_which_it_has_never_heard() {
    let group = &mut ConsumerGroup::default();
    assert_eq!(beat(group, 1, request("a", 0, &[])), (1, vec![0]));
    // The topic grows, and this answer is lost.
    assert_eq!(beat(group, 2, request("a", 1, &[0])), (2, vec![0, 1]));
    assert_eq!(beat(group, 2, request("b", 0, &[])), (3, vec![]));
    // The member sees no change in its assignment, so it will not report its partitions again.
    assert_eq!(beat(group, 2, request("a", 1, &[0])), (3, vec![0]));
    assert_eq!(beat(group, 2, request("b", 3, &[])), (3, vec![1]));
}

#[test]
fn a_member_that_revokes_twice_after_a_migration_can_commit() {
    let mut group = upgraded([("a", &[0, 1, 2, 3], &[0, 1, 2]), ("b", &[], &[])]);
    for owned in [&[0, 1, 2][..], &[1, 2]] {
        let request =
            JoinGroupRequest { protocols: protocols(owned), ..join_request("a", None, "") };
        let (client, new_id) = default();
        let join = Join { request, version: 9, client, new_id, initial_delay: NOW };
        let joined = group.classic_join(NOW, join, &topic(4), &mut Effects::default()).unwrap();
        assert_eq!(group.check_commit("a", joined.generation), Ok(()));
    }
}

#[test]
fn a_migration_does_not_keep_the_mistakes_of_a_classic_leader() {
    let group = upgraded([("a", &[], &[-1, 0, 1]), ("b", &[], &[1, 2, 3])]);
    assert_eq!(targets(&group), [0, 1, 2, 3]);
}

#[test]
fn a_member_that_takes_over_an_instance_leaves_no_partition_without_an_owner() {
    let group = &mut ConsumerGroup::default();
    beat(group, 4, of_instance(request("a", 0, &[])));
    beat(group, 4, request("b", 0, &[]));
    beat(group, 4, of_instance(request("a", -2, &[])));
    beat(group, 4, of_instance(request("b", 0, &[])));
    assert_eq!(targets(group), [0, 1, 2, 3]);
}

#[test]
fn a_replaced_static_member_cannot_remove_its_successor() {
    let group = &mut ConsumerGroup::default();
    beat(group, 4, of_instance(request("new", 0, &[])));
    for (member, expected) in [("old", Err(Code::FENCED_INSTANCE_ID)), ("", Ok(()))] {
        let leaving =
            LeavingMember { member: member.into(), instance: Some("i".into()), reason: None };
        assert_eq!(group.remove(&leaving, &mut Effects::default()), expected);
    }
}
