//! How rows and index entries are stored as keys and values.
//!
//! ```text
//! row           t | table id | 0        | primary key or row id  ->  the row's stored columns
//! index entry   t | table id | index id | parts | primary key    ->  entry
//! unique entry  t | table id | index id | parts                  ->  entry
//! entry         format 1 | length | primary key | the columns of the index and the primary key
//! ```
//!
//! Ids are big-endian, and parts are sort keys, from which values cannot be recovered. An entry
//! therefore repeats its columns, so that a query that needs no others does not read the row. An
//! entry of a unique index has the longer key if one of its parts is NULL.
//!
//! A FULLTEXT index has keys of another form, which the module `fulltext` describes.
//!
//! While a table is rebuilt, three index ids of its copy hold the rebuild's own records. Each has
//! the key of a row in place of the parts.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};
use sql_store::KeyRange;
use sql_types::{Error, Result, Value, key, row};

use crate::fulltext::TextIndex;
use crate::revision;
use crate::schema::{
    INDEX_PREFIX_BYTES, Index, IndexId, IndexState, TABLE_PREFIX_BYTES, Table, TableId,
    index_prefix,
};

const ENTRY_FORMAT: u8 = 1;

/// The rows of the original that have changed since they were copied.
pub const CHANGE_LOG: IndexId = IndexId(u32::MAX);
/// For a row of the original, the key of its copy, if that is another.
pub(crate) const COPY_KEYS: IndexId = IndexId(u32::MAX - 1);
/// The reverse of [`COPY_KEYS`].
pub(crate) const ORIGINAL_KEYS: IndexId = IndexId(u32::MAX - 2);

/// Returns the keys of a table's rows and indexes.
pub fn table_range(table: TableId) -> KeyRange {
    KeyRange::of_prefix(&index_prefix(table, IndexId::PRIMARY)[..TABLE_PREFIX_BYTES])
}

/// Returns the keys of one index, or of the rows for `IndexId::PRIMARY`.
pub fn index_range(table: TableId, index: IndexId) -> KeyRange {
    KeyRange::of_prefix(&index_prefix(table, index))
}

/// Returns the keys of a copy's rows and indexes, and those of its rebuild's own records.
pub fn copy_ranges(table: TableId) -> (KeyRange, KeyRange) {
    let (all, border) = (table_range(table), index_range(table, ORIGINAL_KEYS).start);
    let (mut data, mut records) = (all.clone(), all);
    (data.end, records.start) = (Some(border.clone()), border);
    (data, records)
}

/// Returns the smallest key that is greater than `key`.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// Returns the keys from `first` to `last`, with both.
pub(crate) fn spanning(first: &Bytes, last: &[u8]) -> KeyRange {
    KeyRange { start: first.clone(), end: Some(successor(last)) }
}

/// Returns the table and the index that a key, or the start of a range, belongs to.
pub fn locate(key: &[u8]) -> Option<(TableId, Option<IndexId>)> {
    let (table, rest) = key.strip_prefix(b"t")?.split_first_chunk()?;
    let index = rest.first_chunk().map(|id| IndexId(u32::from_be_bytes(*id)));
    Some((TableId(u64::from_be_bytes(*table)), index))
}

/// Returns the values that tell a stored row or index entry from the others: those of its index,
/// and then of the primary key. An entry lacks the columns of which only a prefix is indexed.
pub fn key_values(table: &Arc<Table>, index: IndexId, stored: &Bytes) -> Result<Vec<Value>> {
    let layout = Layout::new(Arc::clone(table));
    let Some(own) = layout.indexes.iter().find(|it| it.id == index) else { return Ok(Vec::new()) };
    let is_row = index == IndexId::PRIMARY;
    let mut columns = Vec::new();
    for part in own.parts.iter().chain(&layout.indexes[PRIMARY].parts) {
        if (is_row || part.prefix.is_none()) && !columns.contains(&part.column) {
            columns.push(part.column);
        }
    }
    let data = if is_row { stored.clone() } else { layout.decode_entry(stored)?.1 };
    let mut row = vec![Value::Null; table.columns.len()];
    Decoder::new(table, |at| columns.contains(&at)).decode(&data, &mut row)?;
    Ok(columns.into_iter().map(|at| std::mem::take(&mut row[at])).collect())
}

/// Returns a key that has the same parts in another table or index.
pub(crate) fn moved_key(key: &[u8], table: TableId, index: IndexId) -> Bytes {
    [&index_prefix(table, index)[..], &key[INDEX_PREFIX_BYTES..]].concat().into()
}

/// Returns the name of the counter of a table's AUTO_INCREMENT column.
pub fn auto_increment_counter(table: TableId) -> Vec<u8> {
    [&b"a"[..], &table.0.to_be_bytes()].concat()
}

