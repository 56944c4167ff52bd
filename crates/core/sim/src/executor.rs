//! The async executor for services and other code on the handle in the simulator.
//!
//! It runs ready tasks in an order that is drawn from the seed. Tasks queue their timers and
//! network operations as [`IoRequest`]s, which the simulated world carries out.

use crate::operator::Operator;
use api::{Call, Reply};
use base::{Bytes, ConnId, Failure, NotDone, Random};
use handle::db::Database;
use handle::{Later, Line, World, locked};
use resp_client::{Cluster, Settings};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::{poll_fn, ready};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

/// A layer with those who use and check it: it ends with what is wrong, if anything is.
pub type Layer<'a> = &'a dyn Fn(Cluster) -> Later<Result<(), String>>;

/// The same for a service on the typed handle. It gets one database for each node.
pub type Service<'a> = &'a dyn Fn(Vec<Database>) -> Later<Result<(), String>>;

/// The same for a service whose test starts its processes itself, or changes its shards.
pub type Hosted<'a> = &'a dyn Fn(Hosts) -> Later<Result<(), String>>;

/// The nodes of a world, for a [`Hosted`] test.
#[derive(Clone)]
pub struct Hosts(Seeded);

impl Hosts {
    /// How many there are.
    pub fn count(&self) -> usize {
        self.0.shared().up.len()
    }

    /// The simulator's time, tasks and randomness.
    pub fn world(&self) -> Arc<dyn World> {
        Arc::new(self.0.clone())
    }

    /// A handle that calls one node. Its tasks run in `world`, which may wrap [`Hosts::world`].
    pub fn database(&self, host: usize, world: Arc<dyn World>) -> Database {
        adapter::database(world, Arc::new(Host { seeded: self.0.clone(), host }))
    }

    /// A connection to a node's gateway for ZooKeeper clients.
    pub fn connect_to_tree(&self, host: usize) -> Later<Result<Box<dyn Line>, String>> {
        self.0.open(host, TREE_CONNS + LAYER_CONNS)
    }

    /// An operator for the shards of a bucket.
    pub fn operator(&self, bucket: &'static str) -> Operator {
        Operator::new(&Cluster::new(self.world(), Settings::default()), bucket, self.count())
    }

    /// Aims a power loss at one of the next messages between nodes, or calls it off.
    pub fn aim(&self, loss: Option<PowerLoss>) {
        self.0.shared().requests.push(IoRequest::Aim(loss));
    }
}

/// A node loses its power at one exact point, also while there are no other faults.
#[derive(Clone, Copy, Debug)]
pub struct PowerLoss {
    /// So many messages pass before the one that it meets. Heartbeats do not count.
    pub after_messages: u64,
    /// Whether it hits that message's sender at once, or its receiver when it has just got it.
    pub hits_sender: bool,
}

