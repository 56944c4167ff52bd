//! The types of columns and expressions.

mod declare;
mod unify;
mod wire;

pub use declare::Declaration;
pub(crate) use declare::check_precision;
pub(crate) use unify::common_collation;
pub use wire::Wire;

use crate::convert::{bits, string};
use crate::decimal::{PRECISION_MAX, SCALE_MAX};
use crate::{Charset, Collation, DateTime, Decimal, Error, Result, Spatial, Time, Value};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The scale of a FLOAT or DOUBLE whose number of digits after the point is not fixed.
pub const FLOATING: u8 = 31;

/// The name of a type without its parameters. With the binary collation, the kinds of text are
/// BINARY, VARBINARY and the BLOBs.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[expect(missing_docs, reason = "the variants are MySQL's type names")]
pub enum Kind {
    #[default]
    Null,
    TinyInt,
    SmallInt,
    MediumInt,
    Int,
    BigInt,
    Decimal,
    Float,
    Double,
    Bit,
    Year,
    Date,
    Time,
    DateTime,
    Timestamp,
    Char,
    VarChar,
    TinyText,
    Text,
    MediumText,
    LongText,
    Enum,
    Set,
    Json,
}

/// Where a value comes from. When collations meet, the one that is listed first wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Coercibility {
    /// A COLLATE clause.
    Explicit,
    /// A concatenation of different collations.
    None,
    /// A column or a variable.
    Implicit,
    /// A function such as `VERSION()`.
    System,
    /// A literal or a parameter.
    Literal,
    /// A computed number or date.
    Numeric,
    /// NULL.
    Null,
}

/// The type of a column or an expression.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Type {
    /// Which type it is.
    pub kind: Kind,
    /// The characters of a string, the precision of a DECIMAL, the bits of a BIT, or the display
    /// width of another number.
    pub length: u32,
    /// The digits after the point, or [`FLOATING`].
    pub scale: u8,
    /// Whether a number cannot be negative.
    pub unsigned: bool,
    /// Whether a number is shown with leading zeros.
    pub zerofill: bool,
    /// Whether the value may be NULL.
    pub nullable: bool,
    /// Whether it is the type of a condition, which becomes `true` or `false` in JSON.
    pub boolean: bool,
    /// The collation of text, and `Binary` for everything else.
    pub collation: Collation,
    /// How readily the collation gives way to another.
    pub coercibility: Coercibility,
    /// The labels of an ENUM or SET.
    #[serde(with = "shared_labels")]
    pub labels: Option<Arc<Vec<String>>>,
    /// What makes a LONGBLOB a GEOMETRY or one of its subtypes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spatial: Option<Spatial>,
}

impl Type {
    /// A nullable type with the default length, scale and collation of its kind.
    pub fn new(kind: Kind) -> Type {
        let length = match kind {
            Kind::Null | Kind::Enum | Kind::Set => 0,
            Kind::Bit | Kind::Char => 1,
            Kind::TinyInt | Kind::Year => 4,
            Kind::SmallInt => 6,
            Kind::MediumInt => 9,
            Kind::Int => 11,
            Kind::BigInt => 20,
            Kind::Decimal | Kind::Date | Kind::Time => 10,
            Kind::Float => 12,
            Kind::Double => 22,
            Kind::DateTime | Kind::Timestamp => 19,
            Kind::VarChar | Kind::TinyText => 0xFF,
            Kind::Text => 0xFFFF,
            Kind::MediumText => 0xFF_FFFF,
            Kind::LongText | Kind::Json => u32::MAX,
        };
        let is_text = (Kind::Char..=Kind::Set).contains(&kind);
        Type {
            kind,
            length,
            scale: if matches!(kind, Kind::Float | Kind::Double) { FLOATING } else { 0 },
            unsigned: matches!(kind, Kind::Bit | Kind::Year),
            zerofill: kind == Kind::Year,
            nullable: true,
            boolean: false,
            collation: if is_text { Collation::DEFAULT } else { Collation::Binary },
            coercibility: Coercibility::Implicit,
            labels: None,
            spatial: None,
        }
    }

    /// The type of the literal NULL.
    pub fn null() -> Type {
        Type { coercibility: Coercibility::Null, ..Type::new(Kind::Null) }
    }

    /// BIGINT.
    pub fn bigint() -> Type {
        Type::new(Kind::BigInt)
    }

