//! Lines of base64: key, value and, if it ends, time to live. A spreadsheet that had the file may have
//! put other separators and quotes.

use super::text::Text;
use super::{Pair, ParseError, pairs};
use base::base64;

/// The next pair.
pub fn next(text: &mut Text) -> Result<Option<Pair>, ParseError> {
    loop {
        let line = text.line();
        let Some(row) = text.take_line()? else { return Ok(None) };
        if !row.trim_matches(is_separator).is_empty() {
            return parse(&row).map(Some).map_err(|why| ParseError::new(line, why));
        }
    }
}

/// None of these is a letter of base64.
fn is_separator(c: char) -> bool {
    matches!(c, '\t' | ';' | ',' | ' ' | '"')
}

fn parse(row: &str) -> Result<Pair, String> {
    let separator = ['\t', ';', ',', ' '].into_iter().find(|separator| row.contains(*separator));
    let fields = row.split(separator.unwrap_or('\t')).map(|field| field.trim_matches(is_separator));
    let fields: Vec<&str> = fields.collect();
    let (key, value, ttl_ms) = match fields[..] {
        [key, value] | [key, value, ""] => (key, value, None),
        [key, value, ttl_ms] => (key, value, pairs::time_to_live(ttl_ms)?),
        _ => return Err("is not key, value and time to live with tabs in between".into()),
    };
    let decode =
        |text| base64::decode(text).ok_or_else(|| format!("has `{text}`, which is not base64"));
    Ok(Pair { key: decode(key)?, value: decode(value)?, ttl_ms })
}
