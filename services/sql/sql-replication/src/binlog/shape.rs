//! A table as its table map describes it, for readers that do not have its definition of that time.

use super::collations::{OF_LABELS, OF_STRINGS};
use super::event::Event;
use super::metadata::{
    self, ENUM_LABELS, Fields, KEY, KEY_WITH_PREFIXES, NAMES, SET_LABELS, has_sign, is_in_list,
};
use super::table::TableMap;
use super::value::{BLOB, Format, GEOMETRY};
use super::{Decoded, ReadExt, text};
use base::codec::{DecodeError, Reader};
use sql_query::schema::TableName;
use sql_types::{Collation, Geometry, Kind, Type};
use std::sync::Arc;

#[derive(Debug)]
pub struct Shape {
    pub name: TableName,
    pub columns: Vec<(String, Type)>,
    /// The positions of the columns of the key that identifies rows.
    pub key: Vec<usize>,
}

impl Shape {
    /// Reads a table map that this cluster has written. Only with `takes_unique_key` does a unique
    /// key stand in for a primary key.
    pub fn from_event(event: &Event, takes_unique_key: bool) -> Decoded<Shape> {
        let TableMap { name, lacks_primary_key, formats, nullable, mut fields, .. } =
            TableMap::from_event(event)?;
        let mut signs = metadata::signs(&mut fields);
        let mut columns = Vec::new();
        for (index, format) in formats.into_iter().enumerate() {
            let mut ty = base_type(format)?;
            ty.nullable = nullable[index / 8] >> (index % 8) & 1 == 1;
            if has_sign(&ty) {
                ty.unsigned = signs.next().unwrap_or_default();
            }
            columns.push((text(&field(&mut fields, NAMES)?.packed_bytes()?), ty));
        }
        for (list, for_labels) in [(OF_STRINGS, false), (OF_LABELS, true)] {
            let types = columns.iter_mut().map(|(_, ty)| ty);
            let types = Vec::from_iter(types.filter(|ty| is_in_list(ty, for_labels)));
            let mut ids = list.decode(&mut fields, types.len())?.into_iter();
            types.into_iter().try_for_each(|ty| describe_string(ty, ids.next(), &mut fields))?;
        }
        let mut key = Vec::new();
        for (tag, numbers) in [(KEY, 1), (KEY_WITH_PREFIXES, 2)] {
            while let Some(parts) = fields.get_mut(&tag).filter(|parts| parts.left() > 0) {
                let part = (0..numbers).map(|_| parts.packed()).collect::<Decoded<Vec<_>>>()?;
                let position = usize::try_from(part[0]).ok().filter(|it| *it < columns.len());
                key.push(position.ok_or(DecodeError::Invalid("column of the primary key"))?);
            }
        }
        if lacks_primary_key && !takes_unique_key {
            key.clear();
        }
        Ok(Shape { name, columns, key })
    }
}

/// The inverse of [`Format::of`]. The length of a string is still in bytes.
fn base_type(Format { code, parameters: [first, second] }: Format) -> Decoded<Type> {
    let sized = |kind, length| Type { length, ..Type::new(kind) };
    let fractional = |kind| Type { scale: first.min(6), ..Type::new(kind) };
    Ok(match (code, first) {
        (1, _) => Type::new(Kind::TinyInt),
        (2, _) => Type::new(Kind::SmallInt),
        (3, _) => Type::new(Kind::Int),
        (4, _) => Type::new(Kind::Float),
        (5, _) => Type::new(Kind::Double),
        (6, _) => Type::null(),
        (8, _) => Type::new(Kind::BigInt),
        (9, _) => Type::new(Kind::MediumInt),
        (10, _) => Type::new(Kind::Date),
        (13, _) => Type::new(Kind::Year),
        (15, _) => sized(Kind::VarChar, u16::from_le_bytes([first, second]).into()),
        (16, _) => sized(Kind::Bit, u32::from(first) + 8 * u32::from(second)),
        (17, _) => fractional(Kind::Timestamp),
        (18, _) => fractional(Kind::DateTime),
        (19, _) => fractional(Kind::Time),
        (245, _) => Type::json(),
        (246, 1..=65) if second <= first => Type::decimal(first.into(), second),
        (BLOB, 1) => Type::new(Kind::TinyText),
        (BLOB, 2) => Type::new(Kind::Text),
        (BLOB, 3) => Type::new(Kind::MediumText),
        (BLOB, 4) => Type::new(Kind::LongText),
        (GEOMETRY, 4) => Type::geometry(Geometry::Any),
        (254, 247) => Type::new(Kind::Enum),
        (254, 248) => Type::new(Kind::Set),
        (254, _) => sized(Kind::Char, u16::from_le_bytes([second, (first ^ 254) >> 4]).into()),
        _ => return Err(DecodeError::unknown("type of a column", code)),
    })
}

fn describe_string(ty: &mut Type, collation: Option<u64>, fields: &mut Fields) -> Decoded<()> {
    let labels = match ty.kind {
        Kind::Enum => Some(ENUM_LABELS),
        Kind::Set => Some(SET_LABELS),
        _ => None,
    };
    let collation = collation.and_then(|id| Collation::from_id(u16::try_from(id).ok()?));
    ty.collation = collation.ok_or(DecodeError::Invalid("collation"))?;
    let charset = ty.collation.charset();
    if let Kind::Char | Kind::VarChar = ty.kind {
        ty.length /= charset.max_bytes();
    } else if let Some(tag) = labels {
        let input = field(fields, tag)?;
        let labels =
            (0..input.packed()?).map(|_| Ok(text(&charset.decode(&input.packed_bytes()?))));
        ty.labels = Some(Arc::new(labels.collect::<Decoded<_>>()?));
    }
    Ok(())
}

fn field(fields: &mut Fields, tag: u8) -> Decoded<&mut Reader> {
    fields.get_mut(&tag).ok_or(DecodeError::Invalid("table map: it lacks metadata"))
}
