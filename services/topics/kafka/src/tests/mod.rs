//! The whole service on nodes in memory and a paused clock, through its own wire.
//!
//! These tests use our codec on both sides. That it is Kafka's is shown by the real clients in
//! `e2e`.

mod admin;
mod encoding;
mod groups;
mod input;
mod migration;
mod outages;
mod reconciliation;
mod records;
mod transactions;

use crate::wire::codec::{Codec, Field};
use crate::wire::*;
use bytes::Bytes;
use kit::testing::Cluster;
use kit::{Address, StreamHandler};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use topics::records::{Batch, Compression, Producer};
use topics::{Config, Record, Topics};

const TOPIC: &str = "orders";
const GROUP: &str = "billing";

/// Three brokers, and the topic [`TOPIC`] with four partitions.
struct Brokers {
    cluster: Cluster,
    handlers: Vec<StreamHandler>,
    topics: Topics,
    topic_id: u128,
}

struct Client {
    stream: DuplexStream,
}

impl Brokers {
    async fn start() -> Brokers {
        let cluster = Cluster::new(3);
        let start = |node| {
            let address = Address { host: "broker".into(), port: node as u16 };
            cluster
                .network()
                .update(node, |own| drop(own.listeners.insert("kafka".into(), address)));
            crate::start(&cluster.context(&crate::SERVICE, node)).unwrap().streams.remove(0).1
        };
        let (handlers, topics) = ((1..=3).map(start).collect(), Topics::new(&cluster.database()));
        let topic_id = topics.catalog().create(TOPIC, 4, Config::default()).await.unwrap().id;
        Brokers { cluster, handlers, topics, topic_id }
    }

    /// A connection that has been through ApiVersions, as every client's has.
    async fn connect(&self, node: u64) -> Client {
        let (stream, server) = tokio::io::duplex(1 << 20);
        tokio::spawn(self.handlers[node as usize - 1](
            Box::new(server),
            kit::testing::connection(),
        ));
        let mut client = Client { stream };
        client.call::<ApiVersionsResponse>(Api::ApiVersions, 0, false).await;
        client
    }

    /// The node that coordinates [`GROUP`].
    async fn coordinator(&self) -> u64 {
        let nodes = self.cluster.context(&crate::SERVICE, 1).nodes().await;
        let others = self.cluster.context(&crate::SERVICE, 2).nodes().await;
        // A node counts itself as alive even if it is not.
        let nodes = Vec::from_iter(
            nodes.iter().zip(&*others).map(|(a, b)| if a.alive { b.clone() } else { a.clone() }),
        );
        crate::brokers::coordinator(&nodes, GROUP).unwrap()
    }

    async fn at_coordinator(&self) -> Client {
        self.connect(self.coordinator().await).await
    }

    /// The values in partition 0 that a `read_committed` consumer gets, and its last stable offset.
    async fn committed_values(&self) -> (Vec<Bytes>, u64) {
        let topic = self.topics.catalog().get(TOPIC).await.unwrap();
        let fetched = self.topics.partition(&topic, 0).unwrap().fetch(0, 1000, 0).await.unwrap();
        (
            fetched.records.into_iter().filter_map(|record| record.value).collect(),
            fetched.bounds.stable,
        )
    }
}

fn frame(api: Api, version: i16, request: impl Field) -> Vec<u8> {
    api.request(version, 7, "test", request)
}

impl Client {
    async fn send(&mut self, api: Api, version: i16, request: impl Field) {
        self.stream.write_all(&frame(api, version, request)).await.unwrap();
    }

    /// The next answer's bytes, or `None` if the connection was closed.
    async fn next_frame(&mut self) -> Option<Bytes> {
        let mut frame = vec![0; self.stream.read_u32().await.ok()? as usize];
        self.stream.read_exact(&mut frame).await.ok()?;
        Some(frame.into())
    }

    async fn receive<T: Field>(&mut self, api: Api, version: i16) -> Option<T> {
        let mut input = Codec::reader(self.next_frame().await?, version, api.is_flexible(version));
        assert_eq!(input.read(), Ok(7_i32));
        if api != Api::ApiVersions {
            input.tagged_fields().unwrap();
        }
        let response = input.read().unwrap();
        assert!(input.finish().is_empty());
        Some(response)
    }

    async fn call<T: Field>(&mut self, api: Api, version: i16, request: impl Field) -> T {
        self.send(api, version, request).await;
        self.receive(api, version).await.expect("the connection is open")
    }

    async fn produce(&mut self, transactional_id: Option<&str>, batch: &Batch) -> (Code, i64) {
        let request = ProduceRequest {
            transactional_id: transactional_id.map(Into::into),
            ..produce(0, batch.bytes())
        };
        let response: ProduceResponse = self.call(Api::Produce, 9, request).await;
        (response.topics[0].partitions[0].error, response.topics[0].partitions[0].base_offset)
    }

    async fn commit(&mut self, member: &str, generation: i32, offset: i64) -> Code {
        let topics = of_topic(OffsetToCommit { offset, ..default() });
        let request = OffsetCommitRequest {
            group: GROUP.into(),
            member: member.into(),
            generation,
            topics,
            ..default()
        };
        self.call::<OffsetCommitResponse>(Api::OffsetCommit, 9, request).await.topics[0].partitions
            [0]
        .error
    }

    /// The group's offset in partition 0, as a consumer that wants no pending one gets it.
    async fn offset(&mut self) -> Result<i64, Code> {
        let request = OffsetFetchRequest {
            group: GROUP.into(),
            topics: Some(of_topic(0)),
            require_stable: true,
            ..default()
        };
        let response: OffsetFetchResponse = self.call(Api::OffsetFetch, 7, request).await;
        let found = &response.topics[0].partitions[0];
        if found.error == Code::NONE { Ok(found.offset) } else { Err(found.error) }
    }
}

fn of_topic<P>(partition: P) -> Vec<ByTopic<P>> {
    vec![ByTopic { name: TOPIC.into(), partitions: vec![partition] }]
}

fn batch(value: &str) -> Batch {
    Batch::encode(
        &[Record { value: Some(value.to_owned().into()), ..default() }],
        Compression::None,
    )
}

fn produce(index: i32, records: &Bytes) -> ProduceRequest {
    let partitions = vec![ProducePartition { index, records: records.clone() }];
    ProduceRequest {
        acks: -1,
        topics: vec![ProduceTopic { name: TOPIC.into(), id: 0, partitions }],
        ..default()
    }
}

async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}
