//! The messages with which a client connects and finds its way around the cluster.

use super::Code;
use super::codec::{Tags, message};
use bytes::Bytes;

message! {
    /// Only its first versions, since we need nothing of the later ones.
    ApiVersionsRequest {}
    ApiVersionsResponse { error: Code, apis: Vec<ApiRange>, throttle_ms: i32 [1..], features: Tags }
    ApiRange { key: i16, min: i16, max: i16 }
    /// A range of levels, which here is always a single one.
    Feature { name: String, level: i16, same_level: i16 }

    SaslHandshakeRequest { mechanism: String }
    SaslHandshakeResponse { error: Code, mechanisms: Vec<String> }

    SaslAuthenticateRequest { token: Bytes }
    SaslAuthenticateResponse {
        error: Code,
        message: Option<String>,
        token: Bytes,
        session_lifetime_ms: i64 [1..],
    }

    MetadataRequest {
        topics: Option<Vec<MetadataTopic>>,
        allow_creation: bool [4..] = true,
        with_cluster_operations: bool [8..=10],
        with_topic_operations: bool [8..],
    }
    MetadataTopic { id: u128 [10..], name: Option<String> }
    MetadataResponse {
        throttle_ms: i32 [3..],
        brokers: Vec<BrokerMetadata>,
        cluster_id: String [2..],
        controller: i32 [1..],
        topics: Vec<TopicMetadata>,
        operations: i32 [8..=10] = i32::MIN,
        error: Code [13..],
    }
    BrokerMetadata { id: i32, host: String, port: i32, rack: Option<String> [1..] }
    TopicMetadata {
        error: Code,
        name: Option<String>,
        id: u128 [10..],
        internal: bool [1..],
        partitions: Vec<PartitionMetadata>,
        operations: i32 [8..] = i32::MIN,
    }
    PartitionMetadata {
        error: Code,
        index: i32,
        leader: i32,
        leader_epoch: i32 [7..] = -1,
        replicas: Vec<i32>,
        in_sync: Vec<i32>,
        offline: Vec<i32> [5..],
    }

    FindCoordinatorRequest { key: String [..=3], kind: i8 [1..], keys: Vec<String> [4..] }
    FindCoordinatorResponse {
        throttle_ms: i32 [1..],
        error: Code [..=3],
        message: Option<String> [1..=3],
        node: i32 [..=3],
        host: String [..=3],
        port: i32 [..=3],
        coordinators: Vec<Coordinator> [4..],
    }
    Coordinator {
        key: String,
        node: i32 = -1,
        host: String,
        port: i32 = -1,
        error: Code,
        message: Option<String>,
    }

    DescribeClusterRequest {
        with_operations: bool,
        endpoint_type: i8 [1..] = 1,
        with_fenced: bool [2..],
    }
    DescribeClusterResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        endpoint_type: i8 [1..] = 1,
        cluster_id: String,
        controller: i32,
        brokers: Vec<DescribedBroker>,
        operations: i32 = i32::MIN,
    }
    DescribedBroker { id: i32, host: String, port: i32, rack: Option<String>, fenced: bool [2..] }
}
