//! The process of a service or a client, which can die or pause between any two of its steps.
//!
//! A step is one poll of one of its tasks. So a fault can strike wherever the store waits: before a
//! request leaves, while it is under way, and before its answer is looked at.

use handle::{Later, Line, World, locked};
use std::sync::{Arc, Mutex};
use std::task::{Poll, ready};
use std::time::Duration;

/// What can strike a process.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// None of its tasks runs again.
    Death,
    /// None runs for this time.
    Pause(Duration),
}

/// A world whose tasks suffer the same faults.
#[derive(Clone)]
pub struct Process {
    world: Arc<dyn World>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// A fault, and how many steps come before it.
    planned: Option<(u64, Fault)>,
    is_dead: bool,
    paused_until: Duration,
}

impl Process {
    /// A living process in a world.
    pub fn new(world: Arc<dyn World>) -> Process {
        Process { world, state: Arc::default() }
    }

    /// Lets a fault strike after so many steps.
    pub fn plan(&self, steps: u64, fault: Fault) {
        locked(&self.state).planned = Some((steps, fault));
    }

    /// Calls off the planned fault. Returns false if it has already struck.
    pub fn spare(&self) -> bool {
        locked(&self.state).planned.take().is_some()
    }

    /// Returns when a fault has struck: within some steps, or soon if the process is idle.
    pub async fn strike(&self, fault: Fault) {
        self.plan(self.random() % 30, fault);
        for _ in 0..10 {
            if !self.is_threatened() {
                return;
            }
            self.sleep(Duration::from_millis(20)).await;
        }
        if self.spare() {
            self.plan(0, fault);
            self.step();
        }
    }

    /// Whether a planned fault has yet to strike.
    pub fn is_threatened(&self) -> bool {
        locked(&self.state).planned.is_some()
    }

    /// Pauses it now.
    pub fn pause(&self, time: Duration) {
        locked(&self.state).paused_until = self.now() + time;
    }

    /// Kills it now.
    pub fn kill(&self) {
        locked(&self.state).is_dead = true;
    }

    /// Whether it has died.
    pub fn is_dead(&self) -> bool {
        locked(&self.state).is_dead
    }

    /// What keeps the next step from running.
    fn step(&self) -> Option<Fault> {
        let (now, mut state) = (self.now(), locked(&self.state));
        match state.planned.take() {
            Some((0, Fault::Death)) => state.is_dead = true,
            Some((0, Fault::Pause(time))) => state.paused_until = now + time,
            Some((steps, fault)) => state.planned = Some((steps - 1, fault)),
            None => {}
        }
        let pause = (now < state.paused_until).then(|| Fault::Pause(state.paused_until - now));
        state.is_dead.then_some(Fault::Death).or(pause)
    }
}

impl World for Process {
    fn now(&self) -> Duration {
        self.world.now()
    }

    fn sleep(&self, time: Duration) -> Later<()> {
        self.world.sleep(time)
    }

    fn spawn(&self, mut task: Later<()>) {
        let (process, mut pause) = (self.clone(), None::<Later<()>>);
        self.world.spawn(Box::pin(std::future::poll_fn(move |context| {
            loop {
                if let Some(pause) = &mut pause {
                    ready!(pause.as_mut().poll(context));
                }
                pause = None;
                match process.step() {
                    Some(Fault::Death) => return Poll::Ready(()),
                    Some(Fault::Pause(time)) => pause = Some(process.sleep(time)),
                    None => return task.as_mut().poll(context),
                }
            }
        })));
    }

    fn random(&self) -> u64 {
        self.world.random()
    }

    fn endpoints(&self) -> Vec<String> {
        self.world.endpoints()
    }

    fn connect(&self, endpoint: usize) -> Later<Result<Box<dyn Line>, String>> {
        self.world.connect(endpoint)
    }
}
