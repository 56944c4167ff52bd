//! One run: stores with their clients, the faults that strike them, and the final check.

use crate::checker::LISTS;
use crate::transactions::metric;
use crate::workload::{
    ACCOUNTS, Client, Counts, Shared, account_key, finish_branches, list_key, number,
};
use bytes::Bytes;
use handle::db::Database;
use handle::peers::{Network, Node, Peers};
use handle::{Task, World};
use kit::metrics::Registry;
use sim::Operator;
use sim::process::{Fault, Process};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use underpin_sql_store::{Error, FeedEntry, Isolation, Options, Store, View};

pub const SECONDS: u64 = 10;
const END: Duration = Duration::from_secs(SECONDS);
const CLIENTS_ON_NODE: usize = 2;

/// Makes the handle of a process on a node.
pub type Connect = Box<dyn Fn(usize, Arc<dyn World>) -> Database + Send + Sync>;

pub struct Run {
    world: Arc<dyn World>,
    nodes: usize,
    connect: Connect,
    network: Network,
    options: Options,
    stores: Mutex<BTreeMap<usize, (Store, Process)>>,
    shared: Arc<Shared>,
    /// Those of every store that has been started.
    metrics: Mutex<Vec<Registry>>,
}

impl Run {
    pub fn new(world: Arc<dyn World>, nodes: usize, connect: Connect, shared: Shared) -> Arc<Run> {
        let options = Options {
            lease: Duration::from_millis(100),
            client_timeout: Duration::from_secs(1),
            call_timeout: Duration::from_secs(2),
            resolve_timeout: Duration::from_secs([1, 3, 120][world.random() as usize % 3]),
            small_bytes: 300,
            step_bytes: 300,
            step_rows: 1 + world.random() as usize % 8,
            timestamps_ahead: [0, 1, 256][world.random() as usize % 3],
            // In half of the runs, nearly all writes and locks are spilled.
            spill_directory: world.random().is_multiple_of(2).then(std::env::temp_dir),
            buffer_bytes: 100,
            // The smaller tail is often overfull.
            tail_bytes: [8 << 10, 64 << 20][world.random() as usize % 2],
            key_lock_bytes: 0,
            batch_spacing: Duration::ZERO,
            ..Options::default()
        };
        let ((network, stores, metrics), shared) = (Default::default(), Arc::new(shared));
        Arc::new(Run { world, nodes, connect, network, options, stores, shared, metrics })
    }

    pub async fn run(self: Arc<Self>, operator: Option<Operator>) -> Result<(), String> {
        (0..self.nodes).for_each(|node| self.restart(node));
        self.network.set_faults(Duration::from_millis(3), self.draw(3));
        let mut tasks = vec![];
        for _ in 0..=self.draw(2) {
            tasks.push(Task::spawn(&*self.world, Arc::clone(&self).strike_until_the_end()));
        }
        if let Some(operator) = operator {
            tasks.push(Task::spawn(&*self.world, Arc::clone(&self).change_shards(operator)));
        }
        for task in tasks {
            task.await;
        }
        // Commits that are still under way end with their clients.
        (0..self.nodes).for_each(|node| self.restart(node));
        self.network.set_faults(Duration::ZERO, 0);
        let state = loop {
            match self.final_state().await {
                Err(Error::Internal(why)) => break Err(why),
                Err(error) if self.world.now() > 10 * END => break Err(error.to_string()),
                Err(_) => self.sleep(500).await,
                Ok(state) => break Ok(state),
            }
        };
        for (node, (store, process)) in std::mem::take(&mut *self.stores.lock().unwrap()) {
            store.stop();
            process.kill();
            self.network.remove(node as u64 + 1);
        }
        for metrics in &*self.metrics.lock().unwrap() {
            self.counts().pipelined_batches +=
                metric(metrics, "underpin_sql_pipelined_batches_total");
        }
        let (feed, lists) = state?;
        self.shared.violation.lock().unwrap().take().map_or(Ok(()), Err)?;
        self.shared.history.lock().unwrap().check(&feed, &lists)
    }

    /// Starts a node's store and its clients, in place of those that it had.
    fn restart(&self, node: usize) {
        let process = Process::new(Arc::clone(&self.world));
        let db =
            (self.connect)(node, Arc::new(process.clone())).with_timeout(Duration::from_secs(1));
        let transport =
            self.network.join(Node { id: node as u64 + 1, alive: true, ..Node::default() }, &db);
        let peers = Some(Peers::new(transport, "sql"));
        let metrics = Registry::default();
        let store = Store::new(db.clone(), peers, self.options.clone(), &metrics);
        self.metrics.lock().unwrap().push(metrics);
        for _ in 0..CLIENTS_ON_NODE {
            db.spawn(Client { store: store.clone(), shared: Arc::clone(&self.shared) }.work(END));
        }
        if let Some((_, old)) = self.stores.lock().unwrap().insert(node, (store, process)) {
            old.kill();
        }
    }

