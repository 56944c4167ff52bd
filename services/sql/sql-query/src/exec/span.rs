//! Keys of one index, and how many of them a request takes.

use bytes::Bytes;
use sql_store::KeyRange;

use crate::layout::spanning;

/// Keys of one index.
#[derive(Clone)]
pub(super) struct Span {
    pub index: usize,
    pub range: KeyRange,
    /// Whether `range.start` is the only key that can exist in the range.
    pub point: bool,
}

/// How many keys one request reads or locks, and how many ranges are read at once.
pub(super) const KEYS_PER_REQUEST: usize = 512;
pub(super) const RANGES_AT_ONCE: usize = 32;
/// The first page of a range that is read together with others.
pub(super) const SHORT_PAGE_ROWS: usize = 32;

pub(super) fn only(key: &Bytes) -> KeyRange {
    spanning(key, key)
}
