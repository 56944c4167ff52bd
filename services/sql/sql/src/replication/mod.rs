//! Applies a source's binlog. The `sql-replication` library receives the events, and runs them in the
//! session that `applier` provides. The other files check that an event has the source's result here,
//! and `safe_changes` lists the schema changes that need no new copy of their table.

pub mod applier;
mod bulk;
mod cascades;
mod collations;
mod definitions;
mod determinism;
mod engines;
mod partial_rows;
mod programs;
mod renames;
mod safe_changes;
mod settings;
mod virtuals;

use sql_admin::replication::changefeeds::TableReader;
use sql_engine::engine::Engine;
use sql_replication::replica;
use std::sync::Arc;

/// Lets this node run the replica and the changefeeds when it is elected to.
pub fn start(engine: &Arc<Engine>) {
    let shared = Arc::clone(engine);
    let open = Box::new(move || applier::open(Arc::clone(&shared)));
    replica::supervise(&engine.replication.replica, &engine.context, open);
    engine.replication.changefeeds.supervise(Box::new(TableReader(Arc::clone(engine))));
}
