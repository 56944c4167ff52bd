//! The messages that write and read partitions.

use super::codec::message;
use super::{ByTopic, Code, Rope};
use bytes::Bytes;

message! {
    ProduceRequest {
        transactional_id: Option<String> [3..],
        acks: i16,
        timeout_ms: i32,
        topics: Vec<ProduceTopic>,
    }
    ProduceTopic { name: String [..=12], id: u128 [13..], partitions: Vec<ProducePartition> }
    ProducePartition { index: i32, records: Bytes }
    ProduceResponse { topics: Vec<ProducedTopic>, throttle_ms: i32 [1..] }
    ProducedTopic { name: String [..=12], id: u128 [13..], partitions: Vec<ProducedPartition> }
    ProducedPartition {
        index: i32,
        error: Code,
        base_offset: i64 = -1,
        append_time_ms: i64 [2..] = -1,
        start_offset: i64 [5..] = -1,
        record_errors: Vec<RecordError> [8..],
        message: Option<String> [8..],
    }
    RecordError { index: i32, message: Option<String> }

    FetchRequest {
        replica: i32 [..=14] = -1,
        wait_ms: i32,
        bytes_min: i32,
        bytes_max: i32,
        isolation: i8,
        session: i32 [7..],
        session_epoch: i32 [7..] = -1,
        topics: Vec<FetchTopic>,
        forgotten: Vec<ForgottenTopic> [7..],
        rack: String [11..],
    }
    FetchTopic { name: String [..=12], id: u128 [13..], partitions: Vec<FetchPartition> }
    FetchPartition {
        index: i32,
        leader_epoch: i32 [9..] = -1,
        offset: i64,
        last_fetched_epoch: i32 [12..] = -1,
        start_offset: i64 [5..] = -1,
        bytes_max: i32,
    }
    ForgottenTopic { name: String [..=12], id: u128 [13..], partitions: Vec<i32> }
    FetchResponse {
        throttle_ms: i32,
        error: Code [7..],
        session: i32 [7..],
        topics: Vec<FetchedTopic>,
    }
    FetchedTopic { name: String [..=12], id: u128 [13..], partitions: Vec<FetchedPartition> }
    FetchedPartition {
        index: i32,
        error: Code,
        end_offset: i64 = -1,
        stable_offset: i64 = -1,
        start_offset: i64 [5..] = -1,
        aborted: Option<Vec<AbortedTransaction>>,
        preferred_replica: i32 [11..] = -1,
        records: Rope,
    }
    AbortedTransaction { producer_id: i64, first_offset: i64 }

    ListOffsetsRequest {
        replica: i32,
        isolation: i8 [2..],
        topics: Vec<ByTopic<OffsetQuery>>,
        timeout_ms: i32 [10..],
    }
    OffsetQuery { index: i32, leader_epoch: i32 [4..] = -1, timestamp_ms: i64 }
    ListOffsetsResponse { throttle_ms: i32 [2..], topics: Vec<ByTopic<ListedOffset>> }
    ListedOffset {
        index: i32,
        error: Code,
        timestamp_ms: i64 = -1,
        offset: i64 = -1,
        leader_epoch: i32 [4..] = -1,
    }

    OffsetForLeaderEpochRequest { replica: i32 [3..], topics: Vec<ByTopic<EpochQuery>> }
    EpochQuery { index: i32, current_epoch: i32, epoch: i32 }
    OffsetForLeaderEpochResponse { throttle_ms: i32, topics: Vec<ByTopic<EpochEnd>> }
    EpochEnd { error: Code, index: i32, epoch: i32 = -1, end_offset: i64 = -1 }

    DeleteRecordsRequest { topics: Vec<ByTopic<DeleteBefore>>, timeout_ms: i32 }
    DeleteBefore { index: i32, offset: i64 }
    DeleteRecordsResponse { throttle_ms: i32, topics: Vec<ByTopic<DeletedRecords>> }
    DeletedRecords { index: i32, start_offset: i64 = -1, error: Code }
}
