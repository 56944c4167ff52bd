//! Types as the column definitions of MySQL's protocol describe them.

use super::{Kind, Type};
use crate::Collation;

/// The fields of a column definition that follow from its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wire {
    /// The number of the type.
    pub code: u8,
    /// The most bytes of the text form.
    pub length: u32,
    /// The flags, without those of keys.
    pub flags: u16,
    /// The digits after the point.
    pub decimals: u8,
    /// The id of the collation in which values are sent.
    pub collation: u16,
}

const NOT_NULL: u16 = 1;
const BLOB: u16 = 16;
const UNSIGNED: u16 = 32;
const ZEROFILL: u16 = 64;
const BINARY: u16 = 128;
const ENUM: u16 = 256;
const SET: u16 = 2048;

impl Type {
    /// Describes the type to a client that receives text in the collation `results`.
    pub fn wire(&self, results: Collation) -> Wire {
        let code = match self.kind {
            _ if self.is_spatial() => 255,
            Kind::TinyInt => 1,
            Kind::SmallInt => 2,
            Kind::Int => 3,
            Kind::Float => 4,
            Kind::Double => 5,
            Kind::Null => 6,
            Kind::Timestamp => 7,
            Kind::BigInt => 8,
            Kind::MediumInt => 9,
            Kind::Date => 10,
            Kind::Time => 11,
            Kind::DateTime => 12,
            Kind::Year => 13,
            Kind::Bit => 16,
            Kind::Json => 245,
            Kind::Decimal => 246,
            Kind::TinyText | Kind::Text | Kind::MediumText | Kind::LongText => 252,
            Kind::VarChar => 253,
            Kind::Char | Kind::Enum | Kind::Set => 254,
        };
        let is_number = self.is_numeric() || matches!(self.kind, Kind::Year | Kind::Bit);
        let flags = [
            (NOT_NULL, !self.nullable),
            (BLOB, self.is_blob() || self.kind == Kind::Json),
            (UNSIGNED, self.unsigned),
            (ZEROFILL, self.zerofill),
            (BINARY, !is_number && self.collation.is_exact()),
            (ENUM, self.kind == Kind::Enum),
            (SET, self.kind == Kind::Set),
        ];
        let collation = if self.is_text() { results } else { Collation::Binary };
        let bytes = self.characters() * u64::from(collation.charset().max_bytes());
        Wire {
            code,
            length: bytes.try_into().unwrap_or(u32::MAX),
            flags: flags.iter().filter(|(_, on)| *on).map(|(flag, _)| flag).sum(),
            decimals: self.scale,
            collation: collation.id(),
        }
    }
}
