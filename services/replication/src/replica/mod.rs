//! The cluster as a replica of MySQL, MariaDB or another cluster.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `control` | what the statements do: change the source, start, stop, reset, promote |
//! | `copy` | copies the source's data before it is followed, and compares it afterwards |
//! | `state` | the stored configuration and positions |
//! | `supervisor` | runs the receiver and the applier on one elected node |
//! | `connection`, `login` | a client of MySQL's protocol |
//! | `receiver`, `assembler` | from the source's events to whole transactions in the relay log |
//! | `relay` | the relay log |
//! | `applier` | from the relay log to tables |

mod applier;
mod assembler;
mod connection;
mod control;
mod copy;
mod login;
mod receiver;
mod relay;
mod state;
mod supervisor;

pub use applier::{Claim, Session};
pub use control::{Roles, Status};
pub use copy::{Comparison, Copier, Digest, Target};
pub use state::{Coordinates, Fault, Role, Source};

use futures_util::future::BoxFuture;
use handle::db::Database;
use sql_query::store_error;
use sql_store::Store;
use sql_types::{Error, Result};
use std::sync::Arc;
use tokio::sync::Notify;

/// Opens a session that may do everything, also while the cluster is read-only.
pub type OpenSession = Box<dyn Fn() -> BoxFuture<'static, Result<Box<dyn Session>>> + Send + Sync>;

/// One node's part in the replica. Any node can control it.
pub struct Replica {
    store: Store,
    db: Database,
    /// Wakes the supervisor.
    started: Notify,
    /// Wakes the applier.
    received: Notify,
}

impl Replica {
    /// It sends no request until it is used.
    pub fn new(store: Store) -> Arc<Replica> {
        let (db, started, received) = (store.database().clone(), Notify::new(), Notify::new());
        Arc::new(Replica { store, db, started, received })
    }

    /// Lets this node take over the receiver and the applier when they have no node.
    pub fn supervise(self: &Arc<Self>, context: &kit::Context, open_session: OpenSession) {
        self.db.spawn(supervisor::Supervisor::new(Arc::clone(self), context, open_session).run());
    }
}

/// Lets `?` convert the errors of both layers inside a transaction of the handle.
struct Failure(Error);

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

fn database_error(error: handle::db::Error) -> Error {
    store_error(error.into())
}

/// Whether trying again may help: after a lock wait, a deadlock or an outage of this cluster.
fn is_transient(error: &Error) -> bool {
    let outages = [sql_store::Error::Unavailable, sql_store::Error::Unknown];
    let is_outage =
        outages.iter().any(|outage| store_error(outage(String::new())).code == error.code);
    is_outage || matches!(error.code, 1205 | 1213)
}
