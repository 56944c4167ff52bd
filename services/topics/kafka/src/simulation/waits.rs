//! The syncs and round trips that a produce request waits for.

use crate::wire::codec::Codec;
use crate::wire::*;
use kit::testing::Cluster;
use sim::waits::{self, NODES, Waits};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use topics::records::{Batch, Compression};
use topics::{Config, Record, Topics};

/// Clients send to the partition's leader, which is the first cell.
const WAITS: &str = "
    produce: 1 sync + 1 trip | 1 sync + 2 trips | 1 sync + 2 trips";
const VERSION: i16 = 3;

#[test]
fn a_producer_waits_for_few_syncs_and_round_trips() {
    waits::check(WAITS, |hosts| async move {
        let mut waits = Waits::new(&hosts).await;
        let cluster = Cluster::with_databases(NODES as u64, move |node, _| {
            hosts.database(node as usize - 1, hosts.world())
        });
        let db = cluster.database();
        Topics::new(&db).catalog().get_or_create("events", 1, Config::default()).await.unwrap();
        let mut streams = [1, 2, 3].map(|node| {
            let mut started = crate::start(&cluster.context(&crate::SERVICE, node)).unwrap();
            let (stream, server) = tokio::io::duplex(1 << 16);
            db.spawn(started.streams.remove(0).1(Box::new(server), kit::testing::connection()));
            stream
        });
        for node in waits::turns() {
            waits.time("produce", node, produce(&mut streams[node])).await;
        }
        waits
    });
}

/// Sends one record of 1 KiB with `acks=all`.
async fn produce(stream: &mut DuplexStream) {
    let record = Record { value: Some(vec![7; 1 << 10].into()), ..Record::default() };
    let records = Batch::encode(&[record], Compression::None).bytes().clone();
    let partitions = vec![ProducePartition { index: 0, records }];
    let topics = vec![ProduceTopic { name: "events".into(), partitions, ..default() }];
    let request = ProduceRequest { acks: -1, timeout_ms: 10_000, topics, ..default() };
    stream.write_all(&Api::Produce.request(VERSION, 0, "client", request)).await.unwrap();
    let mut frame = vec![0; stream.read_u32().await.unwrap() as usize];
    stream.read_exact(&mut frame).await.unwrap();
    let mut input = Codec::reader(frame.into(), VERSION, false);
    let (_correlation, response): (i32, ProduceResponse) =
        (input.read().unwrap(), input.read().unwrap());
    assert_eq!(response.topics[0].partitions[0].error, Code::NONE);
}
