//! Accounts for the memory that the operators of one statement hold. It counts against the
//! statement's own limit, and against the node's budget.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use resources::Interrupt;
use resources::memory::Charge;
use sql_types::{Error, Result, Value};

use crate::settings::Settings;

/// What a row costs beyond its key and values: vectors and a place in a hash table.
const ROW_OVERHEAD_BYTES: usize = 80;
/// An operator is charged in steps of about this size, and not at all below the first.
const CHARGE_STEP_BYTES: usize = 4 << 10;
/// An operator that holds less than this fails when the node has no memory left. Others spill.
const SPILLED_BYTES_MIN: usize = 1 << 20;

#[derive(Clone)]
pub(crate) struct Memory {
    shared: Arc<Shared>,
    bytes_max: usize,
    pub directory: Option<Arc<PathBuf>>,
}

struct Shared {
    used: AtomicUsize,
    /// The limit by which operators spill. It is lowered if the node has less to give.
    available: AtomicUsize,
}

/// The share of one operator, which is returned when this is dropped.
pub(crate) struct Reservation {
    pub memory: Memory,
    bytes: usize,
    charge: Option<Charge>,
}

impl Memory {
    pub fn new(settings: &Settings) -> Memory {
        let (directory, bytes_max) = (settings.spill_directory.clone(), settings.memory_bytes_max);
        let shared = Arc::new(Shared { used: 0.into(), available: bytes_max.into() });
        Memory { shared, bytes_max, directory }
    }

    pub fn reserve(&self) -> Reservation {
        Reservation { memory: self.clone(), bytes: 0, charge: None }
    }
}

impl Reservation {
    /// Adds bytes that cannot move to disk. `user` says what needs them.
    pub fn require(&mut self, bytes: usize, user: &str) -> Result<()> {
        if self.add(bytes) <= self.memory.bytes_max {
            return Ok(self.charge(bytes)?);
        }
        let message = format!(
            "Memory capacity of {} bytes for one statement exceeded by {user}; add a \
                 condition or an index so that the statement keeps fewer rows",
            self.memory.bytes_max
        );
        Err(Error::new(3170, message))
    }

    /// Adds bytes, and returns whether the operator should now move its rows to disk.
    pub fn grow(&mut self, bytes: usize, user: &str) -> Result<bool> {
        if self.memory.directory.is_none() {
            return self.require(bytes, user).map(|()| false);
        }
        let total = self.add(bytes);
        match self.charge(bytes) {
            Err(Interrupt::OutOfMemory) if self.bytes - bytes >= SPILLED_BYTES_MIN.max(bytes) => {
                self.memory.shared.available.fetch_min(total, Relaxed);
                return Ok(true);
            }
            charged => charged?,
        }
        // No operator takes more than a quarter, which leaves room for the others.
        let limit = self.memory.shared.available.load(Relaxed);
        Ok(self.bytes > limit / 4 || (total > limit / 2 && self.bytes > limit / 64))
    }

    pub fn release(&mut self) {
        self.memory.shared.used.fetch_sub(std::mem::take(&mut self.bytes), Relaxed);
        self.charge = None;
    }

    fn add(&mut self, bytes: usize) -> usize {
        self.bytes += bytes;
        self.memory.shared.used.fetch_add(bytes, Relaxed) + bytes
    }

    /// Reports the bytes that were just added, and the work of filling them.
    fn charge(&mut self, added: usize) -> Result<(), Interrupt> {
        resources::compute::spend(added)?;
        let uncharged = self.bytes - self.charge.as_ref().map_or(0, Charge::bytes);
        if added == 0 || uncharged < CHARGE_STEP_BYTES {
            return Ok(());
        }
        self.charge.get_or_insert_default().grow(uncharged)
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
