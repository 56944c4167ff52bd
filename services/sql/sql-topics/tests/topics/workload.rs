//! Clients that commit rows with messages, a pipeline that consumes them, and what must then hold.
//!
//! Each key has a counter in a row. A transaction raises it, and sends each new value as a message.
//! So a topic is right exactly if it has 1, 2, 3 and so on for each key, up to the row's value.

use bytes::Bytes;
use handle::db::Database;
use sql_store::{Branch, Isolation, Locked, Mode, Store, Transaction, View, Wait};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use topics::{Config, Record, Topics, commits};
use underpin_sql_topics::delivery::Delivery;

pub const KEYS: u8 = 5;
/// The topic of the clients, that of the pipeline, and one that is deleted again and again.
pub const ORDERS: &str = "orders";
pub const COPIES: &str = "copies";
pub const DOOMED: &str = "doomed";
/// It is of the type `delay`, and has the last key.
const LATER: &str = "later";
const GROUP: &str = "pipeline";
const PARTITIONS: u32 = 2;
const WAIT: Wait = Wait::For(Duration::from_millis(500));

/// Why a step has failed, which a client answers by trying something else.
pub type Attempt<T> = Result<T, String>;
/// The values of each key, in the order of their offsets.
pub type Values = BTreeMap<u8, Vec<u64>>;

#[derive(Clone)]
pub struct Client {
    pub store: Store,
    pub delivery: Arc<Delivery>,
}

pub fn text(error: impl ToString) -> String {
    error.to_string()
}

pub async fn create_topics(topics: &Topics) -> Attempt<()> {
    for name in [ORDERS, COPIES, DOOMED, LATER] {
        let mut config = Config::default();
        if name == LATER {
            config.set("message.type", Some("delay")).unwrap();
        }
        topics.catalog().get_or_create(name, PARTITIONS, config).await.map_err(text)?;
    }
    Ok(())
}

impl Client {
    pub async fn produce_until(self, end: Duration) {
        while self.db().now() < end {
            let key = self.draw(KEYS.into()) as u8;
            if self.produce(key).await.is_err() || self.draw(3) == 0 {
                self.db().sleep(Duration::from_millis(self.draw(150))).await;
            }
            if self.draw(10) == 0 {
                let _ = self.finish_branches().await;
            }
        }
    }

    pub async fn consume_until(self, end: Duration) {
        while self.db().now() < end {
            if self.consume(self.draw(PARTITIONS.into()) as u32).await != Ok(true) {
                self.db().sleep(Duration::from_millis(self.draw(300))).await;
            }
        }
    }

    /// Runs a transaction of some kind. A message with the value 0 must never arrive.
    pub async fn produce(&self, key: u8) -> Attempt<()> {
        let (txn, name) = (self.begin(), Bytes::from(self.db().random().to_string()));
        let branch = match self.draw(6) {
            0 => Branch::begin(&txn, name).await.map_err(text)?,
            _ => None,
        };
        let (topic, mut count) = (topic_of(key), lock(&txn, counter(key)).await?);
        // Several messages make it a large transaction.
        for _ in 0..[1, 1, 1, 2, 7][self.draw(5) as usize] {
            if self.draw(4) == 0 {
                let savepoint = txn.savepoint();
                self.send(&txn, topic, key, 0).await?;
                txn.rollback_to(savepoint);
            }
            count += 1;
            self.send(&txn, topic, key, count).await?;
        }
        txn.put(counter(key), count.to_string().into()).map_err(text)?;
        if self.draw(4) == 0 {
            // The topic may be missing, which fails only this statement.
            let _ = self.send(&txn, DOOMED, key, count).await;
        }
        if self.draw(10) == 0 {
            self.send(&txn, topic, key, 0).await?;
            txn.rollback().await;
            return Ok(());
        }
        let Some(branch) = branch else { return txn.commit().await.map(drop).map_err(text) };
        branch.prepare(Bytes::new()).await.map_err(text)?;
        self.finish_branches().await
    }

    pub async fn finish_branches(&self) -> Attempt<()> {
        for (name, _) in Branch::list(&self.store).await.map_err(text)? {
            let (session, commit) = (self.store.session(), self.draw(4) > 0);
            Branch::finish(&session, name, commit, |_| true).await.map_err(text)?;
        }
        Ok(())
    }

    /// Copies some records, and moves the offset with them. Returns whether there were any.
    pub async fn consume(&self, index: u32) -> Attempt<bool> {
        let from = self.row(offset(index)).await?;
        let topic = self.topics().catalog().cached(ORDERS).await.map_err(text)?;
        let partition = self.topics().partition(&topic, index).map_err(text)?;
        let fetched = partition.fetch(from, 1 + self.draw(20) as usize, 0).await.map_err(text)?;
        if fetched.next == from {
            return Ok(false);
        }
        let txn = self.begin();
        if lock(&txn, offset(index)).await? != from {
            return Ok(true);
        }
        for (key, value) in fetched.records.iter().map(content) {
            self.send(&txn, COPIES, key, value).await?;
        }
        txn.put(offset(index), fetched.next.to_string().into()).map_err(text)?;
        let next = Some(fetched.next.cast_signed());
        Delivery::send_offset(&txn, GROUP, partition.id(), next).map_err(text)?;
        txn.commit().await.map(|_| true).map_err(text)
    }

