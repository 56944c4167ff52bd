//! Keeps the bytes of a decimal within a JSON column apart from the digits of a number.
//!
//! Both are strings, and `"12.34"` would be five bytes that stand for another number. So a row may
//! not have such a string. Bytes that happen to look like one are marked with a zero byte in front,
//! which does not change their value.

use super::codec::is_optional;
use super::{Logical, Schema, Shape, Type};
use crate::FieldKind;
use crate::formats::excerpt;
use serde_json::Value;

const MARK: char = '\0';

impl Schema {
    /// Marks the decimals in those fields of a decoded record that are JSON columns.
    pub fn mark_decimals(&self, record: &mut Value) {
        for field in self.fields_of(&self.root).unwrap_or_default() {
            if self.kind_of(&field.kind, &field.logical) == FieldKind::Other
                && let Some(value) = record.get_mut(&field.name)
            {
                self.mark(&field.kind, &field.logical, value);
            }
        }
    }

    /// It recurses no deeper than the decoder did.
    fn mark(&self, kind: &Type, logical: &Logical, value: &mut Value) {
        match (kind, value) {
            (_, Value::Null) => {}
            (Type::Union(branches), value) => {
                let name = value.as_object().and_then(|it| it.keys().next()).cloned();
                let is_chosen = |branch: &Type| match is_optional(branches) {
                    true => *branch != Type::Null,
                    false => name.as_deref() == Some(self.name_of(branch)),
                };
                let Some(at) = branches.iter().position(is_chosen) else { return };
                let inner = match name.filter(|_| !is_optional(branches)) {
                    Some(name) => &mut value[name],
                    None => value,
                };
                self.mark(&branches[at], logical.part(at), inner);
            }
            (Type::Array(kind), Value::Array(items)) => {
                items.iter_mut().for_each(|item| self.mark(kind, logical.part(0), item));
            }
            (Type::Map(kind), Value::Object(entries)) => {
                entries.values_mut().for_each(|item| self.mark(kind, logical.part(0), item));
            }
            (_, Value::Object(object)) => {
                for field in self.fields_of(kind).unwrap_or_default() {
                    if let Some(value) = object.get_mut(&field.name) {
                        self.mark(&field.kind, &field.logical, value);
                    }
                }
            }
            (_, Value::String(text)) if self.is_decimal(kind, logical) && is_numeral(text) => {
                text.insert(0, MARK);
            }
            _ => {}
        }
    }

    /// A value without its mark, if it is a decimal that has one. Fails for the digits of a number.
    pub(super) fn unmark(
        &self,
        (kind, logical): (&Type, &Logical),
        value: &Value,
    ) -> Result<Option<Value>, String> {
        let Some(text) = value.as_str().filter(|_| self.is_decimal(kind, logical)) else {
            return Ok(None);
        };
        if is_numeral(text) {
            return Err(format!(
                "got the digits {}, expected a decimal as its unscaled value in two's complement, \
                 with one character from U+0000 to U+00FF for each byte; if these are its bytes, \
                 put U+0000 in front",
                excerpt(value)
            ));
        }
        let is_complete = matches!(kind, Type::Named(index)
            if matches!(self.named[*index].shape, Shape::Fixed(size) if size == text.len()));
        Ok(text.strip_prefix(MARK).filter(|rest| !is_complete && is_numeral(rest)).map(Value::from))
    }

    fn is_decimal(&self, kind: &Type, logical: &Logical) -> bool {
        matches!(kind, Type::Bytes | Type::Named(_))
            && self.kind_of(kind, logical) == FieldKind::Decimal
    }
}

/// Whether a program may have printed a number or a time in this way.
fn is_numeral(text: &str) -> bool {
    text.bytes().any(|it| it.is_ascii_digit())
        && text.bytes().all(|it| it.is_ascii_digit() || b" +-.,:eE$".contains(&it))
}
