//! Decides whether the rows of dead ids are worth a rewrite of all tables.
//!
//! Each replica that leaves a node leaves such rows behind. A rewrite for each of them would cost the
//! node's whole data every time, so a rewrite waits until it frees a fixed share of what it reads.

use lsm_tree::{Error, Guard};
use std::collections::BTreeMap;

/// A rewrite reads at most so many bytes for each byte that it frees.
const COST_PER_BYTE: u64 = 4;
/// So many bytes of tables may be rewritten for any amount of garbage.
const FREE_BYTES: u64 = 1 << 20;

/// The bytes that each dead id had when it was first seen with rows.
#[derive(Debug, Default)]
pub(super) struct Garbage(BTreeMap<u64, u64>);

impl Garbage {
    /// Whether the ids that still have rows pay for rewriting `table_bytes`. Each id is read once.
    pub fn pays_for<Rows: Iterator<Item: Guard>>(
        &mut self,
        table_bytes: u64,
        ids: impl Iterator<Item = u64>,
        rows_of: impl Fn(u64) -> Rows,
    ) -> Result<bool, Error> {
        let mut missing = table_bytes.saturating_sub(FREE_BYTES) / COST_PER_BYTE;
        let known = std::mem::take(&mut self.0);
        for id in ids {
            let bytes = match known.get(&id) {
                Some(bytes) => *bytes,
                None => count_bytes(rows_of(id), missing)?,
            };
            if bytes >= missing {
                self.0.clear();
                return Ok(true);
            }
            missing -= bytes;
            self.0.insert(id, bytes);
        }
        Ok(false)
    }
}

/// The bytes of the keys and values. Stops once there are `enough`.
fn count_bytes(rows: impl Iterator<Item: Guard>, enough: u64) -> Result<u64, Error> {
    let mut bytes = 0;
    for row in rows {
        let (key, value) = row.into_inner()?;
        bytes += (key.len() + value.len()) as u64;
        if bytes >= enough {
            break;
        }
    }
    Ok(bytes)
}
