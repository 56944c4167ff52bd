//! The messages about where partitions are stored, and which replica leads.

use super::codec::message;
use super::{ByTopic, Code};

message! {
    DescribeLogDirsRequest { topics: Option<Vec<ByTopic<i32>>> }
    DescribeLogDirsResponse { throttle_ms: i32, error: Code [3..], directories: Vec<LogDir> }
    LogDir {
        error: Code,
        path: String,
        topics: Vec<ByTopic<ReplicaSize>>,
        total_bytes: i64 [4..] = -1,
        usable_bytes: i64 [4..] = -1,
    }
    ReplicaSize { index: i32, bytes: i64, offset_lag: i64, is_future: bool }

    ElectLeadersRequest { kind: i8 [1..], topics: Option<Vec<ByTopic<i32>>>, timeout_ms: i32 }
    ElectLeadersResponse { throttle_ms: i32, error: Code [1..], topics: Vec<ByTopic<PartitionOutcome>> }
    PartitionOutcome { index: i32, error: Code, message: Option<String> }

    AlterPartitionReassignmentsRequest {
        timeout_ms: i32,
        may_change_factor: bool [1..] = true,
        topics: Vec<ByTopic<Reassignment>>,
    }
    Reassignment { index: i32, replicas: Option<Vec<i32>> }
    AlterPartitionReassignmentsResponse {
        throttle_ms: i32,
        may_change_factor: bool [1..] = true,
        error: Code,
        message: Option<String>,
        topics: Vec<ByTopic<PartitionOutcome>>,
    }

    ListPartitionReassignmentsRequest { timeout_ms: i32, topics: Option<Vec<ByTopic<i32>>> }
    ListPartitionReassignmentsResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        topics: Vec<ByTopic<OngoingReassignment>>,
    }
    OngoingReassignment { index: i32, replicas: Vec<i32>, adding: Vec<i32>, removing: Vec<i32> }
}
