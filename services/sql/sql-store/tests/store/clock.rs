//! An executor whose clock jumps to the next timer whenever no task can run.

use futures_util::FutureExt;
use futures_util::task::{ArcWake, waker};
use handle::db::{Database, Memory};
use handle::{Later, Line, World};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

thread_local! {
    static STATE: RefCell<State> = RefCell::default();
}

#[derive(Default)]
struct State {
    now: Duration,
    draws: u64,
    ready: VecDeque<Arc<Task>>,
    timers: BTreeMap<Duration, Vec<Waker>>,
}

struct Task(Mutex<Option<Later<()>>>);

struct Virtual {
    /// Each sleep lasts up to so many microseconds longer.
    delay_us_max: u64,
}

/// Runs a test to its end.
pub fn run(test: impl Future<Output = ()> + Send + 'static) {
    run_seed(0, test);
}

/// The same with other random numbers.
pub fn run_seed<T: Send + 'static>(seed: u64, test: impl Future<Output = T> + Send + 'static) -> T {
    STATE.with_borrow_mut(|state| state.draws = seed << 32);
    let mut test = database().spawn(test);
    let result = loop {
        if let Some(result) = (&mut test).now_or_never() {
            break result;
        }
        if let Some(task) = STATE.with_borrow_mut(|state| state.ready.pop_front()) {
            let waker = waker(Arc::clone(&task));
            let mut future = task.0.lock().unwrap();
            future.take_if(|it| it.as_mut().poll(&mut Context::from_waker(&waker)).is_ready());
        } else {
            let (time, wakers) = STATE.with_borrow_mut(|state| state.timers.pop_first().unwrap());
            STATE.with_borrow_mut(|state| state.now = time);
            wakers.into_iter().for_each(Waker::wake);
        }
    };
    // Dropping a task may wake others.
    while STATE.with_borrow(|state| !state.ready.is_empty() || !state.timers.is_empty()) {
        drop(STATE.take());
    }
    STATE.take();
    result
}

pub fn world() -> Arc<dyn World> {
    Arc::new(Virtual { delay_us_max: 0 })
}

/// In this world, a request to a [`Memory`] takes a few milliseconds.
pub fn slow_world() -> Arc<dyn World> {
    Arc::new(Virtual { delay_us_max: 4_000 })
}

/// A new, empty database.
pub fn database() -> Database {
    Database::new(world(), Arc::new(Memory::new(world())))
}

pub fn sleep(time: Duration) -> Later<()> {
    world().sleep(time)
}

/// Computes for some time, and then lets the other tasks run.
pub async fn work(time: Duration) {
    let due = STATE.with_borrow_mut(|state| {
        state.now += time;
        Vec::from_iter(state.timers.extract_if(..=state.now, |_, _| true))
    });
    due.into_iter().flat_map(|(_, wakers)| wakers).for_each(Waker::wake);
    tokio::task::yield_now().await;
}

impl ArcWake for Task {
    fn wake_by_ref(task: &Arc<Self>) {
        let _ = STATE.try_with(|state| state.borrow_mut().ready.push_back(Arc::clone(task)));
    }
}

impl World for Virtual {
    fn now(&self) -> Duration {
        STATE.with_borrow(|state| state.now)
    }

    fn sleep(&self, time: Duration) -> Later<()> {
        let delay_us = if self.delay_us_max > 0 { self.random() % self.delay_us_max } else { 0 };
        let (until, mut is_set) = (self.now() + time + Duration::from_micros(delay_us), false);
        Box::pin(std::future::poll_fn(move |context| {
            STATE.with_borrow_mut(|state| {
                if !std::mem::replace(&mut is_set, true) {
                    state.timers.entry(until).or_default().push(context.waker().clone());
                } else if state.now >= until {
                    return Poll::Ready(());
                }
                Poll::Pending
            })
        }))
    }

    fn spawn(&self, task: Later<()>) {
        Arc::new(Task(Mutex::new(Some(task)))).wake();
    }

    fn random(&self) -> u64 {
        STATE.with_borrow_mut(|state| {
            state.draws += 1;
            base::Random::new(state.draws).u64()
        })
    }

    fn endpoints(&self) -> Vec<String> {
        vec!["memory".into()]
    }

    fn connect(&self, _: usize) -> Later<Result<Box<dyn Line>, String>> {
        Box::pin(std::future::ready(Err("there is no gateway".into())))
    }
}
