//! The messages of idempotent and transactional producers.

use super::codec::message;
use super::{ByTopic, Code, PartitionResult};

message! {
    InitProducerIdRequest {
        transactional_id: Option<String>,
        timeout_ms: i32,
        producer_id: i64 [3..] = -1,
        epoch: i16 [3..] = -1,
    }
    InitProducerIdResponse { throttle_ms: i32, error: Code, producer_id: i64 = -1, epoch: i16 = -1 }

    AddPartitionsToTxnRequest {
        transactional_id: String,
        producer_id: i64,
        epoch: i16,
        topics: Vec<ByTopic<i32>>,
    }
    TxnPartitionsResponse { throttle_ms: i32, topics: Vec<ByTopic<PartitionResult>> }

    AddOffsetsToTxnRequest { transactional_id: String, producer_id: i64, epoch: i16, group: String }
    EndTxnRequest { transactional_id: String, producer_id: i64, epoch: i16, commit: bool }
    TxnResponse { throttle_ms: i32, error: Code }

    TxnOffsetCommitRequest {
        transactional_id: String,
        group: String,
        producer_id: i64,
        epoch: i16,
        generation: i32 [3..] = -1,
        member: String [3..],
        instance: Option<String> [3..],
        topics: Vec<ByTopic<TxnOffset>>,
    }
    TxnOffset { index: i32, offset: i64, leader_epoch: i32 [2..] = -1, metadata: String }

    ListTransactionsRequest {
        states: Vec<String>,
        producer_ids: Vec<i64>,
        older_than_ms: i64 [1..] = -1,
        pattern: Option<String> [2..],
    }
    ListTransactionsResponse {
        throttle_ms: i32,
        error: Code,
        unknown_states: Vec<String>,
        transactions: Vec<ListedTransaction>,
    }
    ListedTransaction { transactional_id: String, producer_id: i64, state: String }

    DescribeProducersRequest { topics: Vec<ByTopic<i32>> }
    DescribeProducersResponse { throttle_ms: i32, topics: Vec<ByTopic<PartitionProducers>> }
    PartitionProducers {
        index: i32,
        error: Code,
        message: Option<String>,
        producers: Vec<ActiveProducer>,
    }
    ActiveProducer {
        id: i64,
        epoch: i32,
        last_sequence: i32 = -1,
        last_timestamp_ms: i64 = -1,
        coordinator_epoch: i32,
        transaction_offset: i64 = -1,
    }

    DescribeTransactionsRequest { transactional_ids: Vec<String> }
    DescribeTransactionsResponse { throttle_ms: i32, transactions: Vec<DescribedTransaction> }
    DescribedTransaction {
        error: Code,
        transactional_id: String,
        state: String,
        timeout_ms: i32,
        started_ms: i64 = -1,
        producer_id: i64 = -1,
        epoch: i16 = -1,
        topics: Vec<ByTopic<i32>>,
    }
}
