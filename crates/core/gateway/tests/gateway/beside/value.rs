//! Replies as values.

use std::fmt;

/// A reply.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Simple(Vec<u8>),
    Error(Vec<u8>),
    Integer(i64),
    Bulk(Vec<u8>),
    /// The sign that it began with.
    Null(u8),
    Double(Vec<u8>),
    Other(u8, Vec<u8>),
    /// A list, map or set, by the sign that it began with; a map's keys and values in turn.
    Many(u8, Vec<Value>),
}

impl Value {
    /// The reply that begins `bytes`, and how long it is; `None` if it is not whole.
    pub fn parse(bytes: &[u8]) -> Option<(Value, usize)> {
        let line = bytes.windows(2).position(|two| two == b"\r\n")?;
        let (kind, text, head) = (*bytes.first()?, bytes[1..line].to_vec(), line + 2);
        let number = || std::str::from_utf8(&text).ok().and_then(|text| text.parse::<i64>().ok());
        match kind {
            b'+' => Some((Value::Simple(text), head)),
            b'-' => Some((Value::Error(text), head)),
            b':' => Some((Value::Integer(number()?), head)),
            b',' => Some((Value::Double(text), head)),
            b'_' => Some((Value::Null(kind), head)),
            b'$' | b'=' if text == b"-1" => Some((Value::Null(kind), head)),
            b'$' | b'=' => {
                let end = head + number()? as usize;
                let value = bytes.get(head..end)?.to_vec();
                bytes.get(end + 1)?;
                let value =
                    if kind == b'$' { Value::Bulk(value) } else { Value::Other(kind, value) };
                Some((value, end + 2))
            }
            b'*' | b'%' | b'~' | b'>' => {
                if text == b"-1" {
                    return Some((Value::Null(kind), head));
                }
                let count = number()? as usize * if kind == b'%' { 2 } else { 1 };
                let (mut items, mut at) = (Vec::new(), head);
                for _ in 0..count {
                    let (item, length) = Value::parse(&bytes[at..])?;
                    items.push(item);
                    at += length;
                }
                Some((Value::Many(kind, items), at))
            }
            kind => Some((Value::Other(kind, text), head)),
        }
    }

    /// The same with zero in place of minus zero, which our scores don't have.
    pub fn without_minus_zero(&self) -> Value {
        match self {
            Value::Double(text) if text == b"-0" => Value::Double(b"0".to_vec()),
            Value::Bulk(text) if text == b"-0" => Value::Bulk(b"0".to_vec()),
            Value::Many(kind, items) => {
                Value::Many(*kind, items.iter().map(Value::without_minus_zero).collect())
            }
            other => other.clone(),
        }
    }

    /// The same without what tells of times and of how a stream is kept.
    pub fn without_inner_facts(&self) -> Value {
        let inner = |name: &Value| {
            let Value::Bulk(name) = name else { return false };
            matches!(&name[..], b"radix-tree-keys" | b"radix-tree-nodes" | b"idle" | b"seen-time")
        };
        match self {
            Value::Many(kind, items) => {
                // Redis 7.0 lacks these two, each with the value after it.
                let newer = ["inactive", "active-time"].map(|name| Value::Bulk(name.into()));
                let is_newer = |at: usize| newer.contains(&items[at]);
                let older =
                    (0..items.len()).filter(|at| !(is_newer(*at) || *at > 0 && is_newer(at - 1)));
                let items: Vec<Value> = older.map(|at| items[at].clone()).collect();
                let mut kept: Vec<Value> = items.iter().map(Value::without_inner_facts).collect();
                for at in 1..items.len() {
                    if inner(&items[at - 1]) {
                        kept[at] = Value::Integer(0);
                    }
                }
                // Milliseconds since the epoch, and those since a delivery.
                let pending = matches!(&items[..], [Value::Bulk(_), .., Value::Integer(_)]);
                if pending && items.len() > 2 {
                    let at = items.len() - 2;
                    kept[at] = Value::Integer(0);
                }
                Value::Many(*kind, kept)
            }
            other => other.clone(),
        }
    }

    /// The same with its items in order, in groups of `size`.
    pub fn sorted(&self, size: usize) -> Value {
        match self {
            Value::Many(kind, items) => {
                let mut groups: Vec<&[Value]> = items.chunks(size).collect();
                groups.sort();
                Value::Many(*kind, groups.concat())
            }
            other => other.clone(),
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Simple(text) => write!(out, "+{}", text.escape_ascii()),
            Value::Error(text) => write!(out, "-{}", text.escape_ascii()),
            Value::Integer(number) => write!(out, ":{number}"),
            Value::Bulk(text) => write!(out, "\"{}\"", text.escape_ascii()),
            Value::Null(kind) => write!(out, "{}null", char::from(*kind)),
            Value::Double(text) => write!(out, ",{}", text.escape_ascii()),
            Value::Other(kind, text) => write!(out, "{}{}", char::from(*kind), text.escape_ascii()),
            Value::Many(kind, items) => {
                write!(out, "{}[", char::from(*kind))?;
                for (at, item) in items.iter().take(40).enumerate() {
                    write!(out, "{}{item}", if at > 0 { " " } else { "" })?;
                }
                write!(out, "{}]", if items.len() > 40 { " ..." } else { "" })
            }
        }
    }
}