    /// BIGINT UNSIGNED.
    pub fn unsigned_bigint() -> Type {
        Type::bigint().with_unsigned(true)
    }

    /// The type of a condition, and of the literals TRUE and FALSE.
    pub fn boolean() -> Type {
        Type { length: 1, boolean: true, ..Type::bigint() }
    }

    /// DOUBLE.
    pub fn double() -> Type {
        Type::new(Kind::Double)
    }

    /// JSON.
    pub fn json() -> Type {
        Type::new(Kind::Json)
    }

    /// DECIMAL, limited to the largest precision and scale.
    pub fn decimal(precision: u32, scale: u8) -> Type {
        let scale = scale.min(SCALE_MAX);
        let length = precision.clamp(scale.max(1).into(), PRECISION_MAX);
        Type { length, scale, ..Type::new(Kind::Decimal) }
    }

    /// VARCHAR.
    pub fn varchar(length: u32, collation: Collation) -> Type {
        Type { length, collation, ..Type::new(Kind::VarChar) }
    }

    /// VARBINARY.
    pub fn varbinary(length: u32) -> Type {
        Type::varchar(length, Collation::Binary)
    }

    /// DATETIME with `digits` digits of fraction.
    pub fn datetime(digits: u8) -> Type {
        Type { scale: digits.min(6), ..Type::new(Kind::DateTime) }
    }

    /// TIME with `digits` digits of fraction.
    pub fn time(digits: u8) -> Type {
        Type { scale: digits.min(6), ..Type::new(Kind::Time) }
    }

    /// The type of a literal, parameter or variable. `collation` is that of the connection.
    pub fn of(value: &Value, collation: Collation) -> Type {
        let width = |integer: u64| integer.checked_ilog10().unwrap_or(0) + 1;
        let ty = match value {
            Value::Null => return Type::null(),
            Value::Int(integer) => Type::integer(width(integer.unsigned_abs()), false),
            Value::UInt(integer) => Type::integer(width(*integer), true),
            Value::Float(_) => Type::new(Kind::Float),
            Value::Double(_) => Type::double(),
            Value::Decimal(decimal) => {
                let scale = decimal.scale();
                Type::decimal(decimal.integer_digits().max(1) + u32::from(scale), scale)
            }
            Value::Text(text) | Value::Enum(_, text) => {
                Type::string(collation.count(text) as u64, collation)
            }
            Value::Binary(bytes) => Type::string(bytes.len() as u64, Collation::Binary),
            // As in MySQL, the unsigned flag marks a string that is an integer in arithmetic.
            Value::Bits(bytes) => Type::varbinary(bytes.len() as u32).with_unsigned(true),
            Value::Date(_) => Type::new(Kind::Date),
            Value::DateTime(time) | Value::Timestamp(time) => Type::datetime(time.digits),
            Value::Time(time) => Type::time(time.digits),
            Value::Json(_) => Type::json(),
        };
        Type { nullable: false, coercibility: Coercibility::Literal, ..ty }
    }

    /// The same type, nullable or not.
    pub fn with_nullable(self, nullable: bool) -> Type {
        Type { nullable, ..self }
    }

    /// The same type without NULL.
    pub fn not_null(self) -> Type {
        self.with_nullable(false)
    }

    /// The same type, signed or unsigned.
    pub fn with_unsigned(self, unsigned: bool) -> Type {
        Type { unsigned, ..self }
    }

    /// TINYINT to BIGINT.
    pub fn is_integer(&self) -> bool {
        (Kind::TinyInt..=Kind::BigInt).contains(&self.kind)
    }

    /// An integer, DECIMAL, FLOAT or DOUBLE.
    pub fn is_numeric(&self) -> bool {
        (Kind::TinyInt..=Kind::Double).contains(&self.kind)
    }

    /// DATE, TIME, DATETIME or TIMESTAMP.
    pub fn is_temporal(&self) -> bool {
        (Kind::Date..=Kind::Timestamp).contains(&self.kind)
    }

    /// Text, a binary string, ENUM or SET.
    pub fn is_string(&self) -> bool {
        (Kind::Char..=Kind::Set).contains(&self.kind)
    }

    /// A string that is not binary.
    pub fn is_text(&self) -> bool {
        self.is_string() && self.collation != Collation::Binary
    }

    /// One of the TEXT or BLOB types.
    pub fn is_blob(&self) -> bool {
        (Kind::TinyText..=Kind::LongText).contains(&self.kind)
    }

