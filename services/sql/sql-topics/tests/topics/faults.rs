//! Messages equal rows while processes die, pause and lose their calls at random steps.
//!
//! In the simulator, the nodes, disks and links below fail too. A database in memory has no faults
//! of its own, but a run on it is much faster. `UNDERPIN_SEEDS` sets the number of runs, and
//! `UNDERPIN_FIRST_SEED` where they begin.

#![allow(clippy::print_stdout)]

use crate::clock;
use crate::workload::{Client, DOOMED, create_topics};
use futures_util::future::{BoxFuture, join};
use handle::db::{Database, Memory};
use handle::peers::{Network, Node, Peers};
use handle::{Later, World};
use kit::metrics::Registry;
use sim::process::{Fault, Process};
use sql_store::{Options, Queue, Store};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use topics::held::{CheckPolicy, Checker, Held, Waiting};
use topics::{Record, Topic};
use underpin_sql_topics::delivery::Delivery;

const SECONDS: u64 = 10;
const END: Duration = Duration::from_secs(SECONDS);

/// Makes the handle of a process on a node.
type Connect = Box<dyn Fn(usize, Arc<dyn World>) -> Database + Send + Sync>;

#[derive(Debug, Default)]
struct Counts {
    messages: u64,
    managers_killed: u64,
    managers_paused: u64,
    deletions: u64,
}

struct Run {
    world: Arc<dyn World>,
    nodes: usize,
    connect: Connect,
    network: Network,
    processes: Mutex<BTreeMap<usize, (Client, Process)>>,
    counts: Arc<Mutex<Counts>>,
}

struct NoProducers;

impl Checker for NoProducers {
    fn ask<'a>(&'a self, _: &'a Topic, _: &'a Waiting, _: Record) -> BoxFuture<'a, bool> {
        unreachable!("there are no half messages")
    }

    fn parked(&self, _: &Topic, _: &Waiting) {}
}

/// Starts the store, the delivery and the timers of delayed messages.
pub fn start(db: &Database, network: &Network, node: u64, metrics: &Registry) -> Client {
    let options = Options {
        lease: Duration::from_millis(100),
        client_timeout: Duration::from_secs(1),
        call_timeout: Duration::from_secs(2),
        resolve_timeout: Duration::from_secs(3),
        small_bytes: 800,
        step_bytes: 800,
        timestamps_ahead: 4,
        ..Options::default()
    };
    let peers =
        Peers::new(network.join(Node { id: node, alive: true, ..Node::default() }, db), "sql");
    let store = Store::new(db.clone(), Some(peers.clone()), options, metrics);
    let delivery = Delivery::start(&store, &peers, metrics);
    let policy = CheckPolicy { interval_ms: 1_000, checks_max: 1 };
    db.spawn(Held::new(delivery.topics()).run(peers, Arc::new(NoProducers), policy.into()));
    Client { store, delivery }
}

/// Waits until everything has arrived, and returns the number of the clients' messages.
pub async fn settle(client: &Client) -> Result<u64, String> {
    let deadline = client.db().now() + 6 * END;
    loop {
        let why = match client.compare().await {
            Ok(Ok(total)) if Queue::any_is_filled(client.db()).await == Ok(false) => {
                return Ok(total);
            }
            Ok(Ok(_)) => "a queue still has messages".into(),
            Ok(Err(why)) | Err(why) => why,
        };
        if client.db().now() > deadline {
            return Err(why);
        }
        client.db().sleep(Duration::from_secs(1)).await;
    }
}

impl Run {
    fn new(
        world: Arc<dyn World>,
        nodes: usize,
        connect: Connect,
        counts: &Arc<Mutex<Counts>>,
    ) -> Run {
        let (network, processes) = Default::default();
        Run { world, nodes, connect, network, processes, counts: Arc::clone(counts) }
    }

    async fn run(self) -> Result<(), String> {
        let process = Process::new(Arc::clone(&self.world));
        let db = (self.connect)(0, Arc::new(process));
        let topics = topics::Topics::new(&db);
        while create_topics(&topics).await.is_err() || Queue::enable(&db).await.is_err() {
            self.sleep(200).await;
        }
        (0..self.nodes).for_each(|node| self.restart(node));
        self.network.set_faults(Duration::from_millis(3), self.draw(3));
        join(self.strike_until_the_end(), self.delete_until_the_end(&topics)).await;
        // The clients are gone now, so the nodes must elect a manager by themselves.
        (0..self.nodes).for_each(|node| self.restart(node));
        self.network.set_faults(Duration::ZERO, 0);
        while create_topics(&topics).await.is_err() || Queue::any_is_filled(&db).await != Ok(false)
        {
            if self.world.now() > 9 * END {
                return Err("committed messages stay in their queue".into());
            }
            self.sleep(200).await;
        }
        let settled = settle(&self.on(0).0).await;
        for (node, (client, process)) in std::mem::take(&mut *self.processes.lock().unwrap()) {
            client.store.stop();
            process.kill();
            self.network.remove(node as u64 + 1);
        }
        settled.map(|total| self.counts.lock().unwrap().messages += total)
    }

