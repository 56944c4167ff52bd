//! The models, within bounds that are small enough for a test.

mod cases;
mod sql_applier;
mod sql_batches;
mod sql_large_commits;
mod sql_snapshots;
