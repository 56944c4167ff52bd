//! One node's handle on the replica. It only joins the parts. What needs several of them,
//! such as a promotion, is a function of a higher layer.

use super::control::Control;
use super::copies::Copies;
use super::exclusion::Locks;
use super::xa::Xa;
use handle::db::Database;
use kit::resources::Client;
use sql_store::Store;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::Notify;

/// One node's part in the replica. Any node can control it.
pub struct Replica {
    /// The configuration and the position.
    pub control: Control,
    /// The tables that are copied again.
    pub copies: Copies,
    /// What keeps promotions and imports apart.
    pub locks: Locks,
    /// The source's prepared transactions.
    pub xa: Xa,
    pub(crate) store: Store,
    pub(crate) db: Database,
    /// Counts what the receiver has read from the source.
    pub(crate) packets: AtomicU64,
    /// Wakes the applier.
    pub(crate) received: Notify,
    /// The program and the arguments that fence a former source, if there are any.
    pub(crate) fence_command: Vec<String>,
    /// Makes the requests that are charged for what is read from a source's binlog.
    client: Client,
}

impl Replica {
    /// It sends no request until it is used.
    pub fn new(context: &kit::Context, store: Store, fence_command: Vec<String>) -> Arc<Replica> {
        Arc::new(Replica {
            control: Control::new(context, store.clone()),
            copies: Copies::new(store.clone()),
            locks: Locks(store.clone()),
            xa: Xa(store.clone()),
            db: store.database().clone(),
            store,
            packets: AtomicU64::new(0),
            received: Notify::new(),
            fence_command,
            client: context.resources().client("mysql", (Ipv4Addr::UNSPECIFIED, 0).into()),
        })
    }

    /// Lets this node look for a source that a restore may have brought.
    pub fn wake(&self) {
        self.control.task.wake();
    }

    /// Runs background work as a request, so that it can use the memory budget and the compute pool.
    pub(crate) async fn as_request<T>(&self, work: impl Future<Output = T>) -> T {
        let request = self.client.unlisted();
        request.set_user(b"system user");
        request.scope(Box::pin(work)).await
    }
}
