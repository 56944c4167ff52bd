//! Finds the columns whose bytes mean another value on the source than here.
//!
//! Two columns can have the same format in a table map and differ in their sign, character set or
//! labels, or be two that have changed places. The map's optional fields have the sign and the
//! character set with `binlog_row_metadata=MINIMAL`, which is MySQL's default, and all with `FULL`.

use super::collations::OF_STRINGS;
use super::value::{BLOB, Format, GEOMETRY, STRING};
use super::{Decoded, ReadExt};
use base::codec::Reader;
use bytes::Bytes;
use sql_query::schema::Column;
use sql_types::{Charset, Collation, Error, Kind, Type, Value};
use std::collections::BTreeMap;

/// The tags of the optional fields.
pub const SIGNS: u8 = 1;
pub const NAMES: u8 = 4;
pub const SET_LABELS: u8 = 5;
pub const ENUM_LABELS: u8 = 6;
pub const KEY: u8 = 8;
pub const KEY_WITH_PREFIXES: u8 = 9;

/// The optional fields of a table map, by their tags.
pub type Fields = BTreeMap<u8, Reader>;

/// By the positions of their columns in a table map.
pub type Mismatches = BTreeMap<usize, Mismatch>;

/// How the source's column differs from ours.
#[derive(Debug)]
pub enum Mismatch {
    Sign,
    Charset,
    /// The source has UTF-16 or UTF-32, in which even ASCII has other bytes.
    WideCharset,
    /// The source has a column of this name at another position.
    Position,
    /// The positions of our labels that the source does not have there.
    Labels(Vec<usize>),
    /// One is CHAR and the other BINARY, which is padded with zeros.
    Padding,
    /// Ours is a FLOAT or DOUBLE that shows fewer digits.
    Digits,
    /// It matters for a new row that lacks the column.
    Default,
}

/// Reads the rest of a table map, which follows the bitmap of nullable columns.
pub fn read_fields(input: &mut Reader) -> Decoded<Fields> {
    let mut fields = Fields::new();
    while input.left() > 0 {
        fields.insert(input.u8()?, Reader::new(input.packed_bytes()?));
    }
    Ok(fields)
}

/// Whether a table map has a sign for a column of this type.
pub fn has_sign(ty: &Type) -> bool {
    ty.is_integer() || matches!(ty.kind, Kind::Year | Kind::Decimal | Kind::Float | Kind::Double)
}

/// Whether a column of this type is in the list of collations for ENUM and SET, or else whether it is
/// in that for other strings.
pub fn is_in_list(ty: &Type, for_labels: bool) -> bool {
    ty.is_string() && !ty.is_spatial() && matches!(ty.kind, Kind::Enum | Kind::Set) == for_labels
}

/// For each column that has a sign, whether it is unsigned. It is empty without that field.
pub fn signs(fields: &mut Fields) -> impl Iterator<Item = bool> + use<> {
    let bytes = fields.remove(&SIGNS).map(|mut signs| signs.rest()).unwrap_or_default();
    bytes.into_iter().flat_map(|byte| (0..8).map(move |bit| byte << bit >= 0x80))
}

/// The mismatches by the positions of their columns, which must have the source's formats.
pub fn mismatches(
    mut fields: Fields,
    formats: &[Format],
    columns: &[&Column],
    is_mariadb: bool,
) -> Decoded<Mismatches> {
    // Unlike MySQL, MariaDB lists a collation for a spatial column too.
    let is_listed = |format: Format| has_collation(format) || is_mariadb && format.code == GEOMETRY;
    let text_count = formats.iter().filter(|format| is_listed(**format)).count();
    let mut collations = OF_STRINGS.decode(&mut fields, text_count)?.into_iter();
    let (mut signs, mut found) = (signs(&mut fields), BTreeMap::new());
    let names: Vec<Bytes> = match fields.get_mut(&NAMES) {
        Some(input) => formats.iter().map(|_| input.packed_bytes()).collect::<Decoded<_>>()?,
        None => Vec::new(),
    };
    for (index, (format, Column { name, ty, .. })) in formats.iter().zip(columns).enumerate() {
        let mismatch = if has_sign(ty) {
            let differs = signs.next().is_some_and(|is_unsigned| is_unsigned != ty.unsigned);
            (differs && ty.is_integer()).then_some(Mismatch::Sign)
        } else if is_listed(*format) {
            collations.next().and_then(|id| other_encoding(id, ty))
        } else {
            other_labels(&mut fields, ty)?
        };
        let is_named = |theirs: &Bytes| theirs.eq_ignore_ascii_case(name.as_bytes());
        let has_moved = !names.get(index).is_some_and(is_named) && names.iter().any(is_named);
        let mismatch = if has_moved { Some(Mismatch::Position) } else { mismatch };
        found.extend(mismatch.map(|mismatch| (index, mismatch)));
    }
    Ok(found)
}

