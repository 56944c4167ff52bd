//! Half messages and a FIFO queue in simulated clusters with crashes and network partitions. Every
//! node believes that it is in charge of the timers, so all of them race.

use futures_util::future::{BoxFuture, join_all};
use handle::Later;
use handle::db::Database;
use handle::peers::{Network, Node, Peers};
use sim::{Run, run_service};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use underpin_topics::held::{CheckPolicy, Checker, Decision, Held, Outcome, State, Waiting};
use underpin_topics::queue::{Queues, Request, Settlement};
use underpin_topics::{Config, Record, Result, Topic, Topics};

const ORDERS: u128 = 60;
const SECONDS: u64 = 6;
const KEYS: u8 = 12;

type Orders = Arc<Mutex<BTreeMap<u128, Decision>>>;

/// A service with its own database, which holds the first decision about each order.
#[derive(Clone)]
struct Shop {
    topics: Topics,
    orders: Orders,
}

impl Shop {
    fn decide(&self, id: u128, proposed: Decision) -> Decision {
        *self.orders.lock().unwrap().entry(id).or_insert(proposed)
    }

    async fn place(&self, topic: &Arc<Topic>, id: u128) {
        let (db, held) = (self.topics.database(), Held::new(&self.topics));
        db.sleep(Duration::from_millis(id as u64 * 90)).await;
        // A world with very slow disks could not work off all orders before its end.
        if db.now() > Duration::from_secs(SECONDS) {
            return;
        }
        let (key, value) = (Some(vec![id as u8 % KEYS].into()), Some(vec![id as u8].into()));
        let (to, record) =
            (self.topics.partition(topic, 0).unwrap(), Record { key, value, ..Record::default() });
        if held.prepare(&to, id, &record, 100, "").await != Ok(Outcome::Done) {
            return;
        }
        db.sleep(Duration::from_millis(db.random() % 150)).await;
        let decision = self
            .decide(id, if id.is_multiple_of(7) { Decision::Rollback } else { Decision::Commit });
        // Every third producer dies before it reports its decision.
        if db.random() % 3 > 0 {
            let outcome = held.decide(topic, id, decision).await;
            assert!(matches!(outcome, Ok(Outcome::Done) | Err(_)), "{id}: {outcome:?}");
        }
    }

    /// Notes each first delivery, until there are enough.
    async fn consume(
        &self,
        topic: &Arc<Topic>,
        seen: &Mutex<Vec<u8>>,
        is_done: &(dyn Fn() -> bool + Sync),
    ) {
        let queue = Queues::new(&self.topics).queue(topic, "workers").unwrap();
        let wait = Duration::from_millis(200);
        let request =
            Request { count: 4, invisible_ms: 500, wait, attempts_max: 1_000, filter: &|_| true };
        while !is_done() {
            let found = queue.receive(request).await.unwrap_or_default();
            for id in found.iter().map(|delivery| order_of(&delivery.record)) {
                let mut seen = seen.lock().unwrap();
                if !seen.contains(&id) {
                    seen.push(id);
                }
            }
            let receipts: Vec<_> = found.iter().map(|delivery| delivery.receipt).collect();
            let _ = queue.settle(&receipts, Settlement::Acknowledge).await;
        }
    }

    async fn until<T>(&self, attempt: impl Fn() -> BoxFuture<'static, Result<Option<T>>>) -> T {
        loop {
            match attempt().await {
                Ok(Some(found)) => return found,
                _ => self.topics.database().sleep(Duration::from_millis(200)).await,
            }
        }
    }
}

impl Checker for Shop {
    fn ask<'a>(&'a self, topic: &'a Topic, half: &'a Waiting, _: Record) -> BoxFuture<'a, bool> {
        let decision = self.decide(half.id, Decision::Rollback);
        Box::pin(
            async move { Held::new(&self.topics).decide(topic, half.id, decision).await.is_ok() },
        )
    }

    fn parked(&self, _: &Topic, half: &Waiting) {
        panic!("{} was parked", half.id);
    }
}

fn order_of(record: &Record) -> u8 {
    record.value.as_ref().unwrap()[0]
}

async fn world(dbs: Vec<Database>, orders: Orders) -> std::result::Result<(), String> {
    let shops: Vec<_> =
        dbs.iter().map(|db| Shop { topics: Topics::new(db), orders: orders.clone() }).collect();
    for (shop, db) in shops.iter().zip(&dbs) {
        let alone = Network::default().join(Node { id: 1, alive: true, ..Node::default() }, db);
        let (checker, policy) =
            (Arc::new(shop.clone()), CheckPolicy { interval_ms: 200, checks_max: 3 });
        db.spawn(Held::new(&shop.topics).run(Peers::new(alone, "held"), checker, policy.into()));
    }
    let first = &shops[0];
    let create = || -> BoxFuture<_> {
        let (topics, mut config) = (first.topics.clone(), Config::default());
        config.set("message.type", Some("fifo")).unwrap();
        Box::pin(async move { topics.catalog().get_or_create("orders", 1, config).await.map(Some) })
    };
    let topic = &first.until(create).await;
    let committed = || -> Vec<u8> {
        let orders = orders.lock().unwrap();
        orders.iter().filter(|it| *it.1 == Decision::Commit).map(|it| *it.0 as u8).collect()
    };
    let (seen, settled) = (Mutex::default(), Mutex::new(None));
    let is_done = || {
        settled
            .lock()
            .unwrap()
            .is_some_and(|count| Mutex::<Vec<u8>>::lock(&seen).unwrap().len() >= count)
    };
    let produce = async {
        join_all((0..ORDERS).map(|id| shops[id as usize % shops.len()].place(topic, id))).await;
        let decided = || -> BoxFuture<_> {
            let (held, topic) = (Held::new(&first.topics), topic.clone());
            Box::pin(async move {
                Ok(held.list(&topic, State::Half, None, 1).await?.is_empty().then_some(()))
            })
        };
        first.until(decided).await;
        *settled.lock().unwrap() = Some(committed().len());
    };
    let consume = join_all(shops.iter().map(|shop| shop.consume(topic, &seen, &is_done)));
    futures_util::future::join(produce, consume).await;

    dbs[0].sleep(Duration::from_secs(1)).await;
    let read = || -> BoxFuture<_> {
        let partition = first.topics.partition(topic, 0).unwrap();
        Box::pin(async move { partition.fetch(0, usize::MAX, 0).await.map(Some) })
    };
    let mut stored: Vec<u8> = first.until(read).await.records.iter().map(order_of).collect();
    let mut seen = seen.into_inner().unwrap();
    for ids in [&mut stored, &mut seen] {
        ids.sort_by_key(|id| id % KEYS);
    }
    assert_eq!(seen, stored, "each key must be delivered in the order of the log");
    stored.sort_unstable();
    assert_eq!(stored, committed(), "the log must have each committed order once");
    Ok(())
}

fn check(seeds: std::ops::RangeInclusive<u64>) {
    let mut decided = 0;
    for seed in seeds.clone() {
        let orders = Orders::default();
        let service = |dbs| -> Later<_> { Box::pin(world(dbs, orders.clone())) };
        let report = run_service(Run { seconds: SECONDS, ..Run::of(seed) }, &service, None);
        assert_eq!(report.violation, None, "seed {seed}");
        decided += orders.lock().unwrap().len();
    }
    assert!(decided >= 10 * seeds.count(), "only {decided} orders were placed");
}

#[test]
fn a_message_is_stored_once_exactly_if_its_order_was_committed() {
    check(1..=3);
}

#[test]
#[ignore = "deep tier"]
fn deep_half_messages_under_many_seeds() {
    check(4..=100);
}
