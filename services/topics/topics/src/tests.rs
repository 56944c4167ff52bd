use crate::records::{Batch, Compression, Producer};
use crate::*;
use handle::db::Version;
use handle::db::log::Marker;

pub fn record(key: &str, value: &str, timestamp_ms: i64) -> Record {
    let value = (!value.is_empty()).then(|| value.to_owned().into());
    Record { key: Some(key.to_owned().into()), value, timestamp_ms, ..Record::default() }
}

pub async fn partition(config: &[(&str, &str)]) -> (Topics, Partition) {
    let (topics, mut all) = (Topics::new(&kit::testing::database()), Config::default());
    config.iter().for_each(|(key, value)| all.set(key, Some(value)).unwrap());
    let topic = topics.catalog().create("orders", 1, all).await.unwrap();
    let partition = topics.partition(&topic, 0).unwrap();
    (topics, partition)
}

/// Appends one record in a transaction of its own producer, and ends it if `commit` says how.
pub async fn transact(partition: &Partition, id: i64, record: Record, commit: Option<bool>) {
    let by = Producer { id, epoch: 0, sequence: 0 };
    let batch = Batch::encode(&[record], Compression::None).produced_by(by, true);
    partition.append(batch, Some(1)).await.unwrap();
    if let Some(commit) = commit {
        let marker = Marker { producer: id as u64, epoch: 0, transaction: 1, commit };
        partition.log().end_transaction(marker).await.unwrap();
    }
}

pub async fn offsets(partition: &Partition, from: u64, limit: usize) -> (Vec<u64>, u64) {
    let fetched = partition.fetch(from, limit, 0).await.unwrap();
    (fetched.records.iter().map(|record| record.offset).collect(), fetched.next)
}

#[tokio::test]
async fn a_fetch_begins_inside_a_batch_and_skips_aborted_and_open_transactions() {
    let (_, partition) = partition(&[]).await;
    partition
        .produce(&[record("a", "1", 5), record("b", "2", 9), record("c", "3", 7)])
        .await
        .unwrap();
    transact(&partition, 1, record("d", "4", 1), Some(false)).await;
    transact(&partition, 2, record("e", "5", 1), Some(true)).await;
    transact(&partition, 3, record("f", "6", 1), None).await;
    assert_eq!(offsets(&partition, 1, 10).await, (vec![1, 2, 5], 7));
    assert_eq!(offsets(&partition, 0, 2).await, (vec![0, 1], 2));
    assert_eq!(partition.at_time(6).await.unwrap().unwrap().offset, 1);
    assert_eq!(partition.at_time(10).await.unwrap(), None);
    partition.delete_before(2).await.unwrap();
    assert_eq!(offsets(&partition, 0, 10).await, (vec![2, 5], 7));
    assert_eq!(partition.at_time(6).await.unwrap().unwrap().offset, 2);
}

#[tokio::test]
async fn a_topic_that_is_created_again_is_another_topic() {
    let (topics, old) = partition(&[]).await;
    let catalog = topics.catalog();
    assert!(matches!(
        catalog.create("orders", 1, Config::default()).await,
        Err(Error::TopicExists(_))
    ));
    catalog.delete("orders", None).await.unwrap();
    let new = catalog.create("orders", 1, Config::default()).await.unwrap();
    assert_ne!(new.id, old.topic().id);
    assert!(matches!(old.produce(&[record("a", "1", 0)]).await, Err(Error::NoSuchTopic(_))));
    assert!(matches!(catalog.by_id(old.topic().id).await, Err(Error::NoSuchTopic(_))));
    assert_eq!(topics.database().list_logs(None).await.unwrap().len(), 1);
}

#[tokio::test]
async fn missing_logs_are_created_at_their_first_use() {
    let (topics, partition) = partition(&[]).await;
    topics.database().delete_logs(partition.topic().id).await.unwrap();
    assert_eq!(partition.produce(&[record("a", "1", 0)]).await.unwrap().offset, 0);
}

#[tokio::test]
async fn keys_go_to_the_partitions_that_kafka_python_chooses() {
    let (_, partition) = partition(&[]).await;
    let topic = Topic { partitions: 1000, ..Topic::clone(partition.topic()) };
    let keys = ["", "a", "ab", "abc", "123456789"];
    assert_eq!(keys.map(|key| topic.partition_of(key.as_bytes())), [681, 524, 434, 107, 566]);
}

#[tokio::test]
async fn only_a_group_without_members_is_reset_or_deleted() {
    let (topics, partition) = partition(&[]).await;
    let (groups, log) = (topics.groups(), partition.topic().log(0).unwrap());
    let offsets = Offsets::from([(log, Offset { offset: 3, ..Offset::default() })]);
    groups.reset("g", &offsets).await.unwrap();
    groups.store("g2", &Group { members: 1, ..Group::default() }, Version::ABSENT).await.unwrap();
    assert_eq!(groups.offsets("g").await.unwrap(), offsets);
    assert_eq!(groups.reset("g2", &offsets).await, Err(Error::GroupInUse("g2".into())));
    assert_eq!(groups.delete("g2", None).await, Err(Error::GroupInUse("g2".into())));
    groups.delete("g", None).await.unwrap();
    assert_eq!(groups.offsets("g").await.unwrap(), Offsets::new());
}

#[tokio::test]
async fn retention_by_size_keeps_one_segment_more() {
    let config = [("retention.bytes", "100000"), ("segment.bytes", "1048576")];
    let (_, partition) = partition(&config).await;
    let records = [record("k", &"x".repeat(50_000), 0)];
    for sent in 1..=40 {
        partition.produce(&records).await.unwrap();
        let bounds = partition.bounds().await.unwrap();
        assert!(
            bounds.end - bounds.start >= sent.min(22) && bounds.bytes < 1_400_000,
            "{bounds:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_node_does_not_apply_a_retention_that_was_raised_meanwhile() {
    let (topics, partition) = partition(&[("retention.ms", "1000")]).await;
    let mut paused = std::pin::pin!(topics.catalog().provision("orders"));
    // It has read the row then, and waits for the creation of the logs.
    for _ in 0..2 {
        assert!(futures_util::FutureExt::now_or_never(paused.as_mut()).is_none());
    }
    let raise = |topic: &mut Topic| topic.config.set("retention.ms", Some("-1"));
    topics.update("orders", &raise).await.unwrap();
    partition.produce(&[record("a", "1", 0)]).await.unwrap();
    tokio::time::advance(std::time::Duration::from_secs(60)).await;
    paused.await.unwrap();
    assert_eq!(offsets(&partition, 0, 10).await.0, [0]);
}

#[tokio::test(start_paused = true)]
async fn settings_that_arrive_late_are_refused_and_those_of_a_restored_row_are_not() {
    let (topics, partition) = partition(&[("retention.ms", "1000")]).await;
    let (db, first) = (topics.database(), partition.topic());
    let raise = |topic: &mut Topic| topic.config.set("retention.ms", Some("-1"));
    topics.update("orders", &raise).await.unwrap();
    partition.produce(&[record("a", "1", 0)]).await.unwrap();
    tokio::time::advance(std::time::Duration::from_secs(60)).await;
    let short = handle::db::log::Config { retention_ms: Some(1_000), ..Default::default() };
    assert!(partition.log().configure_at(first.config_version, short).await.is_err());
    assert_eq!(offsets(&partition, 0, 10).await.0, [0]);

    db.set(&catalog::TOPICS, "name/orders", first.encode()).await.unwrap();
    assert_eq!(topics.catalog().provision("orders").await.unwrap().config, first.config);
    assert_eq!(partition.bounds().await.unwrap().start, 1);
}
