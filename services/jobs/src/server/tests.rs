//! The API on nodes in memory.

use crate::SERVICE;
use axum::Router;
use axum::body::Body;
use axum::http::Request;
use kit::testing::Cluster;
use serde_json::{Value, json};
use std::time::Duration;
use tower::ServiceExt;

struct Node(Router);

impl Node {
    fn start(cluster: &Cluster, node: u64) -> Node {
        Node((SERVICE.start)(&cluster.context(&SERVICE, node)).unwrap().http)
    }

    async fn ask(&self, user: &str, path: &str, body: Value) -> (u16, Value) {
        let request = Request::builder()
            .method(if body.is_null() { "GET" } else { "POST" })
            .uri(format!("/v1/jobs{path}"))
            .header("authorization", format!("Bearer {user}:secret"))
            .header("content-type", "application/json")
            .extension(kit::testing::connection());
        let request = request.body(Body::from(body.to_string())).unwrap();
        let (head, body) = self.0.clone().oneshot(request).await.unwrap().into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        (head.status.as_u16(), serde_json::from_slice(&body).unwrap_or_default())
    }

    async fn submit(&self, user: &str, key: &str, token: &str) -> (u16, Value) {
        let output = json!({"bucket": "out", "key": key});
        let job =
            json!({"name": "", "output": output, "token": token, "attempts_max": 1, "worker": "s"});
        self.ask(user, "", job).await
    }

    async fn lease(&self, user: &str, job: Option<u64>, wait_ms: u64) -> (u16, Value) {
        self.ask(user, "/leases", json!({"worker": "w", "job": job, "wait_ms": wait_ms})).await
    }
}

fn shape(maps: u32) -> Value {
    json!({"shape": {"maps": maps, "reducers": 1, "ready_parts": 0, "plan_digest": ""}})
}

#[tokio::test(start_paused = true)]
async fn a_repeated_request_gets_the_same_answer_on_another_node() {
    let cluster = Cluster::new(2);
    let (one, two) = (Node::start(&cluster, 1), Node::start(&cluster, 2));
    assert_eq!(one.submit("", "a/", "firsttoken").await.1["id"], 1);
    assert_eq!(two.submit("", "a/", "firsttoken").await.1["id"], 1);
    assert_eq!(two.submit("", "a/b/", "othertoken").await.0, 409);
    assert_eq!(two.submit("", "ab/", "../../token").await.0, 400);
    assert_eq!(one.ask("", "/1/attempts/0", shape(1)).await.1, true);
    cluster.stop(1);
    assert_eq!(two.ask("", "/1/attempts/0", shape(1)).await.1, true);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_worker_gets_the_task_of_a_dead_one_and_reducers_read_only_the_winner() {
    let cluster = Cluster::new(1);
    let node = Node::start(&cluster, 1);
    node.submit("", "a/", "firsttoken").await;
    node.ask("", "/1/attempts/0", shape(1)).await;
    assert_eq!(node.lease("", None, 0).await.1["assignment"]["attempt"]["number"], 1);
    assert_eq!(node.lease("", None, 10_000).await.1["assignment"], Value::Null);
    assert_eq!(node.lease("", None, 10_000).await.1["assignment"]["attempt"]["number"], 2);
    assert_eq!(node.ask("", "/1/attempts/1", json!({"bytes": 11})).await.1, false);
    assert_eq!(node.ask("", "/1/attempts/2", json!({"bytes": 22})).await.1, true);
    let inputs = node.lease("", None, 0).await.1["assignment"]["inputs"].take();
    assert_eq!(inputs, json!([{"phase": "map", "task": 0, "attempt": 2, "bytes": 22}]));
}

#[tokio::test(start_paused = true)]
async fn a_submitter_has_rights_only_on_its_own_jobs() {
    let cluster = Cluster::new(1);
    cluster.users().add("alice", "secret", &["jobs:submit:out/alice/*"]);
    cluster.users().add("bob", "secret", &["jobs:submit:*"]);
    cluster.users().add("worker", "secret", &["jobs:work:*"]);
    let node = Node::start(&cluster, 1);
    assert_eq!(node.submit("alice", "bob/", "firsttoken").await.0, 403);
    assert_eq!(node.submit("worker", "bob/", "firsttoken").await.0, 403);
    assert_eq!(node.submit("alice", "alice/1/", "firsttoken").await.0, 200);
    assert_eq!(node.ask("alice", "/1/attempts/0", shape(2)).await.1, true);
    for (path, body) in [
        ("/1", Value::Null),
        ("/1/cancel", json!({})),
        ("/1/heartbeats", json!([])),
        ("/1/attempts/0", json!({})),
    ] {
        let (status, answer) = node.ask("bob", path, body).await;
        assert_eq!((status, answer.to_string().contains("alice")), (403, false), "{path}");
    }
    assert_eq!(node.ask("bob", "", Value::Null).await.1["jobs"], json!([]));
    assert_eq!(node.lease("bob", Some(1), 0).await.0, 403);
    assert_eq!(node.lease("bob", None, 0).await.1["assignment"], Value::Null);
    assert_eq!(node.lease("alice", Some(1), 0).await.1["assignment"]["job"], 1);
    assert_eq!(node.lease("worker", None, 0).await.1["assignment"]["job"], 1);
}

#[tokio::test(start_paused = true)]
async fn an_old_job_is_deleted_by_a_later_submission() {
    let cluster = Cluster::new(1);
    let node = Node::start(&cluster, 1);
    node.submit("", "a/", "firsttoken").await;
    node.ask("", "/1/attempts/0", json!({"error": "broken"})).await;
    assert_eq!(node.lease("", None, 0).await.1["assignment"]["attempt"]["phase"], "cleanup");
    node.ask("", "/1/attempts/1", json!({})).await;
    node.submit("", "a/", "secondtoken").await;
    assert_eq!(node.ask("", "/1", Value::Null).await.1["state"], "failed");
    tokio::time::sleep(Duration::from_secs(8 * 86_400)).await;
    node.submit("", "b/", "thirdtoken").await;
    assert_eq!(node.ask("", "/1", Value::Null).await.0, 404);
    assert_eq!(node.ask("", "/2", Value::Null).await.0, 200);
}

#[tokio::test(start_paused = true)]
async fn a_worker_gets_the_tasks_that_its_node_stores_first() {
    let cluster = Cluster::new(2);
    let nodes = [1, 2].map(|node| Node::start(&cluster, node));
    nodes[0].submit("", "a/", "firsttoken").await;
    let mut report = shape(3);
    report["locations"] = json!([[[1, 100]], [[1, 70], [2, 30]], [[2, 100]]]);
    assert_eq!(nodes[0].ask("", "/1/attempts/0", report).await.1, true);
    for task in [2, 1, 0] {
        assert_eq!(nodes[1].lease("", None, 0).await.1["assignment"]["attempt"]["task"], task);
    }
}
