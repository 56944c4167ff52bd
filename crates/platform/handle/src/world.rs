//! All that a handle needs of the world around it.

use bytes::Bytes;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

/// Something that comes later.
pub type Later<T> = Pending<'static, T>;

/// The same for a call that borrows its arguments.
///
/// Rust compiles the body of an `async fn` again in every crate that awaits it, and makes its state
/// part of every caller's future. A function that returns this box is compiled once.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Time, tasks, randomness, and a way to the nodes.
pub trait World: Send + Sync + 'static {
    /// The time since some fixed moment. It never goes back.
    fn now(&self) -> Duration;
    /// Ends after so long.
    fn sleep(&self, time: Duration) -> Later<()>;
    /// Runs `task` beside the others.
    fn spawn(&self, task: Later<()>);
    /// A random number.
    fn random(&self) -> u64;
    /// What errors call the nodes that can be reached; at least one.
    fn endpoints(&self) -> Vec<String>;
    /// A new connection to one of them, by its place; or why there is none.
    fn connect(&self, endpoint: usize) -> Later<Result<Box<dyn Line>, String>>;
}

/// A connection to a node's gateway for Redis clients. Dropping it closes it.
pub trait Line: Send {
    /// Takes bytes, which leave at the latest while the answer is waited for. An error says that none of
    /// them ever will.
    fn send(&mut self, bytes: Bytes) -> Result<(), String>;
    /// The next bytes from the node, or why no more will come.
    fn poll_receive(&mut self, context: &mut Context<'_>) -> Poll<Result<Bytes, String>>;
}

/// What `work` comes to, unless the world's time reaches `deadline` before.
pub async fn until<T>(
    world: &dyn World,
    deadline: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    let mut work = pin!(work);
    let mut end = world.sleep(deadline.saturating_sub(world.now()));
    poll_fn(|context| match work.as_mut().poll(context) {
        Poll::Ready(value) => Poll::Ready(Some(value)),
        Poll::Pending => end.as_mut().poll(context).map(|()| None),
    })
    .await
}
