//! Rows and writes as they are kept in memory.

use crate::{Direction, Error, Result};
use bytes::Bytes;

/// What a write costs beside its key and value, so that a step has a bounded number of them.
const WRITE_OVERHEAD_BYTES: usize = 64;
/// What a version needs in memory besides its key and its value.
pub const VERSION_BYTES: usize = 128;

/// A key and its value.
pub type Row = (Bytes, Bytes);
/// A key with its new value, or `None` to delete it.
pub type KeyWrite = (Bytes, Option<Bytes>);

pub fn size((key, value): &KeyWrite) -> usize {
    WRITE_OVERHEAD_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len)
}

pub fn fits(what: &'static str, bytes: usize, bytes_max: usize) -> Result<()> {
    if bytes > bytes_max { Err(Error::TooLarge { what, bytes, bytes_max }) } else { Ok(()) }
}

/// Lays writes over rows. Both are in the order of `direction`.
pub fn merge(
    stored: Vec<Row>,
    mut own: Vec<KeyWrite>,
    direction: Direction,
    shows_replaced: bool,
) -> Vec<Row> {
    if own.is_empty() {
        return stored;
    }
    // The sort is stable, so an own write comes before the value that it replaces.
    own.extend(stored.into_iter().map(|(key, value)| (key, Some(value))));
    own.sort_by(|(one, _), (other, _)| match direction {
        Direction::Forward => one.cmp(other),
        Direction::Backward => other.cmp(one),
    });
    if !shows_replaced {
        own.dedup_by(|(one, _), (other, _)| one == other);
    }
    own.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}
