use crate::records::{Batch, Compression};
use crate::tests::{offsets, partition, record, transact};
use crate::{SERVICE, Topics};
use axum::Router;
use axum::body::Body;
use axum::http::Request;
use futures_util::FutureExt;
use serde_json::{Value, json};
use tower_service::Service;

fn router(topics: &Topics) -> Router {
    let context = kit::testing::context(&SERVICE, topics.database().clone());
    super::routes(&context, topics).merge(super::maintenance(&context))
}

async fn call(router: &mut Router, method: &str, target: &str, body: Value) -> (u16, Value) {
    let request =
        Request::builder().method(method).uri(target).extension(kit::testing::connection());
    let response = router.call(request.body(Body::from(body.to_string())).unwrap()).await.unwrap();
    let status = response.status().as_u16();
    let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
    (status, serde_json::from_slice(&body).unwrap_or_default())
}

#[tokio::test]
async fn records_keep_their_bytes_and_bad_requests_say_what_is_wrong() {
    let router = &mut router(&partition(&[]).await.0);
    let sent = json!({
        "key": {"base64": "/wA="}, "value": "grüß", "headers": [["h", null]], "timestamp_ms": 5,
    });
    let (_, placed) =
        call(router, "POST", "/v1/topics/orders/records", json!({"records": [{}, sent]})).await;
    assert_eq!(placed["records"][1], json!({"partition": 0, "offset": 1}));
    let (_, read) =
        call(router, "GET", "/v1/topics/orders/partitions/0/records?offset=1", json!(0)).await;
    sent.as_object()
        .unwrap()
        .iter()
        .for_each(|(field, value)| assert_eq!(&read["records"][0][field], value));

    for (method, target, body, status, says) in [
        ("POST", "/v1/topics", json!({"name": "orders"}), 409, "already exists"),
        ("POST", "/v1/topics", json!({"name": "a b"}), 400, "letters, digits"),
        ("POST", "/v1/topics", json!({"name": "a", "partition": 1}), 400, "unknown field"),
        ("PATCH", "/v1/topics/orders", json!({"config": {"retention.ms": "-2"}}), 400, "from -1"),
        (
            "POST",
            "/v1/topics/orders/records",
            json!({"records": [{"partition": 1}]}),
            404,
            "no partition 1",
        ),
        (
            "POST",
            "/v1/topics/orders/records",
            json!({"records": [{"value": 1}]}),
            400,
            "expected a text",
        ),
        ("POST", "/v1/topic-purges", json!({"ids": ["orders"]}), 400, "hexadecimal"),
        ("POST", "/v1/topic-purges", json!({"ids": vec!["0"; 10_001]}), 400, "at most"),
        ("DELETE", "/v1/consumer-groups/none", json!(0), 404, "no group"),
    ] {
        let answer = call(router, method, target, body).await;
        assert!(
            answer.0 == status && answer.1["message"].as_str().unwrap().contains(says),
            "{answer:?}"
        );
    }
}

#[tokio::test]
async fn a_page_whose_json_would_be_too_large_ends_early_and_says_where_to_go_on() {
    let (topics, partition) = partition(&[]).await;
    // JSON takes the most memory for control characters.
    let records = vec![record("k", &"\r".repeat(3_800_000), 1); 2];
    partition.append(Batch::encode(&records, Compression::Zstd), None).await.unwrap();
    let target = "/v1/topics/orders/partitions/0/records";
    let (status, page) = call(&mut router(&topics), "GET", target, json!(0)).await;
    assert_eq!((status, page["records"].as_array().unwrap().len()), (200, 1));
    assert_eq!(page["next"], 1);
}

#[tokio::test]
async fn an_import_restores_committed_records_at_their_offsets_and_can_be_repeated() {
    let (topics, partition) = partition(&[]).await;
    partition.produce(&[record("a", "1", 0), record("b", "2", 0)]).await.unwrap();
    transact(&partition, 1, record("c", "aborted", 0), Some(false)).await;
    transact(&partition, 2, record("d", "3", 0), Some(true)).await;
    partition.delete_before(1).await.unwrap();
    let (router, target) = (&mut router(&topics), "/v1/topics/orders/partitions/0/batches");
    let (_, page) = call(router, "GET", target, json!(0)).await;
    topics.database().delete_logs(partition.topic().id).await.unwrap();
    for appended in [2, 0] {
        assert_eq!(
            call(router, "POST", target, page.clone()).await,
            (200, json!({"appended": appended}))
        );
        assert_eq!(offsets(&partition, 0, 10).await, (vec![1, 4], 6));
    }
}

