//! What a setting can be set to, read from a file's TOML or from the text of a variable or flag.

use super::settings::Kind;
use crate::traces::Collector;
pub use host::Address;
pub use kit::cli::units::parse_size as bytes;
use kit::settings::Kind::{Bytes, Choice, List, Number, Text};
use std::collections::BTreeMap;
use std::fmt;
use toml::de::DeValue;

/// A setting's value.
#[derive(Clone, PartialEq, Eq)]
pub enum Value {
    /// A number or a size.
    Number(u64),
    /// Of [`Kind::Address`].
    Address(Address),
    /// Of [`Kind::Path`], [`Kind::Collector`] and [`Kind::Header`], a choice or a text.
    Text(String),
    /// A list.
    List(Vec<String>),
    /// Of [`Kind::Secret`].
    Secret(String),
    /// Of [`Kind::Cluster`].
    Cluster(u128),
    /// Of [`Kind::Peers`].
    Peers(BTreeMap<u64, Address>),
}

/// As a file would have it, but secrets stay secret.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Number(number) => write!(f, "{number}"),
            Value::Address(address) => write!(f, "\"{address}\""),
            Value::Text(text) => f.write_str(&quoted(text)),
            Value::List(items) => {
                let items: Vec<_> = items.iter().map(|item| quoted(item)).collect();
                write!(f, "[{}]", items.join(", "))
            }
            Value::Secret(_) => f.write_str("\"***\""),
            Value::Cluster(id) => write!(f, "\"{id:032x}\""),
            Value::Peers(peers) => {
                let pairs: Vec<_> =
                    peers.iter().map(|(node, address)| format!("{node} = \"{address}\"")).collect();
                write!(f, "{{ {} }}", pairs.join(", "))
            }
        }
    }
}

impl From<kit::settings::Value> for Value {
    fn from(value: kit::settings::Value) -> Value {
        match value {
            kit::settings::Value::Number(number) => Value::Number(number),
            kit::settings::Value::Text(text) => Value::Text(text),
            kit::settings::Value::List(items) => Value::List(items),
        }
    }
}

