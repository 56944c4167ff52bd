//! Counts, in virtual time, the database requests that S3's requests wait for one after the other,
//! and checks what must hold although they wait for so few.

mod distant;

use super::{Api, Front};
use crate::metrics::Metrics;
use crate::namespace::events::Events;
use crate::namespace::quota::OnDeletion;
use crate::namespace::{Bucket, FILES, Namespace, Versioning};
use axum::http::{Request, StatusCode};
use bytes::Bytes;
use chunks::testing::MemoryCluster;
use distant::{Distant, TRIP};
use futures_util::future::{join, join_all};
use futures_util::stream;
use handle::db::{Database, Memory, Range};
use handle::locked;
use kit::Caller;
use s3s::Body;
use s3s::dto::StreamingBlob;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::time::{Instant, sleep};

const SMALL: usize = 4 << 10;
const LARGE: usize = 100 << 10;

/// The S3 API of one of three nodes, with the bucket `photos`.
struct Node {
    front: Front,
    namespace: Namespace,
    /// Changes through this take no time, and are not noted.
    nearby: Namespace,
    requests: Arc<Mutex<Vec<String>>>,
    _cluster: kit::testing::Cluster,
}

impl Node {
    async fn start(border: Option<&'static str>) -> Node {
        let (requests, direct) = (Arc::<Mutex<Vec<String>>>::default(), Arc::new(OnceLock::new()));
        let (noted, first) = (Arc::clone(&requests), Arc::clone(&direct));
        let cluster = kit::testing::Cluster::with_databases(1, move |_, world| {
            let (memory, _) = first.get_or_init(|| (Memory::new(world.clone()), world.clone()));
            let distant = Distant { memory: memory.clone(), border, requests: Arc::clone(&noted) };
            Database::new(world, Arc::new(distant))
        });
        let context = cluster.context(&crate::SERVICE, 1);
        let (memory, world) = direct.get().unwrap().clone();
        let store = MemoryCluster::new(context.database(), 3, chunks::Options::default()).store(1);
        let [namespace, nearby] =
            [context.database().clone(), Database::new(world, Arc::new(memory))].map(|db| {
                let events = Events::new(&db, &Default::default());
                Namespace::new(
                    db,
                    store.clone(),
                    "3".parse::<chunks::Redundancy>().unwrap().into(),
                    events,
                )
            });
        let metrics = Metrics::start(&context, &store);
        let front = Front::new(Api { context, namespace: namespace.clone(), metrics });
        let node = Node { front, namespace, nearby, requests, _cluster: cluster };
        node.create_bucket().await;
        for _ in 0..4 {
            assert_eq!(node.send(put("warm", LARGE)).await, StatusCode::OK);
        }
        node
    }

    async fn create_bucket(&self) {
        let bucket = Bucket { name: "photos".into(), ..Bucket::default() };
        self.nearby.create_bucket(bucket).await.unwrap();
    }

    async fn delete_bucket(&self) {
        self.nearby.db.delete_range(&FILES, &Range::prefix("o")).await.unwrap();
        self.nearby.delete_bucket("photos", OnDeletion::Forget).await.unwrap();
    }

    async fn enable_versioning(&self) {
        let enable = |bucket: &mut Bucket| bucket.versioning = Versioning::Enabled;
        self.nearby.change_bucket("photos", &enable).await.unwrap();
    }

    async fn count_rows(&self, prefix: &str) -> usize {
        self.nearby.db.range(&FILES, &Range::prefix(prefix)).await.unwrap().len()
    }

    async fn send(&self, request: Request<Body>) -> StatusCode {
        let connection = kit::testing::connection();
        let caller = Caller { user: "default".into(), incarnation: 0, address: connection.address };
        Box::pin(self.front.call(request, connection, Some(caller))).await.status()
    }

    /// The round trips that a request waits for, and what it asks of the files' rows.
    async fn trips(&self, request: Request<Body>) -> String {
        locked(&self.requests).clear();
        let began = Instant::now();
        assert!(self.send(request).await.is_success());
        let trips = began.elapsed().as_millis() / TRIP.as_millis();
        format!("{trips}: {}", locked(&self.requests).join(", "))
    }
}

fn request(method: &str, key: &str) -> Request<Body> {
    Request::builder().method(method).uri(format!("/photos/{key}")).body(Body::empty()).unwrap()
}

fn put(key: &str, size: usize) -> Request<Body> {
    let mut request = request("PUT", key).map(|_| Body::from(vec![7; size]));
    request.headers_mut().insert("content-length", size.into());
    request
}

/// An upload whose body arrives after five round trips.
fn slow_put(key: &str, size: usize) -> Request<Body> {
    let body = stream::once(async move {
        sleep(5 * TRIP).await;
        Ok::<_, std::io::Error>(Bytes::from(vec![7; size]))
    });
    put(key, size).map(|_| StreamingBlob::wrap(body).into())
}

/// Runs a change while the body of a [`slow_put`] is on its way.
async fn meanwhile(change: impl Future<Output = ()>) {
    sleep(3 * TRIP).await;
    change.await;
}

