//! The process of a broker or a client, which can die or pause between any two of its steps.
//!
//! A step is one poll of one of its tasks, so a fault can strike wherever the process waits.

use handle::{Later, Line, World};
use std::sync::{Arc, Mutex};
use std::task::{Poll, ready};
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Death,
    Pause(Duration),
}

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
    pub fn new(world: Arc<dyn World>) -> Process {
        Process { world, state: Arc::default() }
    }

    /// Returns when the fault has struck: within some steps, or soon if the process is idle.
    pub async fn strike(&self, fault: Fault) {
        self.state.lock().unwrap().planned = Some((self.random() % 30, fault));
        for _ in 0..10 {
            if self.state.lock().unwrap().planned.is_none() {
                return;
            }
            self.sleep(Duration::from_millis(20)).await;
        }
        let mut state = self.state.lock().unwrap();
        if let Some((_, fault)) = state.planned.take() {
            state.suffer(fault, self.now());
        }
    }

    pub fn kill(&self) {
        self.state.lock().unwrap().is_dead = true;
    }

    pub fn is_dead(&self) -> bool {
        self.state.lock().unwrap().is_dead
    }

    /// What keeps the next step from running.
    fn step(&self) -> Option<Fault> {
        let (now, mut state) = (self.now(), self.state.lock().unwrap());
        match state.planned.take() {
            Some((0, fault)) => state.suffer(fault, now),
            Some((steps, fault)) => state.planned = Some((steps - 1, fault)),
            None => {}
        }
        let pause = (now < state.paused_until).then(|| Fault::Pause(state.paused_until - now));
        state.is_dead.then_some(Fault::Death).or(pause)
    }
}

impl State {
    fn suffer(&mut self, fault: Fault, now: Duration) {
        match fault {
            Fault::Death => self.is_dead = true,
            Fault::Pause(time) => self.paused_until = now + time,
        }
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
