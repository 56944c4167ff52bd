use super::*;
use crate::Topic;
use crate::catalog::TOPICS;
use crate::records::{Batch, Compression, Producer};
use crate::sender::Admission::Stamped;
use crate::sender::Sender;
use crate::tests::{offsets, partition, record, transact};
use std::time::Duration;

const COMPACT: [(&str, &str); 4] = [
    ("segment.ms", "1000"),
    ("cleanup.policy", "compact"),
    ("delete.retention.ms", "60000"),
    ("min.cleanable.dirty.ratio", "0"),
];

#[tokio::test(start_paused = true)]
async fn the_last_committed_record_of_a_key_stays_and_a_tombstone_goes_later() {
    let (topics, partition) = partition(&COMPACT).await;
    let records = [("a", "1"), ("b", "1"), ("c", "1"), ("a", "2"), ("b", "")];
    partition.produce(&records.map(|(key, value)| record(key, value, 0))).await.unwrap();
    transact(&partition, 1, record("c", "aborted", 0), Some(false)).await;
    transact(&partition, 2, record("a", "3", 0), Some(true)).await;
    compact(&topics, &partition).await.unwrap();
    assert_eq!(offsets(&partition, 0, 10).await, (vec![2, 4, 7], 9));
    tokio::time::advance(Duration::from_secs(59)).await;
    compact(&topics, &partition).await.unwrap();
    assert_eq!(offsets(&partition, 0, 10).await.0, [2, 4, 7]);
    tokio::time::advance(Duration::from_secs(2)).await;
    compact(&topics, &partition).await.unwrap();
    assert_eq!(offsets(&partition, 0, 10).await, (vec![2, 7], 9));

    transact(&partition, 3, record("c", "open", 0), None).await;
    compact(&topics, &partition).await.unwrap();
    assert_eq!(offsets(&partition, 0, 10).await.0, [2, 7]);
}

#[tokio::test(start_paused = true)]
async fn replaying_a_compacted_log_gives_the_table_that_its_writes_gave() {
    let (topics, partition) = partition(&COMPACT).await;
    let (mut random, mut model) = (base::Random::new(3), BTreeMap::new());
    for step in 0..400 {
        let value = if random.chance(1, 4) { String::new() } else { format!("{step:30000}") };
        let written = record(&random.below(30).to_string(), &value, 0);
        let commit = random.chance(1, 4).then(|| random.chance(1, 2));
        match commit {
            Some(_) => transact(&partition, step, written.clone(), commit).await,
            None => drop(partition.produce(std::slice::from_ref(&written)).await.unwrap()),
        }
        model.extend((commit != Some(false)).then_some((written.key, written.value)));
        if step % 40 == 39 {
            tokio::time::advance(Duration::from_secs(35)).await;
            compact(&topics, &partition).await.unwrap();
        }
    }
    let (mut replayed, mut offset) = (Vec::new(), 0);
    while offset < partition.bounds().await.unwrap().end {
        let fetched = partition.fetch(offset, 1000, 0).await.unwrap();
        replayed.extend(fetched.records.into_iter().map(|record| (record.key, record.value)));
        offset = fetched.next;
    }
    replayed.retain(|(_, value)| value.is_some());
    replayed.sort();
    model.retain(|_, value| value.is_some());
    assert!(replayed == Vec::from_iter(model));
}

/// Compacts, and again after `delete.retention.ms`. Returns the first offset of each batch.
async fn settle(topics: &Topics, partition: &Partition) -> Vec<u64> {
    for _ in 0..2 {
        compact(topics, partition).await.unwrap();
        tokio::time::advance(Duration::from_secs(61)).await;
    }
    let read = log::Read { bytes_max: 1 << 20, ..log::Read::default() };
    partition.read(read).await.unwrap().batches.iter().map(|batch| batch.offset).collect()
}

#[tokio::test(start_paused = true)]
async fn the_last_tombstone_or_marker_stays_until_something_follows_it() {
    let (topics, partition) = partition(&COMPACT).await;
    let records = [record("a", "1", 0), record("b", "1", 0), record("b", "", 0)];
    partition.produce(&records).await.unwrap();
    settle(&topics, &partition).await;
    assert_eq!(offsets(&partition, 0, 10).await.0, [0, 2]);
    transact(&partition, 1, record("c", "aborted", 0), Some(false)).await;
    assert_eq!(settle(&topics, &partition).await, [0, 4]);
    assert_eq!(offsets(&partition, 0, 10).await.0, [0]);
    partition.produce(&[record("d", "1", 0)]).await.unwrap();
    assert_eq!(settle(&topics, &partition).await, [0, 5]);
}

