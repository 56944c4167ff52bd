//! Table maps, and the events that carry rows.
//!
//! Rows go by column position. The hidden columns of indexes on expressions are left out, as MySQL
//! leaves out its own.

use super::collations::{Form, List, OF_LABELS, OF_STRINGS};
use super::event::{self, Event};
use super::json_edit::JsonEdit;
use super::metadata::{self, Fields, Mismatch, Mismatches, has_sign, is_in_list};
use super::shape::Shape;
use super::value::{self, BLOB, Format, JSON};
use super::{Decoded, ReadExt, WriteExt, json_text, text};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use sql_query::schema::{Column, Index, IndexPart, IndexState, Table, TableName};
use sql_types::{Error, Kind, Result, Type, Value};
use std::collections::BTreeMap;

/// What is said of MariaDB's columns whose values cannot be read.
pub(crate) const FOR_OLD_TIMES: &str = "has MariaDB's old format of times; on the source, set \
    mysql56_temporal_format=ON and rebuild the table with ALTER TABLE … FORCE";
pub(crate) const FOR_COMPRESSED: &str = "is COMPRESSED; on the source, define it without that \
    word with ALTER TABLE … MODIFY";

const STATEMENT_END: u16 = 1;
const NO_FOREIGN_KEY_CHECKS: u16 = 2;
const NO_UNIQUE_CHECKS: u16 = 4;
/// Our own flag of a table map, which other readers ignore: its key is not a primary key.
const NO_PRIMARY_KEY: u16 = 1 << 12;
/// An option of a new row: some of its JSON values are changes to the old ones.
const PARTIAL_JSON: u64 = 1;

/// The values of a row before and after a change. An insert has no `before`, a delete no `after`.
#[derive(Clone, Debug, PartialEq)]
pub struct RowChange {
    /// All columns, in the order of the table.
    pub before: Option<Vec<Value>>,
    /// The same after the change.
    pub after: Option<Vec<Value>>,
}

/// What the rows of an event lack. They have NULL in those places.
#[derive(Debug, Default)]
pub struct Gaps {
    /// The positions of the columns that the old rows lack.
    pub before: Vec<usize>,
    /// The same for the new rows.
    pub after: Vec<usize>,
    /// By the number of a row and the position of a column, the changes to the old document.
    pub edits: BTreeMap<(usize, usize), Vec<JsonEdit>>,
}

/// What a table map tells about the source's table.
#[derive(Debug)]
pub struct TableMap {
    /// Whether MariaDB has logged it, which the event itself does not tell.
    pub is_mariadb: bool,
    pub id: u64,
    pub name: TableName,
    pub(super) lacks_primary_key: bool,
    pub(super) formats: Vec<Format>,
    /// A bit for each column.
    pub(super) nullable: Bytes,
    pub(super) fields: Fields,
}

/// An event with rows that have not been decoded yet.
pub struct Rows {
    pub table_id: u64,
    pub foreign_key_checks: bool,
    pub unique_checks: bool,
    /// Whether the source's table has shown that its engine has no transactions.
    pub lacks_transactions: bool,
    /// Whether they may be those of a REPLACE.
    pub may_replace: bool,
    pub is_from_cluster: bool,
    /// For the old and the new rows, if it has them, a bit for each column that they have.
    present: [Option<Bytes>; 2],
    /// Whether each new row begins with options.
    has_options: bool,
    columns: u64,
    images: Reader,
}

/// Reads the images of one event as rows of our table.
struct ImageReader<'a> {
    input: Reader,
    map: &'a TableMap,
    table: &'a Table,
    mismatches: [&'a Mismatches; 2],
    /// The number of the row.
    number: usize,
    gaps: Gaps,
}

