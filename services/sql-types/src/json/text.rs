//! Writing JSON text as MySQL does. The alternate form, `{:#}`, is that of JSON_PRETTY.

use super::Json;
use crate::number::double_text;
use std::fmt;

/// MySQL breaks Base64 into lines of 76 characters.
const BASE64_LINE_BYTES: usize = 57;

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write(self, 0, f)
    }
}

/// A JSON string literal.
pub(crate) fn quote(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}

fn write(json: &Json, depth: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match json {
        Json::Null => f.write_str("null"),
        Json::Bool(truth) => write!(f, "{truth}"),
        Json::Int(integer) => write!(f, "{integer}"),
        Json::UInt(integer) => write!(f, "{integer}"),
        Json::Decimal(decimal) => write!(f, "{decimal}"),
        Json::Double(double) => {
            let text = double_text(*double);
            write!(f, "{text}{}", if text.contains(['.', 'e']) { "" } else { ".0" })
        }
        Json::String(text) => f.write_str(&quote(text)),
        Json::Date(date) => write!(f, "\"{}\"", date.date_text()),
        Json::DateTime(time) => write!(f, "\"{time}\""),
        Json::Time(time) => write!(f, "\"{time}\""),
        Json::Opaque(code, bytes) => {
            let lines = Vec::from_iter(bytes.chunks(BASE64_LINE_BYTES).map(base::base64::encode));
            write!(f, "\"base64:type{code}:{}\"", lines.join("\\n"))
        }
        Json::Array(_) => write_children(json, ["[", "]"], depth, f),
        Json::Object(_) => write_children(json, ["{", "}"], depth, f),
    }
}

fn write_children(
    json: &Json,
    [open, close]: [&str; 2],
    depth: usize,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    f.write_str(open)?;
    for (at, child) in json.children().enumerate() {
        match (f.alternate(), at) {
            (true, 0) => write!(f, "\n{}", "  ".repeat(depth + 1))?,
            (true, _) => write!(f, ",\n{}", "  ".repeat(depth + 1))?,
            (false, 0) => {}
            (false, _) => f.write_str(", ")?,
        }
        if let Json::Object(members) = json {
            write!(f, "{}: ", quote(&members[at].0))?;
        }
        write(child, depth + 1, f)?;
    }
    if f.alternate() && json.children().next().is_some() {
        write!(f, "\n{}", "  ".repeat(depth))?;
    }
    f.write_str(close)
}
