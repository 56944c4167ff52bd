//! The transaction manager. It hands out snapshots, locks, ids and timestamps from memory, and
//! writes the commits.
//!
//! A pure [`core`] decides all that, and a few tasks do its reads and writes. To follow a commit, read
//! `core/journal.rs`.
//!
//! Each module may use only those above it in this table, which `cargo xtask tidy` enforces.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `locks` | the lock table, the holders and their nodes |
//! | `core` | the state machine: inputs go in, and effects come out |
//! | `metrics` | what is counted |
//! | `tenure`, `inherited`, `outcomes` | the stored epoch, locks of large transactions, and outcomes |
//! | `fences`, `stored_rows`, `steps` | how rows reach their shards, so that a late write does no harm |
//! | `driver` | [`Manager`]: runs the core, and passes its effects on |
//! | `writer`, `journal`, `applier`, `collector`, `errands` | the tasks: the head, the batches, the shards, old versions, and all else |
//! | `placement` | where the shards of the slots are, and who leads them |
//! | `queue_watch` | which queues have got messages |
//! | `takeover` | what a manager does before it serves |
//! | `model` | the model checker's tests of the core |

mod applier;
mod collector;
mod core;
mod driver;
mod errands;
mod fences;
mod inherited;
mod journal;
mod locks;
mod metrics;
#[cfg(test)]
mod model;
mod outcomes;
mod placement;
mod queue_watch;
mod steps;
mod stored_rows;
mod takeover;
mod tenure;
mod writer;

pub use driver::Manager;
pub use metrics::Metrics;
pub use queue_watch::QueueWatch;

use self::core::{Core, Settings};
use crate::signal::Stop;
use crate::{Options, Result};
use handle::db::Database;
use handle::peers::Peers;
use kit::resources::tasks::contain;
use std::pin::pin;
use std::sync::Arc;

/// Takes over from whichever manager there was. The result runs until `stop` is set, which it does
/// itself when it finds that it has been replaced.
pub async fn start(
    db: Database,
    peers: Option<Peers>,
    options: Options,
    metrics: Metrics,
    stop: Stop,
) -> Result<Arc<Manager>> {
    let (inheritance, steps) = takeover::take_over(&db, peers.as_ref(), &options, &metrics).await?;
    let writing = inheritance.tenure.applier.iter().flat_map(|it| it.writing.clone()).collect();
    let awaits_nodes = inheritance.awaits_nodes;
    let core = Core::new(Settings::new(&options), inheritance, db.now());
    let (manager, jobs) = Manager::new(core, (db, peers), options, metrics, stop);
    let manager = Arc::new(manager);
    let (own, timer) = (|| Arc::clone(&manager), Arc::clone(&manager));
    spawn(&manager, "sql-expiry", async move { timer.keep_time().await });
    spawn(&manager, "sql-writer", writer::run(own(), jobs.writer));
    spawn(&manager, "sql-journal", journal::run(own(), jobs.journal));
    spawn(&manager, "sql-turns", journal::give_turns(own(), jobs.turns));
    spawn(&manager, "sql-placement", placement::run(own()));
    spawn(&manager, "sql-applier", applier::run(own(), jobs.applier, writing));
    spawn(&manager, "sql-collector", collector::run(own(), jobs.collector, awaits_nodes));
    spawn(&manager, "sql-errands", errands::run(own(), jobs.errands, steps));
    Ok(manager)
}

/// Stops a manager, and tells its successor that it need not wait.
pub async fn retire(manager: &Manager) {
    manager.stop.set();
    takeover::announce_end(&manager.db, &manager.options, manager.epoch).await;
}

/// Runs a task until the manager stops, and stops the manager if the task ends or panics.
fn spawn(manager: &Manager, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
    let (stop, waiting) = (manager.stop.clone(), manager.metrics.waiting.clone());
    manager.db.spawn(async move {
        stop.or(contain(name, pin!(task))).await;
        stop.set();
        waiting.set(0);
    });
}