/// A TOML string of `text`.
pub fn quoted(text: &str) -> String {
    let mut out = String::from("\"");
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            c if c.is_control() => out.push_str(&format!("\\u{:04X}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

impl Value {
    /// Reads the text of an environment variable or a flag.
    pub fn from_text(kind: Kind, text: &str) -> Result<Value, String> {
        match kind {
            Kind::Plain(kind) => kind.parse(text).map(Value::from),
            Kind::Address => Address::parse(text).map(Value::Address),
            Kind::Path if text.is_empty() => Err("is empty".into()),
            Kind::Path => Ok(Value::Text(text.to_owned())),
            Kind::Collector => Collector::parse(text).map(|at| Value::Text(at.to_string())),
            Kind::Header => super::proxies::header_name(text).map(|_| Value::Text(text.to_owned())),
            Kind::Secret if text.is_empty() => Err("is empty".into()),
            Kind::Secret => Ok(Value::Secret(text.to_owned())),
            Kind::Cluster => Value::cluster(text),
            Kind::Peers => Value::peers(text.split(',').map(|pair| {
                pair.split_once('=')
                    .ok_or_else(|| format!("`{pair}` is not of the form 1=host:port"))
            })),
        }
    }

    /// Reads what stands in a file.
    pub fn from_toml(kind: Kind, value: &DeValue<'_>) -> Result<Value, String> {
        match (kind, value) {
            (
                Kind::Plain(plain @ (Number(..) | Bytes(..) | Text(_))),
                DeValue::Integer(integer),
            ) => {
                let number = i128::from_str_radix(integer.as_str(), integer.radix());
                let text = number.map_or_else(|_| integer.as_str().to_owned(), |it| it.to_string());
                plain.parse(&text).map(Value::from)
            }
            (Kind::Peers, DeValue::Table(table)) => {
                Value::peers(table.iter().map(|(node, address)| match address.get_ref() {
                    DeValue::String(address) => Ok((node.get_ref().as_ref(), address.as_ref())),
                    other => {
                        Err(format!("node {}: {}", node.get_ref(), mismatch(Kind::Address, other)))
                    }
                }))
            }
            (Kind::Plain(list @ List(_)), DeValue::Array(items)) => {
                let texts = items.iter().map(|item| match item.get_ref() {
                    DeValue::String(text) => Ok(text.as_ref()),
                    other => Err(mismatch(kind, other)),
                });
                list.read(&texts.collect::<Result<_, _>>()?).map(Value::from)
            }
            (Kind::Plain(Number(..)), other) => Err(mismatch(kind, other)),
            (kind, DeValue::String(text)) if !matches!(kind, Kind::Peers) => {
                Value::from_text(kind, text)
            }
            (kind, other) => Err(mismatch(kind, other)),
        }
    }

    fn cluster(text: &str) -> Result<Value, String> {
        match u128::from_str_radix(text, 16) {
            Ok(id) if text.len() == 32 => Ok(Value::Cluster(id)),
            _ => Err(format!("`{text}` is not a cluster's id (32 hexadecimal digits)")),
        }
    }

    fn peers<'a>(
        pairs: impl Iterator<Item = Result<(&'a str, &'a str), String>>,
    ) -> Result<Value, String> {
        let mut peers = BTreeMap::new();
        for pair in pairs {
            let (node, address) = pair?;
            let id = node.trim().parse().ok().filter(|id| (1..=65_535).contains(id));
            let id = id.ok_or_else(|| format!("`{node}` is not a node's number (1 to 65535)"))?;
            let address =
                Address::parse(address.trim()).map_err(|why| format!("node {id}: {why}"))?;
            if peers.insert(id, address).is_some() {
                return Err(format!("node {id} is listed twice"));
            }
        }
        Ok(Value::Peers(peers))
    }
}

fn mismatch(kind: Kind, found: &DeValue<'_>) -> String {
    let expected = match kind {
        Kind::Plain(Number(..)) => "a whole number",
        Kind::Plain(Bytes(..)) => "a number of bytes, such as 4096 or \"4 MiB\"",
        Kind::Address => "\"host:port\"",
        Kind::Path => "a path in quotes",
        Kind::Collector => "an address such as \"http://127.0.0.1:4318\"",
        Kind::Secret | Kind::Header | Kind::Plain(Choice(_) | Text(_)) => "text in quotes",
        Kind::Plain(List(_)) => "a list of texts, such as [\"a\", \"b\"]",
        Kind::Cluster => "32 hexadecimal digits in quotes",
        Kind::Peers => "a table such as { 1 = \"db1:7400\", 2 = \"db2:7400\" }",
    };
    let found = match found {
        DeValue::String(_) => "text",
        DeValue::Integer(_) => "a whole number",
        DeValue::Float(_) => "a decimal number",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    };
    format!("expected {expected}, found {found}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_they_are_written() {
        for (text, size) in [
            ("4096", 4_096),
            ("2MB", 2_000_000),
            ("2 mb", 2_000_000),
            ("4 MiB", 4 << 20),
            ("64kib", 64 << 10),
            ("1GB", 1_000_000_000),
        ] {
            assert_eq!(bytes(text), Some(size), "{text}");
        }
        for text in ["2M", "1.5 GiB", "much", "99999999999 GiB", ""] {
            assert_eq!(bytes(text), None, "{text}");
        }
        let wrong = Value::from_text(Kind::Plain(Bytes(1, 100)), "2M").err().unwrap();
        assert!(wrong.contains("KB, MB, GB, KiB, MiB or GiB"), "{wrong}");
    }

    #[test]
    fn addresses_overlap_where_one_socket_would_be_in_the_others_way() {
        let overlap = |one: &str, other: &str| {
            Address::parse(one).unwrap().overlaps(&Address::parse(other).unwrap())
        };
        assert!(overlap("127.0.0.1:6379", "localhost:6379"));
        assert!(overlap("0.0.0.0:6379", "10.0.0.1:6379"));
        assert!(!overlap("127.0.0.1:6379", "127.0.0.1:6380"));
        assert!(!overlap("127.0.0.1:6379", "127.0.0.2:6379"));
        assert!(!overlap("127.0.0.1:0", "127.0.0.1:0"), "each gets a free one");
    }
}
