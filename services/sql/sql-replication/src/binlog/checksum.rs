//! The checksum of a row, as MySQL's CHECKSUM TABLE computes it.
//!
//! MySQL reads the row as it lies in its memory: the bits of the nullable columns, and then each
//! value. A value of fixed length has the same bytes there as in a row image.

use super::table::is_logged;
use super::value;
use base::codec::Writer;
use sql_query::schema::{Column, ColumnDefault, Table};
use sql_types::{Charset, Context, Decimal, Kind, Result, Value};

/// The CRC-32 of a row that was read in UTC.
pub fn row_checksum(table: &Table, row: &[Value]) -> Result<u32> {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&null_bits(table, row));
    for (column, value) in in_order(table, row) {
        // The place of a NULL holds the column's default.
        let value = match (value, &column.default) {
            (Value::Null, Some(ColumnDefault::Value(default))) => default,
            _ => value,
        };
        crc.update(&bytes(column, value)?);
    }
    Ok(crc.finalize())
}

/// In MySQL, the hidden columns of indexes on expressions follow all others.
fn in_order<'a>(
    table: &'a Table,
    row: &'a [Value],
) -> impl Iterator<Item = (&'a Column, &'a Value)> {
    let all = table.columns.iter().zip(row);
    all.clone().filter(|(it, _)| is_logged(it)).chain(all.filter(|(it, _)| !is_logged(it)))
}

fn null_bits(table: &Table, row: &[Value]) -> Vec<u8> {
    let varies = |it: &Column| it.ty.is_blob() || matches!(it.ty.kind, Kind::VarChar | Kind::Json);
    // Rows of fixed length begin with a bit that is always set.
    let mut bits = Vec::from_iter((!table.columns.iter().any(varies)).then_some(true));
    // The bits of virtual columns come last.
    for is_virtual in [false, true] {
        let has_bit = |it: &Column| it.ty.nullable && it.is_virtual() == is_virtual;
        let nullable = in_order(table, row).filter(|(column, _)| has_bit(column));
        bits.extend(nullable.map(|(_, value)| value.is_null()));
    }
    let byte = |bits: &[bool]| bits.iter().rfold(u8::MAX, |byte, bit| byte << 1 | u8::from(*bit));
    let mut bytes = Vec::from_iter(bits.chunks(8).map(byte));
    if bits.len() % 8 == 0 {
        // MySQL means to set the unused bits of the last byte, and sets all if none is unused.
        bytes.last_mut().into_iter().for_each(|last| *last = u8::MAX);
    }
    bytes
}

fn bytes(column: &Column, value: &Value) -> Result<Vec<u8>> {
    let (ty, mut out) = (&column.ty, Writer::new());
    let text = || {
        ty.collation.charset().encode(value.as_bytes().map_or(&[][..], |it| &it[..])).into_owned()
    };
    match (ty.kind, value) {
        (Kind::Json, Value::Null) => return Ok(b"null".into()),
        (Kind::Json, _) => return Ok(value.to_bytes(&Context::default()).into()),
        (Kind::Char, _) => {
            let is_binary = ty.collation.charset() == Charset::Binary;
            let mut padded = text();
            padded.resize(ty.max_bytes() as usize, if is_binary { 0 } else { b' ' });
            return Ok(padded);
        }
        (kind, _) if kind == Kind::VarChar || ty.is_blob() => return Ok(text()),
        (Kind::Enum | Kind::Set, Value::Null) => {
            value::write(&Value::Enum(0, Default::default()), ty, &mut out)?;
        }
        (Kind::Decimal, Value::Null) => {
            value::write(&Value::Decimal(Decimal::from(0_i64)), ty, &mut out)?
        }
        (Kind::DateTime, Value::Null) => {
            value::write(&Value::DateTime(<_>::default()), ty, &mut out)?
        }
        (Kind::Time, Value::Null) => value::write(&Value::Time(<_>::default()), ty, &mut out)?,
        (_, Value::Null) => return Ok(vec![0; ty.max_bytes() as usize]),
        (Kind::Timestamp, Value::DateTime(time)) => {
            value::write(&Value::Timestamp(*time), ty, &mut out)?
        }
        _ => value::write(value, ty, &mut out)?,
    }
    Ok(out.finish().into())
}
