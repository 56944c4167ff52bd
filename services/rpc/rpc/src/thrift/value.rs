//! Thrift's messages and values, apart from their encoding.

use bytes::Bytes;
pub use thrift::{Header, MessageKind, Protocol, Type};

/// How a client writes its messages. Nothing is negotiated: the server answers in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dialect {
    pub protocol: Protocol,
    /// Each message has its length in front. Thrift calls the other transport "buffered".
    pub framed: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    pub header: Header,
    /// The arguments of a call. In a reply, field 0 is the result and the others are exceptions.
    pub fields: Fields,
}

/// The fields of a struct, with their ids.
pub type Fields = Vec<(i16, Value)>;

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Bool(bool),
    I32(i32),
    I64(i64),
    /// A string or a binary.
    Binary(Bytes),
    Struct(Fields),
    List(Type, Vec<Value>),
    /// A value of a type that the API does not use. It was read and dropped.
    Skipped(Type),
}

impl Value {
    pub fn text(text: impl Into<String>) -> Value {
        Value::Binary(text.into().into())
    }

    pub fn kind(&self) -> Type {
        match self {
            Value::Bool(_) => Type::Bool,
            Value::I32(_) => Type::I32,
            Value::I64(_) => Type::I64,
            Value::Binary(_) => Type::Binary,
            Value::Struct(_) => Type::Struct,
            Value::List(..) => Type::List,
            Value::Skipped(kind) => *kind,
        }
    }
}
