//! The messages of share groups.

use super::Code;
use super::codec::message;
use super::groups::TopicPartitions;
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
}