    async fn strike_until_the_end(self: Arc<Self>) {
        loop {
            self.sleep(500 + self.draw(2_500)).await;
            if self.world.now() >= END {
                return;
            }
            let manager = (0..self.nodes).find(|node| self.on(*node).0.is_manager());
            let any = self.draw(self.nodes as u64) as usize;
            let node = manager.filter(|_| self.draw(3) > 0).unwrap_or(any);
            // Both shorter and longer than the timeouts.
            let time = Duration::from_millis(self.draw(2_000));
            match self.draw(6) {
                5 => self.stop(node).await,
                0 => self.cut_off(node, time).await,
                1 | 2 => self.strike(node, Fault::Pause(time)).await,
                _ => self.strike(node, Fault::Death).await,
            }
        }
    }

    async fn strike(&self, node: usize, fault: Fault) {
        let (store, process) = self.on(node);
        process.plan(self.draw(100), fault);
        for _ in 0..100 {
            if process.is_threatened() {
                self.sleep(2).await;
            }
        }
        if process.spare() {
            return;
        }
        if !process.is_dead() {
            self.counts().pauses += 1;
            return;
        }
        match store.is_manager() {
            true => self.counts().managers_killed += 1,
            false => self.counts().others_killed += 1,
        }
        self.cut_off(node, Duration::from_millis(self.draw(1_000))).await;
        self.restart(node);
    }

    async fn stop(&self, node: usize) {
        let (store, _) = self.on(node);
        store.database().clone().spawn(async move { store.release_all().await });
        self.sleep(self.draw(100)).await;
        self.restart(node);
    }

    /// The node still reaches the bucket, but no other store.
    async fn cut_off(&self, node: usize, time: Duration) {
        self.network.update(node as u64 + 1, |node| node.alive = false);
        self.world.sleep(time).await;
        self.network.update(node as u64 + 1, |node| node.alive = true);
    }

    /// Cuts through the rows, and parts them from the feed, the head, the slots and the old versions.
    async fn change_shards(self: Arc<Self>, operator: Operator) {
        let rows = (1..LISTS).step_by(3).map(list_key).chain([account_key(ACCOUNTS / 2)]);
        let mut keys: Vec<Bytes> = rows.map(|key| [b"d", &key[..]].concat().into()).collect();
        keys.extend(
            ["e", "f", "g", "h", "i", "n", "s", "u", "w", "w\x10", "w\x20g"].map(Bytes::from),
        );
        while self.world.now() < END {
            self.sleep(20 + self.draw(200)).await;
            let shards = operator.shards().await;
            let shards_max = self.counts().shards_max.max(shards.len());
            self.counts().shards_max = shards_max;
            let Some(any) = shards.get(self.draw(shards.len().max(1) as u64) as usize) else {
                continue;
            };
            match self.draw(8) {
                0 if operator.merge(any.0).await => self.counts().merges += 1,
                1 if operator.move_replica(any.clone()).await => self.counts().moves += 1,
                0 | 1 => {}
                _ => {
                    let key = &keys[self.draw(keys.len() as u64) as usize];
                    for (shard, _) in &shards {
                        if operator.split(*shard, key.clone()).await {
                            self.counts().splits += 1;
                            break;
                        }
                    }
                }
            }
        }
    }

    /// The whole feed, and the lists after it.
    async fn final_state(&self) -> Result<(Vec<FeedEntry>, Vec<u64>), Error> {
        let ((store, _), mut feed) = (self.on(0), Vec::new());
        finish_branches(&store).await?;
        let txn = store.begin(Isolation::RepeatableRead);
        let last = txn.snapshot().await?.feed_sequence as usize;
        while feed.len() < last {
            let entries = store.read_feed(feed.len() as u64 + 1, Duration::ZERO).await;
            feed.extend(entries.map_err(|error| match error {
                Error::Trimmed { .. } => Error::Internal("the feed has a gap".into()),
                other => other,
            })?);
        }
        feed.truncate(last);
        let lists = txn.get_many(&Vec::from_iter((0..LISTS).map(list_key)), View::Snapshot).await?;
        Ok((feed, lists.iter().map(|list| number(list.as_ref())).collect()))
    }

    fn on(&self, node: usize) -> (Store, Process) {
        self.stores.lock().unwrap()[&node].clone()
    }

    fn draw(&self, below: u64) -> u64 {
        self.world.random() % below
    }

    async fn sleep(&self, ms: u64) {
        self.world.sleep(Duration::from_millis(ms)).await;
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.shared.counts.lock().unwrap()
    }
}
