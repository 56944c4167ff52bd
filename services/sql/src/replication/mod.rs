//! Applies a source's binlog. The `replication` library receives the events, and runs them in the
//! session that this module provides.
//!
//! | module | what it does |
//! | --- | --- |
//! | `applier` | executes the events of the relay log |
//! | `gaps` | completes rows of which an event has only a part |
//! | `determinism` | refuses statement events that have no narrow shape, or that fire triggers |
//! | `settings` | refuses statement events that depended on a setting that the applier lacks |
//! | `cascades`, `engines` | refuses foreign keys that act otherwise on the source |
//! | `bulk` | reports the inserts that MariaDB has logged and then discarded |
//! | `virtuals` | warns of virtual columns that the source may compute otherwise |
//! | `programs` | applies the definitions of stored programs |
//! | `definitions` | gives a schema change the meaning that it had on the source |
//! | `safe_changes`, `collations`, `renames` | the schema changes that need no new copy of their table |

pub mod applier;
mod bulk;
mod cascades;
mod collations;
mod definitions;
mod determinism;
mod engines;
mod gaps;
mod programs;
mod renames;
mod safe_changes;
mod settings;
mod virtuals;

use crate::engine::Engine;
use crate::statements::replication::changefeeds::TableReader;
use std::sync::Arc;

/// Lets this node run the replica and the changefeeds when it is elected to.
pub fn start(engine: &Arc<Engine>) {
    let shared = Arc::clone(engine);
    let open = Box::new(move || applier::open(Arc::clone(&shared)));
    engine.replication.replica.supervise(&engine.context, open);
    engine.replication.changefeeds.supervise(Box::new(TableReader(Arc::clone(engine))));
}
