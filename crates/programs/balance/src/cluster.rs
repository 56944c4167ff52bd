//! What balancers that stand side by side ask of the cluster that they share. `underpin balance` uses
//! the Rust client for it, and tests use a table in memory.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A cluster. Calls wait for their answer, so they are made on threads that may.
pub trait Cluster: Send + Sync + 'static {
    /// All texts of a table, by their names.
    fn read(&self, table: &str) -> Result<BTreeMap<String, String>, String>;
    /// Puts a text into a table.
    fn put(&self, table: &str, name: &str, text: &str) -> Result<(), String>;
    /// Takes a text out, if it is still `was`; whatever it is, without that.
    fn remove(&self, table: &str, name: &str, was: Option<&str>) -> Result<(), String>;
    /// Somebody who wants a lock for `lease` at a time.
    fn claim(&self, lock: &str, lease: Duration) -> Box<dyn Claim>;
}

/// Somebody who wants a lock, or has it.
pub trait Claim: Send {
    /// Stands in line for so long. Until when the lock is had for sure; `None` while others have it.
    fn acquire(&mut self, wait: Duration) -> Result<Option<Instant>, String>;
    /// Keeps it for another lease; `None` if it is lost.
    fn renew(&mut self) -> Result<Option<Instant>, String>;
    /// Gives it back.
    fn release(&mut self) -> Result<(), String>;
}