// The rows are a bucket (b), its tombstone (d) and the head of an object (o).
#[tokio::test(start_paused = true)]
async fn in_one_shard_a_read_takes_one_trip_and_the_commit_checks_the_bucket() {
    let node = Node::start(None).await;
    for _ in ["created", "replaced"] {
        assert_eq!(node.trips(put("small", SMALL)).await, "2: read obd, commit bo");
        assert_eq!(node.trips(put("large", LARGE)).await, "3: read b, read obd, commit do");
    }
    assert_eq!(node.trips(request("GET", "small")).await, "1: read ob");
    assert_eq!(node.trips(request("HEAD", "large")).await, "1: read ob");
    assert_eq!(node.trips(request("DELETE", "small")).await, "2: read obd, commit o");
    // This commit releases a blob, so it spans shards and must not lock the bucket's row.
    assert_eq!(node.trips(put("large", SMALL)).await, "2: read obd, commit do");
    node.enable_versioning().await;
    assert_eq!(node.trips(request("DELETE", "large")).await, "2: read obd, commit bo");
}

#[tokio::test(start_paused = true)]
async fn in_two_shards_the_reads_run_side_by_side_and_no_commit_involves_the_bucket() {
    let node = Node::start(Some("o")).await;
    assert_eq!(node.trips(put("small", SMALL)).await, "3: read b, read o, commit o, read b");
    assert_eq!(node.trips(request("GET", "small")).await, "1: read b, read o");
    let large = node.trips(put("large", LARGE)).await;
    assert_eq!(large, "4: read b, read b, read o, commit o, read b");
}

#[tokio::test(start_paused = true)]
async fn waiting_requests_share_a_read_of_their_bucket() {
    let node = Node::start(Some("o")).await;
    locked(&node.requests).clear();
    let statuses = join_all((0..50).map(|_| node.send(request("HEAD", "warm")))).await;
    assert_eq!(statuses, [StatusCode::OK; 50]);
    let requests = locked(&node.requests);
    assert_eq!(requests.iter().filter(|it| *it == "read b").count(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_shared_read_has_every_change_that_precedes_its_request() {
    let node = &Node::start(None).await;
    let change_and_read = |number: u32| async move {
        sleep(TRIP / 10 * number).await;
        let change = move |bucket: &mut Bucket| bucket.quota = Some(number.into());
        node.nearby.change_bucket("photos", &change).await.unwrap();
        // Some requests are dropped while others wait for the read that they were to send.
        let patience = if number.is_multiple_of(3) { TRIP / 2 } else { 10 * TRIP };
        let found = tokio::time::timeout(patience, node.namespace.bucket("photos")).await;
        assert_eq!(found.is_err(), number.is_multiple_of(3));
        if let Ok(found) = found {
            assert!(found.unwrap().unwrap().quota >= Some(number.into()), "request {number}");
        }
    };
    join_all((0..50).map(change_and_read)).await;
}

#[tokio::test(start_paused = true)]
async fn an_upload_into_a_bucket_that_is_deleted_at_any_moment_leaves_no_object() {
    for (border, size) in [None, Some("o")].into_iter().flat_map(|it| [(it, SMALL), (it, LARGE)]) {
        // The last moment is just before the commit.
        for moment in 0..=u32::from(size == LARGE) {
            let node = Node::start(border).await;
            let delete = async {
                sleep(TRIP / 2 + TRIP * moment).await;
                node.delete_bucket().await;
            };
            let (status, ()) = join(node.send(put("late", size)), delete).await;
            assert_eq!(status, StatusCode::NOT_FOUND, "{border:?} {size} {moment}");
            assert_eq!(node.count_rows("o").await, 0, "{border:?} {size} {moment}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_upload_sees_what_has_happened_while_its_body_arrived() {
    let node = Node::start(None).await;
    let mut first = slow_put("contested", SMALL);
    first.headers_mut().insert("if-none-match", "*".parse().unwrap());
    let overtake = async { assert!(node.send(put("contested", SMALL)).await.is_success()) };
    assert_eq!(
        join(node.send(first), meanwhile(overtake)).await.0,
        StatusCode::PRECONDITION_FAILED
    );

    let mut second = slow_put("contested", SMALL);
    second.headers_mut().insert("if-none-match", "*".parse().unwrap());
    let free = async { assert!(node.send(request("DELETE", "contested")).await.is_success()) };
    assert_eq!(join(node.send(second), meanwhile(free)).await.0, StatusCode::OK);

    let upload = node.send(slow_put("warm", LARGE));
    assert_eq!(join(upload, meanwhile(node.enable_versioning())).await.0, StatusCode::OK);
    assert_eq!(node.count_rows("v").await, 1, "the replaced object is kept");

    let replace_bucket = async {
        node.delete_bucket().await;
        node.create_bucket().await;
    };
    let (status, ()) = join(node.send(slow_put("late", LARGE)), meanwhile(replace_bucket)).await;
    assert_eq!((status, node.count_rows("o").await), (StatusCode::SERVICE_UNAVAILABLE, 0));
}

#[tokio::test(start_paused = true)]
async fn an_upload_sees_versioning_that_was_enabled_while_its_bytes_were_slow_to_sync() {
    let node = Node::start(None).await;
    // Without the rows of its spares, the node has to write the body twice.
    node.nearby.db.delete_range(&chunks::CHUNKS, &Range::prefix("u")).await.unwrap();
    let enable = async {
        sleep(5 * TRIP / 2).await;
        node.enable_versioning().await;
    };
    assert_eq!(join(node.send(put("warm", LARGE)), enable).await.0, StatusCode::OK);
    assert_eq!(node.count_rows("v").await, 1, "the replaced object is kept");
}
