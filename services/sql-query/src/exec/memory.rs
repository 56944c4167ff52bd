//! Accounts for the memory that the operators of one statement hold.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use sql_types::{Error, Result, Value};

use crate::session::Settings;

/// What a row costs beyond its key and values: vectors and a place in a hash table.
const ROW_OVERHEAD_BYTES: usize = 80;

#[derive(Clone)]
pub(crate) struct Memory {
    used: Arc<AtomicUsize>,
    bytes_max: usize,
    pub directory: Option<Arc<PathBuf>>,
}

/// The share of one operator, which is returned when this is dropped.
pub(crate) struct Reservation {
    pub memory: Memory,
    bytes: usize,
}

impl Memory {
    pub fn new(settings: &Settings) -> Memory {
        let directory = settings.spill_directory.clone();
        Memory { used: Arc::default(), bytes_max: settings.memory_bytes_max, directory }
    }

    pub fn reserve(&self) -> Reservation {
        Reservation { memory: self.clone(), bytes: 0 }
    }
}

impl Reservation {
    /// Adds bytes that cannot move to disk. `user` says what needs them.
    pub fn require(&mut self, bytes: usize, user: &str) -> Result<()> {
        if self.add(bytes) <= self.memory.bytes_max {
            return Ok(());
        }
        Err(Error::new(
            3170,
            format!(
                "Memory capacity of {} bytes for one statement exceeded by {user}; add a \
                 condition or an index so that the statement keeps fewer rows",
                self.memory.bytes_max
            ),
        ))
    }

    /// Adds bytes, and returns whether the operator should now move its rows to disk.
    pub fn grow(&mut self, bytes: usize, user: &str) -> Result<bool> {
        if self.memory.directory.is_none() {
            return self.require(bytes, user).map(|()| false);
        }
        // No operator takes more than a quarter, which leaves room for the others.
        let (total, limit) = (self.add(bytes), self.memory.bytes_max);
        Ok(self.bytes > limit / 4 || (total > limit / 2 && self.bytes > limit / 64))
    }

    pub fn release(&mut self) {
        self.memory.used.fetch_sub(std::mem::take(&mut self.bytes), Ordering::Relaxed);
    }

    fn add(&mut self, bytes: usize) -> usize {
        self.bytes += bytes;
        self.memory.used.fetch_add(bytes, Ordering::Relaxed) + bytes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}

pub(crate) fn row_bytes(key: &[u8], values: &[Value]) -> usize {
    ROW_OVERHEAD_BYTES + key.len() + values.iter().map(Value::size).sum::<usize>()
}
