//! The bounds of a probe that stand for several ranges, and the values that a skip scan visits.

use bytes::Bytes;
use sql_store::{Direction, KeyRange, View};
use sql_types::{Result, Value};

use super::run::Run;
use crate::errors::store_error;
use crate::layout::{Decoder, Layout, PRIMARY, Part};

/// A skip scan that meets more values than this reads the whole index instead.
const SKIPPED_VALUES_MAX: usize = 1_024;
/// A limit on a prefix index is cut to this many characters.
const LIMIT_CHARACTERS_MAX: usize = 16;

/// Returns the keys that lie outside of all `excluded` ranges, in order.
pub(super) fn outside(mut excluded: Vec<KeyRange>) -> Vec<KeyRange> {
    excluded.sort_by(|a, b| a.start.cmp(&b.start));
    let (mut ranges, mut start) = (Vec::new(), Bytes::new());
    for range in excluded {
        let end = range.end.expect("an index has an end");
        ranges.push(KeyRange { start: std::mem::replace(&mut start, end), end: Some(range.start) });
    }
    ranges.push(KeyRange { start, end: None });
    ranges
}

/// Returns the keys under which a prefix index may have the strings on one side of a limit.
///
/// The key of a cut string does not order like the string, because a character may have several
/// weights or none. But its weights are the first of the whole string's. So only the limit's
/// leading ASCII characters are used, which have one weight each, above that of a space. A string
/// above the limit either has a key above those, or has been cut to fewer weights than they have.
pub(super) fn beside_limit(
    layout: &Layout,
    prefix: &[u8],
    part: Part,
    limit: &[u8],
    is_lower: bool,
) -> Option<Vec<KeyRange>> {
    if !layout.table.columns[part.column].ty.collation.has_plain_ascii() {
        return None;
    }
    let most = LIMIT_CHARACTERS_MAX.min(part.prefix? as usize);
    let is_plain = |byte: &&u8| byte.is_ascii_graphic() && !b"%_\\".contains(byte);
    let limit = &limit[..limit.iter().take(most).take_while(is_plain).count()];
    let part = Part { prefix: None, ..part };
    let equal = KeyRange::of_prefix(&pattern_prefix(layout, prefix, part, limit));
    let mut ranges = vec![match is_lower != part.descending {
        true => KeyRange { start: equal.start, end: None },
        false => KeyRange { start: Bytes::new(), end: equal.end },
    }];
    let shorter = (0..limit.len()).filter(|_| is_lower).map(|length| {
        KeyRange::of_prefix(&extend(layout, prefix, part, &Value::string(limit[..length].to_vec())))
    });
    ranges.extend(shorter);
    Some(ranges)
}

/// Returns the values of the first part of an index, unless there are too many.
pub(super) async fn first_values(
    layout: &Layout,
    index: usize,
    run: &mut Run<'_>,
) -> Result<Option<Vec<Value>>> {
    let (prefix, part) = (&layout.indexes[index].prefix, layout.indexes[index].parts[0]);
    let decoder = Decoder::new(&layout.table, |at| at == part.column);
    let (mut rest, mut values) = (KeyRange::of_prefix(prefix), Vec::new());
    let mut row = vec![Value::Null; layout.table.columns.len()];
    while values.len() < SKIPPED_VALUES_MAX {
        run.pause().await?;
        let entries = run.transaction.scan(rest.clone(), Direction::Forward, View::Snapshot);
        // An own write may hide the only entry of another row in a unique index.
        let mut entries = entries.expecting(1).showing_replaced(index != PRIMARY);
        let Some((key, data)) = entries.next().await.map_err(store_error)? else {
            return Ok(Some(values));
        };
        run.rows_examined += 1;
        let data = if index == PRIMARY { data } else { layout.decode_entry(&data)?.1 };
        decoder.decode(&data, &mut row)?;
        let group = extend(layout, prefix, part, &row[part.column]);
        let Some(end) = KeyRange::of_prefix(&group).end.filter(|_| key.starts_with(&group)) else {
            break;
        };
        rest.start = end;
        values.push(std::mem::take(&mut row[part.column]));
    }
    Ok(None)
}

pub(super) fn extend(layout: &Layout, prefix: &[u8], part: Part, value: &Value) -> Vec<u8> {
    let mut key = prefix.to_vec();
    layout.encode_part(part, value, &mut key);
    key
}

/// Returns bytes with which the keys of all strings that match a LIKE pattern begin: what the keys
/// of its literal beginning have in common when different characters follow.
pub(super) fn pattern_prefix(
    layout: &Layout,
    prefix: &[u8],
    part: Part,
    pattern: &[u8],
) -> Vec<u8> {
    let length = pattern.iter().position(|byte| b"%_\\".contains(byte)).unwrap_or(pattern.len());
    let collation = layout.table.columns[part.column].ty.collation;
    let literal = collation.steady_beginning(&pattern[..length]).trim_ascii_end();
    let key =
        |ending: &[u8]| extend(layout, prefix, part, &Value::string([literal, ending].concat()));
    let mut common = key(b"");
    for other in [key(b"\t"), key(b"z"), key("\u{fffd}".as_bytes())] {
        common.truncate(common.iter().zip(&other).take_while(|(a, b)| a == b).count());
    }
    common
}