    pub async fn send(&self, txn: &Transaction, topic: &str, key: u8, value: u64) -> Attempt<()> {
        let topic = self.topics().catalog().cached(topic).await.map_err(text)?;
        let to = self.topics().partition(&topic, topic.partition_of(&[key])).map_err(text)?;
        let (key, value) = (Some(vec![key].into()), Some(value.to_string().into()));
        let record = Record { key, value, ..Record::default() };
        let message = commits::admit(self.topics(), &to, &record).await.map_err(text)?;
        Delivery::send(txn, &to, &message).map_err(text)
    }

    /// Lets the pipeline catch up, and compares topics and groups with the rows. The inner error
    /// says what differs, which may be because something is still on its way.
    pub async fn compare(&self) -> Attempt<Result<u64, String>> {
        self.finish_branches().await?;
        for index in 0..PARTITIONS {
            while self.consume(index).await? {}
        }
        let (mut sent, mut total) = (BTreeMap::new(), 0);
        for topic in [ORDERS, LATER, COPIES, DOOMED] {
            sent.insert(topic, self.values(topic).await?);
        }
        for key in 0..KEYS {
            let (count, own) = (self.row(counter(key)).await?, topic_of(key));
            let found = |topic| sent[topic].get(&key).cloned().unwrap_or_default();
            for topic in [own].into_iter().chain((own == ORDERS).then_some(COPIES)) {
                if !found(topic).into_iter().eq(1..=count) {
                    return Ok(Err(format!(
                        "key {key} is at {count}; {topic}: {:?}",
                        found(topic)
                    )));
                }
            }
            if !found(DOOMED).is_sorted_by(|a, b| a < b) || found(DOOMED).last() > Some(&count) {
                return Ok(Err(format!("key {key} is at {count}; {DOOMED}: {:?}", found(DOOMED))));
            }
            total += count;
        }
        let copies = self.topics().groups().offsets(GROUP).await.map_err(text)?;
        for index in 0..PARTITIONS {
            let copy = copies.iter().find(|(log, _)| log.partition == index);
            let (copy, row) = (copy.map_or(0, |it| it.1.offset), self.row(offset(index)).await?);
            if copy != row.cast_signed() {
                return Ok(Err(format!("the offset's row has {row}, and its copy {copy}")));
            }
        }
        Ok(Ok(total))
    }

    pub async fn values(&self, topic: &str) -> Attempt<Values> {
        let (topic, mut values) = (self.topics().catalog().get(topic).await, Values::new());
        for partition in self.topics().partitions(&topic.map_err(text)?) {
            let mut offset = 0;
            loop {
                let fetched = partition.fetch(offset, usize::MAX, 0).await.map_err(text)?;
                for (key, value) in fetched.records.iter().map(content) {
                    values.entry(key).or_default().push(value);
                }
                if std::mem::replace(&mut offset, fetched.next) == fetched.next {
                    break;
                }
            }
        }
        Ok(values)
    }

    pub fn begin(&self) -> Transaction {
        self.store.begin(Isolation::RepeatableRead)
    }

    pub fn topics(&self) -> &Topics {
        self.delivery.topics()
    }

    pub fn db(&self) -> &Database {
        self.store.database()
    }

    async fn row(&self, key: Bytes) -> Attempt<u64> {
        Ok(number(self.begin().get(&key, View::Snapshot).await.map_err(text)?.as_ref()))
    }

    fn draw(&self, below: u64) -> u64 {
        self.db().random() % below
    }
}

async fn lock(txn: &Transaction, key: Bytes) -> Attempt<u64> {
    match &txn.lock_and_get(&[key], Mode::Exclusive, WAIT).await.map_err(text)?[0] {
        Locked::Value(value) => Ok(number(value.as_ref())),
        Locked::Skipped => unreachable!("it waits"),
    }
}

fn topic_of(key: u8) -> &'static str {
    if key == KEYS - 1 { LATER } else { ORDERS }
}

fn counter(key: u8) -> Bytes {
    format!("counter/{key}").into()
}

fn offset(partition: u32) -> Bytes {
    format!("offset/{partition}").into()
}

fn content(record: &Record) -> (u8, u64) {
    (record.key.as_ref().unwrap()[0], number(record.value.as_ref()))
}

fn number(value: Option<&Bytes>) -> u64 {
    value.map_or(0, |it| str::from_utf8(it).unwrap().parse().unwrap())
}
