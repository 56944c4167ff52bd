//! JSON objects: one a line, over several lines, or as a list. They are cut out of the text one by
//! one, so that a list of any length takes no more memory than its longest object.

use super::text::{Text, utf8};
use super::{Pair, ParseError};
use serde_json::Value;

/// Where one is in a file of objects.
#[derive(Debug, Default)]
pub struct Json {
    /// The line on which the list begins that one is in.
    list: Option<u64>,
}

impl Json {
    /// The next pair.
    pub fn next(&mut self, text: &mut Text) -> Result<Option<Pair>, ParseError> {
        loop {
            let (byte, line) = (text.first()?, text.line());
            match (byte, self.list) {
                (Some(b'{'), _) => return read(text, line).map(Some),
                (None, None) => return Ok(None),
                (None, Some(line)) => {
                    return Err(ParseError::new(line, "begins a list that does not end")
                        .help("the file was cut short; what is in it was stored"));
                }
                // Between the objects of a list; and where someone cut one into lines.
                (Some(b','), _) => {}
                (Some(b'['), None) => self.list = Some(line),
                (Some(b']'), Some(_)) => self.list = None,
                (Some(_), _) => {
                    let rest = text.take_line()?.unwrap_or_default();
                    let shown: String = rest.chars().take(20).collect();
                    return Err(ParseError::new(
                        line,
                        format!("has `{shown}` where an object begins"),
                    )
                    .help(r#"each pair is an object: {"key":"hello","value":"world"}"#));
                }
            }
            text.take()?;
        }
    }
}

fn read(text: &mut Text, line: u64) -> Result<Pair, ParseError> {
    let object = cut(text, line)?;
    let value: Value = serde_json::from_str(&object).map_err(|error| {
        let why = error.to_string();
        let why = why.rfind(" at line ").map_or(&*why, |at| &why[..at]);
        let line = line + (error.line() as u64).saturating_sub(1);
        ParseError::new(line, format!("is not valid JSON: {why}"))
    })?;
    let Value::Object(object) = value else { unreachable!("it begins with a brace") };
    Pair::from_object(object).map_err(|why| ParseError::new(line, why))
}

/// The text of the object that begins here.
fn cut(text: &mut Text, line: u64) -> Result<String, ParseError> {
    let mut object = Vec::new();
    let (mut depth, mut quoted, mut escaped) = (0, false, false);
    while let Some(byte) = text.take_exact()? {
        object.push(byte);
        match byte {
            _ if escaped => escaped = false,
            b'\\' if quoted => escaped = true,
            b'"' => quoted = !quoted,
            b'{' if !quoted => depth += 1,
            b'}' if !quoted => depth -= 1,
            // No text of JSON goes over the end of a line: the next object is not to be blamed.
            b'\n' if quoted => break,
            _ => {}
        }
        if depth == 0 {
            return Ok(utf8(object));
        }
    }
    let what = if quoted {
        "has a text without its closing quote"
    } else {
        "begins an object that does not end"
    };
    Err(ParseError::new(line, what))
}
