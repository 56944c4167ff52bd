//! The models, within bounds that are small enough for the gate.

mod cases;
mod sql_batches;
mod sql_large_commits;
mod sql_snapshots;
