use super::*;
use crate::tests::{partition, record};
use crate::{Partition, Record};
use std::time::Duration;

const REQUEST: Request = Request {
    count: 10,
    invisible_ms: 10_000,
    wait: Duration::from_secs(1),
    attempts_max: 2,
    filter: &|_| true,
};

/// A group's queue on two nodes, with one message for each `KEY=VALUE`.
async fn queues(kind: &str, messages: &str) -> ([Queue; 2], Partition) {
    let (topics, to) = partition(&[("message.type", kind)]).await;
    for (key, value) in messages.split_whitespace().filter_map(|it| it.split_once('=')) {
        to.produce(&[record(key, value, 0)]).await.unwrap();
    }
    ([(); 2].map(|()| Queues::new(&topics).queue(to.topic(), "workers").unwrap()), to)
}

async fn receive(queue: &Queue, expected: &str) -> Vec<Receipt> {
    let found = queue.receive(REQUEST).await.unwrap();
    let value = |it: &Delivery| String::from_utf8_lossy(it.record.value.as_ref().unwrap()).into();
    assert_eq!(found.iter().map(value).collect::<Vec<String>>().join(" "), expected);
    found.iter().map(|delivery| delivery.receipt).collect()
}

async fn pass(queue: &Queue, seconds: u64) {
    queue.db().sleep(Duration::from_secs(seconds)).await;
}

#[tokio::test(start_paused = true)]
async fn a_message_comes_again_until_it_is_acknowledged() {
    let ([one, other], _) = queues("normal", "k=1 k=2 k=3").await;
    let first = receive(&one, "1 2 3").await;
    receive(&other, "").await;
    assert_eq!(other.settle(&first[..1], Settlement::Acknowledge).await, Ok(vec![true]));
    assert_eq!(one.settle(&first[1..2], Settlement::Hide(60_000)).await, Ok(vec![true]));
    assert_eq!(one.settle(&first[1..2], Settlement::Renew(0)).await, Ok(vec![false]));
    pass(&one, 10).await;
    let second = receive(&other, "3").await;
    assert_eq!(one.settle(&first, Settlement::Acknowledge).await, Ok(vec![true, true, false]));
    assert_eq!(one.settle(&second, Settlement::Acknowledge).await, Ok(vec![true]));
    pass(&one, 100).await;
    receive(&one, "").await;
    assert_eq!(one.db().range(&BUCKET, &one.keys.all()).await.unwrap().len(), 1, "the cursor");
}

