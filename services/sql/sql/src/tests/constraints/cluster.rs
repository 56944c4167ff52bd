//! Three nodes in memory, whose calls take as long as a seed decides.

use crate::tests::session;
use base::Random;
use handle::db::{Database, Memory};
use handle::{Later, Line, World, locked};
use kit::testing::Cluster;
use sql_engine::engine::Engine;
use sql_engine::session::Session;
use sql_store::{Isolation, Mode, Options, Store, Transaction, Wait};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

pub struct Nodes {
    /// The first has the transaction manager.
    pub engines: Vec<Arc<Engine>>,
    _cluster: Cluster,
}

/// A node's world, with the run's own random numbers.
struct Delaying {
    world: Arc<dyn World>,
    random: Arc<Mutex<Random>>,
    delay_ms: fn(&mut Random) -> u64,
}

impl Nodes {
    /// With `spills`, locks move to files at once, so that a large statement gets a lease.
    pub fn start(random: Random, spills: bool) -> Nodes {
        // A few delays last so long that another session can run a whole statement meanwhile.
        Nodes::with_delays(random, spills, |random| {
            let ms_max = if random.chance(1, 8) { 40 } else { 2 };
            random.between(0, ms_max)
        })
    }

    pub fn with_delays(random: Random, spills: bool, delay_ms: fn(&mut Random) -> u64) -> Nodes {
        let (random, memory) = (Arc::new(Mutex::new(random)), OnceLock::new());
        let cluster = Cluster::with_databases(3, move |_, world| {
            let random = Arc::clone(&random);
            let world: Arc<dyn World> = Arc::new(Delaying { world, random, delay_ms });
            let memory = memory.get_or_init(|| Memory::new(Arc::clone(&world)));
            Database::new(Arc::clone(&world), Arc::new(memory.on(world)))
        });
        let engines = (1..=3).map(|node| {
            let (context, mut options) =
                (cluster.context(&crate::SERVICE, node), Options::default());
            if spills {
                options.spill_directory = Some(context.directory_path().join("spill"));
                options.key_lock_bytes = 0;
            }
            Engine::start(&context, Store::start_with(&context, options), &sql_admin::Admin)
        });
        Nodes { engines: engines.collect(), _cluster: cluster }
    }

    /// The first session must be on node 1.
    pub async fn session(&self, node: usize) -> Session {
        session(&self.engines[node - 1]).await
    }

    /// Keeps tables from being sampled while the result lives. The wall clock decides which node
    /// samples after another, so the run of a seed would depend on the machine's speed.
    pub async fn stop_sampling(&self) -> Transaction {
        let txn = self.engines[0].store.begin(Isolation::ReadCommitted);
        let wait = Wait::For(Duration::from_secs(60));
        txn.lock_name(sql_admin::ANALYZER_LOCK, Mode::Exclusive, wait).await.unwrap();
        txn
    }

    /// How often a request has waited for a lock.
    pub fn lock_waits(&self) -> u64 {
        let metrics = self.engines[0].context.metrics().text(1);
        let line = metrics.lines().find(|it| it.starts_with("underpin_sql_lock_waits_total"));
        line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap()
    }
}

impl World for Delaying {
    fn now(&self) -> Duration {
        self.world.now()
    }

    /// Each message between nodes, and each request to the bucket, begins with a sleep of no time.
    fn sleep(&self, time: Duration) -> Later<()> {
        if !time.is_zero() {
            return self.world.sleep(time);
        }
        self.world.sleep(Duration::from_millis((self.delay_ms)(&mut locked(&self.random))))
    }

    fn spawn(&self, task: Later<()>) {
        self.world.spawn(task);
    }

    fn random(&self) -> u64 {
        locked(&self.random).u64()
    }

    fn endpoints(&self) -> Vec<String> {
        self.world.endpoints()
    }

    fn connect(&self, endpoint: usize) -> Later<Result<Box<dyn Line>, String>> {
        self.world.connect(endpoint)
    }
}