impl Mismatch {
    /// Whether the bytes that gave this value stand for another one on the source.
    pub fn changes(&self, ty: &Type, value: &Value) -> bool {
        let digits = usize::from(ty.scale);
        match (self, value) {
            (Mismatch::Sign, Value::Int(number)) => *number < 0,
            (Mismatch::Sign, Value::UInt(number)) => number >> (8 * ty.max_bytes() - 1) == 1,
            (Mismatch::Charset, Value::Text(text)) => !text.is_ascii(),
            (Mismatch::WideCharset, Value::Text(text)) => !text.is_empty(),
            (Mismatch::Position, _) => true,
            (Mismatch::Labels(positions), Value::Enum(number, _)) => {
                positions.iter().any(|at| match ty.kind {
                    Kind::Enum => *number == *at as u64 + 1,
                    _ => number >> at & 1 == 1,
                })
            }
            (Mismatch::Padding, Value::Binary(bytes)) => bytes.ends_with(&[0]),
            (Mismatch::Padding, Value::Text(text)) => {
                !text.is_ascii() || text.ends_with(b" ") || (text.len() as u64) < ty.max_bytes()
            }
            (Mismatch::Digits, Value::Float(it)) => format!("{it:.digits$}").parse() != Ok(*it),
            (Mismatch::Digits, Value::Double(it)) => format!("{it:.digits$}").parse() != Ok(*it),
            _ => false,
        }
    }

    pub fn error(&self, Column { name, ty, .. }: &Column) -> Error {
        let what = match self {
            Mismatch::Sign if ty.unsigned => "is signed",
            Mismatch::Sign => "is UNSIGNED",
            Mismatch::Charset | Mismatch::WideCharset => "has another character set",
            Mismatch::Position => "has another position",
            Mismatch::Labels(_) => "has other labels",
            Mismatch::Padding if ty.is_text() => "is BINARY",
            Mismatch::Padding => "is CHAR",
            Mismatch::Digits => "has other digits",
            Mismatch::Default => "has another default",
        };
        let ty = ty.sql();
        let message = format!(
            "column '{name}' is {ty} here, but {what} on the source, so a value would change; define \
             it as the source does"
        );
        Error::new(1677, message)
    }
}

fn has_collation(Format { code, parameters }: Format) -> bool {
    code == 15 || code == BLOB || code == STRING && !matches!(parameters[0], 247 | 248)
}

/// How the collation with this number writes text otherwise than our column does, if it does.
fn other_encoding(id: u64, ours: &Type) -> Option<Mismatch> {
    if ours.kind == Kind::Char && ours.is_text() == (id == 63) {
        return Some(Mismatch::Padding);
    }
    let charset = ours.collation.charset();
    let is_utf8 = matches!(charset, Charset::Utf8mb3 | Charset::Utf8mb4);
    // MariaDB's NO PAD collations have the numbers of the others plus 1,024.
    let differs = match if (1025..1280).contains(&id) { id - 1024 } else { id } {
        _ if !ours.is_text() => false,
        33
        | 45
        | 46
        | 76
        | 83
        | 192..=215
        | 223..=247
        | 255..=323
        | 576..=578
        | 608..=610
        | 2048..=2559 => charset.is_recoded(),
        5 | 8 | 15 | 31 | 47..=49 | 94 => {
            is_utf8 || charset.is_recoded() && charset != Charset::Latin1
        }
        35 | 54..=56 | 60..=62 | 90 | 101..=124 | 128..=183 => return Some(Mismatch::WideCharset),
        // These are ascii, binary, and those that are not known here.
        11 | 65 | 63 | 324.. => false,
        known => Collation::from_id(known as u16).is_none_or(|it| it.charset() != charset),
    };
    differs.then_some(Mismatch::Charset)
}

fn other_labels(fields: &mut Fields, ty: &Type) -> Decoded<Option<Mismatch>> {
    let tag = if ty.kind == Kind::Enum { ENUM_LABELS } else { SET_LABELS };
    let (Some(ours), Some(input)) = (&ty.labels, fields.get_mut(&tag)) else { return Ok(None) };
    let theirs: Vec<Bytes> =
        (0..input.packed()?).map(|_| input.packed_bytes()).collect::<Decoded<_>>()?;
    let is_same = |at: usize| {
        let own = ours[at].as_bytes();
        let is_in = |it: &Bytes, charset: Charset| *charset.decode(it) == *own;
        theirs.get(at).is_some_and(|it| {
            it == own || is_in(it, Charset::Latin1) || is_in(it, ty.collation.charset())
        })
    };
    let positions = Vec::from_iter((0..ours.len()).filter(|at| !is_same(*at)));
    Ok((!positions.is_empty()).then_some(Mismatch::Labels(positions)))
}