#[tokio::test]
async fn an_import_reports_other_records_at_its_offsets_and_deletes_none() {
    let target = "/v1/topics/orders/partitions/0/batches";
    // The backup has "a b", "c" and "d" as batches. The cluster's batches are separated by commas.
    for (own, deleted, conflict, kept) in [
        ("a b,c", 0, None, vec![0, 1, 2, 3]),
        ("a b,other", 0, Some(2), vec![0, 1, 2, 3]),
        ("a", 0, Some(1), vec![0, 2, 3]),
        ("a b", 3, None, vec![0, 1, 3]),
        ("", 3, None, vec![3]),
    ] {
        let (topics, partition) = partition(&[]).await;
        let fill = async |batches: &str| {
            for batch in batches.split_terminator(',') {
                let records = Vec::from_iter(batch.split(' ').map(|value| record("k", value, 0)));
                partition.produce(&records).await.unwrap();
            }
        };
        fill("a b,c,d").await;
        partition.delete_before(deleted).await.unwrap();
        let router = &mut router(&topics);
        let (_, page) = call(router, "GET", target, json!(0)).await;
        topics.database().delete_logs(partition.topic().id).await.unwrap();
        fill(own).await;
        for _ in 0..2 {
            let (status, answer) = call(router, "POST", target, page.clone()).await;
            assert_eq!((status, answer["conflict"].as_u64()), (200, conflict), "{own}");
            assert_eq!(offsets(&partition, 0, 10).await.0, kept, "{own}");
        }
    }
}

#[tokio::test]
async fn an_interrupted_import_does_not_bring_deleted_records_back() {
    let (topics, partition) = partition(&[]).await;
    for _ in 0..2 {
        partition.produce(&[record("k", "a", 0), record("k", "b", 0)]).await.unwrap();
    }
    partition.delete_before(3).await.unwrap();
    let (router, target) = (&mut router(&topics), "/v1/topics/orders/partitions/0/batches");
    let (_, page) = call(router, "GET", target, json!(0)).await;
    topics.database().delete_logs(partition.topic().id).await.unwrap();
    // These are an import's first steps.
    partition.bounds().await.unwrap();
    partition.log().skip_to(2).await.unwrap();
    assert_eq!(call(router, "POST", target, page).await, (200, json!({"appended": 1})));
    let bounds = partition.bounds().await.unwrap();
    assert_eq!((bounds.start, bounds.end), (3, 4));
}

#[tokio::test]
async fn a_gap_that_may_have_held_tombstones_is_reported_and_no_record_is_deleted() {
    let (topics, partition) = partition(&[("cleanup.policy", "compact,delete")]).await;
    let (router, target) = (&mut router(&topics), "/v1/topics/orders/partitions/0/batches");
    partition.produce(&[record("deleted", "a", 0)]).await.unwrap();
    let (_, first) = call(router, "GET", target, json!(0)).await;
    for (key, value) in [("deleted", ""), ("kept", "b")] {
        partition.produce(&[record(key, value, 0)]).await.unwrap();
    }
    partition.delete_before(2).await.unwrap();
    let (_, second) = call(router, "GET", &format!("{target}?offset=1"), json!(0)).await;
    topics.database().delete_logs(partition.topic().id).await.unwrap();
    assert_eq!(call(router, "POST", target, first).await.1, json!({"appended": 1}));
    for appended in [1, 0] {
        let answer = call(router, "POST", target, second.clone()).await.1;
        assert_eq!(answer, json!({"appended": appended, "gap_until": 2}));
    }
    let bounds = partition.bounds().await.unwrap();
    assert_eq!((bounds.start, bounds.end), (0, 3));
}

