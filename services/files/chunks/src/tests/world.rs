//! Runs tasks on one thread with a virtual clock, so that a seed repeats a test exactly.

use crate::locked;
use base::Random;
use futures_util::stream::{FuturesUnordered, StreamExt};
use handle::db::{Database, Memory};
use handle::{Later, Line, World};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};
use std::time::Duration;
use tokio::sync::oneshot;

struct Virtual {
    now: Mutex<Duration>,
    timers: Mutex<BTreeMap<Duration, Vec<oneshot::Sender<()>>>>,
    spawned: Mutex<Vec<Later<()>>>,
    random: Mutex<Random>,
    is_woken: AtomicBool,
}

/// Runs `test` with an empty database. Time advances whenever all tasks wait.
pub fn run(seed: u64, test: impl AsyncFnOnce(Database)) {
    let world = Arc::new(Virtual {
        now: Mutex::default(),
        timers: Mutex::default(),
        spawned: Mutex::default(),
        random: Mutex::new(Random::new(seed)),
        is_woken: false.into(),
    });
    let db = Database::new(world.clone(), Arc::new(Memory::new(world.clone())));
    let (mut test, mut tasks) = (Box::pin(test(db)), FuturesUnordered::new());
    let waker = Waker::from(world.clone());
    let context = &mut Context::from_waker(&waker);
    while test.as_mut().poll(context).is_pending() {
        tasks.extend(locked(&world.spawned).drain(..));
        while let std::task::Poll::Ready(Some(())) = tasks.poll_next_unpin(context) {}
        if !world.is_woken.swap(false, SeqCst) && locked(&world.spawned).is_empty() {
            let (time, _sleepers) = locked(&world.timers).pop_first().expect("a deadlock");
            *locked(&world.now) = time;
        }
    }
}

impl Wake for Virtual {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, SeqCst);
    }
}

impl World for Virtual {
    fn now(&self) -> Duration {
        *locked(&self.now)
    }

    fn sleep(&self, time: Duration) -> Later<()> {
        let (sender, dropped) = oneshot::channel();
        locked(&self.timers).entry(self.now() + time).or_default().push(sender);
        Box::pin(async { drop(dropped.await) })
    }

    fn spawn(&self, task: Later<()>) {
        locked(&self.spawned).push(task);
    }

    fn random(&self) -> u64 {
        locked(&self.random).u64()
    }

    fn endpoints(&self) -> Vec<String> {
        vec!["memory".into()]
    }

    fn connect(&self, _: usize) -> Later<Result<Box<dyn Line>, String>> {
        Box::pin(async { Err("there are no sockets".into()) })
    }
}