/// What runs on the stage.
#[derive(Clone, Copy)]
pub enum Program<'a> {
    Layer(Layer<'a>),
    Service(Service<'a>),
    Hosted(Hosted<'a>),
}

/// A service's calls are connections with numbers from here on.
pub const SERVICE_CONNS: u64 = 3 << 59;
/// How much longer than its timeout a call waits for a node that may have died, as in the runtime.
const GRACE: Duration = Duration::from_millis(500);
/// Connections of a layer have numbers from here on.
const LAYER_CONNS: u64 = 1 << 58;
/// Connections to the tree have this added.
pub const TREE_CONNS: u64 = 1 << 59;

/// What a task wants of the world.
pub enum IoRequest {
    /// The stage is to be played at this moment.
    Alarm(u64),
    Connect(ConnId, usize),
    Send(ConnId, Bytes),
    Close(ConnId),
    /// A service calls this node, with a timeout.
    Call(ConnId, usize, Box<Call>, Duration),
    Aim(Option<PowerLoss>),
}

/// A layer's tasks.
pub struct Executor {
    seeded: Seeded,
    tasks: BTreeMap<u64, Later<()>>,
    woken: Arc<Mutex<BTreeSet<u64>>>,
    order: Random,
}

struct Shared {
    now: u64,
    /// Counts tasks, sleepers and connections.
    numbered: u64,
    random: Random,
    /// Which nodes take connections.
    up: Vec<bool>,
    /// What their wall clocks show.
    walls: Vec<Duration>,
    requests: Vec<IoRequest>,
    calls: BTreeMap<ConnId, Pending>,
    spawned: Vec<(u64, Later<()>)>,
    /// By their moment and number.
    sleepers: BTreeMap<(u64, u64), Waker>,
    inboxes: BTreeMap<ConnId, Inbox>,
    verdict: Option<Result<(), String>>,
}

/// A call that waits for its answer.
#[derive(Default)]
struct Pending {
    result: Option<Result<Reply, Failure>>,
    caller: Option<Waker>,
}

#[derive(Default)]
struct Inbox {
    pieces: VecDeque<Bytes>,
    ended: bool,
    reader: Option<Waker>,
}

impl Shared {
    fn number(&mut self) -> u64 {
        self.numbered += 1;
        self.numbered
    }
}

impl Executor {
    /// With the layer's first task, which has not run yet.
    pub fn new(program: Program<'_>, nodes: usize, mut random: Random) -> Executor {
        let seeded = Seeded(Arc::new(Mutex::new(Shared {
            now: 0,
            numbered: 0,
            random: random.fork(),
            up: vec![false; nodes],
            walls: vec![Duration::ZERO; nodes],
            requests: Vec::new(),
            calls: BTreeMap::new(),
            spawned: Vec::new(),
            sleepers: BTreeMap::new(),
            inboxes: BTreeMap::new(),
            verdict: None,
        })));
        let world: Arc<dyn World> = Arc::new(seeded.clone());
        let database = |host| {
            adapter::database(Arc::clone(&world), Arc::new(Host { seeded: seeded.clone(), host }))
        };
        let first = match program {
            Program::Layer(layer) => layer(Cluster::new(Arc::clone(&world), Settings::default())),
            Program::Service(service) => service((0..nodes).map(database).collect()),
            Program::Hosted(hosted) => hosted(Hosts(seeded.clone())),
        };
        let told = seeded.clone();
        world.spawn(Box::pin(async move {
            let verdict = first.await;
            told.shared().verdict = Some(verdict);
        }));
        Executor { seeded, tasks: BTreeMap::new(), woken: Arc::default(), order: random }
    }

    /// What the first task ended with, once it has.
    pub fn verdict(&self) -> Option<Result<(), String>> {
        self.seeded.shared().verdict.clone()
    }

    /// Bytes came on a connection, or its end did.
    pub fn receive(&mut self, conn: ConnId, bytes: Option<Bytes>) {
        if let Some(inbox) = self.seeded.shared().inboxes.get_mut(&conn) {
            inbox.ended |= bytes.is_none();
            inbox.pieces.extend(bytes);
            inbox.reader.take().into_iter().for_each(Waker::wake);
        }
    }

    /// A node answered a service's call.
    pub fn answer(&mut self, conn: ConnId, result: Result<Reply, Failure>) {
        if let Some(pending) = self.seeded.shared().calls.get_mut(&conn) {
            pending.result = Some(result);
            pending.caller.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Runs tasks until all wait; what they request. All end with the first one.
    pub fn run_tasks(&mut self, now: u64, up: Vec<bool>, walls: Vec<Duration>) -> Vec<IoRequest> {
        let mut shared = self.seeded.shared();
        (shared.now, shared.up, shared.walls) = (now, up, walls);
        let later = shared.sleepers.split_off(&(now + 1, 0));
        std::mem::replace(&mut shared.sleepers, later).into_values().for_each(Waker::wake);
        drop(shared);
        while let Some(number) = self.next_task() {
            let Some(task) = self.tasks.get_mut(&number) else { continue };
            let waker = Waker::from(Arc::new(TaskWaker { number, woken: Arc::clone(&self.woken) }));
            if task.as_mut().poll(&mut Context::from_waker(&waker)).is_ready() {
                self.tasks.remove(&number);
            }
        }
        if self.verdict().is_some() {
            self.tasks.clear();
        }
        std::mem::take(&mut self.seeded.shared().requests)
    }

    fn next_task(&mut self) -> Option<u64> {
        let spawned = std::mem::take(&mut self.seeded.shared().spawned);
        let mut woken = locked(&self.woken);
        woken.extend(spawned.iter().map(|(number, _)| number));
        self.tasks.extend(spawned);
        let place = self.order.below(woken.len().max(1) as u64);
        let number = *woken.iter().nth(place as usize)?;
        woken.take(&number)
    }
}

/// Wakes one task.
struct TaskWaker {
    number: u64,
    woken: Arc<Mutex<BTreeSet<u64>>>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        locked(&self.woken).insert(self.number);
    }
}

/// There is one thread; the lock is there because a layer's futures must be able to change threads elsewhere.
#[derive(Clone)]
struct Seeded(Arc<Mutex<Shared>>);

impl Seeded {
    fn shared(&self) -> MutexGuard<'_, Shared> {
        locked(&self.0)
    }

    /// Opens a connection. Its number counts from `first`, and so chooses the gateway.
    fn open(&self, host: usize, first: u64) -> Later<Result<Box<dyn Line>, String>> {
        let mut shared = self.shared();
        if !shared.up[host] {
            return Box::pin(ready(Err("connection refused".into())));
        }
        let conn = ConnId(first + shared.number());
        shared.inboxes.insert(conn, Inbox::default());
        shared.requests.push(IoRequest::Connect(conn, host));
        Box::pin(ready(Ok(Box::new(Connection { conn, seeded: self.clone() }) as Box<dyn Line>)))
    }
}

impl World for Seeded {
    fn now(&self) -> Duration {
        Duration::from_nanos(self.shared().now)
    }

    fn sleep(&self, time: Duration) -> Later<()> {
        let (seeded, mut shared) = (self.clone(), self.shared());
        // Even no time is some, so that a task that only yields lets the world go on.
        let time_ns = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX).max(1_000);
        let (at, number) = (shared.now.saturating_add(time_ns), shared.number());
        Box::pin(poll_fn(move |context| {
            let mut shared = seeded.shared();
            if shared.now >= at {
                return Poll::Ready(());
            }
            if shared.sleepers.insert((at, number), context.waker().clone()).is_none() {
                shared.requests.push(IoRequest::Alarm(at));
            }
            Poll::Pending
        }))
    }

    fn spawn(&self, task: Later<()>) {
        let mut shared = self.shared();
        let number = shared.number();
        shared.spawned.push((number, task));
    }

    fn random(&self) -> u64 {
        self.shared().random.u64()
    }

    fn endpoints(&self) -> Vec<String> {
        (1..=self.shared().up.len()).map(|node| format!("n{node}")).collect()
    }

    fn connect(&self, host: usize) -> Later<Result<Box<dyn Line>, String>> {
        self.open(host, LAYER_CONNS)
    }
}

/// The node that one of a service's databases calls.
struct Host {
    seeded: Seeded,
    host: usize,
}

impl adapter::Node for Host {
    fn call(&self, call: Call, timeout: Duration) -> Later<Result<Reply, Failure>> {
        let mut late = self.seeded.sleep(timeout + GRACE);
        let (seeded, mut shared) = (self.seeded.clone(), self.seeded.shared());
        if !shared.up[self.host] {
            return Box::pin(ready(Err(Failure::NotDone(NotDone::Stopping))));
        }
        let conn = ConnId(SERVICE_CONNS + shared.number());
        shared.calls.insert(conn, Pending::default());
        shared.requests.push(IoRequest::Call(conn, self.host, Box::new(call), timeout));
        Box::pin(poll_fn(move |context| {
            let is_late = late.as_mut().poll(context).is_ready();
            let mut shared = seeded.shared();
            let pending = shared.calls.get_mut(&conn).expect("it stays until the call has ended");
            pending.caller = Some(context.waker().clone());
            let Some(result) = pending.result.take().or(is_late.then_some(Err(Failure::Unknown)))
            else {
                return Poll::Pending;
            };
            shared.calls.remove(&conn);
            Poll::Ready(result)
        }))
    }

    fn wall_clock(&self) -> Duration {
        self.seeded.shared().walls[self.host]
    }
}

/// A layer's end of a connection.
struct Connection {
    conn: ConnId,
    seeded: Seeded,
}

impl Line for Connection {
    fn send(&mut self, bytes: Bytes) -> Result<(), String> {
        self.seeded.shared().requests.push(IoRequest::Send(self.conn, bytes));
        Ok(())
    }

    fn poll_receive(&mut self, context: &mut Context<'_>) -> Poll<Result<Bytes, String>> {
        let mut shared = self.seeded.shared();
        let inbox = shared.inboxes.get_mut(&self.conn).expect("it goes with its connection");
        match inbox.pieces.pop_front() {
            Some(bytes) => Poll::Ready(Ok(bytes)),
            None if inbox.ended => Poll::Ready(Err("connection closed before the reply".into())),
            None => {
                inbox.reader = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut shared = self.seeded.shared();
        shared.inboxes.remove(&self.conn);
        shared.requests.push(IoRequest::Close(self.conn));
    }
}
