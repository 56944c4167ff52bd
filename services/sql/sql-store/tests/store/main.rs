//! The store's transactions: beside a map, and in simulated clusters.

mod applier;
mod batches;
mod checker;
mod clock;
mod failover;
mod faults;
mod gathering;
mod isolation;
mod large;
mod leaders;
mod old_layouts;
mod pipeline;
mod ranges;
mod shards;
mod spilled;
mod transactions;
mod workload;

/// Whether the zoo runs the tests against a mutant. It runs no deep tests, and needs more cases
/// than the gate has time for.
fn is_zoo() -> bool {
    std::env::var_os("UNDERPIN_ZOO").is_some()
}
