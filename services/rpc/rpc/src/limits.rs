//! The limits of a request, and checks of single fields.

use crate::error::{Error, Result};
use std::ops::RangeInclusive;

/// The largest request. It has room for the largest value and for a comparison with another.
pub const MESSAGE_BYTES_MAX: usize = 9 << 20;
/// The most fields and list items in a request. An empty item takes two bytes on the wire and
/// many more in memory, so the size of a message does not bound its memory well enough.
pub const ITEMS_MAX: usize = 100_000;
/// A page or a batch ends at this size, since gRPC clients refuse more than 4 MiB by default.
pub const PAGE_BYTES: usize = 3 << 20;

const KEY_BYTES_MAX: usize = 16 << 10;
const VALUE_BYTES_MAX: usize = 4 << 20;
const WAIT_MS_MAX: i64 = 3_600_000;
/// A hundred years.
const TTL_MS_MAX: i64 = 100 * 365 * 86_400_000;

/// Checks that a field lies in a range that has no negative numbers.
pub fn within(field: &str, value: i64, range: RangeInclusive<i64>) -> Result<u64> {
    match u64::try_from(value) {
        Ok(checked) if range.contains(&value) => Ok(checked),
        _ => Err(Error::invalid(format!(
            "{field} is {value}, but it must be from {} to {}",
            range.start(),
            range.end()
        ))),
    }
}

pub fn natural(field: &str, value: i64) -> Result<u64> {
    within(field, value, 0..=i64::MAX)
}

pub fn wait_ms(value: i64) -> Result<u64> {
    within("wait_ms", value, 0..=WAIT_MS_MAX)
}

pub fn ttl_ms(value: i64) -> Result<u64> {
    within("ttl_ms", value, 0..=TTL_MS_MAX)
}

pub fn key(key: &[u8]) -> Result<()> {
    size("key", key.len(), KEY_BYTES_MAX)
}

pub fn value(value: &[u8]) -> Result<()> {
    size("value", value.len(), VALUE_BYTES_MAX)
}

/// Checks that a name is there. A client that forgets a field sends it empty.
pub fn required(field: &str, value: String) -> Result<String> {
    match value.is_empty() {
        true => Err(Error::invalid(format!("{field} is empty, but it is required"))),
        false => Ok(value),
    }
}

fn size(what: &str, bytes: usize, bytes_max: usize) -> Result<()> {
    match bytes <= bytes_max {
        true => Ok(()),
        false => Err(Error::invalid(format!(
            "a {what} has {bytes} bytes, but at most {bytes_max} are allowed"
        ))),
    }
}
