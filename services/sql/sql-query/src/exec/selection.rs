//! Filters and decodes stored rows, for a long scan here or for a fragment on another node.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_types::Result;

use super::run::Run;
use crate::ir::{Expr, Slot};
use crate::layout::{Decoder, entry_columns};

/// What is done with each stored row, on whichever node it is read.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Selection {
    /// The slot of the table's first column.
    pub(super) first: Slot,
    /// Whether the rows are the entries of a secondary index.
    pub(super) is_index: bool,
    pub condition: Option<Expr>,
    /// For the columns that the condition reads, and for the others.
    pub(super) tested: Decoder,
    pub(super) others: Decoder,
}

impl Selection {
    /// Puts a stored row into the slots, unless it fails the condition.
    #[inline]
    pub fn accepts(&self, mut data: Bytes, run: &mut Run<'_>) -> Result<bool> {
        if self.is_index {
            entry_columns(&mut data)?;
        }
        if let Some(condition) = &self.condition {
            self.tested.decode(&data, &mut run.slots[self.first..])?;
            if !run.is_true(condition)? {
                return Ok(false);
            }
        }
        self.others.decode(&data, &mut run.slots[self.first..]).map(|()| true)
    }

    /// Returns the slots that it fills, in ascending order.
    pub fn slots(&self) -> Vec<Slot> {
        let positions = self.tested.positions().chain(self.others.positions());
        let mut slots: Vec<Slot> = positions.map(|at| self.first + at).collect();
        slots.sort_unstable();
        slots
    }
}
