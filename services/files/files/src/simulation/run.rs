//! One run: nodes with their clients and background tasks, and the faults that strike them.

use super::audit::{self, Audit};
use super::client;
use super::model::KEYS;
use super::shared::{OPERATIONS_MAX, Round, Shared, bucket_name, describe, is_transient};
use crate::error::{Code, Result};
use crate::namespace::events::Events;
use crate::namespace::{Bucket, Namespace, Versioning, head_key};
use base::Random;
use bytes::Bytes;
use chunks::testing::MemoryCluster;
use chunks::{Options, Redundancy};
use handle::db::Database;
use handle::{Task, World};
use sim::Operator;
use sim::process::{Fault, Process};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The nodes that store chunks and have clients.
const NODES: [u64; 3] = [1, 2, 3];
const CLIENTS_ON_NODE: usize = 2;
/// How long after the faults the audit may still meet failures.
const PATIENCE: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_millis(150);

/// Makes the handle of a process on a node, which counts from 0.
pub type Connect = Box<dyn Fn(usize, Arc<dyn World>) -> Database + Send + Sync>;

pub struct Run {
    world: Arc<dyn World>,
    connect: Connect,
    cluster: MemoryCluster,
    redundancy: Redundancy,
    processes: Mutex<BTreeMap<u64, Process>>,
    workers: Mutex<Vec<Task<()>>>,
    shared: Arc<Shared>,
}

impl Run {
    pub fn new(world: Arc<dyn World>, connect: Connect, shared: Arc<Shared>) -> Arc<Run> {
        let options = Options { volume_bytes: 8_000, tick: TICK, ..Options::default() };
        let db = connect(0, Arc::clone(&world));
        let cluster = MemoryCluster::new(&db, NODES.len() as u64, options);
        let redundancy = ["3", "3", "2+1"][world.random() as usize % 3].parse().unwrap();
        let (processes, workers) = Default::default();
        Arc::new(Run { world, connect, cluster, redundancy, processes, workers, shared })
    }

    /// The operators are those of the namespace's bucket and of the chunk store's.
    pub async fn run(self: Arc<Self>, operators: Option<[Operator; 2]>) -> Result<(), String> {
        NODES.into_iter().for_each(|node| self.restart(node));
        let mut tasks = vec![Task::spawn(&*self.world, Arc::clone(&self).open_rounds())];
        // A request can keep an operator waiting for long, so several work at once.
        for operators in operators.iter().cycle().take(3).cloned() {
            tasks.push(Task::spawn(&*self.world, Arc::clone(&self).change_shards(operators)));
        }
        if self.shared.is_calm {
            tasks.append(&mut self.workers.lock().unwrap());
        } else {
            tasks.push(Task::spawn(&*self.world, Arc::clone(&self).strike_until_the_end()));
        }
        for task in tasks {
            task.await;
        }
        // Requests that are still under way end with their nodes, or take effect before the audit.
        NODES.into_iter().for_each(|node| self.restart(node));
        self.sleep(2_000).await;
        let result = Box::pin(self.audit()).await;
        self.processes.lock().unwrap().values().for_each(Process::kill);
        NODES.into_iter().for_each(|node| self.cluster.remove(node));
        result
    }

    async fn audit(&self) -> Result<(), String> {
        self.shared.records().violation.take().map_or(Ok(()), Err)?;
        let namespace = &self.namespace(1, (self.connect)(0, Arc::clone(&self.world)));
        let (audit, rounds) = (Audit { namespace, shared: &self.shared }, self.rounds());
        for round in 0..rounds {
            self.patiently(|| audit.finish_round(round)).await?;
            let mut records = self.shared.records();
            let history = &records.rounds[round].history;
            let (is_decided, unanswered) = (history.check()?, history.unanswered());
            records.counts.add(if is_decided { "histories" } else { "undecided histories" }, 1);
            records.counts.add("unknown outcomes", unanswered);
        }
        self.patiently(|| audit.check_blobs()).await?;
        self.patiently(|| audit.delete_everything()).await?;
        // A node that has missed a request to sweep does a full sweep when it starts.
        NODES.into_iter().for_each(|node| self.restart(node));
        for _ in 0..200 {
            self.world.sleep(TICK).await;
            if NODES.into_iter().all(|node| self.cluster.disk(node).used() == 0) {
                return Ok(());
            }
        }
        Err("the disks do not become empty".into())
    }

    /// Starts a node after a power failure, in place of the process that it had.
    fn restart(&self, node: u64) {
        let process = Process::new(Arc::clone(&self.world));
        let mut db = (self.connect)(node as usize - 1, Arc::new(process.clone()));
        if !self.shared.is_calm {
            db = db.with_timeout(Duration::from_secs(1));
        }
        let disk = self.cluster.disk(node).after_crash(&mut Random::new(self.world.random()));
        self.cluster.start(&db, node, disk);
        let (namespace, shared) = (self.namespace(node, db.clone()), &self.shared);
        let mut workers = self.workers.lock().unwrap();
        for _ in 0..CLIENTS_ON_NODE {
            workers.push(db.spawn(client::work(namespace.clone(), Arc::clone(shared))));
        }
        workers.push(db.spawn(apply_rules(namespace, Arc::clone(shared))));
        if let Some(old) = self.processes.lock().unwrap().insert(node, process) {
            old.kill();
        }
    }

    fn namespace(&self, node: u64, db: Database) -> Namespace {
        let events = Events::new(&db, &Default::default());
        Namespace::new(db, self.cluster.store(node), self.redundancy.into(), events)
    }

