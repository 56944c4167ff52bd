//! The messages of share groups.

use super::codec::message;
use super::groups::{NamedAssignment, TopicPartitions};
use super::{ByTopic, Code, PartitionOutcome};
use bytes::Bytes;

message! {
    ShareGroupHeartbeatRequest {
        group: String,
        member: String,
        epoch: i32,
        rack: Option<String>,
        topics: Option<Vec<String>>,
    }

    ShareFetchRequest {
        group: String,
        member: String,
        session_epoch: i32,
        wait_ms: i32,
        bytes_min: i32,
        bytes_max: i32,
        records_max: i32,
        batch_size: i32,
        topics: Vec<ShareTopic>,
        forgotten: Vec<TopicPartitions>,
    }
    ShareTopic { id: u128, partitions: Vec<SharePartition> }
    SharePartition { index: i32, acknowledgements: Vec<Acknowledgements> }
    /// It has one kind for all its offsets, or one for each.
    Acknowledgements { first_offset: i64, last_offset: i64, kinds: Vec<i8> }
    ShareFetchResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        lock_ms: i32,
        topics: Vec<SharedTopic>,
        endpoints: Vec<i8>,
    }
    SharedTopic { id: u128, partitions: Vec<SharedPartition> }
    SharedPartition {
        index: i32,
        error: Code,
        message: Option<String>,
        acknowledge_error: Code,
        acknowledge_message: Option<String>,
        leader: Leader,
        records: Bytes,
        acquired: Vec<Acquired>,
    }
    Leader { id: i32 = -1, epoch: i32 = -1 }
    Acquired { first_offset: i64, last_offset: i64, deliveries: i16 }

    ShareAcknowledgeRequest {
        group: String,
        member: String,
        session_epoch: i32,
        topics: Vec<ShareTopic>,
    }
    ShareAcknowledgeResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        topics: Vec<AcknowledgedTopic>,
        endpoints: Vec<i8>,
    }
    AcknowledgedTopic { id: u128, partitions: Vec<AcknowledgedPartition> }
    AcknowledgedPartition { index: i32, error: Code, message: Option<String>, leader: Leader }

    ShareGroupDescribeRequest { groups: Vec<String>, with_operations: bool }
    ShareGroupDescribeResponse { throttle_ms: i32, groups: Vec<ShareDescription> }
    ShareDescription {
        error: Code,
        message: Option<String>,
        group: String,
        state: String,
        epoch: i32,
        assignment_epoch: i32,
        assignor: String,
        members: Vec<ShareMemberDescription>,
        operations: i32 = i32::MIN,
    }
    ShareMemberDescription {
        member: String,
        rack: Option<String>,
        epoch: i32,
        client_id: String,
        client_host: String,
        topics: Vec<String>,
        assignment: NamedAssignment,
    }

    DescribeShareGroupOffsetsRequest { groups: Vec<ShareOffsetsQuery> }
    ShareOffsetsQuery { group: String, topics: Option<Vec<ByTopic<i32>>> }
    DescribeShareGroupOffsetsResponse { throttle_ms: i32, groups: Vec<ShareOffsets> }
    ShareOffsets {
        group: String,
        topics: Vec<ShareTopicOffsets>,
        error: Code,
        message: Option<String>,
    }
    ShareTopicOffsets { name: String, id: u128, partitions: Vec<ShareOffset> }
    ShareOffset {
        index: i32,
        start_offset: i64 = -1,
        leader_epoch: i32 = -1,
        lag: i64 [1..] = -1,
        error: Code,
        message: Option<String>,
    }

    AlterShareGroupOffsetsRequest { group: String, topics: Vec<ByTopic<ShareStart>> }
    ShareStart { index: i32, offset: i64 }
    AlterShareGroupOffsetsResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        topics: Vec<AlteredShareTopic>,
    }
    AlteredShareTopic { name: String, id: u128, partitions: Vec<PartitionOutcome> }

    DeleteShareGroupOffsetsRequest { group: String, topics: Vec<Named> }
    Named { name: String }
    DeleteShareGroupOffsetsResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        topics: Vec<DeletedShareTopic>,
    }
    DeletedShareTopic { name: String, id: u128, error: Code, message: Option<String> }
}