    fn restart(&self, node: usize) {
        let process = Process::new(Arc::clone(&self.world));
        let db =
            (self.connect)(node, Arc::new(process.clone())).with_timeout(Duration::from_secs(1));
        let client = start(&db, &self.network, node as u64 + 1, &Registry::default());
        db.spawn(client.clone().produce_until(END));
        db.spawn(client.clone().consume_until(END));
        if let Some((_, old)) = self.processes.lock().unwrap().insert(node, (client, process)) {
            old.kill();
        }
    }

    async fn strike_until_the_end(&self) {
        while self.world.now() < END {
            self.sleep(400 + self.draw(1_500)).await;
            let manager = (0..self.nodes).find(|node| self.on(*node).0.store.is_manager());
            let any = self.draw(self.nodes as u64) as usize;
            let node = manager.filter(|_| self.draw(4) > 0).unwrap_or(any);
            let (process, is_manager) = (self.on(node).1, u64::from(manager == Some(node)));
            // Both shorter and longer than the timeouts.
            let pause = Fault::Pause(Duration::from_millis(self.draw(2_500)));
            process.plan(self.draw(100), if self.draw(2) == 0 { pause } else { Fault::Death });
            for _ in 0..100 {
                if process.is_threatened() {
                    self.sleep(2).await;
                }
            }
            if process.spare() {
                continue;
            } else if !process.is_dead() {
                self.counts.lock().unwrap().managers_paused += is_manager;
                continue;
            }
            self.counts.lock().unwrap().managers_killed += is_manager;
            self.network.update(node as u64 + 1, |node| node.alive = false);
            self.sleep(self.draw(1_000)).await;
            self.restart(node);
        }
    }

    async fn delete_until_the_end(&self, topics: &topics::Topics) {
        while self.world.now() < END {
            self.sleep(1_000 + self.draw(2_000)).await;
            let is_deleted = topics.catalog().delete(DOOMED, None).await.is_ok();
            self.counts.lock().unwrap().deletions += u64::from(is_deleted);
            let _ = create_topics(topics).await;
        }
    }

    fn on(&self, node: usize) -> (Client, Process) {
        self.processes.lock().unwrap()[&node].clone()
    }

    fn draw(&self, below: u64) -> u64 {
        self.world.random() % below
    }

    async fn sleep(&self, ms: u64) {
        self.world.sleep(Duration::from_millis(ms)).await;
    }
}

fn simulated(seed: u64, counts: &Arc<Mutex<Counts>>) -> Option<String> {
    let program = |hosts: sim::Hosts| -> Later<Result<(), String>> {
        let (world, nodes) = (hosts.world(), hosts.count());
        let connect: Connect = Box::new(move |node, world| hosts.database(node, world));
        Box::pin(Run::new(world, nodes, connect, counts).run())
    };
    sim::run_hosted(sim::Run { seconds: SECONDS, ..sim::Run::of(seed) }, &program, None).violation
}

fn in_memory(seed: u64, counts: &Arc<Mutex<Counts>>) -> Option<String> {
    let memory = Arc::new(Memory::new(clock::slow_world()));
    let connect: Connect = Box::new(move |_, world| Database::new(world, memory.clone()));
    clock::run_seed(seed, Run::new(clock::world(), 3, connect, counts).run()).err()
}

fn explore(run: fn(u64, &Arc<Mutex<Counts>>) -> Option<String>, seeds: u64) {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (first, seeds) = (setting("UNDERPIN_FIRST_SEED", 1), setting("UNDERPIN_SEEDS", seeds));
    let counts = Arc::default();
    for seed in first..first + seeds {
        assert_eq!(run(seed, &counts), None, "seed {seed}");
        assert_eq!(kit::resources::tasks::panics(), 0, "seed {seed}: a task has panicked");
    }
    let counts = counts.lock().unwrap();
    println!("{seeds} clusters: {counts:?}");
    let faults = counts.managers_killed.min(counts.managers_paused).min(counts.deletions);
    assert!(counts.messages > 50 && faults > 0, "{counts:?}");
}

#[test]
fn messages_equal_rows_in_simulated_clusters() {
    explore(simulated, 3);
}

#[test]
fn messages_equal_rows_while_processes_die_and_pause() {
    explore(in_memory, 2);
}

#[test]
#[ignore = "deep tier"]
fn deep_messages_equal_rows_in_many_clusters() {
    explore(simulated, 200);
    explore(in_memory, 200);
}