    /// Gives the clients a new bucket whenever the last one has had enough requests.
    async fn open_rounds(self: Arc<Self>) {
        while self.world.now() < self.shared.end {
            let result = self.open_round().await;
            self.shared.judge(result);
            self.sleep(10).await;
        }
    }

    async fn open_round(&self) -> Result<()> {
        use Versioning::{Enabled, NeverEnabled, Suspended};
        let db = (self.connect)(self.draw(3) as usize, Arc::clone(&self.world));
        let (namespace, round) = (self.namespace(1, db), self.rounds());
        let bucket = Bucket {
            name: bucket_name(round),
            versioning: [NeverEnabled, Enabled, Enabled, Suspended][self.draw(4) as usize],
            lifecycle: (self.draw(3) == 0).then(audit::rules),
            ..Bucket::default()
        };
        match namespace.create_bucket(bucket.clone()).await {
            Err(error) if *error.0.code() != Code::BucketAlreadyOwnedByYou => return Err(error),
            _ => {}
        }
        if self.draw(3) == 0 {
            // Bodies grow with this number.
            let quota = (self.shared.number() + 30) * (3 + self.draw(12));
            audit::recount(&namespace, &bucket.name, quota).await?;
        }
        self.shared.records().rounds.push(Round::default());
        let mut change_at = self.draw(OPERATIONS_MAX as u64) as usize;
        while self.world.now() < self.shared.end && !self.shared.records().rounds[round].is_over() {
            self.sleep(10).await;
            if self.shared.records().rounds[round].history.operations.len() >= change_at {
                change_at += 25;
                let versioning = [Enabled, Suspended][self.draw(2) as usize];
                // The model takes the versioning with which the rules act from the next request.
                let change = move |it: &mut Bucket| {
                    if it.lifecycle.is_none() {
                        it.versioning = versioning;
                    }
                };
                self.shared.judge(namespace.change_bucket(&bucket.name, &change).await);
            }
        }
        Ok(())
    }

    async fn strike_until_the_end(self: Arc<Self>) {
        while self.world.now() < self.shared.end {
            self.sleep(100 + self.draw(700)).await;
            // The first node is the one that collects.
            let node = [1, 1, 2, 3][self.draw(4) as usize];
            let process = self.processes.lock().unwrap()[&node].clone();
            let time = Duration::from_millis(self.draw(1_200));
            let fault = if self.draw(2) == 0 { Fault::Death } else { Fault::Pause(time) };
            process.plan(self.draw(50), fault);
            for _ in 0..100 {
                if process.is_threatened() {
                    self.sleep(2).await;
                }
            }
            if process.spare() {
                continue;
            }
            if process.is_dead() {
                self.shared.count("deaths");
                self.cluster.kill(node);
                self.world.sleep(time / 2).await;
                self.restart(node);
            } else {
                // The others may take it for dead, and collect what it has pinned.
                self.shared.count("pauses");
                self.cluster.set_alive(node, self.draw(3) == 0);
                self.world.sleep(time).await;
                self.cluster.set_alive(node, true);
            }
        }
    }

    /// Cuts between the keys of the clients' bucket, and between the kinds of rows.
    async fn change_shards(self: Arc<Self>, [files, chunks]: [Operator; 2]) {
        while self.world.now() < self.shared.end {
            self.sleep(20 + self.draw(150)).await;
            let bucket = bucket_name((self.rounds() + self.draw(2) as usize).saturating_sub(1));
            let (operator, key) = match self.draw(4) {
                0 => (&chunks, Bytes::from([&b"b\x80"[..], b"r", b"u"][self.draw(3) as usize])),
                1 => (&files, Bytes::from(["n", "o", "p", "u", "v"][self.draw(5) as usize])),
                _ => (&files, head_key(&bucket, KEYS[1 + self.draw(3) as usize])),
            };
            let shards = operator.shards().await;
            let Some(any) = shards.get(self.draw(shards.len().max(1) as u64) as usize) else {
                continue;
            };
            match self.draw(6) {
                0 if operator.merge(any.0).await => self.shared.count("merges"),
                1 if operator.move_replica(any.clone()).await => self.shared.count("moves"),
                0 | 1 => {}
                _ => {
                    for (shard, _) in &shards {
                        if operator.split(*shard, key.clone()).await {
                            self.shared.count("splits");
                            break;
                        }
                    }
                }
            }
        }
    }

    async fn patiently<F>(&self, check: impl Fn() -> F) -> Result<(), String>
    where
        F: Future<Output = Result<()>>,
    {
        loop {
            match Box::pin(check()).await {
                Err(error)
                    if is_transient(&error) && self.world.now() < self.shared.end + PATIENCE => {}
                result => return result.map_err(|error| describe(&error)),
            }
            self.sleep(500).await;
        }
    }

    fn rounds(&self) -> usize {
        self.shared.records().rounds.len()
    }

    fn draw(&self, below: u64) -> u64 {
        self.world.random() % below
    }

    async fn sleep(&self, ms: u64) {
        self.world.sleep(Duration::from_millis(ms)).await;
    }
}

/// Every node does this, as if each took itself for the first.
async fn apply_rules(namespace: Namespace, shared: Arc<Shared>) {
    let db = &namespace.db;
    while db.now() < shared.end {
        db.sleep(Duration::from_millis(db.random() % 600)).await;
        let name = bucket_name(shared.records().rounds.len().saturating_sub(1));
        let pass = async {
            if db.random().is_multiple_of(8) {
                namespace.clear_deleted_buckets().await?;
            }
            match namespace.bucket(&name).await?.filter(|it| it.lifecycle.is_some()) {
                Some(bucket) => audit::apply_rules(&namespace, &bucket).await,
                None => Ok(()),
            }
        };
        shared.judge(Box::pin(pass).await);
    }
}
