//! The SQL service on each node of a [`Cluster`], on a runtime whose clock follows the rounds.

use crate::cluster::{Cluster, NODES, ROUND_NS};
use api::{Call, Reply};
use base::Failure;
use handle::Later;
use kit::{Context, StreamHandler};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::oneshot;

/// The step of the runtime's clock.
const STEP: Duration = Duration::from_millis(1);
/// How often the tasks run between two rounds. A call to the manager takes several turns.
const TURNS_IN_ROUND: usize = 2;

pub struct Nodes {
    shared: Arc<Mutex<Shared>>,
    pub listeners: Vec<StreamHandler>,
    contexts: Vec<Context>,
    _services: kit::testing::Cluster,
}

pub struct Shared {
    pub cluster: Cluster,
    callers: BTreeMap<u64, oneshot::Sender<Result<Reply, Failure>>>,
}

/// What a service's database calls.
struct Link {
    shared: Arc<Mutex<Shared>>,
    node: usize,
}

impl Nodes {
    /// Call this in a runtime whose clock is paused.
    pub fn start() -> Nodes {
        let shared = Shared { cluster: Cluster::start(), callers: BTreeMap::new() };
        let shared = Arc::new(Mutex::new(shared));
        tokio::spawn(drive(Arc::clone(&shared)));
        let linked = Arc::clone(&shared);
        let services = kit::testing::Cluster::with_databases(NODES as u64, move |node, world| {
            let link = Link { shared: Arc::clone(&linked), node: node as usize - 1 };
            adapter::database(world, Arc::new(link))
        });
        let contexts = (1..=NODES as u64).map(|node| services.context(&sql::SERVICE, node));
        let contexts = Vec::from_iter(contexts);
        let start =
            |context| (sql::SERVICE.start)(context).expect("SQL starts").streams.remove(0).1;
        Nodes {
            shared,
            listeners: contexts.iter().map(start).collect(),
            contexts,
            _services: services,
        }
    }

    pub fn shared(&self) -> MutexGuard<'_, Shared> {
        locked(&self.shared)
    }

    /// The value of one of the service's counters on each node.
    pub fn metric(&self, name: &str) -> Vec<u64> {
        let value = |context: &Context| {
            let text = context.metrics().text(0);
            text.lines().find(|it| it.starts_with(name))?.rsplit(' ').next()?.parse().ok()
        };
        self.contexts.iter().map(|context| value(context).expect("the metric exists")).collect()
    }
}

impl adapter::Node for Link {
    fn call(&self, call: Call, timeout: Duration) -> Later<Result<Reply, Failure>> {
        let ((caller, answer), mut shared) = (oneshot::channel(), locked(&self.shared));
        let number = shared.cluster.call(self.node, call, timeout);
        shared.callers.insert(number, caller);
        Box::pin(async { answer.await.unwrap_or(Err(Failure::Unknown)) })
    }

    fn wall_clock(&self) -> Duration {
        Duration::from_nanos(locked(&self.shared).cluster.now().wall.0)
    }
}

async fn drive(shared: Arc<Mutex<Shared>>) {
    loop {
        for _ in 0..STEP.as_nanos() as u64 / ROUND_NS {
            let is_busy = round(&mut locked(&shared));
            for _ in 0..if is_busy { TURNS_IN_ROUND } else { 0 } {
                tokio::task::yield_now().await;
            }
        }
        // The clock moves only once all tasks wait.
        tokio::time::sleep(STEP).await;
    }
}

/// Returns whether a task has got an answer.
fn round(Shared { cluster, callers }: &mut Shared) -> bool {
    cluster.round();
    let answers = cluster.take_answers();
    let is_busy = !answers.is_empty();
    for (number, result) in answers {
        // A caller may have given up.
        let _ = callers.remove(&number).map(|caller| caller.send(result));
    }
    is_busy
}

fn locked(shared: &Mutex<Shared>) -> MutexGuard<'_, Shared> {
    shared.lock().expect("nothing has panicked")
}
