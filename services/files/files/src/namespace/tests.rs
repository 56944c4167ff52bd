//! What clients cannot bring about on demand: races, the passing of days, and reference counts.

use super::listing::Query;
use super::lock::{BucketLock, Bypass, DAY_MS, Lock, Mode, Period};
use super::objects::{Amendment, Condition, Deletion, Source};
use super::restore::{Restored, is_counted_row};
use super::*;
use crate::error::Code;
use crate::namespace::quota::OnDeletion;
use crate::rules::lifecycle;
use base::Random;
use bytes::Bytes;
use chunks::testing::MemoryCluster;
use chunks::{BlobInfo, Extent};
use futures_util::FutureExt;
use handle::db;
use std::time::Duration;

fn deletion(target: Source) -> Deletion {
    Deletion { target, etag: None, bypass: Bypass::Nothing }
}

async fn start(versioning: Versioning) -> (Namespace, Bucket, MemoryCluster) {
    let db = kit::testing::database();
    let cluster = MemoryCluster::new(&db, 1, chunks::Options::default());
    let events = events::Events::new(&db, &Default::default());
    let redundancy: chunks::Redundancy = "1".parse().unwrap();
    let namespace = Namespace::new(db, cluster.store(1), redundancy.into(), events);
    namespace.create_bucket(Bucket { name: "b".into(), ..Bucket::default() }).await.unwrap();
    let bucket = configure(&namespace, &|bucket| bucket.versioning = versioning).await;
    (namespace, bucket, cluster)
}

async fn configure(namespace: &Namespace, change: &(dyn Fn(&mut Bucket) + Sync)) -> Bucket {
    namespace.change_bucket("b", change).await.unwrap();
    namespace.bucket("b").await.unwrap().unwrap()
}

/// Stores `text` in a blob, and also as the ETag.
async fn put(namespace: &Namespace, bucket: &Bucket, key: &str, text: &str) -> Result<Object> {
    let mut writer = namespace.chunks.writer(namespace.redundancy.get()).await?;
    writer.write(text.as_bytes()).await?;
    let (blob, modified_ms) = (writer.finish().await?, namespace.now_ms().await?);
    let content = Content::Blobs(namespace.redundancy.get(), vec![blob.extent()]);
    let object = Object { etag: text.into(), content, modified_ms, ..Object::default() };
    namespace.put(bucket, key, &object, Some(&blob), &Condition::default(), &|_, _| Ok(())).await
}

async fn versions(namespace: &Namespace) -> Vec<(String, Object)> {
    let query = Query { bucket: "b", limit: 1_000, ..Query::default() };
    let page = namespace.list_versions(query, None).await.unwrap();
    page.entries.into_iter().map(|(key, (object, _))| (key, object)).collect()
}

/// What a backup has of the namespace.
#[derive(Default)]
struct Backup {
    rows: Vec<Restored>,
    blobs: Vec<(BlobInfo, Bytes)>,
}

impl Backup {
    async fn of(namespace: &Namespace) -> Backup {
        let all = namespace.db.range(&FILES, &db::Range::prefix("")).await.unwrap();
        let rows = all.into_iter().filter(|(key, _)| is_counted_row(key) && key[0] != b'b');
        let rows = rows.map(|(key, value)| Restored::decode(key, value).unwrap()).collect();
        let mut blobs = Vec::new();
        for (_, object) in versions(namespace).await {
            for Extent { blob: id, size } in object.extents().iter().copied() {
                let info = BlobInfo { id, size, redundancy: namespace.redundancy.get() };
                blobs.push((info, object.etag.clone().into()));
            }
        }
        Backup { rows, blobs }
    }