    /// FLOAT(M,D), DOUBLE(M,D), or what is computed from them.
    pub fn is_fixed_float(&self) -> bool {
        self.is_real() && self.scale < FLOATING
    }

    /// FLOAT or DOUBLE.
    pub fn is_real(&self) -> bool {
        matches!(self.kind, Kind::Float | Kind::Double)
    }

    /// Whether the text of a number has leading or trailing zeros that only its type knows of.
    pub fn pads_numbers(&self) -> bool {
        self.zerofill || self.is_fixed_float()
    }

    /// The labels of an ENUM or SET, and none for other types.
    pub fn labels(&self) -> &[String] {
        self.labels.as_ref().map_or(&[], |labels| labels)
    }

    /// Returns the text of a SET's value. As in MySQL, no comma follows an empty first member.
    pub fn members(&self, mask: u64) -> String {
        let chosen =
            self.labels().iter().take(64).enumerate().filter(|(at, _)| mask >> at & 1 == 1);
        let chosen = chosen.map(|(_, label)| label.as_str()).skip_while(|label| label.is_empty());
        Vec::from_iter(chosen).join(",")
    }

    /// The implicit default of a NOT NULL column.
    pub fn zero(&self) -> Value {
        let date = DateTime { digits: self.scale, ..DateTime::default() };
        match self.kind {
            Kind::Null => Value::Null,
            Kind::Decimal => Decimal::new(0, self.scale).into(),
            Kind::Float => Value::Float(0.0),
            Kind::Double => Value::Double(0.0),
            Kind::Bit => bits(0, self),
            Kind::Date => Value::Date(date),
            Kind::DateTime => Value::DateTime(date),
            Kind::Timestamp => Value::Timestamp(date),
            Kind::Time => Value::Time(Time { micros: 0, digits: self.scale }),
            Kind::Enum => Value::Enum(1, self.labels().first().cloned().unwrap_or_default().into()),
            Kind::Set => Value::Enum(0, Bytes::new()),
            Kind::Json => crate::Json::Null.into(),
            Kind::Char if !self.is_text() => Value::Binary(vec![0; self.length as usize].into()),
            _ if self.is_string() => string(Bytes::new(), self.collation),
            _ if self.unsigned => Value::UInt(0),
            _ => Value::Int(0),
        }
    }

    /// What a NOT NULL column gets for NULL where that is no error. An ENUM gets the empty value of
    /// invalid input, and not its first label.
    pub fn in_place_of_null(&self) -> Value {
        if self.kind == Kind::Enum { Value::Enum(0, Bytes::new()) } else { self.zero() }
    }

    /// The most bytes that a value takes in MySQL, for the limits of keys and rows.
    pub fn max_bytes(&self) -> u64 {
        let fraction = u64::from(self.scale).div_ceil(2);
        let packed = |digits: u32| u64::from(digits / 9 * 4 + (digits % 9).div_ceil(2));
        match self.kind {
            Kind::Null => 0,
            Kind::TinyInt | Kind::Year => 1,
            Kind::SmallInt => 2,
            Kind::MediumInt | Kind::Date => 3,
            Kind::Int | Kind::Float => 4,
            Kind::BigInt | Kind::Double => 8,
            Kind::Decimal => packed(self.whole_digits()) + packed(self.scale.into()),
            Kind::Bit => self.length.div_ceil(8).into(),
            Kind::Time => 3 + fraction,
            Kind::DateTime => 5 + fraction,
            Kind::Timestamp => 4 + fraction,
            Kind::Char | Kind::VarChar | Kind::Enum | Kind::Set => {
                u64::from(self.length) * u64::from(self.collation.charset().max_bytes())
            }
            _ => Type::new(self.kind).length.into(),
        }
    }

    /// `NUMERIC_PRECISION` of `information_schema.COLUMNS`.
    pub fn precision(&self) -> Option<u32> {
        match self.kind {
            Kind::BigInt if self.unsigned => Some(20),
            Kind::MediumInt => Some(7),
            _ if self.is_integer() => Some(self.range().1.ilog10() + 1),
            Kind::Decimal | Kind::Float | Kind::Double | Kind::Bit => Some(self.length),
            _ => None,
        }
    }

