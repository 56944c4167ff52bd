//! The threads that run HTTP, TLS and the services.

use kit::cli::report::{Exit, Failed};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};

/// How long a process that stops waits for these threads, and so for their ports to close.
const STOP_MAX: Duration = Duration::from_secs(2);

/// How many threads may wait for the disk. The compute pool's come on top.
const BLOCKING_THREADS_MAX: usize = 512;

/// A pool with one thread for each core, which the nodes of a process share. Dropping the last clone
/// ends all of its tasks.
#[derive(Clone, Debug)]
pub struct Threads {
    handle: Handle,
    _owner: Arc<Owner>,
}

#[derive(Debug)]
struct Owner(Option<Runtime>);

impl Threads {
    /// Starts the pool.
    pub fn start() -> Result<Threads, Failed> {
        let runtime = Builder::new_multi_thread()
            .thread_name("services")
            .on_thread_start(crate::memory::reuse_on_this_thread)
            .max_blocking_threads(BLOCKING_THREADS_MAX + resources::compute::THREADS_MAX)
            .enable_all()
            .build();
        let runtime = runtime.map_err(|error| {
            Failed::new(Exit::No, format!("cannot start the services' threads: {error}"))
        })?;
        Ok(Threads { handle: runtime.handle().clone(), _owner: Arc::new(Owner(Some(runtime))) })
    }

    /// Spawns tasks on it.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_timeout(STOP_MAX);
        }
    }
}
