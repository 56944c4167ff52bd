//! Hashes whose fields expire. Redis and Valkey each have forms of their own for them.
//!
//! ```text
//! Redis 24    earliest expiry u64 | count | (0, or expiry - earliest + 1 | field | value) ...
//! Redis 25    earliest expiry u64 | listpack of (field, value, expiry or 0) ...
//! Valkey 22   count | (field | value | expiry i64, or -1) ...
//! ```

use super::packed::listpack;
use super::source::Source;
use super::{Broken, Field, Read, write_length, write_string};
use crate::keyspace::number::parse_integer;
use crate::redis::FIELD_EXPIRY_MS_MAX;

/// A field of Redis' type 24.
pub(super) fn redis_field(source: &mut impl Source, earliest_ms: u64) -> Read<Field> {
    let expiry_ms = source.length()?.checked_sub(1).map(|after| earliest_ms.saturating_add(after));
    Ok((source.string()?, source.string()?, expiry_ms.map(bounded)))
}

/// A field of Valkey's type 22.
pub(super) fn valkey_field(source: &mut impl Source) -> Read<Field> {
    Ok((source.string()?, source.string()?, u64::try_from(source.signed(8)?).ok().map(bounded)))
}

/// A value of Redis' type 25.
pub(super) fn packed(source: &mut impl Source) -> Read<Vec<Field>> {
    const WRONG: Broken = Broken("a field without a value and an expiry");
    source.take(8)?;
    let elements = listpack(source.string()?)?;
    let field = |three: &[base::Bytes]| {
        let [field, value, expiry] = three else { return Err(WRONG) };
        let expiry_ms = parse_integer(expiry).and_then(|ms| u64::try_from(ms).ok()).ok_or(WRONG)?;
        Ok((field.clone(), value.clone(), (expiry_ms > 0).then(|| bounded(expiry_ms))))
    };
    elements.chunks(3).map(field).collect()
}

/// Writes a value of Redis' type 24.
pub(super) fn write(fields: &[Field], out: &mut Vec<u8>) {
    let expiries = fields.iter().filter_map(|(_, _, expiry_ms)| *expiry_ms);
    let earliest_ms = expiries.min().unwrap_or(FIELD_EXPIRY_MS_MAX);
    out.extend(earliest_ms.to_le_bytes());
    write_length(fields.len() as u64, out);
    for (field, value, expiry_ms) in fields {
        write_length(expiry_ms.map_or(0, |ms| ms - earliest_ms + 1), out);
        write_string(field, out);
        write_string(value, out);
    }
}

/// Valkey takes later times than Redis, whose last one is in the year 4199.
fn bounded(expiry_ms: u64) -> u64 {
    expiry_ms.min(FIELD_EXPIRY_MS_MAX)
}
