//! The numbers from which MySQL takes the partition for HASH and KEY.
//!
//! KEY hashes the bytes in which MySQL holds a value. For text, these depend on the collation.

use sql_types::{Collation, Context, Kind, Result, Type, Value};

/// Returns whether [`of_columns`] gives MySQL's result for a column of this type.
pub(super) fn knows(ty: &Type) -> bool {
    match ty.kind {
        Kind::Char | Kind::VarChar => ty.collation == Collation::Binary,
        kind => kind == Kind::Date || integer_bytes(kind).is_some(),
    }
}

/// An unsigned value is read as a signed one, and NULL as the least.
pub(super) fn of_integer(value: &Value, cx: &Context) -> Result<i64> {
    match value {
        Value::Null => Ok(i64::MIN),
        Value::Int(number) => Ok(*number),
        other => other.to_u64(cx).map(u64::cast_signed),
    }
}

pub(super) fn of_columns<'a>(
    values: impl Iterator<Item = (&'a Value, &'a Type)>,
    cx: &Context,
) -> Result<i64> {
    let (mut hash, mut step) = (1_u64, 4_u64);
    for (value, ty) in values {
        let bytes = match (value, integer_bytes(ty.kind)) {
            (Value::Null, _) => {
                hash ^= (hash << 1) | 1;
                continue;
            }
            (Value::Date(date), _) => {
                let (year, month) = (u32::from(date.year), u32::from(date.month));
                (year << 9 | month << 5 | u32::from(date.day)).to_le_bytes()[..3].to_vec()
            }
            (_, Some(width)) => of_integer(value, cx)?.to_le_bytes()[..width].to_vec(),
            _ => value.to_bytes(cx).to_vec(),
        };
        for byte in if ty.is_string() { bytes } else { weights(&bytes) } {
            hash ^= ((hash & 63) + step).wrapping_mul(byte.into()).wrapping_add(hash << 8);
            step += 3;
        }
    }
    Ok(i64::from(hash as u32))
}

/// Takes as many of the low bits as give an existing partition.
pub(super) fn linear(hash: i64, count: usize) -> usize {
    let mask = count.next_power_of_two() - 1;
    let position = hash as usize & mask;
    if position < count { position } else { position & (mask >> 1) }
}

/// MySQL hashes numbers and dates as if their bytes were text under `latin1_swedish_ci`.
fn weights(bytes: &[u8]) -> Vec<u8> {
    let length = bytes.iter().rposition(|byte| *byte != b' ').map_or(0, |last| last + 1);
    let weight = |&byte: &u8| match byte {
        0xF7 | 0xFF => byte,
        0xC0.. => b"AAAA\\[\\CEEEEIIIIDNOOOO]\xD7\xD8UUUYY\xDE\xDF"[usize::from(byte & 0x1F)],
        _ => byte.to_ascii_uppercase(),
    };
    bytes[..length].iter().map(weight).collect()
}

fn integer_bytes(kind: Kind) -> Option<usize> {
    Some(match kind {
        Kind::TinyInt => 1,
        Kind::SmallInt => 2,
        Kind::MediumInt => 3,
        Kind::Int => 4,
        Kind::BigInt => 8,
        _ => return None,
    })
}