/// The key that identifies rows: the primary key, or else the first unique key that could be one.
/// InnoDB chooses its clustered index like this, and MySQL the key that a table map names.
pub fn row_key(table: &Table) -> Option<&Index> {
    let is_whole = |part: &IndexPart| {
        let column = &table.columns[table.position(part.column)];
        part.prefix.is_none() && !column.ty.nullable && !column.is_virtual()
    };
    let could_be_primary = |index: &&Index| {
        index.unique && index.state == IndexState::Public && index.parts.iter().all(is_whole)
    };
    table.primary_key().or_else(|| table.indexes.iter().find(could_be_primary))
}

/// The table map of a table, with full metadata.
pub fn table_map(table: &Table, form: Form) -> Event {
    let columns: Vec<&Column> = table.columns.iter().filter(|it| is_logged(it)).collect();
    let formats: Vec<Format> = columns.iter().map(|column| Format::of(&column.ty)).collect();
    Event::new(event::TABLE_MAP, |out| {
        out.little(table.id.0, 6);
        let has_other_key = table.primary_key().is_none() && row_key(table).is_some();
        out.u16(1 | if has_other_key { NO_PRIMARY_KEY } else { 0 });
        for name in [&table.name.database, &table.name.name] {
            out.packed_bytes(name.as_bytes());
            out.u8(0);
        }
        out.packed_bytes(&Vec::from_iter(formats.iter().map(|format| format.code)));
        let parameters =
            formats.iter().flat_map(|it| &it.parameters[..Format::parameter_count(it.code)]);
        out.packed_bytes(&Vec::from_iter(parameters.copied()));
        out.raw(&bitmap(columns.iter().map(|column| column.ty.nullable)));
        write_metadata(table, &columns, form, out);
    })
}

/// The start of an event whose rows form a statement of their own. Images follow.
pub fn begin_rows(table: &Table, kind: u8, foreign_key_checks: bool) -> Writer {
    let count = table.columns.iter().filter(|column| is_logged(column)).count();
    let mut out = Writer::new();
    out.little(table.id.0, 6);
    out.u16(STATEMENT_END | if foreign_key_checks { 0 } else { NO_FOREIGN_KEY_CHECKS });
    out.u16(2);
    out.packed(count as u64);
    for _ in 0..if kind == event::UPDATE_ROWS { 2 } else { 1 } {
        out.raw(&vec![0xff; count.div_ceil(8)]);
    }
    out
}

pub fn write_image(table: &Table, row: &[Value], out: &mut Writer) -> Result<()> {
    let logged = || table.columns.iter().zip(row).filter(|(column, _)| is_logged(column));
    out.raw(&bitmap(logged().map(|(_, value)| value.is_null())));
    let mut present = logged().filter(|(_, value)| !value.is_null());
    present.try_for_each(|(column, value)| value::write(value, &column.ty, out))
}

impl TableMap {
    pub fn from_event(event: &Event) -> Decoded<TableMap> {
        let mut input = event.reader();
        let (id, lacks_primary_key) = (input.little(6)?, input.u16()? & NO_PRIMARY_KEY != 0);
        let mut name = || input.packed_bytes().and_then(|name| input.u8().map(|_| text(&name)));
        let name = TableName { database: name()?, name: name()? };
        let (codes, mut all) = (input.packed_bytes()?, Reader::new(input.packed_bytes()?));
        let format = |code: &u8| {
            let [first, second, ..] = all.little(Format::parameter_count(*code))?.to_le_bytes();
            Ok(Format { code: *code, parameters: [first, second] })
        };
        let formats = codes.iter().map(format).collect::<Decoded<_>>()?;
        let nullable = input.raw(codes.len().div_ceil(8))?;
        Ok(TableMap {
            is_mariadb: false,
            id,
            name,
            lacks_primary_key,
            formats,
            nullable,
            fields: metadata::read_fields(&mut input)?,
        })
    }