#[tokio::test(start_paused = true)]
async fn a_producer_goes_on_and_is_deduplicated_after_its_batches_are_gone() {
    let (topics, partition) = partition(&COMPACT).await;
    let send = async |sequence| {
        let batch = Batch::encode(&[record("a", "1", 0)], Compression::None);
        let batch = batch.produced_by(Producer { id: 7, epoch: 0, sequence }, false);
        partition.append(batch, None).await.unwrap().offset
    };
    send(0).await;
    partition.produce(&[record("a", "2", 0)]).await.unwrap();
    assert_eq!(settle(&topics, &partition).await, [1]);
    assert_eq!((send(0).await, send(1).await), (0, 2));
}

#[tokio::test(start_paused = true)]
async fn a_late_pass_leaves_a_topic_alone_that_is_no_longer_compacted() {
    let (topics, partition) = partition(&COMPACT).await;
    let change = |topic: &mut Topic| topic.config.set("cleanup.policy", Some("delete"));
    topics.update("orders", &change).await.unwrap();
    partition.produce(&[record("a", "1", 0), record("a", "2", 0)]).await.unwrap();
    compact(&topics, &partition).await.unwrap();
    assert_eq!(offsets(&partition, 0, 10).await.0, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn the_active_segment_is_spared_and_supersedes_nothing() {
    let (topics, partition) = partition(&COMPACT[1..]).await;
    let updates = [record("a", "1", 0), record("a", "2", 0)];
    for (days, kept) in [(0, vec![0, 1]), (7, vec![3]), (1, vec![3, 4, 5]), (7, vec![7])] {
        partition.produce(&updates).await.unwrap();
        tokio::time::advance(Duration::from_secs(days * 24 * 3_600)).await;
        settle(&topics, &partition).await;
        assert_eq!(offsets(&partition, 0, 10).await.0, kept);
    }
}

#[tokio::test(start_paused = true)]
async fn a_topic_of_an_earlier_version_has_no_active_segment_until_it_is_configured() {
    let (topics, partition) = partition(&COMPACT[1..2]).await;
    let row = encode_row(|row| {
        row.blob(b"orders");
        row.u128(partition.topic().id);
        row.u32(1);
        row.bool(false);
        for text in ["cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0"] {
            row.blob(text.as_bytes());
        }
    });
    topics.database().set(&TOPICS, "name/orders", row).await.unwrap();
    for (key, kept) in [("retention.ms", vec![1]), ("segment.ms", vec![1, 2, 3])] {
        let change = |topic: &mut Topic| topic.config.set(key, Some("3600000"));
        topics.update("orders", &change).await.unwrap();
        partition.produce(&[record("a", "1", 0), record("a", "2", 0)]).await.unwrap();
        compact(&topics, &partition).await.unwrap();
        assert_eq!(offsets(&partition, 0, 10).await.0, kept);
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_stamp_outlives_its_records_and_no_consumer_sees_its_batch() {
    let (topics, partition) = partition(&COMPACT).await;
    for (sequence, kept) in [(0, 1), (1, 3)] {
        let (old, stamp) = ([record("k", "old", 9)], Stamp { timestamp: 7, sequence });
        Sender::resume(9, 0, sequence).append(&partition, &old, Stamped(stamp)).await.unwrap();
        partition.produce(&[record("k", "new", 5)]).await.unwrap();
        settle(&topics, &partition).await;

        let mut stamps = Vec::new();
        let visit = &mut |stamp: Stamp, count: u32| stamps.push((stamp, count));
        crate::commits::visit_stamps(&partition, 0, visit).await.unwrap();
        assert_eq!(stamps, [(stamp, 1)]);
        let found = partition.read(log::Read { bytes_max: 1, ..Default::default() }).await.unwrap();
        assert_eq!(Vec::from_iter(found.batches.iter().map(|it| it.offset)), [kept]);
        assert_eq!(partition.at_largest_time().await.unwrap().unwrap().offset, kept);
    }
}

#[tokio::test(start_paused = true)]
async fn the_headers_of_earlier_stamps_go_although_no_stamp_is_new() {
    let (topics, partition) = partition(&COMPACT).await;
    for (sequence, key) in [(0, "a"), (1, "b"), (2, "c")] {
        let (old, stamp) = ([record(key, "old", 0)], Stamp { timestamp: 7, sequence });
        Sender::resume(9, 0, sequence).append(&partition, &old, Stamped(stamp)).await.unwrap();
    }
    partition.produce(&[record("d", "new", 0)]).await.unwrap();
    settle(&topics, &partition).await;
    partition.produce(&["a", "b", "c"].map(|key| record(key, "new", 0))).await.unwrap();
    assert_eq!(settle(&topics, &partition).await, [3, 4]);

    let mut sequences = Vec::new();
    let visit = &mut |stamp: Stamp, _: u32| sequences.push(stamp.sequence);
    crate::commits::visit_stamps(&partition, 0, visit).await.unwrap();
    assert_eq!(sequences, [2]);
}
