//! Values and their text forms.

use crate::decimal::PRECISION_MAX;
use crate::{Coercibility, Context, DateTime, Decimal, Error, Json, Result, Time, Type, number};
use bytes::Bytes;
use std::sync::Arc;

/// A SQL value. `==` asks whether two values are identical; SQL's `=` is [`crate::Comparator`].
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    /// SQL's NULL.
    #[default]
    Null,
    /// A signed integer or a boolean.
    Int(i64),
    /// An unsigned integer or a YEAR.
    UInt(u64),
    /// A finite FLOAT.
    Float(f32),
    /// A finite DOUBLE.
    Double(f64),
    /// A DECIMAL.
    Decimal(Decimal),
    /// Text in UTF-8.
    Text(Bytes),
    /// A binary string.
    Binary(Bytes),
    /// A BIT value or a hexadecimal literal: a binary string that is also a big-endian number.
    Bits(Bytes),
    /// The index of an ENUM or the mask of a SET, with its text.
    Enum(u64, Bytes),
    /// A DATE, at midnight.
    Date(DateTime),
    /// A DATETIME.
    DateTime(DateTime),
    /// A TIMESTAMP, in UTC.
    Timestamp(DateTime),
    /// A TIME.
    Time(Time),
    /// A JSON document.
    Json(Arc<Json>),
}

impl Value {
    /// Whether it is SQL's NULL.
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// The value of a numeric literal: `12` is an integer, `1.5` a DECIMAL and `1e3` a DOUBLE.
    pub fn number(literal: &str) -> Result<Value> {
        if let Ok(integer) = literal.parse() {
            return Ok(Value::Int(integer));
        }
        if let Ok(integer) = literal.parse() {
            return Ok(Value::UInt(integer));
        }
        let scanned = number::scan(literal.as_bytes());
        if scanned.is_empty() || scanned.has_garbage {
            return Err(Error::syntax(format!("'{literal}' is not a number")));
        }
        if !literal.contains(['e', 'E']) {
            let decimal = scanned.to_decimal();
            return Ok(decimal.round(decimal.scale().min(PRECISION_MAX as u8).into()).into());
        }
        let illegal = format!("Illegal double '{literal}' value found during parsing");
        Some(scanned.to_f64())
            .filter(|double| double.is_finite())
            .map(Value::Double)
            .ok_or_else(|| Error::new(1367, illegal))
    }

    /// Text if `bytes` is valid UTF-8, and a binary string otherwise.
    pub fn string(bytes: impl Into<Bytes>) -> Value {
        let bytes = bytes.into();
        if str::from_utf8(&bytes).is_ok() { Value::Text(bytes) } else { Value::Binary(bytes) }
    }

    /// The value of `x'digits'`.
    pub fn hex_literal(digits: &str) -> Result<Value> {
        let bytes = from_digits(digits.as_bytes(), 4);
        bytes.map(Value::Bits).ok_or_else(|| Error::syntax("invalid hexadecimal literal"))
    }

    /// The value of `b'digits'`.
    pub fn bit_literal(digits: &str) -> Result<Value> {
        let bytes = from_digits(digits.as_bytes(), 1);
        bytes.map(Value::Bits).ok_or_else(|| Error::syntax("invalid bit literal"))
    }

    /// The text of a string that is valid UTF-8.
    pub fn as_str(&self) -> Option<&str> {
        str::from_utf8(self.as_bytes()?).ok()
    }

    /// The bytes of a string.
    #[inline]
    pub fn as_bytes(&self) -> Option<&Bytes> {
        match self {
            Value::Text(bytes) | Value::Binary(bytes) | Value::Bits(bytes) => Some(bytes),
            Value::Enum(_, bytes) => Some(bytes),
            _ => None,
        }
    }

    /// The length of a string, and 0 for other values.
    #[inline]
    pub fn string_bytes(&self) -> usize {
        self.as_bytes().map_or(0, Bytes::len)
    }

    /// Roughly how many bytes of memory it takes.
    #[inline]
    pub fn size(&self) -> usize {
        size_of::<Value>()
            + match self {
                Value::Json(json) => json.size(),
                _ => self.string_bytes(),
            }
    }

    /// The value as a string. NULL gives the empty string.
    pub fn to_bytes(&self, cx: &Context) -> Bytes {
        self.as_bytes().cloned().unwrap_or_else(|| self.to_text(cx).into())
    }