/// Returns the name of the counter of a table's hidden row ids.
pub fn row_id_counter(table: TableId) -> Vec<u8> {
    [&b"r"[..], &table.0.to_be_bytes()].concat()
}

/// A table whose indexes name columns by position.
pub(crate) struct Layout {
    pub table: Arc<Table>,
    /// The first is the primary key, which has no parts if rows have hidden ids.
    pub indexes: Vec<IndexLayout>,
    /// The FULLTEXT indexes, which are not among the others.
    pub text_indexes: Vec<TextIndex>,
}

/// The position of the primary key in [`Layout::indexes`].
pub(crate) const PRIMARY: usize = 0;

pub(crate) struct IndexLayout {
    pub id: IndexId,
    pub name: String,
    pub prefix: [u8; INDEX_PREFIX_BYTES],
    pub parts: Vec<Part>,
    pub unique: bool,
    pub state: IndexState,
    /// Whether writes must expect stale and missing entries.
    pub is_outdated: bool,
    /// Whether it is public, and reads can rely on its entries.
    pub is_readable: bool,
    pub invisible: bool,
    /// The positions of the columns that its entries hold.
    pub covered: Vec<usize>,
}

#[derive(Clone, Copy)]
pub(crate) struct Part {
    pub column: usize,
    pub prefix: Option<u32>,
    pub descending: bool,
}

/// What one row contributes to one secondary index.
#[derive(PartialEq)]
pub(crate) struct Entry {
    pub key: Bytes,
    pub value: Bytes,
    /// Whether another row could have the same key, which would be a duplicate.
    pub unique: bool,
}

impl Layout {
    pub fn new(table: Arc<Table>) -> Layout {
        let primary = match table.primary_key() {
            Some(index) => IndexLayout::new(&table, index, &[]),
            None => IndexLayout {
                id: IndexId::PRIMARY,
                name: "PRIMARY".into(),
                prefix: index_prefix(table.id, IndexId::PRIMARY),
                parts: Vec::new(),
                unique: false,
                state: IndexState::Public,
                is_outdated: false,
                is_readable: true,
                invisible: false,
                covered: Vec::new(),
            },
        };
        let mut indexes = vec![primary];
        let mut text_indexes = Vec::new();
        for index in table.indexes.iter().filter(|index| index.id != IndexId::PRIMARY) {
            match TextIndex::new(&table, index) {
                Some(index) => text_indexes.push(index),
                None => indexes.push(IndexLayout::new(&table, index, &indexes[PRIMARY].parts)),
            }
        }
        Layout { table, indexes, text_indexes }
    }

    pub fn has_row_ids(&self) -> bool {
        self.indexes[PRIMARY].parts.is_empty()
    }

    /// Appends the sort key of one part of an index.
    pub fn encode_part(&self, part: Part, value: &Value, out: &mut Vec<u8>) {
        key::encode(value, &self.table.columns[part.column].ty, part.descending, part.prefix, out);
    }

    /// Returns the index's prefix followed by the sort keys of the row's values.
    pub fn parts_key(&self, index: usize, row: &[Value]) -> Vec<u8> {
        let mut key = Vec::with_capacity(48);
        self.add_parts_key(index, row, &mut key);
        key
    }

    fn add_parts_key(&self, index: usize, row: &[Value], key: &mut Vec<u8>) {
        let index = &self.indexes[index];
        key.extend_from_slice(&index.prefix);
        index.parts.iter().for_each(|&part| self.encode_part(part, &row[part.column], key));
    }

    pub fn row_id_key(&self, row_id: u64) -> Bytes {
        [&self.indexes[PRIMARY].prefix[..], &row_id.to_be_bytes()].concat().into()
    }

    /// Returns the value under which a row is stored.
    pub fn encode_row(&self, row: &[Value]) -> Bytes {
        let columns = self.table.columns.iter().zip(row).filter(|(column, _)| !column.is_virtual());
        row::encode(columns.map(|(column, value)| (column.id.0, value))).into()
    }

    pub fn entry(&self, index: usize, row_key: &[u8], row: &[Value]) -> Entry {
        let mut key = Vec::with_capacity(128);
        self.add_parts_key(index, row, &mut key);
        let index = &self.indexes[index];
        let primary_key = &row_key[INDEX_PREFIX_BYTES..];
        let unique = index.unique && index.parts.iter().all(|part| !row[part.column].is_null());
        if !unique {
            key.extend_from_slice(primary_key);
        }
        let columns = index.covered.iter().map(|&at| (self.table.columns[at].id.0, &row[at]));
        // The key and the value share one allocation.
        let (key_bytes, mut both) = (key.len(), key);
        both.push(ENTRY_FORMAT);
        both.extend_from_slice(&(primary_key.len() as u32).to_be_bytes());
        both.extend_from_slice(primary_key);
        row::encode_into(columns, &mut both);
        let mut key = Bytes::from(both);
        Entry { value: key.split_off(key_bytes), key, unique }
    }