    /// Fails unless the source's columns have the same formats as ours. Returns those in which
    /// some values still mean something else.
    fn check(&self, table: &Table) -> Result<Mismatches> {
        let columns: Vec<&Column> = table.columns.iter().filter(|it| is_logged(it)).collect();
        let (theirs, ours) = (self.formats.len(), columns.len());
        if theirs != ours {
            let message = format!("the table has {theirs} columns on the source and {ours} here");
            return Err(Error::new(1535, message));
        }
        for (column, format) in columns.iter().zip(&self.formats) {
            if *format != Format::of(&column.ty) && !is_json_as_text(column, *format) {
                let (name, ty, Format { code, parameters }) =
                    (&column.name, column.ty.sql(), format);
                let advice = match code {
                    7 | 11 | 12 if self.is_mariadb && column.ty.is_temporal() => FOR_OLD_TIMES,
                    140 | 141 => FOR_COMPRESSED,
                    _ => "",
                };
                if !advice.is_empty() {
                    let message = format!("column '{name}' {advice}. Then import the table again");
                    return Err(Error::new(1677, message));
                }
                return Err(Error::new(
                    1677,
                    format!(
                        "column '{name}' is {ty} here, but has another type or character set on \
                         the source (type {code} with parameters {parameters:?})"
                    ),
                ));
            }
        }
        metadata::mismatches(self.fields.clone(), &self.formats, &columns, self.is_mariadb)
            .map_err(damaged)
    }
}

impl Rows {
    pub fn is_rows(kind: u8) -> bool {
        (event::WRITE_ROWS_V1..=event::DELETE_ROWS_V1).contains(&kind)
            || (event::WRITE_ROWS..=event::DELETE_ROWS).contains(&kind)
            || kind == event::PARTIAL_UPDATE_ROWS
    }

    pub fn from_event(event: &Event) -> Decoded<Rows> {
        let mut input = event.reader();
        let (table_id, flags) = (input.little(6)?, input.u16()?);
        let mut kind = event.kind;
        if kind < event::WRITE_ROWS {
            kind += event::WRITE_ROWS - event::WRITE_ROWS_V1;
        } else {
            let extra = input.u16()?.checked_sub(2).ok_or(DecodeError::Invalid("extra data"))?;
            input.raw(extra.into())?;
        }
        let (columns, mut present) = (input.packed()?, [None, None]);
        for (slot, lacking) in present.iter_mut().zip([event::WRITE_ROWS, event::DELETE_ROWS]) {
            let bytes = usize::try_from(columns.div_ceil(8)).unwrap_or(usize::MAX);
            *slot = (kind != lacking).then(|| input.raw(bytes)).transpose()?;
        }
        Ok(Rows {
            table_id,
            foreign_key_checks: flags & NO_FOREIGN_KEY_CHECKS == 0,
            unique_checks: flags & NO_UNIQUE_CHECKS == 0,
            is_from_cluster: event.flags & event::FROM_CLUSTER != 0,
            may_replace: event.flags & event::NO_REPLACE == 0,
            lacks_transactions: event.flags & event::NO_TRANSACTIONS != 0,
            present,
            has_options: kind == event::PARTIAL_UPDATE_ROWS,
            columns,
            images: input,
        })
    }

    /// For an update, a bit for each column that its new rows have.
    pub fn updated_columns(&self) -> Option<&Bytes> {
        self.present[0].as_ref().and(self.present[1].as_ref())
    }

    pub fn image_bytes(&self) -> usize {
        self.images.left()
    }

    /// Whether it has no rows. Those without any column take no bytes, so there may be some.
    pub fn is_empty(&self) -> bool {
        self.images.left() == 0 && (self.columns == 0 || self.has_columns())
    }

    fn has_columns(&self) -> bool {
        let has_any = |bits: &Bytes| (0..self.columns as usize).any(|index| bit(bits, index));
        self.present.iter().flatten().any(has_any)
    }