/// Stops an import after each number of steps, lets `interfere` write, and finishes the import.
/// `check` gets its answer and the values in the partition.
async fn race(interfere: impl AsyncFn(&mut Router, &Value), check: impl Fn(Value, Vec<String>)) {
    let target = "/v1/topics/orders/partitions/0/batches";
    for steps in 0.. {
        assert!(steps < 1_000, "the import does not end");
        let (topics, partition) = partition(&[]).await;
        for value in ["deleted", "a", "b"] {
            partition.produce(&[record("k", value, 0)]).await.unwrap();
        }
        partition.delete_before(1).await.unwrap();
        let (router, other) = (&mut router(&topics), &mut router(&topics));
        let (_, page) = call(router, "GET", target, json!(0)).await;
        topics.database().delete_logs(partition.topic().id).await.unwrap();
        partition.bounds().await.unwrap();
        let mut import = std::pin::pin!(call(router, "POST", target, page.clone()));
        for _ in 0..steps {
            if import.as_mut().now_or_never().is_some() {
                return assert!(steps > 5, "an import takes only {steps} steps");
            }
            // Appends that run side by side are polled again only after the runtime has woken them.
            tokio::task::yield_now().await;
        }
        interfere(other, &page).await;
        let (status, answer) = import.await;
        assert_eq!(status, 200, "{answer}");
        let records = partition.fetch(0, 10, 0).await.unwrap().records;
        let text = |it: &crate::Record| String::from_utf8_lossy(it.value.as_ref().unwrap()).into();
        check(answer, records.iter().map(text).collect());
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_sent_again_during_an_import_stores_no_record_twice() {
    let again = async |router: &mut Router, page: &Value| {
        call(router, "POST", "/v1/topics/orders/partitions/0/batches", page.clone()).await;
    };
    race(again, |answer, values| {
        assert!(answer["conflict"].is_null() && values == ["a", "b"], "{answer} {values:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_import_deletes_no_record_that_is_produced_meanwhile() {
    let produce = async |router: &mut Router, _: &Value| {
        let body = json!({"records": [{"value": "own"}]});
        assert_eq!(call(router, "POST", "/v1/topics/orders/records", body).await.0, 200);
    };
    race(produce, |answer, values| {
        assert!(values.iter().any(|value| value == "own"), "{values:?}");
        assert_eq!(values.len() == 3, answer["conflict"].is_null(), "{answer} {values:?}");
    })
    .await;
}

const IMPORTED: &str = "/v1/topics/orders/partitions/0/imported-batches";

/// A page of another cluster with one batch, which has records at these offsets.
fn imported(
    to: &crate::Partition,
    covered: std::ops::Range<u64>,
    at: &[u64],
    value: &str,
) -> Value {
    let one = |&offset: &u64| crate::Record { offset, ..record(&offset.to_string(), value, 0) };
    let batch = Batch::spanning(&Vec::from_iter(at.iter().map(one)), Compression::Lz4);
    json!({
        "id": format!("{:032x}", to.topic().id), "start": 0, "from": covered.start,
        "next": covered.end, "batches": [[at[0], base::base64::encode(batch.bytes())]],
    })
}

#[tokio::test]
async fn a_page_of_another_cluster_may_overlap_and_a_conflict_changes_nothing() {
    for policy in ["delete", "compact"] {
        let (topics, to) = partition(&[("import.source", "x"), ("cleanup.policy", policy)]).await;
        let router = &mut router(&topics);
        for (page, conflict, kept, end) in [
            (imported(&to, 0..3, &[0, 1], "a"), None, &[0, 1][..], 3),
            (imported(&to, 0..9, &[0, 1, 4], "other"), Some(0), &[0, 1], 3),
            (imported(&to, 4..9, &[4], "a"), Some(3), &[0, 1], 3),
            (imported(&to, 0..7, &[0, 1, 4, 5], "a"), None, &[0, 1, 4, 5], 7),
            (imported(&to, 0..3, &[0, 1], "a"), None, &[0, 1, 4, 5], 7),
            // Only compaction explains a record that the source lacks.
            (
                imported(&to, 0..7, &[0, 5], "a"),
                (policy == "delete").then_some(1),
                &[0, 1, 4, 5],
                7,
            ),
        ] {
            let (status, answer) = call(router, "POST", IMPORTED, page).await;
            assert_eq!((status, answer["conflict"].as_u64()), (200, conflict), "{answer}");
            assert_eq!(offsets(&to, 0, 10).await.0, kept);
            assert_eq!(to.bounds().await.unwrap().end, end);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn two_imports_at_once_store_each_record_once() {
    for steps in 0.. {
        let (topics, to) = partition(&[("import.source", "x")]).await;
        let (router, other) = (&mut router(&topics), &mut router(&topics));
        to.bounds().await.unwrap();
        let page = imported(&to, 0..7, &[1, 2, 4, 5], "a");
        let mut longer = std::pin::pin!(call(router, "POST", IMPORTED, page));
        if (0..steps).any(|_| longer.as_mut().now_or_never().is_some()) {
            return assert!(steps > 2, "an import takes only {steps} steps");
        }
        let shorter = call(other, "POST", IMPORTED, imported(&to, 0..4, &[1, 2], "a")).await;
        assert_eq!([shorter, longer.await], [(200, json!({})), (200, json!({}))]);
        assert_eq!(offsets(&to, 0, 10).await.0, [1, 2, 4, 5]);
    }
}
