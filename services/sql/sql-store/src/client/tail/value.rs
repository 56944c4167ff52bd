//! One version of a key.

use crate::layout::VERSION_BYTES;
use bytes::Bytes;

/// What a key holds from a timestamp on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Value {
    pub timestamp: u64,
    pub bytes: Option<Bytes>,
}

impl Value {
    pub(super) fn weight(&self, key: &[u8]) -> usize {
        VERSION_BYTES + key.len() + self.bytes.as_ref().map_or(0, Bytes::len)
    }
}
