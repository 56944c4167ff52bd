//! From the relay log to the tables.

pub mod actions;
pub mod applier;
pub mod probe;
pub mod recopier;
pub mod schema_change;
pub mod session;
pub mod verifier;
