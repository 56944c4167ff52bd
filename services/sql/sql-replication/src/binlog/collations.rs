//! The collations in a table map's optional fields.
//!
//! ENUM and SET columns are listed apart from other strings. Each list has two forms: the collation
//! of every column, or the commonest one and the exceptions. MySQL takes the second unless the first
//! has fewer numbers. Readers depend on that choice: some versions of Debezium's parser fail on the
//! first form for ENUM and SET.

use super::event::Event;
use super::{Decoded, ReadExt, WriteExt};
use base::ClusterVersion;
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The tags of the two forms of a list.
#[derive(Clone, Copy)]
pub struct List {
    with_default: u8,
    by_column: u8,
}

/// Strings other than ENUM and SET.
pub const OF_STRINGS: List = List { with_default: 2, by_column: 3 };
pub const OF_LABELS: List = List { with_default: 10, by_column: 11 };

/// How the form of a list is chosen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    AsMySql,
    /// The only one that the changefeeds of release 0.4 can read.
    ByColumn,
}

impl Form {
    /// The form that all nodes of a cluster with this version read.
    pub fn readable_in(version: ClusterVersion) -> Form {
        if version >= ClusterVersion::V0_5 { Form::AsMySql } else { Form::ByColumn }
    }
}

impl List {
    /// The tag and the value of the field. The value is empty if there are no such columns.
    pub fn encode(self, ids: &[u64], form: Form) -> (u8, Bytes) {
        let mut counts = BTreeMap::<u64, usize>::new();
        ids.iter().for_each(|id| *counts.entry(*id).or_default() += 1);
        let commonest = counts.into_iter().max_by_key(|&(id, count)| (count, Reverse(id)));
        let default = commonest.filter(|(_, count)| form == Form::AsMySql && 2 * count > ids.len());
        let mut out = Writer::new();
        let Some((default, _)) = default else {
            ids.iter().for_each(|id| out.packed(*id));
            return (self.by_column, out.finish());
        };
        out.packed(default);
        for (index, id) in (0..).zip(ids).filter(|(_, id)| **id != default) {
            out.packed(index);
            out.packed(*id);
        }
        (self.with_default, out.finish())
    }

    /// The collations of so many columns. It is empty if the map has neither form.
    pub fn decode(self, fields: &mut BTreeMap<u8, Reader>, count: usize) -> Decoded<Vec<u64>> {
        if let Some(all) = fields.get_mut(&self.by_column) {
            return (0..count).map(|_| all.packed()).collect();
        }
        let Some(input) = fields.get_mut(&self.with_default) else { return Ok(Vec::new()) };
        let mut all = vec![input.packed()?; count];
        while input.left() > 0 {
            let (index, id) = (input.packed()?, input.packed()?);
            all.iter_mut().skip(index as usize).take(1).for_each(|slot| *slot = id);
        }
        Ok(all)
    }
}

/// Gives MySQL's form for ENUM and SET to a table map that was stored with [`Form::ByColumn`], unless
/// it has that form.
///
/// The event keeps its size, because replicas add sizes up to know their position. The bytes that
/// are saved become zeros at the end of the last field, which is the bitmap of visible columns.
pub fn with_mysql_form(stored: &Event) -> Option<Event> {
    rewrite(stored).ok()?
}

fn rewrite(stored: &Event) -> Decoded<Option<Event>> {
    const VISIBILITY: u8 = 12;
    let mut input = stored.reader();
    let offset = |input: &Reader| stored.body.len() - input.left();
    skip_to_fields(&mut input)?;
    let mut out = Writer::new();
    let mut copied = None;
    while input.left() > 0 {
        let start = offset(&input);
        let (tag, value) = (input.u8()?, input.packed_bytes()?);
        if tag == OF_LABELS.by_column {
            let (mut all, mut ids) = (Reader::new(value), Vec::new());
            while all.left() > 0 {
                ids.push(all.packed()?);
            }
            let (chosen, value) = OF_LABELS.encode(&ids, Form::AsMySql);
            if chosen == tag {
                break;
            }
            out.raw(&stored.body[..start]);
            out.u8(chosen);
            out.packed_bytes(&value);
            copied = Some(offset(&input));
        } else if let Some(copied) = copied.filter(|_| tag == VISIBILITY && input.left() == 0) {
            out.raw(&stored.body[copied..=start]);
            let room = stored.body.len().saturating_sub(out.len());
            if room <= value.len() {
                break;
            }
            write_padded(&value, room, &mut out)?;
            return Ok(Some(Event { body: out.finish(), ..stored.clone() }));
        }
    }
    Ok(None)
}

/// Skips the table's id and flags, its names, and its columns' types, parameters and nullability.
fn skip_to_fields(input: &mut Reader) -> Decoded<()> {
    input.raw(8)?;
    for _ in 0..2 {
        input.packed_bytes()?;
        input.u8()?;
    }
    let columns = input.packed_bytes()?.len();
    input.packed_bytes()?;
    input.raw(columns.div_ceil(8)).map(drop)
}

/// Writes a length, a value and zeros, which together take exactly `room` bytes.
fn write_padded(value: &[u8], room: usize, out: &mut Writer) -> Decoded<()> {
    let end = out.len() + room;
    if room <= 251 {
        out.u8(room as u8 - 1);
    } else {
        out.u8(0xfc);
        out.u16(u16::try_from(room - 3).map_err(|_| DecodeError::Invalid("size of a field"))?);
    }
    if out.len() + value.len() > end {
        return Err(DecodeError::Invalid("size of a field"));
    }
    out.raw(value);
    out.buffer().resize(end, 0);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binlog::event;
    use crate::binlog::shape::Shape;
    use crate::binlog::table::TableMap;

    /// The table map of ENUM columns with these collations, in the layout of release 0.4.
    fn stored(ids: &[u64]) -> Event {
        let count = ids.len();
        Event::new(event::TABLE_MAP, |out| {
            out.raw(b"\x07\0\0\0\0\0\x01\0\x01d\0\x01t\0");
            out.packed_bytes(&vec![254; count]);
            out.packed_bytes(&[247, 1].repeat(count));
            let bitmap = vec![0xff; count.div_ceil(8)];
            out.raw(&bitmap);
            let (names, labels) = (b"\x01e".repeat(count), b"\x01\x01a".repeat(count));
            let collations = OF_LABELS.encode(ids, Form::ByColumn).1.to_vec();
            for (tag, value) in [(11, collations), (4, names), (6, labels), (12, bitmap)] {
                out.u8(tag);
                out.packed_bytes(&value);
            }
        })
    }

    #[test]
    fn a_stored_table_map_gets_the_default_form_and_keeps_its_size_and_meaning() {
        let uniform = (1..300).flat_map(|count| [45, 255].map(|id| vec![id; count]));
        for ids in uniform.chain([vec![8, 255, 255], vec![45, 255, 45]]) {
            let stored = stored(&ids);
            let served = with_mysql_form(&stored).unwrap();
            assert_eq!(served.size(), stored.size(), "{ids:?}");
            let fields = TableMap::from_event(&served).unwrap().fields;
            assert_eq!(Vec::from_iter(fields.into_keys()), [4, 6, 10, 12]);
            let [before, after] = [&stored, &served].map(|it| Shape::from_event(it, true).unwrap());
            assert_eq!(before.columns, after.columns);
            assert_eq!(with_mysql_form(&served), None);
        }
        assert_eq!(with_mysql_form(&stored(&[8, 255])), None);
    }
}
