//! What commands answer to scripts, and scripts to clients.

use base::Bytes;

/// A value of Redis' protocol before it becomes bytes: what a command answers to a script, and
/// what a script answers to whoever called it.
///
/// The types that only RESP3 has may be answered at any time: a script that has not asked for
/// RESP3 sees them as Redis' older protocol has them (a map as a flat list, a double as a string),
/// and a gateway does the same for a client.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    /// Nothing: a missing string or list.
    #[default]
    Nil,
    /// A whole number.
    Integer(i64),
    /// A string of any bytes.
    Bulk(Bytes),
    /// A short text such as `OK`.
    Status(Bytes),
    /// A failure, its code first and without the protocol's `-`: `WRONGTYPE Operation ...`.
    Error(Bytes),
    /// Values in their order.
    List(Vec<Value>),
    /// Pairs of key and value, in their order.
    Map(Vec<(Value, Value)>),
    /// Distinct values, in their order.
    Set(Vec<Value>),
    /// A floating-point number.
    Double(f64),
    /// Yes or no.
    Boolean(bool),
    /// A whole number of any size, as decimal digits.
    BigNumber(Bytes),
    /// A text that says what it is written in: `txt`, `mkd`.
    Verbatim {
        /// Three letters.
        format: Bytes,
        /// The text itself.
        text: Bytes,
    },
}

impl Value {
    /// A failure with this text, which starts with its code.
    pub fn error(text: impl Into<String>) -> Value {
        Value::Error(Bytes::from(text.into()))
    }
}
