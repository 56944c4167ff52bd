//! Restarts background tasks that panic.
//!
//! A panic in a request ends that request's task, and nothing else. A background task that ended in
//! this way would leave its work undone for ever, so it runs under [`supervise`]. Only a server
//! catches panics: in tests and in the simulator, a panic must fail the run.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

/// How long a task rests after a panic.
const RESTART_AFTER: Duration = Duration::from_secs(1);

static IS_SERVER: AtomicBool = AtomicBool::new(false);
static PANICS: AtomicU64 = AtomicU64::new(0);
static INJECTED: OnceLock<PathBuf> = OnceLock::new();

/// From now on panics are logged and counted, and supervised tasks are restarted.
pub fn catch_panics() {
    IS_SERVER.store(true, Relaxed);
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        PANICS.fetch_add(1, Relaxed);
        print(panic);
    }));
}

/// How many panics the process has had.
pub fn panics() -> u64 {
    PANICS.load(Relaxed)
}

/// Runs the future that `start` makes, and a new one whenever that panics. Unwinding drops the
/// future, so a lease that it holds runs out.
pub async fn supervise<F>(name: &'static str, start: impl Fn() -> F)
where
    F: Future<Output = ()>,
{
    while contain(name, Box::pin(start())).await.is_none() {
        tokio::time::sleep(RESTART_AFTER).await;
    }
}

/// Runs a pinned future. If it panics, that is logged and there is no result.
pub async fn contain<F: Future + Unpin>(name: &'static str, mut future: F) -> Option<F::Output> {
    std::future::poll_fn(|context| {
        let mut poll = || {
            inject_panic(name);
            Pin::new(&mut future).poll(context).map(Some)
        };
        if !IS_SERVER.load(Relaxed) {
            return poll();
        }
        catch_unwind(AssertUnwindSafe(poll)).unwrap_or_else(|_| {
            tracing::error!(task = name, "a task has panicked, which is a bug; the node goes on");
            Poll::Ready(None)
        })
    })
    .await
}

/// For tests: a file in this directory makes the task or the listener with its name panic once.
pub fn inject_panics_from(directory: PathBuf) {
    INJECTED.get_or_init(|| directory);
}

pub(crate) fn inject_panic(name: &str) {
    let is_asked = INJECTED.get().is_some_and(|it| std::fs::remove_file(it.join(name)).is_ok());
    assert!(!is_asked, "a test has injected a panic into {name}");
}
