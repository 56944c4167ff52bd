//! Writing JSON text as MySQL does. The alternate form, `{:#}`, is that of JSON_PRETTY.

use super::{Json, WRITE_WORK};
use crate::number::double_text;
use crate::work::{pieces, report};
use std::fmt;

/// MySQL breaks Base64 into lines of 76 characters.
const BASE64_LINE_BYTES: usize = 57;

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write(self, 0, f)
    }
}

/// Is displayed as a JSON string literal.
pub(crate) struct Quoted<'a>(pub &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("\"")?;
        for piece in pieces(self.0.as_bytes()) {
            let quoted = quote(&String::from_utf8_lossy(piece));
            report(2 * quoted.len());
            f.write_str(&quoted[1..quoted.len() - 1])?;
        }
        f.write_str("\"")
    }
}

/// A JSON string literal.
pub(crate) fn quote(text: &str) -> String {
    serde_json::to_string(text).expect("every string has a literal")
}

fn write(json: &Json, depth: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    report(WRITE_WORK);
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
        Json::String(text) => fmt::Display::fmt(&Quoted(text), f),
        Json::Date(date) => write!(f, "\"{}\"", date.date_text()),
        Json::DateTime(time) => write!(f, "\"{time}\""),
        Json::Time(time) => write!(f, "\"{time}\""),
        Json::Opaque(code, bytes) => {
            write!(f, "\"base64:type{code}:")?;
            for (at, line) in bytes.chunks(BASE64_LINE_BYTES).enumerate() {
                report(4 * line.len());
                write!(f, "{}{}", if at > 0 { "\\n" } else { "" }, base::base64::encode(line))?;
            }
            f.write_str("\"")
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
            write!(f, "{}: ", Quoted(&members[at].0))?;
        }
        write(child, depth + 1, f)?;
    }
    if f.alternate() && json.children().next().is_some() {
        write!(f, "\n{}", "  ".repeat(depth))?;
    }
    f.write_str(close)
}
