//! The store's transactions: beside a map, and in simulated clusters.

mod batches;
mod checker;
mod clock;
mod failover;
mod faults;
mod isolation;
mod large;
mod process;
mod ranges;
mod spilled;
mod transactions;
mod workload;