    /// The changes, as rows of our table. `known` is how that differs from the source's.
    pub fn decode(
        self,
        map: &TableMap,
        table: &Table,
        known: &Mismatches,
    ) -> Result<(Vec<RowChange>, Gaps)> {
        let shown = map.check(table)?;
        if self.columns != map.formats.len() as u64 {
            return Err(damaged(DecodeError::Invalid("number of columns")));
        } else if !self.has_columns() {
            return Err(Error::unsupported(
                "rows without any column, since the event does not tell how many there are; set \
                 binlog_row_image=FULL on the source",
            ));
        }
        let logged = Vec::from_iter(table.columns.iter().enumerate().filter(|it| is_logged(it.1)));
        let [before, after] = self.present.each_ref().map(|bits| {
            let is_absent = |index: &usize| bits.as_ref().is_some_and(|it| !bit(it, *index));
            Vec::from_iter((0..logged.len()).filter(is_absent))
        });
        for index in after.iter().filter(|_| self.present[0].is_none()) {
            if let Some(mismatch @ Mismatch::Default) = known.get(index) {
                return Err(mismatch.error(logged[*index].1));
            }
        }
        let [before, after] =
            [before, after].map(|all| all.into_iter().map(|index| logged[index].0).collect());
        let (gaps, mismatches) = (Gaps { before, after, ..Gaps::default() }, [&shown, known]);
        let mut reader =
            ImageReader { input: self.images, map, table, mismatches, number: 0, gaps };
        let (mut changes, [old, new]) = (Vec::new(), &self.present);
        while reader.input.left() > 0 {
            reader.number = changes.len();
            let before = old.as_ref().map(|bits| reader.read(bits, false)).transpose()?;
            let after = new.as_ref().map(|bits| reader.read(bits, self.has_options)).transpose()?;
            changes.push(RowChange { before, after });
        }
        Ok((changes, reader.gaps))
    }

    /// The changes of an event that this cluster has written.
    pub fn decode_as(mut self, Shape { columns, .. }: &Shape) -> Result<Vec<RowChange>> {
        let read = |input: &mut Reader| {
            let nulls = input.raw(columns.len().div_ceil(8))?;
            let value = |(index, (_, ty)): (usize, &(String, Type))| match bit(&nulls, index) {
                true => Ok(Value::Null),
                false => value::read(input, ty),
            };
            columns.iter().enumerate().map(value).collect::<Decoded<_>>()
        };
        let mut changes = Vec::new();
        while self.images.left() > 0 {
            let mut image = |has: bool| has.then(|| read(&mut self.images)).transpose();
            let (before, after) =
                (image(self.present[0].is_some()), image(self.present[1].is_some()));
            changes.push(RowChange {
                before: before.map_err(damaged)?,
                after: after.map_err(damaged)?,
            });
        }
        Ok(changes)
    }
}

pub fn damaged(error: DecodeError) -> Error {
    Error::new(1610, format!("an event of the binlog is damaged: {error}"))
}

impl ImageReader<'_> {
    fn read(&mut self, present: &[u8], has_options: bool) -> Result<Vec<Value>> {
        let ImageReader { input, map, table, mismatches, number, gaps } = self;
        // A bit for each JSON column of the table says whether its value is a list of changes.
        let mut edited = Bytes::new();
        if has_options && input.packed().map_err(damaged)? & PARTIAL_JSON != 0 {
            let documents = map.formats.iter().filter(|format| format.code == JSON).count();
            edited = input.raw(documents.div_ceil(8)).map_err(damaged)?;
        }
        let count = (0..map.formats.len()).filter(|index| bit(present, *index)).count();
        let nulls = input.raw(count.div_ceil(8)).map_err(damaged)?;
        let (mut row, mut values, mut documents) = (vec![Value::Null; table.columns.len()], 0, 0);
        let logged = table.columns.iter().enumerate().filter(|(_, column)| is_logged(column));
        for (index, (at, column)) in logged.enumerate() {
            let (format, is_present) = (map.formats[index], bit(present, index));
            let is_edited = format.code == JSON && !edited.is_empty() && bit(&edited, documents);
            let has_value = is_present && !bit(&nulls, values);
            values += usize::from(is_present);
            documents += usize::from(format.code == JSON);
            if !has_value {
                continue;
            } else if is_edited {
                let edits = input.bytes().and_then(JsonEdit::read_all).map_err(damaged)?;
                gaps.edits.insert((*number, at), edits);
                continue;
            }
            let mut mismatches = mismatches.iter().filter_map(|all| all.get(&index));
            row[at] = match is_json_as_text(column, format) {
                true => json_text::read(&input.bytes().map_err(damaged)?, &column.name)?,
                false => value::read(input, &column.ty).map_err(|error| {
                    mismatches.next().map_or_else(|| damaged(error), |it| it.error(column))
                })?,
            };
            if let Some(mismatch) = mismatches.find(|it| it.changes(&column.ty, &row[at])) {
                return Err(mismatch.error(column));
            }
        }
        Ok(row)
    }
}