    /// Returns the key of the row that an entry points to, and the columns that the entry holds.
    pub fn decode_entry(&self, value: &Bytes) -> Result<(Bytes, Bytes)> {
        if let [ENTRY_FORMAT, a, b, c, d, ref rest @ ..] = value[..]
            && let Some(primary_key) = rest.get(..u32::from_be_bytes([a, b, c, d]) as usize)
        {
            let key = [&self.indexes[PRIMARY].prefix[..], primary_key].concat();
            return Ok((key.into(), value.slice(5 + primary_key.len()..)));
        }
        Err(self.corrupt("an index entry cannot be decoded"))
    }

    pub fn corrupt(&self, fault: &str) -> Error {
        let name = &self.table.name.name;
        Error::new(1712, format!("Table '{name}' is corrupted: {fault}; run CHECK TABLE"))
    }
}

impl IndexLayout {
    /// Whether its keys begin with the whole values of these columns.
    pub fn begins_with(&self, columns: &[usize]) -> bool {
        let whole = self.parts.iter().take_while(|part| part.prefix.is_none());
        whole.map(|part| &part.column).take(columns.len()).eq(columns)
    }

    fn new(table: &Table, index: &Index, primary_key: &[Part]) -> IndexLayout {
        let parts = index.parts.iter().map(|part| Part {
            column: table.position(part.column),
            prefix: part.prefix,
            descending: part.descending,
        });
        let parts: Vec<Part> = parts.collect();
        let whole = parts.iter().chain(primary_key).filter(|part| part.prefix.is_none());
        let mut covered: Vec<usize> = whole.map(|part| part.column).collect();
        // The order of ids does not change when a column is moved.
        covered.sort_by_key(|&at| table.columns[at].id);
        covered.dedup();
        IndexLayout {
            id: index.id,
            name: index.name.clone(),
            prefix: index_prefix(table.id, index.id),
            parts,
            unique: index.unique,
            state: index.state,
            is_outdated: revision::is_outdated(table, index),
            is_readable: index.state == IndexState::Public && revision::is_readable(table, index),
            invisible: index.invisible,
            covered,
        }
    }
}

/// Cuts an index entry down to the columns that it holds.
pub(crate) fn entry_columns(entry: &mut Bytes) -> Result<()> {
    match entry[..] {
        [ENTRY_FORMAT, a, b, c, d, ref rest @ ..]
            if let length = u32::from_be_bytes([a, b, c, d]) as usize
                && length <= rest.len() =>
        {
            entry.advance(5 + length);
            Ok(())
        }
        _ => Err(Error::new(
            1712,
            "An index is corrupted: an entry cannot be decoded; run CHECK TABLE",
        )),
    }
}

/// Decodes some columns of a table's rows.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Decoder {
    /// Column ids with their positions, sorted by id.
    wanted: Vec<(u32, usize)>,
    /// For each of them, its value in a row that lacks it.
    absent: Vec<Value>,
}

impl Decoder {
    pub fn new(table: &Table, wanted: impl Fn(usize) -> bool) -> Decoder {
        let positions = (0..table.columns.len()).filter(|&at| wanted(at));
        let mut wanted: Vec<_> = positions.map(|at| (table.columns[at].id.0, at)).collect();
        wanted.sort_unstable();
        let absent = wanted.iter().map(|&(_, at)| table.columns[at].absent_value.clone()).collect();
        Decoder { wanted, absent }
    }

    /// Returns the positions of its columns.
    pub fn positions(&self) -> impl Iterator<Item = usize> {
        self.wanted.iter().map(|&(_, at)| at)
    }

    /// Returns a decoder of the columns whose positions pass a test, and one of the others.
    pub fn split(&self, test: impl Fn(usize) -> bool) -> (Decoder, Decoder) {
        let (mut passed, mut others) = (Decoder::default(), Decoder::default());
        for (&(id, at), absent) in self.wanted.iter().zip(&self.absent) {
            let decoder = if test(at) { &mut passed } else { &mut others };
            decoder.wanted.push((id, at));
            decoder.absent.push(absent.clone());
        }
        (passed, others)
    }

    /// Writes the wanted columns to their positions in `row`.
    #[inline]
    pub fn decode(&self, bytes: &Bytes, row: &mut [Value]) -> Result<()> {
        if self.wanted.is_empty() || row::decode_listed(bytes, &self.wanted, row)? {
            return Ok(());
        }
        self.positions().zip(&self.absent).for_each(|(at, absent)| row[at] = absent.clone());
        row::decode_listed(bytes, &self.wanted, row).map(drop)
    }
}
