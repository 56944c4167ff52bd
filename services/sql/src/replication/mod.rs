//! Applies a source's binlog. The `replication` library receives the events, and runs them in the
//! session that this module provides.
//!
//! | module | what it does |
//! | --- | --- |
//! | `applier` | executes the events of the relay log |
//! | `gaps` | completes rows of which an event has only a part |
//! | `determinism` | refuses statement events that have no narrow shape, or that fire triggers |
//! | `mariadb` | lists the calls with which MariaDB computes the same columns |
//! | `settings` | refuses statements that depended on a setting that the applier lacks |
//! | `local_times` | resolves or refuses the times of the hour that the clocks repeat |
//! | `computed` | checks computed columns against the source's values |
//! | `witness` | tells whether the source's table can still confirm a definition's values |
//! | `engines` | refuses foreign keys and rollbacks that the source's engine ignores |
//! | `cascades` | refuses what makes foreign keys change other rows than on the source |
//! | `collations` | finds where the source would choose another collation |
//! | `filled` | refuses the values that MariaDB may give existing rows otherwise |
//! | `labels` | garbles labels as the source's conversion to latin1 does |
//! | `partitions` | refuses changes of partitions that leave other rows on the source |
//! | `bulk` | reports the inserts that MariaDB has logged and then discarded |
//! | `renames` | refuses MariaDB's renames of temporary tables |
//! | `repeated_hour` | refuses a copy in which MySQL may have moved TIMESTAMPs |
//! | `invalid_dates` | refuses a copy in which the source may have cleared dates |
//! | `rounding` | refuses what MariaDB may have rounded otherwise |
//! | `programs` | applies the definitions of stored programs |
//! | `definitions` | gives a schema change the meaning that it had on the source, or refuses it |

pub mod applier;
mod bulk;
mod cascades;
mod collations;
mod computed;
mod definitions;
mod determinism;
mod engines;
mod filled;
mod gaps;
mod invalid_dates;
mod labels;
mod local_times;
mod mariadb;
mod partitions;
mod programs;
mod renames;
mod repeated_hour;
mod rounding;
mod settings;
mod witness;

use crate::engine::Engine;
use crate::statements::changefeeds::TableReader;
use std::sync::Arc;

/// Lets this node run the replica and the changefeeds when it is elected to.
pub fn start(engine: &Arc<Engine>) {
    let shared = Arc::clone(engine);
    let open = Box::new(move || applier::open(Arc::clone(&shared)));
    engine.replication.replica.supervise(&engine.context, open);
    engine.replication.changefeeds.supervise(Box::new(TableReader(Arc::clone(engine))));
}