#[tokio::test(start_paused = true)]
async fn a_key_is_delivered_in_order_and_holds_up_no_other() {
    let ([one, other], to) = queues("fifo", "a=a1 a=a2 b=b1 a=a3").await;
    let first = receive(&one, "a1 b1").await;
    other.settle(&first[1..], Settlement::Acknowledge).await.unwrap();
    to.produce(&[record("b", "b2", 0), record("a", "a4", 0)]).await.unwrap();
    other.settle(&receive(&other, "b2").await, Settlement::Acknowledge).await.unwrap();
    pass(&one, 10).await;
    for (expected, how) in [("a1", Settlement::Reject), ("a2", Settlement::Acknowledge)] {
        other.settle(&receive(&one, expected).await, how).await.unwrap();
    }
    one.settle(&receive(&other, "a3").await, Settlement::Acknowledge).await.unwrap();
    receive(&one, "a4").await;
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_can_be_replayed_after_retention_has_deleted_the_original() {
    let ([queue, _], to) = queues("normal", "k=poison").await;
    for expected in ["poison", "poison", ""] {
        receive(&queue, expected).await;
        pass(&queue, 10).await;
    }
    let dead = queue.dead_letters(None, 10).await.unwrap();
    assert_eq!(dead.iter().map(|letter| letter.attempts).collect::<Vec<_>>(), [2]);
    to.delete_before(1).await.unwrap();
    assert_eq!(queue.resolve(&[dead[0].position], true).await, Ok(1));
    assert_eq!(queue.resolve(&[dead[0].position], true).await, Ok(0));
    receive(&queue, "poison").await;
    let progress = Progress { group: "workers".into(), backlog: 0, unacknowledged: 1, dead: 0 };
    assert_eq!(queue.queues.progress(to.topic()).await, Ok(vec![progress]));
    queue.reset().await.unwrap();
    assert_eq!(queue.queues.progress(to.topic()).await, Ok(vec![]));
}

#[tokio::test(start_paused = true)]
async fn competing_consumers_get_each_wanted_message_once() {
    let ([one, other], to) = queues("normal", "").await;
    let consume = async |queue: &Queue| {
        let request = Request { count: 3, filter: &|it: &Record| it.offset % 300 < 10, ..REQUEST };
        let mut offsets = Vec::new();
        while let found @ [_, ..] = &queue.receive(request).await.unwrap()[..] {
            offsets.extend(found.iter().map(|delivery| delivery.record.offset));
        }
        offsets
    };
    let records = vec![record("k", "v", 0); 900];
    let (mine, theirs, _) = tokio::join!(consume(&one), consume(&other), to.produce(&records));
    let mut all = [mine, theirs].concat();
    all.sort_unstable();
    assert_eq!(all, (0..900).filter(|offset| offset % 300 < 10).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn a_group_goes_on_in_a_log_that_was_restored_without_its_records() {
    let ([queue, _], to) = queues("normal", "k=1 k=2 k=3").await;
    receive(&queue, "1 2 3").await;
    queue.db().delete_logs(to.topic().id).await.unwrap();
    pass(&queue, 20).await;
    receive(&queue, "").await;
    to.produce(&[record("k", "new", 0)]).await.unwrap();
    receive(&queue, "new").await;
}

#[tokio::test(start_paused = true)]
async fn a_group_has_one_filter_while_its_consumers_receive() {
    let ([one, other], _) = queues("normal", "").await;
    let refused = Err(Error::FilterInUse("workers".into()));
    for _ in 0..3 {
        assert_eq!(one.use_filter("paid", Some("a")).await, Ok(()));
        pass(&one, 30).await;
        assert_eq!(other.use_filter("new", Some("b")).await, refused);
    }
    assert_eq!(other.use_filter("new", Some("a")).await, Ok(()));
    assert_eq!(one.use_filter("paid", None).await, refused);
    pass(&one, 60).await;
    assert_eq!(one.use_filter("paid", None).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_fifo_topic_gains_partitions_only_without_a_backlog() {
    let ([queue, _], to) = queues("fifo", "a=a1").await;
    let grow = |topic: &mut Topic| {
        topic.partitions += 1;
        Ok(())
    };
    let grow = async || queue.queues.topics.update("orders", &grow).await;
    assert!(matches!(grow().await, Err(Error::InvalidPartitions(_))));
    receive(&queue, "a1").await;
    to.produce(&[record("b", "b1", 0)]).await.unwrap();
    assert!(matches!(grow().await, Err(Error::InvalidPartitions(_))));
    receive(&queue, "b1").await;
    assert_eq!(grow().await.unwrap().partitions, 2);
}

#[tokio::test(start_paused = true)]
async fn a_fifo_topic_gains_partitions_once_its_kafka_consumers_have_caught_up() {
    let ([queue, _], to) = queues("fifo", "a=a1").await;
    crate::tests::transact(&to, 1, record("a", "a2", 0), Some(true)).await;
    let topics = &queue.queues.topics;
    let grow = |topic: &mut Topic| {
        topic.partitions += 1;
        Ok(())
    };
    for (offset, is_allowed) in [(1, false), (2, true)] {
        let offsets = [(to.id(), crate::Offset { offset, ..Default::default() })].into();
        topics.groups().reset("billing", &offsets).await.unwrap();
        assert_eq!(topics.update("orders", &grow).await.is_ok(), is_allowed);
    }
}

#[tokio::test(start_paused = true)]
async fn a_start_applies_once_and_neither_to_new_partitions_nor_after_a_reset() {
    let ([queue, _], to) = queues("normal", "k=old").await;
    queue.queues.set_start("workers", Some("latest")).await.unwrap();
    receive(&queue, "").await;
    to.produce(&[record("k", "new", 0)]).await.unwrap();
    receive(&queue, "new").await;
    queue.reset().await.unwrap();
    receive(&queue, "old new").await;

    let topics = &queue.queues.topics;
    let grow = |topic: &mut Topic| {
        topic.partitions = 2;
        Ok(())
    };
    let grown = topics.catalog().update("orders", &grow).await.unwrap();
    topics.partition(&grown, 1).unwrap().produce(&[record("k", "added", 0)]).await.unwrap();
    receive(&queue.queues.queue(&grown, "workers").unwrap(), "added").await;
}

#[tokio::test(start_paused = true)]
async fn a_group_stands_at_its_oldest_unacknowledged_message_and_can_be_moved() {
    let ([queue, _], to) = queues("normal", "k=1 k=2 k=3").await;
    assert_eq!(queue.has_begun().await, Ok(false));
    let receipts = receive(&queue, "1 2 3").await;
    queue.settle(&[receipts[0], receipts[2]], Settlement::Acknowledge).await.unwrap();
    assert_eq!(queue.standing(0).await, Ok(Standing { start: 1, lag: 1 }));
    let listed = queue.queues.groups().await.unwrap();
    assert_eq!(Vec::from_iter(listed), [("workers".into(), vec![to.topic().id])]);
    queue.seek(Position { partition: 0, offset: 2 }).await.unwrap();
    pass(&queue, 11).await;
    receive(&queue, "3").await;
    queue.forget().await.unwrap();
    assert!(queue.queues.groups().await.unwrap().is_empty());
}
