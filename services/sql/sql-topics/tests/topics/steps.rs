//! One node in memory: a backup at each of its steps, a forgotten producer, a stuck queue, and a
//! deleted topic.

use crate::clock;
use crate::faults::{settle, start};
use crate::workload::{COPIES, Client, DOOMED, KEYS, ORDERS, Values, create_topics};
use handle::db::log::{self, Append, Content, Read};
use handle::db::{Bucket, Database, Memory, Range};
use handle::peers::Network;
use kit::backup::{Producer, Row, Snapshot};
use kit::cli::report::Failed;
use kit::metrics::Registry;
use sim::process::{Fault, Process};
use sql_store::Queue;
use std::sync::Arc;
use std::time::Duration;
use topics::commits::Deleted;
use topics::records::{Batch, Compression};
use topics::{Record, Topics};
use underpin_sql_topics::delivery::resumption;

const BUCKETS: [&str; 4] = ["_sql", "_topics", "_topic_groups", "_held"];
const SECOND: Duration = Duration::from_secs(1);

/// The rows of SQL in a snapshot.
struct SqlRows(Vec<Row>);

impl Snapshot for SqlRows {
    fn scan(&mut self, _: &Bucket, prefix: &[u8], limit: usize) -> Result<Vec<Row>, Failed> {
        Ok(self.0.iter().filter(|row| row.0.starts_with(prefix)).take(limit).cloned().collect())
    }

    fn producers(&mut self) -> Result<Vec<Producer>, Failed> {
        Ok(vec![resumption(self)?])
    }
}

async fn node(db: &Database, metrics: &Registry) -> Client {
    let client = start(db, &Network::default(), 1, metrics);
    create_topics(client.topics()).await.unwrap();
    client.delivery.enable().await.unwrap();
    client
}

/// Copies the buckets, and returns the first producer id of the batches that must be left out.
async fn copy_rows(from: &Database, to: &Database) -> u64 {
    let mut sql = SqlRows(Vec::new());
    for name in BUCKETS {
        let bucket = Bucket::system(name);
        let rows = from.range(&bucket, &Range::prefix("")).await.unwrap();
        for (key, value) in &rows {
            to.set(&bucket, key, value).await.unwrap();
        }
        sql.0.extend(rows.into_iter().filter(|_| name == "_sql"));
    }
    let [Producer::Resuming { id, .. }] = sql.producers().unwrap()[..] else { panic!("no stamp") };
    id
}

/// Copies the batches as a restore does: at their offsets, and without their producers.
async fn copy_logs(from: &Database, to: &Database, left_out_from: u64) {
    for topic in Topics::new(from).catalog().list().await.unwrap().iter() {
        to.create_logs(topic.id, topic.partitions).await.unwrap();
        for log in (0..topic.partitions).map(|index| topic.log(index).unwrap()) {
            let read = Read { bytes_max: 1 << 20, ..Read::default() };
            let found = from.log(log).read(read).await.unwrap();
            for stored in found.batches {
                let Content::Records(body) = stored.content else { continue };
                let stamp = Batch::parse(body.clone()).unwrap().producer().unwrap().id;
                if stamp.cast_unsigned() < left_out_from {
                    let append = Append { body, count: stored.count, time: None, producer: None };
                    to.log(log).append_at(stored.offset, append).await.unwrap();
                }
            }
            to.log(log).skip_to(found.next).await.unwrap();
        }
    }
}

/// Takes the snapshot after so many steps, and reads the logs a moment later.
async fn restore_after(steps: u64) -> Result<u64, String> {
    let memory = Arc::new(Memory::new(clock::slow_world()));
    let (process, outside) =
        (Process::new(clock::world()), Database::new(clock::world(), memory.clone()));
    let client =
        node(&Database::new(Arc::new(process.clone()), memory), &Registry::default()).await;
    let worker = client.clone();
    client.db().spawn(async move {
        for round in 0..=u32::MAX {
            let _ = worker.produce(round as u8 % (KEYS - 1)).await;
            let _ = worker.consume(round % 2).await;
        }
    });
    process.plan(steps, Fault::Pause(SECOND / 5));
    while process.is_threatened() {
        clock::sleep(SECOND / 100).await;
    }
    // The requests that were under way end first.
    clock::sleep(SECOND / 20).await;
    let restored = clock::database();
    let left_out_from = copy_rows(&outside, &restored).await;
    clock::sleep(SECOND / 4).await;
    process.kill();
    copy_logs(&outside, &restored, left_out_from).await;
    let client = node(&restored, &Registry::default()).await;
    settle(&client).await?;
    for key in 0..KEYS {
        client.produce(key).await?;
    }
    settle(&client).await
}

#[test]
fn a_backup_from_any_step_restores_each_message_once() {
    for steps in (0..900).step_by(23) {
        let restored = clock::run_seed(steps % 3, restore_after(steps));
        assert!(restored.is_ok(), "after {steps} steps: {restored:?}");
    }
}

