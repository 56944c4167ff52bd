use super::*;
use crate::held::{BUCKET, CheckPolicy, Checker, Held, Waiting};
use crate::tests::{partition, record};
use crate::{Config, Error, Topic};
use futures_util::future::{self, BoxFuture};
use handle::db::Range;
use kit::testing::Cluster;
use std::sync::Arc;
use std::time::Duration;

struct Nobody;

impl Checker for Nobody {
    fn ask<'a>(&'a self, _: &'a Topic, _: &'a Waiting, _: Record) -> BoxFuture<'a, bool> {
        Box::pin(future::ready(false))
    }

    fn parked(&self, _: &Topic, _: &Waiting) {}
}

fn run_timers(cluster: &Cluster, node: u64) {
    let context = cluster.context(&crate::SERVICE, node);
    let (held, policy) = (
        Held::new(&Topics::new(context.database())),
        CheckPolicy { interval_ms: 1_000, checks_max: 1 },
    );
    context.database().spawn(held.run(context.peers(), Arc::new(Nobody), policy.into()));
}

async fn send(topics: &Topics, record: &Record, commits: bool) -> Result<()> {
    let send = |txn: Transaction| async move {
        Outbox::new(topics).send(&txn, "orders", record).await?;
        if commits { Ok(()) } else { Err(Error::Unreadable("the caller's row".into())) }
    };
    topics.database().transact(send).await
}

#[tokio::test(start_paused = true)]
async fn committed_messages_arrive_once_and_in_the_order_of_their_key() {
    let cluster = Cluster::new(2);
    let topics = Topics::new(&cluster.database());
    let mut config = Config::default();
    config.set("max.message.bytes", Some("2000000")).unwrap();
    let topic = topics.catalog().create("orders", 1, config).await.unwrap();
    let large = "x".repeat(1_500_000);
    send(&topics, &record("large", &large, 0), true).await.unwrap();
    // More than a page of timers waits before any node releases them.
    for number in 0..1_500 {
        if number == 900 {
            [1, 2].into_iter().for_each(|node| run_timers(&cluster, node));
        } else if number == 1_200 {
            cluster.stop(1);
        }
        let message = record(&(number % 3).to_string(), &number.to_string(), 0);
        assert_eq!(send(&topics, &message, number % 5 != 0).await.is_ok(), number % 5 != 0);
        tokio::time::sleep(Duration::from_millis(number % 4)).await;
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    let (partition, mut records) = (topics.partition(&topic, 0).unwrap(), Vec::new());
    while records.len() as u64 != partition.bounds().await.unwrap().end {
        records.extend(partition.fetch(records.len() as u64, usize::MAX, 0).await.unwrap().records);
    }
    let values = |key: &str| {
        let own = records.iter().filter(|it| it.key.as_deref() == Some(key.as_bytes()));
        Vec::from_iter(own.map(|it| String::from_utf8(it.value.clone().unwrap().into()).unwrap()))
    };
    for key in 0..3 {
        let sent = (0..1_500).filter(|number| number % 3 == key && number % 5 != 0);
        assert_eq!(values(&key.to_string()), Vec::from_iter(sent.map(|it| it.to_string())));
    }
    assert!(values("large") == [large]);
    assert!(topics.database().range(&BUCKET, &Range::prefix("b")).await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_full_or_deleted_topic_fails_the_transaction() {
    let (topics, _) = partition(&[("quota.bytes", "1500")]).await;
    let message = record("k", &"x".repeat(1_000), 0);
    send(&topics, &message, true).await.unwrap();
    assert!(matches!(send(&topics, &message, true).await, Err(Error::QuotaExceeded { .. })));
    topics.catalog().delete("orders", None).await.unwrap();
    assert!(matches!(send(&topics, &message, true).await, Err(Error::NoSuchTopic(_))));
}