    /// The value as text, with invalid UTF-8 replaced. NULL gives the empty string.
    pub fn to_text(&self, cx: &Context) -> String {
        match self {
            Value::Null => String::new(),
            Value::Int(integer) => integer.to_string(),
            Value::UInt(integer) => integer.to_string(),
            Value::Float(float) => number::float_text(*float),
            Value::Double(double) => number::double_text(*double),
            Value::Decimal(decimal) => decimal.to_string(),
            Value::Text(bytes) | Value::Binary(bytes) | Value::Bits(bytes) => lossy(bytes),
            Value::Enum(_, bytes) => lossy(bytes),
            Value::Date(date) => date.date_text(),
            Value::DateTime(time) => time.to_string(),
            Value::Timestamp(utc) => cx.zone.to_local(*utc).to_string(),
            Value::Time(time) => time.to_string(),
            Value::Json(json) => json.to_string(),
        }
    }

    /// The form of the text protocol, for a value of type `ty`. `None` for NULL.
    pub fn display(&self, ty: &Type, cx: &Context) -> Option<Bytes> {
        match self {
            Value::Null => None,
            Value::Float(_) | Value::Double(_) if ty.is_fixed_float() => {
                self.real_string(ty).map(Bytes::from)
            }
            _ if ty.zerofill => {
                Some(format!("{:0>1$}", self.to_text(cx), ty.characters() as usize).into())
            }
            _ => Some(self.to_bytes(cx)),
        }
    }

    /// The string that SQL makes of a value of type `ty`. Unlike the text protocol, it gives a FLOAT
    /// or a DOUBLE an exponent to keep it short. NULL gives the empty string.
    pub fn to_string_of(&self, ty: &Type, cx: &Context) -> Bytes {
        self.real_string(ty).map(Bytes::from).or_else(|| self.display(ty, cx)).unwrap_or_default()
    }

    /// The same as a value of text, or NULL.
    pub fn displayed(&self, ty: &Type, cx: &Context) -> Value {
        if self.is_null() { Value::Null } else { Value::string(self.to_string_of(ty, cx)) }
    }

    /// That string, if the value is a FLOAT or a DOUBLE.
    pub(crate) fn real_string(&self, ty: &Type) -> Option<String> {
        let (scale, fixed) = (usize::from(ty.scale), ty.is_fixed_float());
        let text = match *self {
            Value::Float(float) if fixed => number::fixed_text(float.into(), scale),
            Value::Double(double) if fixed => number::fixed_text(double, scale),
            Value::Float(float) => number::float_string(float),
            Value::Double(double) => {
                number::double_string(double, ty.coercibility == Coercibility::Implicit)
            }
            _ => return None,
        };
        let width = if ty.zerofill { ty.characters() as usize } else { 0 };
        Some(format!("{text:0>width$}"))
    }

    /// The value as a SQL literal.
    pub fn to_sql(&self, cx: &Context) -> String {
        match self {
            Value::Null => "NULL".to_owned(),
            Value::Int(_) | Value::UInt(_) | Value::Decimal(_) => self.to_text(cx),
            Value::Float(_) | Value::Double(_) => self.to_text(cx),
            Value::Binary(bytes) | Value::Bits(bytes) if !bytes.is_empty() => {
                format!("0x{}", hex(bytes))
            }
            _ => quote(&self.to_text(cx)),
        }
    }
}

/// A string literal, as SHOW CREATE TABLE writes it.
pub(crate) fn quote(text: &str) -> String {
    let escapes = [('\\', "\\\\"), ('\'', "''"), ('\0', "\\0"), ('\n', "\\n"), ('\r', "\\r")];
    format!("'{}'", escapes.iter().fold(text.to_owned(), |text, (c, by)| text.replace(*c, by)))
}

/// Bytes as lowercase hexadecimal digits.
pub(crate) fn hex(bytes: &[u8]) -> String {
    hex_simd::encode_to_string(bytes, hex_simd::AsciiCase::Lower)
}

/// Packs digits of `bits` bits each into bytes, with zeros on the left.
pub(crate) fn from_digits(digits: &[u8], bits: u32) -> Option<Bytes> {
    let pack = |group: &[u8]| {
        let add =
            |sum: u32, &digit: &u8| Some(sum << bits | char::from(digit).to_digit(1 << bits)?);
        group.iter().try_fold(0, add).map(|byte| byte as u8)
    };
    digits.rchunks(8 / bits as usize).rev().map(pack).collect()
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

macro_rules! from {
    ($($source:ty => $convert:expr,)*) => {$(
        impl From<$source> for Value {
            fn from(source: $source) -> Value {
                let convert: fn($source) -> Value = $convert;
                convert(source)
            }
        }
    )*};
}

from! {
    i64 => Value::Int,
    u64 => Value::UInt,
    f64 => Value::Double,
    bool => |truth| Value::Int(truth.into()),
    &str => |text| Value::Text(Bytes::copy_from_slice(text.as_bytes())),
    String => |text| Value::Text(text.into()),
    Decimal => Value::Decimal,
    Json => |json| Value::Json(Arc::new(json)),
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(option: Option<T>) -> Value {
        option.map_or(Value::Null, Into::into)
    }
}