/// MariaDB's JSON is LONGTEXT.
fn is_json_as_text(column: &Column, format: Format) -> bool {
    column.ty.kind == Kind::Json && format == Format { code: BLOB, parameters: [4, 0] }
}

/// Whether the binlog has a column.
pub fn is_logged(column: &Column) -> bool {
    !column.name.starts_with("!hidden!")
}

/// What `binlog_row_metadata=FULL` adds: fields of a tag, a length and a value, in MySQL's order.
fn write_metadata(table: &Table, columns: &[&Column], form: Form, out: &mut Writer) {
    let mut field = |tag: u8, write: &dyn Fn(&mut Writer)| {
        let mut value = Writer::new();
        write(&mut value);
        if !value.is_empty() {
            out.u8(tag);
            out.packed_bytes(value.buffer());
        }
    };
    let types = || columns.iter().map(|column| &column.ty);
    let collations = |list: List, for_labels| {
        let listed = types().filter(|ty| is_in_list(ty, for_labels));
        list.encode(&Vec::from_iter(listed.map(|ty| ty.collation.id().into())), form)
    };
    // These two bitmaps begin with the highest bit.
    let reversed = |bytes: Vec<u8>| Vec::from_iter(bytes.into_iter().map(u8::reverse_bits));
    field(1, &|out| {
        let numbers = types().filter(|ty| has_sign(ty));
        out.raw(&reversed(bitmap(numbers.map(|ty| ty.unsigned || ty.kind == Kind::Year))));
    });
    let (tag, value) = collations(OF_STRINGS, false);
    field(tag, &|out| out.raw(&value));
    field(7, &|out| types().filter_map(|ty| ty.spatial).for_each(|it| out.packed(it.class as u64)));
    field(4, &|out| columns.iter().for_each(|column| out.packed_bytes(column.name.as_bytes())));
    let (tag, value) = collations(OF_LABELS, true);
    field(tag, &|out| out.raw(&value));
    for (tag, kind) in [(5, Kind::Set), (6, Kind::Enum)] {
        field(tag, &|out| {
            for (ty, labels) in types()
                .filter(|ty| ty.kind == kind)
                .filter_map(|ty| Some((ty, ty.labels.as_ref()?)))
            {
                out.packed(labels.len() as u64);
                let charset = ty.collation.charset();
                labels.iter().for_each(|label| out.packed_bytes(&charset.encode(label.as_bytes())));
            }
        });
    }
    let key = row_key(table).map_or(&[][..], |index| &index.parts);
    let has_prefix = key.iter().any(|part| part.prefix.is_some());
    field(if has_prefix { 9 } else { 8 }, &|out| {
        for part in key {
            out.packed(columns.iter().take_while(|column| column.id != part.column).count() as u64);
            if has_prefix {
                out.packed(part.prefix.unwrap_or(0).into());
            }
        }
    });
    field(12, &|out| out.raw(&reversed(bitmap(columns.iter().map(|column| !column.invisible)))));
}

fn bitmap(bits: impl Iterator<Item = bool>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (index, is_set) in bits.enumerate() {
        bytes.resize(index / 8 + 1, 0);
        bytes[index / 8] |= u8::from(is_set) << (index % 8);
    }
    bytes
}

fn bit(bitmap: &[u8], index: usize) -> bool {
    bitmap[index / 8] >> (index % 8) & 1 == 1
}
