//! How index builds, rebuilds and repairs wait and retry when the cluster fails one of their steps.

pub use sql_engine::binlog::is_transient;

use handle::locked;
use kit::resources::tasks::supervise;
use sql_engine::engine::Engine;
use sql_query::store_error;
use sql_store::{Mode, NamedLock, Session, Wait};
use sql_types::Result;
use std::time::Duration;

/// The pause before a step is tried again after the cluster has failed it.
pub const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long a node waits for the lock of a build or repair that another node runs.
pub const OWNER_WAIT: Wait = Wait::For(Duration::from_secs(3600));

/// Takes the named lock of whoever runs a build or a repair.
pub async fn lock_as_owner(session: &Session, name: &[u8]) -> Result<NamedLock> {
    session.lock_name(name, Mode::Exclusive, OWNER_WAIT).await.map_err(store_error)
}

/// Repeats the work that is watched under a lock's name until it succeeds, and ends the watch.
pub async fn finish_watched<F>(
    engine: &Engine,
    task: &'static str,
    lock: &[u8],
    work: impl Fn() -> F,
) where
    F: Future<Output = Result<()>>,
{
    let finish = || async {
        while let Err(error) = work().await {
            tracing::debug!(task, %error, "a schema change or a repair could not be finished yet");
            tokio::time::sleep(5 * RETRY_PAUSE).await;
        }
    };
    supervise(task, finish).await;
    locked(&engine.watched).remove(lock);
}
