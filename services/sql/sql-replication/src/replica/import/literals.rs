//! Writes rows that the source has sent as text in the form that an INSERT needs.

use crate::replica::client::columns::Column;
use crate::replica::client::documents;
use bytes::Bytes;
use sql_types::{Result, Value};

/// How the values of a column are written.
#[derive(Clone, Copy)]
pub enum Form {
    Text,
    /// An ENUM without an empty label. An empty text is what the source has made of a wrong value.
    Label,
    /// The number of a label, in an ENUM that has an empty one. A wrong value has the number 0.
    LabelNumber,
    /// The number of a SET that has an empty label.
    Members,
    Bytes,
    Json,
}

impl Form {
    pub fn of(column: &Column) -> Form {
        let ty = &*column.ty;
        let is_bytes = ["binary", "varbinary", "bit"].iter().any(|it| ty.starts_with(it));
        match ty {
            _ if column.has_empty_label() && ty.starts_with("set(") => Form::Members,
            _ if column.has_empty_label() => Form::LabelNumber,
            _ if ty.starts_with("enum(") => Form::Label,
            "json" => Form::Json,
            _ if is_bytes || ty.ends_with("blob") || column.is_read_as_bytes() => Form::Bytes,
            _ => Form::Text,
        }
    }
}

/// How many of a row's values are those of an ENUM that has none of its labels.
pub fn missing_labels(row: &[Option<Bytes>], forms: &[Form]) -> usize {
    let is_missing = |(value, form): &(&Option<Bytes>, &Form)| {
        matches!(
            (form, value.as_deref()),
            (Form::Label, Some(b"")) | (Form::LabelNumber, Some(b"0"))
        )
    };
    row.iter().zip(forms).filter(is_missing).count()
}

/// After its values, `row` has the types of each JSON column. A document that its text does not
/// describe becomes a parameter.
pub fn write_row(
    row: &[Option<Bytes>],
    forms: &[Form],
    out: &mut Vec<u8>,
    parameters: &mut Vec<Value>,
) -> Result<()> {
    let mut types = row.iter().skip(forms.len());
    for (index, (value, form)) in row.iter().zip(forms).enumerate() {
        out.push(if index == 0 { b'(' } else { b',' });
        let types = if matches!(form, Form::Json) { types.next() } else { None };
        match (value, form) {
            (None, _) => out.extend(b"NULL"),
            (Some(bytes), Form::Bytes) => write_bytes(bytes, out),
            (Some(number), Form::LabelNumber | Form::Members)
                if number.iter().all(u8::is_ascii_digit) =>
            {
                out.extend(number);
            }
            (Some(text), Form::Json)
                if let Some(json) = documents::restore(text, types.and_then(Option::as_deref))? =>
            {
                parameters.push(json.into());
                out.push(b'?');
            }
            (Some(text), _) => write_text(text, out),
        }
    }
    out.push(b')');
    Ok(())
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    out.extend(b"x'");
    out.extend(bytes.iter().flat_map(|it| [it >> 4, it & 15]).map(|it| DIGITS[usize::from(it)]));
    out.push(b'\'');
}

fn write_text(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'\'');
    for byte in text {
        out.extend(matches!(byte, b'\'' | b'\\').then_some(b'\\'));
        out.push(*byte);
    }
    out.push(b'\'');
}
