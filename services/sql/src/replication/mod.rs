//! Connects sessions with the `replication` library.
//!
//! | module | what it does |
//! | --- | --- |
//! | `syntax`, `statements` | CHANGE REPLICATION SOURCE, START REPLICA and their relatives |
//! | `status` | SHOW REPLICA STATUS |
//! | `variables` | the variables that are computed, such as `gtid_executed` |
//! | `binlog` | what a session records, and the dump commands |
//! | `copy`, `import` | copying the source's data, and `underpin import mysql://…` |
//! | `applier` | the session that executes the relay log |
//! | `determinism`, `settings`, `definitions` | whether a statement has the source's effect here |
//! | `forward` | running a replica's writes on its source |
//! | `changefeeds` | the statements about topics of changes |

pub mod applier;
pub mod binlog;
pub mod changefeeds;
mod copy;
mod definitions;
mod determinism;
pub mod forward;
pub mod import;
mod settings;
pub mod statements;
mod status;
pub mod syntax;
pub mod variables;

use crate::engine::Engine;
use replication::Identity;
use replication::changefeed::Changefeeds;
use replication::replica::{Claim, Replica};
use replication::source::Recorder;
use sql_store::Store;
use sql_types::Result;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// Writers hold this lock shared, and `SET GLOBAL read_only` waits for them.
pub const WRITERS_LOCK: &[u8] = b"writers";

/// What the sessions of a node share.
pub struct Shared {
    replica: Arc<Replica>,
    changefeeds: Arc<Changefeeds>,
    identity: OnceCell<Identity>,
}

/// What each session has.
#[derive(Default)]
pub struct State {
    recorder: Recorder,
    /// Set while CREATE TABLE ... SELECT inserts its rows.
    pub fills_table: bool,
    /// The position that goes with the applier's running statement, and whether it is stored.
    claim: Option<(Claim, bool)>,
    /// Where the running definition came from, if it is replicated.
    pub origin: Option<Vec<u8>>,
    facts: variables::Facts,
}

impl Shared {
    pub fn new(context: &kit::Context, store: &Store) -> Shared {
        Shared {
            replica: Replica::new(context, store.clone()),
            changefeeds: Changefeeds::new(context, store.clone()),
            identity: OnceCell::new(),
        }
    }

    /// Takes up the work that a restore has brought.
    pub fn wake(&self) {
        self.replica.wake();
        self.changefeeds.wake();
    }
}

/// Lets this node run the replica and the changefeeds when it is elected to.
pub fn start(engine: &Arc<Engine>) {
    let shared = Arc::clone(engine);
    let open = Box::new(move || applier::open(Arc::clone(&shared)));
    engine.replication.replica.supervise(&engine.context, open);
    engine.replication.changefeeds.supervise();
}

pub async fn identity(engine: &Engine) -> Result<Identity> {
    // A restore replaces the identity of a cluster that has no catalog yet.
    if engine.catalog.current().version == 0 {
        return Identity::load(&engine.store).await;
    }
    engine.replication.identity.get_or_try_init(|| Identity::load(&engine.store)).await.cloned()
}
