//! Limits on the work of one batch.
//!
//! They are constants and not settings, because every replica must refuse the same batches.

use base::Refusal;

/// Most bytes of values that one batch may copy, grow or answer by operations that are much shorter
/// than what they do.
pub const APPLY_BYTES_MAX: usize = 64 << 20;

/// Most bytes of values that one batch of reads may answer. They are not copied for that.
pub const READ_BYTES_MAX: usize = 128 << 20;

/// Most bytes of a list that one command may search for an element, which copies none of them. The shard
/// does nothing else meanwhile, and all these pages are in memory at once.
pub const SEARCH_BYTES_MAX: usize = 512 << 20;

/// Most cells of longest-common-subsequence tables in one batch: two values of 4 KiB.
pub const LCS_CELLS_MAX: u64 = 1 << 24;

/// No batch costs more than this, whatever the configuration says: a log and a peer are believed no
/// more operations, keys and conditions than that. A batch that fits into the log hardly ever does.
pub const COST_MAX: u64 = 1 << 20;

pub(crate) fn fits(what: &'static str, seen: usize, allowed: usize) -> Result<(), Refusal> {
    if seen <= allowed {
        return Ok(());
    }
    Err(Refusal::TooLarge { what, seen: seen as u64, allowed: allowed as u64 })
}

/// Arguments of a command that cost as much as one key.
pub(crate) const ARGS_OF_COST: usize = 16;
