//! The syncs and round trips that S3's requests wait for.

use crate::metrics::Metrics;
use crate::namespace::Namespace;
use crate::namespace::events::Events;
use crate::s3::{Api, Front};
use axum::http::Request;
use chunks::testing::{MemoryCluster, MemoryDisk, Times};
use kit::testing::Cluster;
use kit::{Caller, Context};
use s3s::Body;
use sim::waits::{self, NODES, ROUND_TRIP, SYNC, Waits};

/// Each upload has a new key. The objects and the blobs have their leaders on different nodes.
const WAITS: &str = "
    PUT of 4 KiB: 1 sync + 1 trip | 1 sync + 5 trips | 1 sync + 5 trips
    PUT of 100 KiB: 4 syncs + 8 trips | 4 syncs + 10 trips | 4 syncs + 13 trips
    GET of 4 KiB: nothing | 2 trips | 2 trips";

#[test]
fn requests_wait_for_few_syncs_and_round_trips() {
    // The timeouts of uploads need a runtime, but none of them expires.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let _entered = runtime.enter();
    waits::check(WAITS, |hosts| async move {
        let (mut waits, nodes) = (Waits::new(&hosts).await, hosts.clone());
        let cluster = Cluster::with_databases(NODES as u64, move |node, _| {
            nodes.database(node as usize - 1, nodes.world())
        });
        let stores = MemoryCluster::new(&cluster.database(), 0, chunks::Options::default())
            .with_times(Times { one_way: ROUND_TRIP / 2, sync: SYNC });
        let fronts = [1, 2, 3].map(|node| start(cluster.context(&crate::SERVICE, node), &stores));
        send(&fronts[0], "PUT", "/photos", 0).await;
        send(&fronts[0], "PUT", "/photos/first", 100 << 10).await;
        waits::lead(&hosts, "_files", 0).await;
        waits::lead(&hosts, "_chunks", 1).await;
        for (turn, node) in waits::turns().enumerate() {
            let [small, large] = ["small", "large"].map(|size| format!("/photos/{size}-{turn}"));
            for (name, method, path, bytes) in [
                ("PUT of 4 KiB", "PUT", &small, 4 << 10),
                ("PUT of 100 KiB", "PUT", &large, 100 << 10),
                ("GET of 4 KiB", "GET", &small, 0),
            ] {
                waits.time(name, node, send(&fronts[node], method, path, bytes)).await;
            }
        }
        waits
    });
}

/// Starts a node's chunk store and its S3 API.
fn start(context: Context, stores: &MemoryCluster) -> Front {
    let (db, node) = (context.database().clone(), context.peers().node());
    stores.start(&db, node, MemoryDisk::default());
    let (chunks, events) = (stores.store(node), Events::new(&db, context.metrics()));
    let metrics = Metrics::start(&context, &chunks);
    let redundancy: chunks::Redundancy = "3".parse().unwrap();
    let namespace = Namespace::new(db, chunks, redundancy.into(), events);
    Front::new(Api { context, namespace, metrics })
}

/// Waits for the head of the answer. The row of a small object has its body too.
async fn send(front: &Front, method: &str, path: &str, bytes: usize) {
    let request = Request::builder().method(method).uri(path).header("content-length", bytes);
    let request = request.body(Body::from(vec![7; bytes])).unwrap();
    let connection = kit::testing::connection();
    let caller = Caller { user: "default".into(), incarnation: 0, address: connection.address };
    let status = Box::pin(front.call(request, connection, Some(caller))).await.status();
    assert!(status.is_success(), "{method} {path}: {status}");
}
