use super::*;
use crate::catalog::TOPICS;
use crate::groups::GROUPS;
use crate::held::{Decision, Held};
use crate::tests::{offsets, partition, record};
use crate::{Offset, Offsets, Partition};
use bytes::Bytes;
use futures_util::FutureExt;
use handle::db::{Bucket, Range};

/// A topic with a record, an offset, and a delayed, a half and a committed message.
async fn used_topic() -> (Topics, Partition) {
    let (topics, to) = partition(&[]).await;
    let (held, message) = (Held::new(&topics), record("k", "v", 0));
    held.delay(&to, 0, &message, u64::MAX / 2).await.unwrap();
    for id in [1, 2] {
        held.prepare(&to, id, &message, 1_000, "").await.unwrap();
    }
    held.decide(to.topic(), 2, Decision::Commit).await.unwrap();
    to.produce(&[message]).await.unwrap();
    let offsets = Offsets::from([(to.id(), Offset { offset: 1, ..Offset::default() })]);
    topics.groups().reset("group", &offsets).await.unwrap();
    (topics, to)
}

async fn rows(topics: &Topics) -> Vec<(Bucket, Bytes, Bytes)> {
    let mut all = Vec::new();
    for bucket in [TOPICS, GROUPS, held::BUCKET] {
        let rows = topics.database().range(&bucket, &Range::prefix("")).await.unwrap();
        let rows = rows.into_iter().filter(|(key, _)| key != late::RESTORED);
        all.extend(rows.map(|(key, value)| (bucket.clone(), key, value)));
    }
    all
}

async fn restore(topics: &Topics, to: &Partition, saved: Vec<(Bucket, Bytes, Bytes)>) {
    for (bucket, key, value) in saved {
        topics.database().set(&bucket, key, value).await.unwrap();
    }
    to.produce(&[record("k", "v", 0)]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_purge_spares_a_topic_that_exists_and_leaves_no_row_of_a_deleted_one() {
    let (topics, to) = used_topic().await;
    let (id, before) = (to.topic().id, rows(&topics).await);
    assert_eq!(before_restore(&topics, &[id]).await.unwrap(), 0);
    assert_eq!(rows(&topics).await, before);

    topics.catalog().delete("orders", None).await.unwrap();
    let late_send = async {
        tokio::time::sleep(Duration::from_secs(9)).await;
        Held::new(&topics).delay(&to, 3, &record("late", "v", 0), 0).await.unwrap();
        topics.database().create_logs(id, 1).await.unwrap();
    };
    let ids = [id];
    assert_eq!(tokio::join!(before_restore(&topics, &ids), late_send).0.unwrap(), 1);
    assert_eq!(topics.database().list_logs(None).await.unwrap(), []);
    for (bucket, key, _) in rows(&topics).await {
        assert!(!key.windows(16).any(|part| part == id.to_be_bytes()), "{key:?} in {bucket:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_janitor_spares_a_topic_that_came_back_without_a_purge() {
    let (topics, to) = used_topic().await;
    let saved = rows(&topics).await;
    topics.catalog().delete("orders", None).await.unwrap();
    let listed = Tombstone::before(topics.database(), u64::MAX).await.unwrap();
    restore(&topics, &to, saved).await;
    let restored = rows(&topics).await;
    all(&topics, &listed).await.unwrap_err();
    listed[0].finish().await.unwrap_err();
    assert!(Tombstone::before(topics.database(), u64::MAX).await.unwrap().is_empty());
    assert_eq!(rows(&topics).await, restored);
    assert_eq!(offsets(&to, 0, 10).await.0, [0]);
}

/// Polls a future so many times, and returns its result if it has ended by then.
async fn run_steps<T>(future: &mut (impl Future<Output = T> + Unpin), steps: usize) -> Option<T> {
    for _ in 0..steps {
        if let Some(result) = (&mut *future).now_or_never() {
            return Some(result);
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    None
}

#[tokio::test(start_paused = true)]
async fn a_janitor_that_stalls_at_any_step_deletes_nothing_of_a_restored_topic() {
    for steps in 0.. {
        let (topics, to) = used_topic().await;
        let saved = rows(&topics).await;
        topics.catalog().delete("orders", None).await.unwrap();
        // The logs are left if a node dies during the deletion.
        topics.database().create_logs(to.topic().id, 1).await.unwrap();
        tokio::time::sleep(Duration::from_millis(2 * DELETION_SETTLES_MS)).await;
        let mut janitor = Box::pin(settled(&topics));
        if let Some(result) = run_steps(&mut janitor, steps).await {
            assert!(steps > 20, "the janitor took only {steps} steps");
            assert_eq!(topics.database().list_logs(None).await.unwrap(), []);
            return result.unwrap();
        }
        before_restore(&topics, &[to.topic().id]).await.unwrap();
        restore(&topics, &to, saved).await;
        let restored = rows(&topics).await;
        drop(janitor.await);
        assert_eq!(rows(&topics).await, restored, "after {steps} steps");
        assert_eq!(offsets(&to, 0, 10).await.0, [0], "after {steps} steps");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_stalls_at_any_step_spares_the_records_of_the_restored_topic() {
    let mut restores = 0;
    for steps in 0.. {
        let (topics, to) = used_topic().await;
        let saved = rows(&topics).await;
        let mut deletion = Box::pin(topics.catalog().delete("orders", None));
        if let Some(result) = run_steps(&mut deletion, steps).await {
            assert!(restores > 3, "only {restores} restores overtook the deletion");
            assert_eq!(topics.database().list_logs(None).await.unwrap(), []);
            return result.map(drop).unwrap();
        }
        // The topic still exists during the first steps.
        if before_restore(&topics, &[to.topic().id]).await.unwrap() == 1 {
            restores += 1;
            restore(&topics, &to, saved).await;
            deletion.await.unwrap();
            assert_eq!(offsets(&to, 0, 10).await.0, [0], "after {steps} steps");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_stalls_before_its_commit_spares_the_topic_of_a_later_restore() {
    for steps in 1.. {
        let (topics, to) = used_topic().await;
        let mut deletion = Box::pin(topics.catalog().delete("orders", None));
        assert!(run_steps(&mut deletion, steps).await.is_none());
        tokio::time::sleep(Duration::from_secs(5)).await;
        if before_restore(&topics, &[to.topic().id]).await.unwrap() == 1 {
            return assert!(steps > 1, "the deletion committed in its first step");
        }
        let error = deletion.await.unwrap_err().to_string();
        assert!(error.contains("before the last restore"), "after {steps} steps: {error}");
        assert_eq!(offsets(&to, 0, 10).await.0, [0], "after {steps} steps");
        topics.catalog().delete("orders", None).await.unwrap();
    }
}
