//! What the two halves of a function's definition work with.

use super::{Argument, Site};
use crate::types::common_collation;
use crate::work::{LARGE_BYTES, Meter};
use crate::{Coercibility, Collation, Context, Error, Json, Kind, Result, Type, Value};
use bytes::Bytes;
use std::ops::{Bound, Index, RangeBounds};
use std::sync::Arc;

/// A function while its result type is being computed.
pub(super) struct Binding<'a> {
    pub arguments: &'a [Argument],
    pub site: Site,
    pub cx: &'a Context,
}

impl<'a> Binding<'a> {
    pub fn ty(&self, at: usize) -> &'a Type {
        &self.arguments[at].ty
    }

    pub fn any_nullable(&self) -> bool {
        self.arguments.iter().any(|argument| argument.ty.nullable)
    }

    pub fn constant(&self, at: usize) -> Option<&'a Value> {
        self.arguments.get(at)?.constant.as_ref().filter(|value| !value.is_null())
    }

    pub fn constant_integer(&self, at: usize) -> Option<i64> {
        self.constant(at)?.to_i64(&self.cx.quiet()).ok()
    }

    /// The most characters of an argument's text form.
    pub fn characters(&self, at: usize) -> u64 {
        self.ty(at).characters()
    }

    /// Makes the function work in the common collation of some of its arguments.
    pub fn collate(&mut self, which: impl RangeBounds<usize>) -> Result<Coercibility> {
        let which: (Bound<usize>, Bound<usize>) =
            (which.start_bound().cloned(), which.end_bound().cloned());
        let types: Vec<&Type> = self.arguments[which].iter().map(|argument| &argument.ty).collect();
        let (collation, source) = common_collation(&types, self.cx.collation, self.site.name)?;
        self.site.collation = collation;
        Ok(source)
    }

    /// A string in the common collation of some arguments.
    pub fn string(&mut self, which: impl RangeBounds<usize>, characters: u64) -> Result<Type> {
        let coercibility = self.collate(which)?;
        Ok(Type { coercibility, ..Type::string(characters, self.site.collation) })
    }

    /// Text in the collation of the connection.
    pub fn text(&self, characters: u64) -> Result<Type> {
        let ty = Type::string(characters, self.cx.collation);
        Ok(Type { coercibility: Coercibility::Literal, ..ty })
    }

    pub fn binary(&mut self, bytes: u64) -> Result<Type> {
        self.site.collation = Collation::Binary;
        Ok(Type { coercibility: Coercibility::Literal, ..Type::string(bytes, Collation::Binary) })
    }
}

/// A function while it is computed for one row. Indexing gives an argument.
pub(super) struct Call<'a> {
    pub arguments: &'a [Value],
    pub ty: &'a Type,
    pub site: &'a Site,
    pub cx: &'a Context,
    /// Has the JSON values that the call makes.
    pub meter: &'a Meter,
}

impl Index<usize> for Call<'_> {
    type Output = Value;

    fn index(&self, at: usize) -> &Value {
        &self.arguments[at]
    }
}