    async fn restore(&self, namespace: &Namespace) {
        namespace.restore(&self.rows, true).await.unwrap();
        for (info, bytes) in &self.blobs {
            namespace.chunks.import(*info, 0, bytes.clone()).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_merge_adds_missing_versions_in_their_order() {
    let (namespace, bucket, _) = start(Versioning::Enabled).await;
    let first = put(&namespace, &bucket, "k", "1").await.unwrap();
    put(&namespace, &bucket, "k", "2").await.unwrap();
    let backup = Backup::of(&namespace).await;
    put(&namespace, &bucket, "k", "3").await.unwrap();
    let source = Source { bucket: &bucket, key: "k", version: Some(first.version()) };
    namespace.delete(&bucket, &[deletion(source)]).await.unwrap();
    backup.restore(&namespace).await;
    let etags = Vec::from_iter(versions(&namespace).await.into_iter().map(|it| it.1.etag));
    assert_eq!(etags, ["3", "2", "1"]);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_races_with_the_deletion_of_its_bucket_is_undone() {
    let (namespace, bucket, _) = start(Versioning::Enabled).await;
    namespace.delete_bucket("b", OnDeletion::Forget).await.unwrap();
    let refusal = put(&namespace, &bucket, "k", "late").await.unwrap_err();
    assert_eq!(*refusal.0.code(), Code::NoSuchBucket);
    assert!(versions(&namespace).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn lifecycle_rules_follow_the_days() {
    let (namespace, bucket, _) = start(Versioning::Enabled).await;
    for text in ["1", "2", "3", "4"] {
        put(&namespace, &bucket, "k", text).await.unwrap();
    }
    let rule = "<LifecycleConfiguration><Rule><Status>Enabled</Status>\
        <Expiration><Days>10</Days></Expiration><NoncurrentVersionExpiration>\
        <NoncurrentDays>2</NoncurrentDays><NewerNoncurrentVersions>1</NewerNoncurrentVersions>\
        </NoncurrentVersionExpiration></Rule></LifecycleConfiguration>";
    let bucket = configure(&namespace, &|bucket| bucket.lifecycle = Some(rule.into())).await;
    let now_ms = namespace.now_ms().await.unwrap();
    // The empty ETag is that of a delete marker.
    for (days, expected) in [(1, "4,3,2,1"), (3, "4,3"), (11, ",4,3"), (11, ",4")] {
        lifecycle::apply(&namespace, &bucket, now_ms + days * DAY_MS, u64::MAX).await.unwrap();
        let etags = Vec::from_iter(versions(&namespace).await.into_iter().map(|it| it.1.etag));
        assert_eq!(etags.join(","), expected, "after {days} days");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rule_with_a_tag_aborts_only_the_uploads_that_have_it() {
    let (namespace, bucket, _) = start(Versioning::NeverEnabled).await;
    for (key, tags) in [("kept", vec![]), ("tagged", vec![("a".into(), "b".into())])] {
        let upload = Upload {
            id: format!("{key:0>32}"),
            started_ms: 0,
            redundancy: namespace.redundancy.get(),
            algorithm: None,
            full_object: false,
            attributes: rows::Attributes { tags, ..Default::default() },
        };
        namespace.create_upload(&bucket, key, &upload).await.unwrap();
    }
    let rule = "<LifecycleConfiguration><Rule><Status>Enabled</Status>\
        <Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter><AbortIncompleteMultipartUpload>\
        <DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>\
        </Rule></LifecycleConfiguration>";
    let bucket = configure(&namespace, &|bucket| bucket.lifecycle = Some(rule.into())).await;
    lifecycle::apply(&namespace, &bucket, 3 * DAY_MS, u64::MAX).await.unwrap();
    let all = Query { bucket: &bucket.name, limit: 9, ..Query::default() };
    let left = namespace.list_uploads(all, None).await.unwrap().entries;
    assert_eq!(Vec::from_iter(left.iter().map(|(key, _)| key.as_str())), ["kept"]);
}

/// A count that is too low loses bytes that a version names, and one that is too high keeps the
/// disk from becoming empty.
#[tokio::test(start_paused = true)]
async fn random_operations_count_references_exactly() {
    let (namespace, mut bucket, cluster) = start(Versioning::NeverEnabled).await;
    let (random, any) = (&mut Random::new(1), &Condition::default());
    let mut backup = Backup::default();
    for step in 0..400 {
        if step >= 100 && step % 50 == 0 {
            let versioning = [Versioning::Enabled, Versioning::Suspended][step / 50 % 2];
            bucket = configure(&namespace, &|bucket| bucket.versioning = versioning).await;
        }
        if step % 40 == 10 {
            backup = Backup::of(&namespace).await;
        } else if step % 40 == 30 {
            // Deleted blobs are collected first. A restore is interrupted, and then repeated.
            namespace.db.sleep(Duration::from_secs(random.u64() % 10)).await;
            namespace.restore(&backup.rows[..backup.rows.len() / 2], true).await.unwrap();
            backup.restore(&namespace).await;
        }
        let [key, other] = [0; 2].map(|_| (random.u64() % 4).to_string());
        let known = versions(&namespace).await.into_iter().filter(|(it, _)| *it == key);
        let version = known.map(|(_, it)| it.version()).nth(random.u64() as usize % 6);
        let source = Source { bucket: &bucket, key: &key, version };
        let found = namespace.find(source).await.unwrap().filter(|it| !it.is_delete_marker());
        match (random.u64() % 4, found) {
            (0, _) => drop(namespace.delete(&bucket, &[deletion(source)]).await.unwrap()),
            (1, Some(it)) => drop(namespace.copy(source, &bucket, &other, &it, any).await.unwrap()),
            (2, _) => {
                drop(namespace.rename(&bucket, &[(key, other)], any, None, &|_, _| Ok(())).await)
            }
            _ => drop(put(&namespace, &bucket, &key, &step.to_string()).await.unwrap()),
        }
    }
    let remaining = versions(&namespace).await;
    assert!(remaining.len() > 20);
    for (key, object) in remaining {
        namespace.db.sleep(Duration::from_secs(5)).await;
        let source = Source { bucket: &bucket, key: &key, version: Some(object.version()) };
        let mut download =
            namespace.open(source, &object, 0..object.size()).await.unwrap().unwrap();
        assert_eq!(download.next().await.unwrap().unwrap_or_default(), object.etag);
        namespace.delete(&bucket, &[deletion(source)]).await.unwrap();
    }
    namespace.db.sleep(Duration::from_secs(10)).await;
    assert_eq!(cluster.disk(1).used(), 0);
    namespace.delete_bucket("b", OnDeletion::Forget).await.unwrap();
}

/// The used bytes, once no recount is due.
async fn used(namespace: &Namespace) -> u64 {
    loop {
        match namespace.usage("b").await.unwrap() {
            quota::Usage { bytes, is_counting: false } => return bytes,
            quota::Usage { .. } => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

async fn limit(namespace: &Namespace, quota: u64) -> Bucket {
    namespace.set_quota("b", Some(quota)).await.unwrap();
    used(namespace).await;
    namespace.bucket("b").await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_used_bytes_follow_all_changes_and_never_exceed_the_quota() {
    let (namespace, bucket, _cluster) = start(Versioning::NeverEnabled).await;
    put(&namespace, &bucket, "a", "before").await.unwrap();
    let (mut bucket, mut refusals) = (limit(&namespace, 60).await, 0);
    let (pick, condition) = (|count: u64| namespace.db.random() % count, Condition::default());
    for step in 0..400 {
        if step >= 100 && step % 50 == 0 {
            let versioning = [Versioning::Enabled, Versioning::Suspended][step / 50 % 2];
            bucket = configure(&namespace, &|bucket| bucket.versioning = versioning).await;
        }
        let [key, other] = [(); 2].map(|()| ["a", "b", "c", "d"][pick(4) as usize]);
        let source = Source { bucket: &bucket, key, version: None };
        let all = versions(&namespace).await;
        let result = match (pick(6), namespace.find(source).await.unwrap()) {
            (0, Some(found)) if !found.is_delete_marker() => {
                namespace.copy(source, &bucket, other, &found, &condition).await.map(drop)
            }
            (1, _) => {
                namespace
                    .rename(
                        &bucket,
                        &[(key.into(), other.into())],
                        &condition,
                        None,
                        &|_, _| Ok(()),
                    )
                    .await
            }
            (2, _) => namespace.delete(&bucket, &[deletion(source)]).await.map(drop),
            (3, _) if !all.is_empty() => {
                let (key, object) = &all[pick(all.len() as u64) as usize];
                let target = Source { key, version: Some(object.version()), ..source };
                namespace.delete(&bucket, &[deletion(target)]).await.map(drop)
            }
            _ => put(&namespace, &bucket, key, &"x".repeat(1 + pick(30) as usize)).await.map(drop),
        };
        refusals += usize::from(result.is_err_and(|it| it.0.code().as_str() == "QuotaExceeded"));
        let stored: u64 = versions(&namespace).await.iter().map(|(_, it)| it.size()).sum();
        assert!(stored <= 60 && used(&namespace).await == stored, "step {step}");
    }
    assert!(refusals > 0);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_lost_the_last_room_is_refused_again_after_a_conflict() {
    let (namespace, _, _cluster) = start(Versioning::Enabled).await;
    let bucket = limit(&namespace, 10).await;
    let db = &namespace.db;
    let write = |key: &'static str| {
        namespace.transact_in(&bucket, move |txn, tally| async move {
            if txn.get(&FILES, key).await?.is_none() {
                db.set(&FILES, key, "a conflict").await?;
            }
            // A single read is consistent by itself, so a refusal after it would not be repeated.
            txn.get(&FILES, "other").await?;
            txn.set(&FILES, key, "new");
            tally.replace(0, 6);
            Ok(())
        })
    };
    let results = futures_util::future::join_all(["x", "y", "z"].map(write)).await;
    let stored = results.iter().filter(|it| it.is_ok()).count();
    assert_eq!((stored, used(&namespace).await), (1, 6));
}

#[tokio::test(start_paused = true)]
async fn a_recount_finds_what_a_writer_without_the_quota_has_stored() {
    let (namespace, unaware, _cluster) = start(Versioning::Enabled).await;
    let bucket = limit(&namespace, 10).await;
    put(&namespace, &bucket, "a", "four").await.unwrap();
    put(&namespace, &unaware, "a", "four").await.unwrap();
    assert_eq!(used(&namespace).await, 4);
    tokio::time::sleep(Duration::from_secs(601)).await;
    assert_eq!(used(&namespace).await, 8);
    assert_eq!(namespace.quotas().await.unwrap(), [("b".into(), 10, 8)]);

    namespace.set_quota("b", None).await.unwrap();
    put(&namespace, &unaware, "a", "four").await.unwrap();
    assert!(namespace.db.range(&FILES, &db::Range::prefix("n")).await.unwrap().is_empty());
}

#[test]
fn a_quota_is_stored_as_a_tag() {
    use rows::Row;
    let tag = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    let bucket = Bucket { tags: vec![tag("a", "b")], quota: Some(7), ..Bucket::default() };
    let earlier = Bucket { tags: vec![tag("a", "b"), tag("", "7")], ..Bucket::default() };
    assert_eq!(Bucket::decode(earlier.encode()).unwrap(), bucket);
    assert_eq!(bucket.encode(), earlier.encode());
}

#[tokio::test(start_paused = true)]
async fn lifecycle_rules_remove_a_version_only_after_its_lock_has_ended() {
    let (namespace, _, _cluster) = start(Versioning::Enabled).await;
    let rule = "<LifecycleConfiguration><Rule><Status>Enabled</Status>\
        <Expiration><Days>1</Days></Expiration><NoncurrentVersionExpiration>\
        <NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule>\
        </LifecycleConfiguration>";
    let lock = Some(BucketLock { default: Some((Mode::Governance, Period::Days(1))) });
    let bucket =
        configure(&namespace, &|it| (it.options.lock, it.lifecycle) = (lock, Some(rule.into())))
            .await;
    let held = put(&namespace, &bucket, "k", "held").await.unwrap();
    put(&namespace, &bucket, "k", "retained").await.unwrap();
    let change = &|it: &mut rows::Attributes| it.lock.legal_hold = Some(true);
    let source = Source { bucket: &bucket, key: "k", version: Some(held.version()) };
    namespace
        .amend(source, &Amendment { change, event: None, bypass: Bypass::Nothing })
        .await
        .unwrap();
    // The rules are told a later day than the cluster has, so only the transaction can refuse.
    for (waited_days, expected) in [(0, ",retained,held"), (0, ",retained,held"), (1, ",held")] {
        tokio::time::advance(Duration::from_millis(waited_days * DAY_MS)).await;
        let later_ms = namespace.now_ms().await.unwrap() + 9 * DAY_MS;
        lifecycle::apply(&namespace, &bucket, later_ms, u64::MAX).await.unwrap();
        let etags = Vec::from_iter(versions(&namespace).await.into_iter().map(|it| it.1.etag));
        assert_eq!(etags.join(","), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_writer_that_has_not_seen_versioning_enabled_replaces_no_locked_version() {
    let (namespace, stale, _cluster) = start(Versioning::NeverEnabled).await;
    put(&namespace, &stale, "k", "locked").await.unwrap();
    put(&namespace, &stale, "other", "other").await.unwrap();
    let lock = Lock { retention: None, legal_hold: Some(true) };
    let change = &|it: &mut rows::Attributes| it.lock = lock;
    let source = Source { bucket: &stale, key: "k", version: None };
    namespace
        .amend(source, &Amendment { change, event: None, bypass: Bypass::Nothing })
        .await
        .unwrap();
    let rename = async |from: &str, to: &str| {
        namespace
            .rename(
                &stale,
                &[(from.into(), to.into())],
                &Condition::default(),
                None,
                &|_, _| Ok(()),
            )
            .await
    };
    for result in [
        put(&namespace, &stale, "k", "new").await.map(drop),
        namespace.delete(&stale, &[deletion(source)]).await.map(drop),
        rename("k", "moved").await,
        rename("other", "k").await,
    ] {
        assert_eq!(*result.unwrap_err().0.code(), Code::AccessDenied);
    }
    assert_eq!(namespace.find(source).await.unwrap().unwrap().etag, "locked");
}

#[test]
fn only_a_row_with_an_extension_has_the_second_format() {
    use rows::Row;
    let mut object = Object::default();
    assert_eq!((object.encode()[0], Bucket::default().encode()[0]), (1, 1));
    object.attributes.lock.legal_hold = Some(true);
    assert_eq!(object.encode()[0], 2);
    assert_eq!(Object::decode(object.encode()).unwrap().attributes.lock, object.attributes.lock);
}

/// Lets `work` take some steps, and runs `other` to its end before the rest of them. Returns `None`
/// if `work` has no more steps than that.
async fn interrupted<T>(
    steps: usize,
    work: impl Future<Output = T>,
    other: impl Future,
) -> Option<T> {
    let mut work = Box::pin(work);
    for _ in 0..steps {
        if work.as_mut().now_or_never().is_some() {
            return None;
        }
        tokio::time::advance(Duration::from_millis(1)).await;
    }
    other.await;
    Some(work.await)
}

async fn etags(namespace: &Namespace) -> String {
    Vec::from_iter(versions(namespace).await.into_iter().map(|it| it.1.etag)).join(",")
}

/// A bucket whose key `k` has the versions 1, 2 and 3, and the ID of the last.
async fn with_three_versions() -> (Namespace, Bucket, Option<VersionId>) {
    let (namespace, bucket, _) = start(Versioning::Enabled).await;
    put(&namespace, &bucket, "k", "1").await.unwrap();
    put(&namespace, &bucket, "k", "2").await.unwrap();
    let latest = put(&namespace, &bucket, "k", "3").await.unwrap();
    (namespace, bucket, Some(latest.version()))
}

#[tokio::test(start_paused = true)]
async fn a_listing_has_the_version_that_becomes_the_latest_while_it_runs() {
    for steps in 0.. {
        let (namespace, bucket, version) = with_three_versions().await;
        let latest = [deletion(Source { bucket: &bucket, key: "k", version })];
        let delete = namespace.delete(&bucket, &latest);
        let Some(listed) = interrupted(steps, etags(&namespace), delete).await else {
            return assert!(steps > 2);
        };
        assert!(listed.ends_with("2,1"), "{listed} after {steps} steps");
    }
}

#[tokio::test(start_paused = true)]
async fn lifecycle_rules_keep_a_version_that_has_become_the_newest_noncurrent_one() {
    let rule = "<LifecycleConfiguration><Rule><Status>Enabled</Status>\
        <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>\
        <NewerNoncurrentVersions>1</NewerNoncurrentVersions></NoncurrentVersionExpiration>\
        </Rule></LifecycleConfiguration>";
    for steps in 0.. {
        let (namespace, _, version) = with_three_versions().await;
        let bucket = configure(&namespace, &|bucket| bucket.lifecycle = Some(rule.into())).await;
        let later_ms = namespace.now_ms().await.unwrap() + 9 * DAY_MS;
        let (latest, mut left) =
            ([deletion(Source { bucket: &bucket, key: "k", version })], String::new());
        let delete = async {
            namespace.delete(&bucket, &latest).await.unwrap();
            left = etags(&namespace).await;
        };
        let apply = lifecycle::apply(&namespace, &bucket, later_ms, u64::MAX);
        let Some(result) = interrupted(steps, apply, delete).await else {
            return assert!(steps > 4);
        };
        result.unwrap();
        assert_eq!(etags(&namespace).await, left, "after {steps} steps");
    }
}

#[tokio::test(start_paused = true)]
async fn lifecycle_rules_go_on_after_an_upload_that_its_client_has_ended() {
    for steps in 0.. {
        let (namespace, bucket, _) = start(Versioning::NeverEnabled).await;
        let upload = Upload {
            id: "0".repeat(32),
            started_ms: 0,
            redundancy: namespace.redundancy.get(),
            algorithm: None,
            full_object: false,
            attributes: Default::default(),
        };
        namespace.create_upload(&bucket, "k", &upload).await.unwrap();
        let name = multipart::UploadName { bucket: &bucket, key: "k", id: &upload.id };
        let apply = lifecycle::apply(&namespace, &bucket, DAY_MS, 1);
        let Some(result) = interrupted(steps, apply, namespace.abort_upload(name)).await else {
            return assert!(steps > 2);
        };
        result.unwrap();
    }
}

async fn create_again(namespace: &Namespace) {
    namespace.db.sleep(Duration::from_secs(1)).await;
    namespace.create_bucket(Bucket { name: "b".into(), ..Bucket::default() }).await.unwrap();
}

/// A deleted bucket with an object whose writer has died right after its commit.
async fn with_an_object_left_behind() -> Namespace {
    let (namespace, bucket, _) = start(Versioning::Enabled).await;
    namespace.delete_bucket("b", OnDeletion::Forget).await.unwrap();
    let mut write = Box::pin(put(&namespace, &bucket, "k", "late"));
    while versions(&namespace).await.is_empty() {
        assert!(write.as_mut().now_or_never().is_none());
    }
    drop(write);
    namespace
}

#[tokio::test(start_paused = true)]
async fn an_object_that_was_left_in_a_deleted_bucket_is_removed() {
    let namespace = with_an_object_left_behind().await;
    create_again(&namespace).await;
    assert_eq!(etags(&namespace).await, "");

    let namespace = with_an_object_left_behind().await;
    namespace.db.sleep(Duration::from_secs(3_601)).await;
    namespace.clear_deleted_buckets().await.unwrap();
    assert!(namespace.db.range(&FILES, &db::Range::prefix("")).await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn restored_objects_stay_while_their_deleted_bucket_has_yet_to_come() {
    let (original, ..) = with_three_versions().await;
    let (namespace, ..) = start(Versioning::Enabled).await;
    namespace.delete_bucket("b", OnDeletion::Forget).await.unwrap();
    Backup::of(&original).await.restore(&namespace).await;
    namespace.clear_deleted_buckets().await.unwrap();
    assert_eq!(etags(&namespace).await, "3,2,1");
}

#[tokio::test(start_paused = true)]
async fn a_write_that_was_undone_is_not_acknowledged_in_a_new_bucket_of_the_same_name() {
    for steps in 0.. {
        let (namespace, bucket, _) = start(Versioning::Enabled).await;
        namespace.delete_bucket("b", OnDeletion::Forget).await.unwrap();
        let write = put(&namespace, &bucket, "k", "late");
        let Some(result) = interrupted(steps, write, create_again(&namespace)).await else {
            return assert!(steps > 2);
        };
        assert!(result.is_err() || etags(&namespace).await == "late", "after {steps} steps");
    }
}
