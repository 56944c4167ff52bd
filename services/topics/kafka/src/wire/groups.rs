//! The messages of consumer groups and their offsets.

use super::codec::{Codec, Field, Malformed, message};
use super::{ByTopic, Code};
use bytes::Bytes;

message! {
    JoinGroupRequest {
        group: String,
        session_timeout_ms: i32,
        rebalance_timeout_ms: i32 [1..] = -1,
        member: String,
        instance: Option<String> [5..],
        protocol_type: String,
        protocols: Vec<Protocol>,
        reason: Option<String> [8..],
    }
    Protocol { name: String, metadata: Bytes }
    JoinGroupResponse {
        throttle_ms: i32 [2..],
        error: Code,
        generation: i32 = -1,
        protocol_type: Option<String> [7..],
        protocol: String,
        leader: String,
        skip_assignment: bool [9..],
        member: String,
        members: Vec<JoinedMember>,
    }
    JoinedMember { member: String, instance: Option<String> [5..], metadata: Bytes }

    SyncGroupRequest {
        group: String,
        generation: i32,
        member: String,
        instance: Option<String> [3..],
        protocol_type: Option<String> [5..],
        protocol: Option<String> [5..],
        assignments: Vec<MemberAssignment>,
    }
    MemberAssignment { member: String, assignment: Bytes }
    SyncGroupResponse {
        throttle_ms: i32 [1..],
        error: Code,
        protocol_type: Option<String> [5..],
        protocol: Option<String> [5..],
        assignment: Bytes,
    }

    HeartbeatRequest {
        group: String,
        generation: i32,
        member: String,
        instance: Option<String> [3..],
    }
    HeartbeatResponse { throttle_ms: i32 [1..], error: Code }

    LeaveGroupRequest { group: String, member: String [..=2], members: Vec<LeavingMember> [3..] }
    LeavingMember { member: String, instance: Option<String>, reason: Option<String> [5..] }
    LeaveGroupResponse { throttle_ms: i32 [1..], error: Code, members: Vec<LeftMember> [3..] }
    LeftMember { member: String, instance: Option<String>, error: Code }

    ConsumerGroupHeartbeatRequest {
        group: String,
        member: String,
        epoch: i32,
        instance: Option<String>,
        rack: Option<String>,
        rebalance_timeout_ms: i32 = -1,
        topics: Option<Vec<String>>,
        pattern: Option<String> [1..],
        assignor: Option<String>,
        owned: Option<Vec<TopicPartitions>>,
    }
    TopicPartitions { id: u128, partitions: Vec<i32> }
    GroupHeartbeatResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        member: Option<String>,
        epoch: i32,
        interval_ms: i32,
        assignment: Option<Assignment>,
    }
    Assignment { topics: Vec<TopicPartitions> }

    OffsetCommitRequest {
        group: String,
        generation: i32,
        member: String,
        instance: Option<String> [7..],
        retention_ms: i64 [..=4],
        topics: Vec<ByTopic<OffsetToCommit>>,
    }
    OffsetToCommit { index: i32, offset: i64, leader_epoch: i32 [6..] = -1, metadata: String }
    OffsetCommitResponse { throttle_ms: i32 [3..], topics: Vec<ByTopic<PartitionResult>> }
    PartitionResult { index: i32, error: Code }

    OffsetFetchRequest {
        group: String [..=7],
        topics: Option<Vec<ByTopic<i32>>> [..=7],
        groups: Vec<OffsetFetchGroup> [8..],
        require_stable: bool [7..],
    }
    OffsetFetchGroup {
        group: String,
        member: Option<String> [9..],
        epoch: i32 [9..] = -1,
        topics: Option<Vec<ByTopic<i32>>>,
    }
    OffsetFetchResponse {
        throttle_ms: i32 [3..],
        topics: Vec<ByTopic<CommittedOffset>> [..=7],
        error: Code [2..=7],
        groups: Vec<GroupOffsets> [8..],
    }
    GroupOffsets { group: String, topics: Vec<ByTopic<CommittedOffset>>, error: Code }
    CommittedOffset {
        index: i32,
        offset: i64 = -1,
        leader_epoch: i32 [5..] = -1,
        metadata: String,
        error: Code,
    }

    OffsetDeleteRequest { group: String, topics: Vec<ByTopic<i32>> }
    OffsetDeleteResponse { error: Code, throttle_ms: i32, topics: Vec<ByTopic<PartitionResult>> }

    ListGroupsRequest { states: Vec<String> [4..], kinds: Vec<String> [5..] }
    ListGroupsResponse { throttle_ms: i32 [1..], error: Code, groups: Vec<ListedGroup> }
    ListedGroup { group: String, protocol_type: String, state: String [4..], kind: String [5..] }

    DescribeGroupsRequest { groups: Vec<String>, with_operations: bool [3..] }
    DescribeGroupsResponse { throttle_ms: i32 [1..], groups: Vec<ClassicDescription> }
    ClassicDescription {
        error: Code,
        message: Option<String> [6..],
        group: String,
        state: String,
        protocol_type: String,
        protocol: String,
        members: Vec<ClassicMemberDescription>,
        operations: i32 [3..] = i32::MIN,
    }
    ClassicMemberDescription {
        member: String,
        instance: Option<String> [4..],
        client_id: String,
        client_host: String,
        metadata: Bytes,
        assignment: Bytes,
    }

    ConsumerGroupDescribeRequest { groups: Vec<String>, with_operations: bool }
    ConsumerGroupDescribeResponse { throttle_ms: i32, groups: Vec<ConsumerDescription> }
    ConsumerDescription {
        error: Code,
        message: Option<String>,
        group: String,
        state: String,
        epoch: i32,
        assignment_epoch: i32,
        assignor: String,
        members: Vec<ConsumerMemberDescription>,
        operations: i32 = i32::MIN,
    }
    ConsumerMemberDescription {
        member: String,
        instance: Option<String>,
        rack: Option<String>,
        epoch: i32,
        client_id: String,
        client_host: String,
        topics: Vec<String>,
        pattern: Option<String>,
        assignment: NamedAssignment,
        target: NamedAssignment,
        member_type: i8 [1..] = 1,
    }
    NamedAssignment { topics: Vec<NamedPartitions> }
    NamedPartitions { id: u128, name: String, partitions: Vec<i32> }

    DeleteGroupsRequest { groups: Vec<String> }
    DeleteGroupsResponse { throttle_ms: i32, groups: Vec<DeletedGroup> }
    DeletedGroup { group: String, error: Code }

    /// How the metadata of a classic member of the type `consumer` begins, in every version.
    Subscription { version: i16, topics: Vec<String> }
    /// What follows it, by its version.
    SubscriptionRest { user_data: Bytes, owned: Vec<ByTopic<i32>> [1..] }
    /// How the assignment of such a member begins, in every version.
    ClassicAssignment { version: i16, topics: Vec<ByTopic<i32>>, user_data: Bytes }
}

impl Field for Option<Assignment> {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        codec.nullable(self)
    }
}
