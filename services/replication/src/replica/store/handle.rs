//! One node's handle on the replica. The other modules add their operations to it.

use crate::database_error;
use crate::elected_task::ElectedTask;
use handle::db::Database;
use kit::resources::Client;
use sql_store::Store;
use sql_types::Error;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::Notify;

/// One node's part in the replica. Any node can control it.
pub struct Replica {
    pub(crate) store: Store,
    pub(crate) db: Database,
    pub(crate) task: ElectedTask,
    /// Counts what the receiver has read from the source.
    pub(crate) packets: AtomicU64,
    /// Wakes the applier.
    pub(crate) received: Notify,
    /// Wakes the copier of single tables.
    pub(crate) copy_is_needed: Notify,
    /// The snapshot of the last copy that the applier has had to wait for.
    pub(crate) awaited_snapshot: AtomicU64,
    /// The program and the arguments that fence a former source, if there are any.
    pub(crate) fence_command: Vec<String>,
    /// Makes the requests that are charged for what is read from a source's binlog.
    pub(crate) client: Client,
    pub(crate) secrets: kit::secrets::Secrets,
}

impl Replica {
    /// It sends no request until it is used.
    pub fn new(context: &kit::Context, store: Store, fence_command: Vec<String>) -> Arc<Replica> {
        let (db, task) = (store.database().clone(), ElectedTask::new("sql-replica", context));
        let (packets, received, copy_is_needed, awaited_snapshot) = Default::default();
        let client = context.resources().client("mysql", (Ipv4Addr::UNSPECIFIED, 0).into());
        let secrets = context.secrets();
        Arc::new(Replica {
            store,
            db,
            task,
            packets,
            received,
            copy_is_needed,
            awaited_snapshot,
            fence_command,
            client,
            secrets,
        })
    }

    /// Lets this node look for a source that a restore may have brought.
    pub fn wake(&self) {
        self.task.wake();
    }

    /// Runs background work as a request, so that it can use the memory budget and the compute pool.
    pub(crate) async fn as_request<T>(&self, work: impl Future<Output = T>) -> T {
        let request = self.client.unlisted();
        request.set_user(b"system user");
        request.scope(Box::pin(work)).await
    }
}

/// Lets `?` convert the errors of both layers inside a transaction of the handle.
pub struct Failure(pub Error);

impl From<handle::db::Error> for Failure {
    fn from(error: handle::db::Error) -> Failure {
        Failure(database_error(error))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure(error)
    }
}
