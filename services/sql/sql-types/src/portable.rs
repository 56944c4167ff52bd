//! Sends functions, aggregates and the settings of a statement to another node.
//!
//! These forms are never stored, and may change with each version. The receiver must check that the
//! sender has the same one.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Encodes a value, unless some part of it cannot travel.
pub fn encode(value: &impl Serialize) -> Option<Vec<u8>> {
    serde_json::to_vec(value).ok()
}

/// The inverse of [`encode`].
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes).ok()
}
