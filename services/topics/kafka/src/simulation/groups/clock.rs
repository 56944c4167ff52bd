//! A world on one thread, whose clock jumps to the next timer whenever no task can run.

use base::Random;
use handle::{Later, Line, World};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;
use tokio::time::Instant;

struct Virtual {
    began: Instant,
    random: Mutex<Random>,
    /// The message of the first task that has panicked.
    panic: Arc<Mutex<Option<String>>>,
}

/// Runs a test to its end. It also fails if one of its tasks has panicked.
pub fn run<F>(seed: u64, test: impl FnOnce(Arc<dyn World>) -> F) -> Result<(), String>
where
    F: Future<Output = Result<(), String>>,
{
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().start_paused(true).build().unwrap().block_on(async {
        let (random, panic) = (Mutex::new(Random::new(seed)), Arc::default());
        let world = Arc::new(Virtual { began: Instant::now(), random, panic });
        let result = test(world.clone()).await;
        world.panic.lock().unwrap().take().map_or(result, Err)
    })
}

impl World for Virtual {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// A request to a database in memory sleeps for no time. Here it takes a few milliseconds.
    fn sleep(&self, time: Duration) -> Later<()> {
        let time = if time.is_zero() { Duration::from_millis(self.random() % 8) } else { time };
        Box::pin(tokio::time::sleep(time))
    }

    fn spawn(&self, mut task: Later<()>) {
        let first = self.panic.clone();
        tokio::spawn(std::future::poll_fn(move |context| {
            catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(context))).unwrap_or_else(|panic| {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
                first.lock().unwrap().get_or_insert(format!("a task has panicked: {text}"));
                Poll::Ready(())
            })
        }));
    }

    fn random(&self) -> u64 {
        self.random.lock().unwrap().u64()
    }

    fn endpoints(&self) -> Vec<String> {
        vec!["memory".into()]
    }

    fn connect(&self, _: usize) -> Later<Result<Box<dyn Line>, String>> {
        Box::pin(std::future::ready(Err("there is no gateway".into())))
    }
}