impl Call<'_> {
    pub fn count(&self) -> usize {
        self.arguments.len()
    }

    pub fn integer(&self, at: usize) -> Result<i64> {
        self[at].to_i64(self.cx)
    }

    /// An optional integer argument.
    pub fn integer_or(&self, at: usize, default: i64) -> Result<i64> {
        if at < self.count() { self.integer(at) } else { Ok(default) }
    }

    pub fn double(&self, at: usize) -> Result<f64> {
        self[at].to_f64(self.cx)
    }

    /// An argument as a string of the function's collation.
    pub fn bytes(&self, at: usize) -> Bytes {
        match self.site.collation {
            Collation::Binary => self.encoded(at),
            _ if matches!(self[at], Value::Binary(_) | Value::Bits(_)) => self.text(at).into(),
            _ => self[at].to_string_of(&self.site.types[at], self.cx),
        }
    }

    /// An argument's bytes in its own character set.
    pub fn encoded(&self, at: usize) -> Bytes {
        let ty = &self.site.types[at];
        let bytes = self[at].to_string_of(ty, self.cx);
        match ty.charset() {
            own if own.hides_ascii() && matches!(self[at], Value::Binary(_)) => bytes,
            own if own.is_recoded() => own.encode(&bytes).into_owned().into(),
            _ => bytes,
        }
    }

    pub fn text(&self, at: usize) -> String {
        match &self.site.types[at] {
            ty if ty.pads_numbers() => self[at].displayed(ty, self.cx).to_text(self.cx),
            ty => self[at].real_string(ty).unwrap_or_else(|| self[at].to_text(self.cx)),
        }
    }

    /// A result of the function's string type.
    pub fn string(&self, bytes: impl Into<Bytes>) -> Result<Value> {
        Ok(crate::convert::string(bytes.into(), self.ty.collation))
    }

    /// NULL with a warning.
    pub fn null_with(&self, warning: Error) -> Result<Value> {
        self.cx.warn(warning).map(|()| Value::Null)
    }

    /// NULL with the warning that an argument is not a valid `kind`.
    pub fn invalid(&self, kind: &str, at: usize) -> Result<Value> {
        self.null_with(self.incorrect(kind, at))
    }

    pub fn incorrect(&self, kind: &str, at: usize) -> Error {
        let (text, name) = (crate::error::excerpt(&self.bytes(at)), self.site.name);
        Error::new(1411, format!("Incorrect {kind} value: '{text}' for function {name}"))
    }

    /// A result of the function's integer type.
    pub fn checked_integer(&self, integer: Option<i128>) -> Result<Value> {
        let value = integer.and_then(|integer| match self.ty.unsigned {
            true => u64::try_from(integer).ok().map(Value::UInt),
            false => i64::try_from(integer).ok().map(Value::Int),
        });
        value.ok_or_else(|| {
            self.overflow(if self.ty.unsigned { "BIGINT UNSIGNED" } else { "BIGINT" })
        })
    }

    pub fn checked_double(&self, double: f64) -> Result<Value> {
        if double.is_finite() { Ok(double.into()) } else { Err(self.overflow("DOUBLE")) }
    }

    pub fn overflow(&self, kind: &str) -> Error {
        let name = self.site.name;
        let show = |value: &Value| match value.as_bytes() {
            Some(long) if long.len() > 128 => {
                Value::from(crate::error::excerpt(long)).to_sql(self.cx)
            }
            _ => value.to_sql(self.cx),
        };
        let arguments: Vec<String> = self.arguments.iter().map(show).collect();
        match &arguments[..] {
            [a, b] if name.len() == 1 => Error::overflow(kind, format!("({a} {name} {b})")),
            _ => Error::overflow(kind, format!("{name}({})", arguments.join(","))),
        }
    }

    /// An argument that must be a JSON document or its text.
    pub fn document(&self, at: usize) -> Result<Arc<Json>> {
        let place = || format!("argument {} to function {}", at + 1, self.site.name);
        match &self[at] {
            Value::Json(json) => Ok(json.clone()),
            Value::Text(text) | Value::Enum(_, text) => {
                let json = Json::parse_in(text, 3141, &format!(" in {}", place()), "")?.into();
                if text.len() * size_of::<Json>() >= LARGE_BYTES {
                    self.cx.charge_document(&json)?;
                }
                Ok(json)
            }
            Value::Binary(_) | Value::Bits(_) => Err(Json::binary_error()),
            _ => {
                let wanted = "a JSON string or JSON type is required";
                let message = format!("Invalid data type for JSON data in {}; {wanted}.", place());
                Err(Error::new(3146, message))
            }
        }
    }

    /// The same, to be changed.
    pub fn own_document(&self, at: usize) -> Result<Json> {
        match Arc::try_unwrap(self.document(at)?) {
            Ok(parsed) => self.meter.add(parsed.size()).map(|()| parsed),
            Err(shared) => shared.copy(self.meter),
        }
    }

    /// An argument as a value inside a JSON document.
    pub fn json(&self, at: usize) -> Result<Json> {
        if let Value::Json(json) = &self[at] {
            return json.copy(self.meter);
        }
        self.meter.add(size_of::<Json>() + self[at].string_bytes())?;
        Ok(json_value(&self[at], &self.site.types[at], self.cx))
    }
}

/// A value of the type `ty` as a value inside a JSON document.
pub(crate) fn json_value(value: &Value, ty: &Type, cx: &Context) -> Json {
    match value {
        Value::Int(integer) if ty.boolean => Json::Bool(*integer != 0),
        Value::Binary(bytes) | Value::Bits(bytes) if ty.kind != Kind::VarChar => {
            Json::Opaque(ty.wire(Collation::Binary).code, bytes.to_vec())
        }
        _ => Json::from_value(value, cx),
    }
}

/// A value as the name of a member of a JSON object.
pub(crate) fn json_name(value: &Value, cx: &Context) -> Result<String> {
    match value {
        Value::Null => Err(Error::new(3158, "JSON documents may not contain NULL member names.")),
        Value::Binary(_) | Value::Bits(_) => Err(Json::binary_error()),
        _ => Ok(value.to_text(cx)),
    }
}

// Result types that many functions share. They are NULL only if an argument is.

pub(super) fn boolean(_: &mut Binding) -> Result<Type> {
    Ok(Type::boolean().not_null())
}

pub(super) fn integer(_: &mut Binding) -> Result<Type> {
    Ok(Type::integer(10, false).not_null())
}

pub(super) fn unsigned(_: &mut Binding) -> Result<Type> {
    Ok(Type::unsigned_bigint().not_null())
}

// These may also be NULL for arguments that are not.

pub(super) fn nullable_integer(_: &mut Binding) -> Result<Type> {
    Ok(Type::bigint())
}

pub(super) fn nullable_double(_: &mut Binding) -> Result<Type> {
    Ok(Type::double())
}

pub(super) fn document(_: &mut Binding) -> Result<Type> {
    Ok(Type::json())
}
