//! A pair, and how it looks in each format.
//!
//! ```text
//! {"key":"hello","value":"world"}
//! {"key":"session:7","value_base64":"/wA=","ttl_ms":60000}
//! ```
//!
//! Bytes that are not UTF-8 go in fields of their own, in base64.

use super::Format;
use base::base64;
use serde_json::{Map, Value};

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// The key.
    pub key: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
    /// How long it still lives, if it ends.
    pub ttl_ms: Option<u64>,
}

impl Pair {
    /// As one line, without its end.
    pub fn line(&self, format: Format) -> String {
        match format {
            Format::Jsonl => Value::Object(self.object()).to_string(),
            Format::Csv => {
                let object = self.object();
                let cell = |name: &str| match object.get(name) {
                    Some(Value::String(text)) => quoted(text),
                    Some(other) => other.to_string(),
                    None => String::new(),
                };
                NAMES.map(cell).join(",")
            }
            Format::Raw => {
                let mut line =
                    format!("{}\t{}", base64::encode(&self.key), base64::encode(&self.value));
                if let Some(ttl_ms) = self.ttl_ms {
                    line.push_str(&format!("\t{ttl_ms}"));
                }
                line
            }
        }
    }

    /// As a JSON object.
    pub fn object(&self) -> Map<String, Value> {
        let mut object = Map::new();
        insert(&mut object, "key", &self.key);
        insert(&mut object, "value", &self.value);
        if let Some(ttl_ms) = self.ttl_ms {
            object.insert("ttl_ms".into(), ttl_ms.into());
        }
        object
    }

    /// Reads an object.
    pub fn from_object(object: Map<String, Value>) -> Result<Pair, String> {
        let mut fields = Vec::new();
        for (name, value) in &object {
            let name = plain_name(name);
            check_name(&name)?;
            let text = match value {
                Value::Null if name == "ttl_ms" => continue,
                Value::String(text) => text.clone(),
                Value::Bool(truth) => truth.to_string(),
                // One with a fraction or beyond 64 bits is not what was written any more.
                Value::Number(number) if !number.is_f64() || name == "ttl_ms" => number.to_string(),
                other => return Err(format!("has `{name}` {other}: write it in quotes")),
            };
            fields.push((name, text));
        }
        let fields: Vec<_> = fields.iter().map(|(name, text)| (&**name, text.clone())).collect();
        Pair::from_fields(&fields)
    }

    /// Reads a pair's fields by their names.
    pub fn from_fields(fields: &[(&str, String)]) -> Result<Pair, String> {
        let field =
            |name: &str| fields.iter().find(|(known, _)| *known == name).map(|(_, text)| text);
        let bytes = |name: &str| {
            let encoded = format!("{name}_base64");
            match (field(name), field(&encoded)) {
                (Some(text), None) => Ok(text.as_bytes().to_vec()),
                (None, Some(text)) => base64::decode(text.trim())
                    .ok_or_else(|| format!("has `{encoded}` \"{text}\", which is not base64")),
                (None, None) => Err(format!("has no `{name}`")),
                (Some(_), Some(_)) => Err(format!("has both `{name}` and `{encoded}`")),
            }
        };
        let ttl_ms = field("ttl_ms").map(|text| time_to_live(text)).transpose()?.flatten();
        Ok(Pair { key: bytes("key")?, value: bytes("value")?, ttl_ms })
    }
}

/// The names that fields may have, in a table's order.
pub const NAMES: [&str; 5] = ["key", "value", "ttl_ms", "key_base64", "value_base64"];

/// A name as it is known here: `TTL (ms)` is `ttl_ms`.
pub fn plain_name(name: &str) -> String {
    let words = name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.map(str::to_lowercase).collect::<Vec<_>>().join("_")
}

/// Whether a field may be called that. Left out in silence, a misspelt `ttl_ms` would make keys stay
/// for ever.
pub fn check_name(name: &str) -> Result<(), String> {
    match NAMES.contains(&name) {
        true => Ok(()),
        false => Err(format!("has an unknown field `{name}`; there are {}", NAMES.join(", "))),
    }
}

/// Reads a time to live; nothing, and the -1 of Redis' PTTL, say that there is none.
pub fn time_to_live(text: &str) -> Result<Option<u64>, String> {
    match text.trim() {
        "" | "-1" => Ok(None),
        // Spreadsheets and data frames write 60000 as 60000.0 or 6E+04.
        text => match text.parse::<f64>() {
            Ok(ttl_ms) if ttl_ms >= 1.0 && ttl_ms.fract() == 0.0 && ttl_ms < 1e15 => {
                Ok(Some(ttl_ms as u64))
            }
            _ => Err(format!(
                "has `ttl_ms` {text}, which is not a whole number of milliseconds above zero"
            )),
        },
    }
}

/// A cell of a table.
fn quoted(text: &str) -> String {
    let plain = !text.is_empty()
        && !text.contains(['"', ',', ';', '\t', '\n', '\r'])
        && text.trim() == text;
    if plain { text.to_owned() } else { format!("\"{}\"", text.replace('"', "\"\"")) }
}

/// A key alone, as a JSON object.
pub fn key_object(key: &[u8]) -> Value {
    let mut object = Map::new();
    insert(&mut object, "key", key);
    Value::Object(object)
}

fn insert(object: &mut Map<String, Value>, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => object.insert(name.into(), text.into()),
        Err(_) => object.insert(format!("{name}_base64"), base64::encode(bytes).into()),
    };
}