async fn commit(client: &Client, topics: &[&str], value: u64) {
    let txn = client.begin();
    for topic in topics {
        client.send(&txn, topic, 0, value).await.unwrap();
    }
    txn.commit().await.unwrap();
}

fn metric(metrics: &Registry, name: &str) -> u64 {
    let text = metrics.text(1);
    let line = text.lines().find(|line| line.starts_with(name)).unwrap();
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

#[test]
fn a_reader_does_not_wait_for_further_messages() {
    clock::run(async {
        let db = clock::database();
        let client = node(&db, &Registry::default()).await;
        let topic = client.topics().catalog().get(ORDERS).await.unwrap();
        let log = topic.log(topic.partition_of(&[0])).unwrap();
        commit(&client, &[ORDERS], 1).await;
        let (began, timestamp) = (db.now(), client.store.newest().await.unwrap().timestamp);
        client.delivery.await_arrival(log, timestamp).await.unwrap();
        let waited = db.now() - began;
        assert!(waited < SECOND / 20, "{waited:?} of simulated time");
        assert_eq!(client.values(ORDERS).await.unwrap()[&0], [1]);
    });
}

#[test]
fn a_log_that_has_forgotten_the_producer_gets_no_message_twice() {
    assert_eq!(values_after_forgetting(0), [1, 2, 3]);
}

#[test]
fn nor_does_it_if_the_batch_with_the_stamp_is_deleted() {
    assert_eq!(values_after_forgetting(2), [3]);
}

/// A manager dies before it has stored its cursor, and the records before an offset are deleted.
fn values_after_forgetting(start: u64) -> Vec<u64> {
    clock::run_seed(0, async move {
        let (memory, metrics) = (Arc::new(Memory::new(clock::world())), Registry::default());
        let (process, db) =
            (Process::new(clock::world()), Database::new(clock::world(), memory.clone()));
        let client = node(&Database::new(Arc::new(process.clone()), memory), &metrics).await;
        commit(&client, &[ORDERS], 1).await;
        clock::sleep(SECOND).await;
        commit(&client, &[ORDERS], 2).await;
        clock::sleep(SECOND / 1_000).await;
        assert_eq!(client.values(ORDERS).await.unwrap()[&0], [1, 2]);
        process.kill();
        assert_eq!(Queue::any_is_filled(&db).await, Ok(true));

        let topic = Topics::new(&db).catalog().get(ORDERS).await.unwrap();
        let rows = db.range(&Bucket::system("_sql"), &Range::prefix("")).await.unwrap();
        let queued = topics::commits::queued(&mut SqlRows(rows)).unwrap();
        let queued = Vec::from_iter(queued.into_iter().map(|(log, cursor)| (log, cursor.offset)));
        assert_eq!(queued, [(topic.log(topic.partition_of(&[0])).unwrap(), 1)]);
        let log = db.log(topic.log(topic.partition_of(&[0])).unwrap());
        let other = Record { key: Some(vec![1].into()), ..Record::default() };
        let body = Batch::encode(&[other], Compression::None).bytes().clone();
        for id in 0..=10_000 {
            let producer = Some(log::Producer { id, epoch: 0, sequence: 0, transaction: None });
            log.append(Append { body: body.clone(), count: 1, time: None, producer })
                .await
                .unwrap();
        }
        let partition = Topics::new(&db).partition(&topic, topic.partition_of(&[0])).unwrap();
        partition.delete_before(start).await.unwrap();
        let successor = node(&db, &Registry::default()).await;
        commit(&successor, &[ORDERS], 3).await;
        clock::sleep(SECOND).await;
        successor.values(ORDERS).await.unwrap().remove(&0).unwrap()
    })
}

/// Freezes a manager so many steps after its first commit has begun. Returns how often the message
/// arrives, in a log that is replaced meanwhile by one that knows no producers.
async fn arrivals_after_freeze(steps: u64) -> usize {
    let memory = Arc::new(Memory::new(clock::slow_world()));
    let (process, db) =
        (Process::new(clock::world()), Database::new(clock::world(), memory.clone()));
    let frozen =
        node(&Database::new(Arc::new(process.clone()), memory), &Registry::default()).await;
    commit(&frozen, &[COPIES], 1).await;
    clock::sleep(SECOND).await;
    process.plan(steps, Fault::Pause(20 * SECOND));
    let sender = frozen.clone();
    frozen.db().spawn(async move {
        let txn = sender.begin();
        if sender.send(&txn, ORDERS, 0, 1).await.is_ok() {
            let _ = txn.commit().await;
        }
    });
    while process.is_threatened() {
        clock::sleep(SECOND / 100).await;
    }
    let successor = start(&db, &Network::default(), 2, &Registry::default());
    clock::sleep(15 * SECOND).await;
    let arrivals = async || successor.values(ORDERS).await.unwrap().get(&0).map_or(0, Vec::len);
    let (before, topic) = (arrivals().await, Topics::new(&db).catalog().get(ORDERS).await.unwrap());
    db.delete_logs(topic.id).await.unwrap();
    db.create_logs(topic.id, topic.partitions).await.unwrap();
    clock::sleep(10 * SECOND).await;
    before + arrivals().await
}

#[test]
fn a_manager_that_was_frozen_does_not_repeat_what_its_successor_has_sent() {
    let arrivals = Vec::from_iter((15..40).map(|it| clock::run_seed(0, arrivals_after_freeze(it))));
    assert_eq!(arrivals.iter().max(), Some(&1), "{arrivals:?}");
}

#[test]
fn a_restored_queue_skips_the_messages_that_were_deleted_during_its_backup() {
    clock::run(async {
        let (memory, restored) = (Arc::new(Memory::new(clock::world())), clock::database());
        let (process, db) =
            (Process::new(clock::world()), Database::new(clock::world(), memory.clone()));
        let client =
            node(&Database::new(Arc::new(process.clone()), memory), &Registry::default()).await;
        for value in 1..=3 {
            commit(&client, &[ORDERS, COPIES], value).await;
        }
        clock::sleep(SECOND / 1_000).await;
        process.kill();
        copy_rows(&db, &restored).await;
        let rows = db.range(&Bucket::system("_sql"), &Range::prefix("")).await.unwrap();
        let orders = client.topics().catalog().get(ORDERS).await.unwrap().id;
        for (log, cursor) in topics::commits::queued(&mut SqlRows(rows)).unwrap() {
            // What was noted for the queue of another cluster does not count.
            let producer = cursor.producer + u64::from(log.set != orders);
            let deleted = Deleted { producer, timestamp: u64::MAX, released: 2 };
            deleted.store(&restored, log).await.unwrap();
        }
        let client = node(&restored, &Registry::default()).await;
        commit(&client, &[ORDERS, COPIES], 4).await;
        clock::sleep(SECOND).await;
        assert_eq!(client.values(ORDERS).await.unwrap()[&0], [3, 4]);
        assert_eq!(client.values(COPIES).await.unwrap()[&0], [1, 2, 3, 4]);
    });
}

#[test]
fn a_stuck_queue_delays_no_commit_and_no_other_topic() {
    clock::run(async {
        let (db, metrics) = (clock::database(), Registry::default());
        let client = node(&db, &metrics).await;
        let topic = client.topics().catalog().get(ORDERS).await.unwrap();
        let log = topic.log(topic.partition_of(&[0])).unwrap();
        let queue = &Queue::new(&db, [&b"p"[..], &log.key()[..]].concat().into());
        let damage = |txn| async move {
            queue.set_cursor_in(&txn, "unreadable".into());
            Ok::<(), handle::db::Error>(())
        };
        db.transact(damage).await.unwrap();
        for value in 1..=3 {
            commit(&client, &[ORDERS, COPIES], value).await;
            // No timer takes part in the delivery, and requests take no time here.
            clock::sleep(SECOND / 1_000).await;
            assert_eq!(client.values(COPIES).await.unwrap()[&0], Vec::from_iter(1..=value));
        }
        clock::sleep(10 * SECOND).await;
        assert_eq!(client.values(ORDERS).await.unwrap(), Values::new());
        assert_eq!(metric(&metrics, "underpin_sql_message_queues_stuck"), 1);

        queue.delete_cursor().await.unwrap();
        clock::sleep(2 * SECOND).await;
        assert_eq!(client.values(ORDERS).await.unwrap()[&0], [1, 2, 3]);
        assert_eq!(metric(&metrics, "underpin_sql_message_queues_stuck"), 0);
        assert_eq!(metric(&metrics, "underpin_sql_messages_released_total"), 6);
    });
}

#[test]
fn a_message_for_a_deleted_topic_does_not_reach_its_successor() {
    clock::run(async {
        let (db, metrics) = (clock::database(), Registry::default());
        let client = node(&db, &metrics).await;
        commit(&client, &[DOOMED], 1).await;
        clock::sleep(SECOND).await;
        let late = [client.begin(), client.begin()];
        for txn in &late {
            client.send(txn, DOOMED, 0, 2).await.unwrap();
        }
        // Another node deletes it, so this one's cache does not hear of that.
        Topics::new(&db).catalog().delete(DOOMED, None).await.unwrap();
        assert!(client.send(&client.begin(), DOOMED, 0, 2).await.is_err());
        create_topics(client.topics()).await.unwrap();
        for txn in &late {
            txn.commit().await.unwrap();
            clock::sleep(SECOND).await;
        }
        commit(&client, &[DOOMED], 3).await;
        clock::sleep(SECOND).await;
        assert_eq!(client.values(DOOMED).await.unwrap()[&0], [3]);
        assert_eq!(metric(&metrics, "underpin_sql_messages_dropped_total"), 2);
        assert_eq!(Queue::any_is_filled(&db).await, Ok(false));
        assert_eq!(Queue::with_cursors(&db).await.unwrap().len(), 1);
    });
}