    /// The type of `x COLLATE collation`.
    pub fn collate(&self, collation: Collation) -> Result<Type> {
        let (own, name) = (self.collation.charset(), collation.name());
        if own != collation.charset() && self.is_string() {
            let message =
                format!("COLLATION '{name}' is not valid for CHARACTER SET '{}'", own.name());
            return Err(Error::new(1253, message));
        }
        let ty = Type::string(self.characters(), collation).with_nullable(self.nullable);
        Ok(Type { coercibility: Coercibility::Explicit, ..ty })
    }

    /// The same type for the result of an operation. Only a string keeps its coercibility.
    pub(crate) fn computed(self) -> Type {
        if self.is_string() { self } else { Type { coercibility: Coercibility::Numeric, ..self } }
    }

    /// A computed integer of at most `digits` digits.
    pub(crate) fn integer(digits: u32, unsigned: bool) -> Type {
        Type { length: (digits + u32::from(!unsigned)).min(21), unsigned, ..Type::bigint() }
    }

    /// A computed string, of the smallest kind that holds `characters`.
    pub(crate) fn string(characters: u64, collation: Collation) -> Type {
        let kind = match characters.saturating_mul(collation.charset().max_bytes().into()) {
            ..=0xFFFF => Kind::VarChar,
            0x1_0000..=0xFF_FFFF => Kind::MediumText,
            _ => Kind::LongText,
        };
        Type { length: characters.try_into().unwrap_or(u32::MAX), collation, ..Type::new(kind) }
    }

    /// The smallest and the largest value of an integer type.
    pub fn range(&self) -> (i128, i128) {
        let bits = if self.is_integer() { self.max_bytes() * 8 } else { 64 };
        if self.unsigned {
            (0, (1 << bits) - 1)
        } else {
            (-(1 << (bits - 1)), (1 << (bits - 1)) - 1)
        }
    }

    /// DATE, DATETIME or TIMESTAMP.
    pub fn has_date(&self) -> bool {
        matches!(self.kind, Kind::Date | Kind::DateTime | Kind::Timestamp)
    }

    /// Whether a DATE column is copied into this type as `YYYYMMDD000000`. MySQL also tries that for
    /// the narrower integers, and fails.
    pub fn takes_date_with_time(&self) -> bool {
        self.kind == Kind::BigInt || self.kind == Kind::Bit && self.length >= 45
    }

    /// The most characters of the text form.
    pub fn characters(&self) -> u64 {
        let (length, point) = (u64::from(self.length), u64::from(self.scale > 0));
        match self.kind {
            Kind::Decimal => length + point + u64::from(!self.unsigned),
            Kind::Time | Kind::DateTime | Kind::Timestamp => length + point + u64::from(self.scale),
            _ => length,
        }
    }

    /// The most digits before the point when the value is used as an exact number.
    pub(crate) fn whole_digits(&self) -> u32 {
        match self.kind {
            Kind::Decimal => self.length.saturating_sub(self.scale.into()),
            Kind::Date => 8,
            Kind::Time => 7,
            Kind::DateTime | Kind::Timestamp => 14,
            Kind::BigInt => self.length.saturating_sub((!self.unsigned).into()).clamp(1, 20),
            _ if self.is_integer() => self.range().1.ilog10() + 1,
            _ => self.length.min(PRECISION_MAX),
        }
    }

    /// The number type as which the value takes part in arithmetic: BIGINT, DECIMAL or DOUBLE.
    pub(crate) fn as_number(&self) -> Type {
        let digits = self.whole_digits();
        let ty = match self.kind {
            Kind::Decimal => Type::decimal(self.length, self.scale),
            Kind::Float | Kind::Double => Type { scale: self.scale, ..Type::double() },
            _ if self.is_temporal() && self.scale > 0 => {
                Type::decimal(digits + u32::from(self.scale), self.scale)
            }
            _ if self.is_string() && self.unsigned => Type::unsigned_bigint(),
            _ if self.is_string() || matches!(self.kind, Kind::Json | Kind::Null) => Type::double(),
            _ => Type::integer(digits, self.unsigned),
        };
        ty.with_nullable(self.nullable)
    }

    /// The character set whose bytes `LENGTH` and `HEX` see.
    pub(crate) fn charset(&self) -> Charset {
        self.collation.charset()
    }
}

/// Serializes the labels as a plain list.
mod shared_labels {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use std::sync::Arc;

    type Labels = Option<Arc<Vec<String>>>;

    pub fn serialize<S: Serializer>(labels: &Labels, serializer: S) -> Result<S::Ok, S::Error> {
        labels.as_deref().serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Labels, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(Arc::new))
    }
}
