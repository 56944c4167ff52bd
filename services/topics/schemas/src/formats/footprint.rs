//! The memory of a parsed schema, which can be hundreds of times as large as its text.

use kit::resources::Interrupt;
use kit::resources::memory::Charge;

/// An estimate that grows while a schema is parsed. The current request is charged for it.
#[derive(Debug, Default)]
pub struct Footprint {
    charge: Charge,
    /// Why parsing had to stop, if the schema is not to blame.
    pub interrupt: Option<Interrupt>,
}

impl Footprint {
    pub fn bytes(&self) -> usize {
        self.charge.bytes()
    }

    /// Adds what the parser is about to allocate.
    pub(super) fn grow(&mut self, bytes: usize) -> Result<(), String> {
        self.charge.grow(bytes).map_err(|why| self.stop(why))
    }

    pub(super) fn stop(&mut self, why: Interrupt) -> String {
        self.interrupt.insert(why).to_string()
    }
}
