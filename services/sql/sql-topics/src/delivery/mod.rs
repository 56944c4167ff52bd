//! Takes messages and offsets from SQL transactions to their partitions and groups.
//!
//! The node that runs the transaction manager has one worker for each queue, which the commits
//! wake. So a queue that is stuck delays no other, and no commit. A worker of a replaced manager
//! may still be running; no step relies on there being only one.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `stored` | the names of queues, their messages and their cursors |
//! | `worker` | what all workers share: paging, retries, and deleted topics |
//! | `release` | appends a queue to its partition |
//! | `transfer` | turns a queue into delayed messages, or into the offsets of groups |

mod release;
mod stored;
mod transfer;
mod worker;

use bytes::Bytes;
use futures_util::future::{Either, join, join_all, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use handle::db::log::LogId;
use handle::db::{self, Database};
use handle::locked;
use handle::peers::Peers;
use kit::backup::{Producer, Snapshot};
use kit::cli::report::Failed;
use kit::metrics::{Counter, Gauge, Registry};
use kit::resources::tasks::supervise;
use sql_store::{Queue, QueueWatch, Store, Transaction};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use stored::{Cursor, Destination, OffsetChange};
use tokio::sync::{Notify, oneshot};
use topics::commits::{self, Admitted};
use topics::{Partition, Topics};
use worker::Worker;

/// The pause between two looks at the other nodes, and after a failure.
const TICK: Duration = Duration::from_secs(1);
/// How long a reader waits for the committed messages of a partition.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(20);

/// One node's part in the delivery.
pub struct Delivery {
    store: Store,
    topics: Topics,
    peers: Peers,
    is_enabled: AtomicBool,
    /// Asks this node to make sure that committed messages have a manager.
    alerted: Notify,
    /// The queues whose cursor waits to be stored, by name. Removing one ends its wait.
    lingering: Mutex<BTreeMap<Bytes, oneshot::Sender<()>>>,
    released: Counter,
    dropped: Counter,
    stuck: Gauge,
    stuck_count: AtomicU64,
}

impl Delivery {
    /// Starts the node's tasks. They read one key, and then wait until messages are enabled.
    pub fn start(store: &Store, peers: &Peers, metrics: &Registry) -> Arc<Delivery> {
        let counter = |name, help| metrics.counter(name, help, &[]);
        let delivery = Arc::new(Delivery {
            store: store.clone(),
            topics: Topics::new(store.database()),
            peers: peers.named("sql-messages"),
            is_enabled: AtomicBool::new(false),
            alerted: Notify::new(),
            lingering: Mutex::default(),
            released: counter(
                "underpin_sql_messages_released_total",
                "Messages of SQL transactions that this node has passed to their topics",
            ),
            dropped: counter(
                "underpin_sql_messages_dropped_total",
                "Messages of SQL transactions whose topic was deleted before they reached it",
            ),
            stuck: metrics.gauge(
                "underpin_sql_message_queues_stuck",
                "Queues of committed messages or offsets that this node has failed to empty for 5 s",
                &[],
            ),
            stuck_count: AtomicU64::new(0),
        });
        let called = Arc::downgrade(&delivery);
        delivery.peers.serve(move |_, request| {
            called.upgrade().iter().for_each(|it| it.answer(&request));
            async { Bytes::new() }
        });
        let this = Arc::clone(&delivery);
        store.database().spawn(async move {
            supervise("sql-messages", || join(this.lead(), this.stand_by()).map(drop)).await;
        });
        delivery
    }

    /// The topics, with this node's cache of them.
    pub fn topics(&self) -> &Topics {
        &self.topics
    }

    /// Whether transactions may have messages and offsets.
    pub async fn is_enabled(&self) -> Result<bool, db::Error> {
        if !self.is_enabled.load(SeqCst) {
            self.is_enabled.fetch_or(Queue::are_enabled(self.db()).await?, SeqCst);
        }
        Ok(self.is_enabled.load(SeqCst))
    }

    /// Allows them for good.
    pub async fn enable(&self) -> Result<(), db::Error> {
        Queue::enable(self.db()).await?;
        self.alert_all().await;
        Ok(())
    }

    /// Sends a message if the transaction commits.
    pub fn send(txn: &Transaction, to: &Partition, message: &Admitted) -> sql_store::Result<()> {
        let destination = match message.due_ms {
            Some(_) => Destination::Delayed(to.id()),
            None => Destination::Partition(to.id()),
        };
        txn.enqueue(&destination.name(), stored::encode_message(message))
    }

    /// Sets a group's offset, or with `None` deletes it, if the transaction commits.
    pub fn send_offset(
        txn: &Transaction,
        group: &str,
        log: LogId,
        offset: Option<i64>,
    ) -> sql_store::Result<()> {
        let change = OffsetChange { group: group.to_owned(), log, offset };
        txn.enqueue(&Destination::Offsets.name(), change.encode())
    }

    /// Waits until a partition has the messages of all commits up to a published timestamp, except
    /// for delayed ones.
    pub async fn await_arrival(&self, log: LogId, timestamp: u64) -> topics::Result<()> {
        let (db, mut pause) = (self.db(), Duration::from_millis(2));
        let name = Destination::Partition(log).name();
        let queue = Queue::new(db, name.clone());
        let deadline = db.now() + ARRIVAL_TIMEOUT;
        while db.now() < deadline {
            let cursor = queue.cursor().await?.map(Cursor::decode).transpose()?;
            if queue.read(cursor.unwrap_or_default().last, timestamp, 1).await?.is_empty() {
                return Ok(());
            }
            join(self.call_all(name.clone(), pause), db.sleep(pause)).await;
            pause = (pause * 3 / 2).min(TICK / 4);
        }
        let why = format!("partition {} has not got its committed messages yet", log.partition);
        Err(db::Error::NotDone(why).into())
    }

    /// Delivers whenever the manager runs on this node.
    async fn lead(&self) {
        loop {
            let watch = self.store.watch_queues().await;
            watch.during(join(self.run_workers(&watch), self.tidy()).map(drop)).await;
            // No other node may have a reason to succeed this manager.
            self.alerted.notify_one();
        }
    }

    async fn run_workers(&self, watch: &QueueWatch) {
        let (mut alarms, mut workers) = (BTreeMap::new(), FuturesUnordered::new());
        let run = |name: Bytes, woken: Arc<Notify>| async move {
            match Destination::decode(&name) {
                Some(destination) => Worker::new(self, watch, destination, &woken).run().await,
                None => tracing::error!("a queue of SQL is of a newer version; upgrade this node"),
            }
            (name, woken)
        };
        let mut filled = Box::pin(self.next_filled(watch));
        loop {
            let ended = async {
                match workers.next().await {
                    Some(ended) => ended,
                    None => std::future::pending().await,
                }
            };
            let event = match select(filled.as_mut(), pin!(ended)).await {
                Either::Left((names, _)) => Either::Left(names),
                Either::Right((ended, _)) => Either::Right(ended),
            };
            match event {
                Either::Left(names) => {
                    filled.set(self.next_filled(watch));
                    for name in names {
                        match alarms.entry(name.clone()) {
                            Entry::Occupied(known) => Notify::notify_one(Arc::as_ref(known.get())),
                            Entry::Vacant(new) => {
                                workers.push(run(name, Arc::clone(new.insert(Arc::default()))));
                            }
                        }
                    }
                }
                // Its topic is deleted, but a transaction may have had a message for it since.
                Either::Right((name, woken)) => match woken.notified().now_or_never() {
                    Some(()) => workers.push(run(name, Arc::clone(&woken))),
                    None => drop(alarms.remove(&name)),
                },
            }
        }
    }

    async fn next_filled(&self, watch: &QueueWatch) -> Vec<Bytes> {
        loop {
            match watch.next(self.db()).await {
                Ok(names) => return Vec::from_iter(names),
                Err(_) => self.db().sleep(TICK / 10).await,
            }
        }
    }

    /// Tells the nodes of a restored cluster that it has messages, and deletes the cursors of
    /// deleted topics. What fails is left to the next manager.
    async fn tidy(&self) -> topics::Result<()> {
        if !self.is_enabled().await? {
            return Ok(());
        }
        self.alert_all().await;
        for name in Queue::with_cursors(self.db()).await? {
            if let Some(Destination::Partition(log)) = Destination::decode(&name)
                && self.topics.catalog().by_id(log.set).await.is_err()
                && self.is_deleted(log).await?
            {
                Queue::new(self.db(), name).delete_cursor().await?;
            }
        }
        Ok(())
    }

    /// A manager is elected only when somebody calls it. So while a node is down, the others look
    /// for messages that it may have left. While all are up, this sends no request.
    async fn stand_by(&self) {
        loop {
            match self.is_enabled().await {
                Ok(true) => break,
                Ok(false) => self.alerted.notified().await,
                Err(_) => self.db().sleep(TICK).await,
            }
        }
        let mut has_reason = true;
        loop {
            has_reason |= self.peers.nodes().await.iter().any(|node| !node.is_up());
            has_reason = has_reason && Queue::any_is_filled(self.db()).await != Ok(false);
            if has_reason {
                // The next round tries again.
                let _ = self.store.newest().await;
            }
            has_reason |= self.db().within(TICK, self.alerted.notified()).await.is_some();
        }
    }

    /// A node that misses this is down, and looks for messages when it starts.
    async fn alert_all(&self) {
        self.call_all(Bytes::new(), TICK).await;
    }

    async fn call_all(&self, request: Bytes, timeout: Duration) {
        self.answer(&request);
        let nodes = self.peers.nodes().await;
        let others = nodes.iter().filter(|node| node.alive && node.id != self.peers.node());
        let calls = others.map(|node| self.peers.call(node.id, request.clone(), timeout));
        join_all(Vec::from_iter(calls)).await;
    }

    /// An empty request is an alert. Any other names a queue whose cursor a reader waits for.
    fn answer(&self, request: &Bytes) {
        match request.is_empty() {
            true => self.alerted.notify_one(),
            false => drop(locked(&self.lingering).remove(request)),
        }
    }

    /// Waits for a time, or until a reader needs the cursor of a partition's queue.
    async fn linger(&self, log: LogId, time: Duration) {
        let (name, (sender, needed)) = (Destination::Partition(log).name(), oneshot::channel());
        locked(&self.lingering).insert(name.clone(), sender);
        self.db().within(time, needed).await;
        locked(&self.lingering).remove(&name);
    }

    /// Messages are dropped on this answer, so it uses no cache.
    async fn is_deleted(&self, log: LogId) -> topics::Result<bool> {
        match Topics::new(self.db()).catalog().by_id(log.set).await {
            Err(topics::Error::NoSuchTopic(_)) => Ok(true),
            found => found.map(|_| false),
        }
    }

    fn db(&self) -> &Database {
        self.store.database()
    }
}

/// Tells a backup which batches have messages of commits that its snapshot lacks.
pub fn resumption(snapshot: &mut dyn Snapshot) -> Result<Producer, Failed> {
    sql_store::restore::published(snapshot).map(commits::resumption)
}
